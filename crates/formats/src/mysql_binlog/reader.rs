//! Lists the files of a directory, and reads their events. It checks each event's place and
//! checksum.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::{fmt, io};

use binlog_types::CommitTs;
use serde::{Deserialize, Serialize};

use super::event::{CHECKSUM_LEN, Event, HEADER_LEN, Header, MAGIC, MAX_EVENT_LEN, kind};
use super::gtid::{Gtid, GtidSet};

const PREFIX: &str = "tidb-bin.";
const READ_BYTES: usize = 256 << 10;

/// The name of the file with this number.
pub fn file_name(number: u64) -> String {
    format!("{PREFIX}{number:06}")
}

/// The numbers of the files, in order.
pub fn file_numbers(dir: &Path) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let name = entry?.file_name();
        if let Some(position) = Position::new(&name.to_string_lossy(), 0) {
            numbers.push(position.file);
        }
    }
    numbers.sort_unstable();
    Ok(numbers)
}

/// A place in the files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    /// The number of the file.
    pub file: u64,
    /// The bytes before it.
    pub offset: u64,
}

impl Position {
    /// `None`: no file has such a name.
    pub fn new(name: &str, offset: u64) -> Option<Self> {
        let file = name.strip_prefix(PREFIX)?.parse().ok()?;
        (file_name(file) == name).then_some(Position { file, offset })
    }

    /// The first event of a file.
    pub fn start_of(file: u64) -> Self {
        Position { file, offset: MAGIC.len() as u64 }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", file_name(self.file), self.offset)
    }
}

/// A place between two groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Point {
    /// Where it is.
    pub position: Position,
    /// The groups before it.
    pub gtids: GtidSet,
    /// The commit_ts of the last one. Zero: that is in an earlier file.
    pub commit_ts: CommitTs,
}

impl Point {
    /// The GTID of the last group.
    pub fn last_gtid(&self) -> Option<Gtid> {
        let next = self.gtids.next(self.gtids.uuids().next_back()?);
        Some(Gtid { number: next.number.checked_sub(1)?, ..next })
    }
}

/// Reads one file. Damage is an error of the kind [`io::ErrorKind::InvalidData`].
#[derive(Debug)]
pub struct FileReader {
    file: File,
    position: Position,
    end: u64,
    /// Its bytes after the first `consumed` are those at `position`.
    buffer: Vec<u8>,
    consumed: usize,
}

impl FileReader {
    /// Opens a file at an event. It reads nothing after `limit`.
    pub fn open(dir: &Path, position: Position, limit: Position) -> io::Result<Self> {
        let file = File::open(dir.join(file_name(position.file)))?;
        let mut reader = FileReader { file, position, end: 0, buffer: Vec::new(), consumed: 0 };
        reader.set_limit(limit)?;
        Ok(reader)
    }

    /// Opens a file at its first group, and returns that point.
    pub fn at_first_group(dir: &Path, file: u64, limit: Position) -> io::Result<(Self, Point)> {
        let mut reader = FileReader::open(dir, Position::start_of(file), limit)?;
        reader.next_event()?;
        let previous_gtids =
            reader.next_event()?.filter(|event| event.header.kind == kind::PREVIOUS_GTIDS);
        let gtids = previous_gtids
            .and_then(|event| GtidSet::decode(event.body()))
            .ok_or_else(|| reader.damage())?;
        let point = Point { position: reader.position, gtids, commit_ts: CommitTs::ZERO };
        Ok((reader, point))
    }

    /// Lets it read up to `limit`.
    pub fn set_limit(&mut self, limit: Position) -> io::Result<()> {
        self.end = if limit.file == self.position.file {
            limit.offset
        } else {
            self.file.metadata()?.len()
        };
        if self.position.offset > self.end { Err(self.damage()) } else { Ok(()) }
    }

    /// The place of the next event.
    pub fn position(&self) -> Position {
        self.position
    }

    /// The error for a file that lacks the next event.
    pub fn damage(&self) -> io::Error {
        io::Error::new(
            io::ErrorKind::InvalidData,
            format!("no intact event begins at {}", self.position),
        )
    }

    fn peek(&mut self, len: usize) -> io::Result<&[u8]> {
        if self.buffer.len() - self.consumed < len {
            let left = usize::try_from(self.end - self.position.offset).unwrap_or(usize::MAX);
            if left < len {
                return Err(self.damage());
            }
            self.buffer.resize(len.max(READ_BYTES).min(left), 0);
            self.buffer.shrink_to(READ_BYTES);
            self.consumed = 0;
            self.file.read_exact_at(&mut self.buffer, self.position.offset)?;
        }
        Ok(&self.buffer[self.consumed..][..len])
    }

    /// `None`: the file or the limit ends here.
    pub fn next_event(&mut self) -> io::Result<Option<Event<'_>>> {
        if self.position.offset == self.end {
            return Ok(None);
        }
        let header = self.peek(HEADER_LEN)?.first_chunk().map(Header::parse).unwrap_or_default();
        let len = header.len as usize;
        let end = self.position.offset + u64::from(header.len);
        let checksum_matches = |(bytes, checksum): (&[u8], &[u8; CHECKSUM_LEN])| {
            crc32fast::hash(bytes).to_le_bytes() == *checksum
        };
        let is_plausible =
            header.end == end as u32 && (HEADER_LEN + CHECKSUM_LEN..=MAX_EVENT_LEN).contains(&len);
        if !is_plausible || !self.peek(len)?.split_last_chunk().is_some_and(checksum_matches) {
            return Err(self.damage());
        }
        self.position.offset = end;
        self.consumed += len;
        Ok(Some(Event { header, bytes: &self.buffer[self.consumed - len..self.consumed] }))
    }

    /// Moves `point` past the next group. Returns false if no whole group follows.
    pub fn next_group(&mut self, point: &mut Point) -> io::Result<bool> {
        let mut gtid = None;
        while let Some(event) = self.next_event()? {
            gtid = event.gtid().or(gtid);
            if let Some((gtid, commit_ts)) = gtid.zip(event.commit_ts()) {
                point.gtids.push(gtid);
                point.position = self.position;
                point.commit_ts = commit_ts;
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Finds the end of the last group that `is_reached`. That must hold for all groups before it, too.
pub fn find_last(
    dir: &Path,
    limit: Position,
    is_reached: impl Fn(&Point) -> bool,
) -> io::Result<Option<Point>> {
    for file in file_numbers(dir)?.into_iter().rev().filter(|file| *file <= limit.file) {
        let (mut reader, mut point) = FileReader::at_first_group(dir, file, limit)?;
        let mut found = None;
        while reader.next_group(&mut point)? && is_reached(&point) {
            found = Some(point.clone());
        }
        if found.is_some() {
            return Ok(found);
        }
    }
    Ok(None)
}
