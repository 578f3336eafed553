//! Lists the binlog files of a directory, and reads their events. The reader verifies the end
//! offset and the checksum of each event.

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

/// A binlog position: a file, and an offset in it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    /// The number of the file.
    pub file: u64,
    /// The byte offset in the file.
    pub offset: u64,
}

impl Position {
    /// Makes a position from a file name and an offset. Returns `None` if `name` does not have the
    /// form of [`file_name`].
    pub fn new(name: &str, offset: u64) -> Option<Self> {
        let file = name.strip_prefix(PREFIX)?.parse().ok()?;
        (file_name(file) == name).then_some(Position { file, offset })
    }

    /// The position of the first event of a file.
    pub fn start_of(file: u64) -> Self {
        Position { file, offset: MAGIC.len() as u64 }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", file_name(self.file), self.offset)
    }
}

/// A boundary between two groups, as a position, a GTID set and a commit_ts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Point {
    /// The position of the boundary.
    pub position: Position,
    /// The GTIDs of all groups before the boundary.
    pub gtids: GtidSet,
    /// The commit_ts of the last group before the boundary. It is zero if that group is in an
    /// earlier file.
    pub commit_ts: CommitTs,
}

impl Point {
    /// The GTID of the last group before the boundary.
    pub fn last_gtid(&self) -> Option<Gtid> {
        let next = self.gtids.next(self.gtids.uuids().next_back()?);
        Some(Gtid { number: next.number.checked_sub(1)?, ..next })
    }
}

/// Reads the events of one file. Reports a corrupt or truncated event as
/// [`io::ErrorKind::InvalidData`].
#[derive(Debug)]
pub struct FileReader {
    file: File,
    position: Position,
    /// The offset at which reading stops.
    end: u64,
    /// The read-ahead buffer. `buffer[consumed..]` holds the file's bytes from `position` on.
    buffer: Vec<u8>,
    consumed: usize,
}

impl FileReader {
    /// Opens a file at `position`, where an event must begin. The reader stops at `limit`.
    pub fn open(dir: &Path, position: Position, limit: Position) -> io::Result<Self> {
        let file = File::open(dir.join(file_name(position.file)))?;
        let mut reader = FileReader { file, position, end: 0, buffer: Vec::new(), consumed: 0 };
        reader.set_limit(limit)?;
        Ok(reader)
    }

    /// Opens a file at its first group, and returns that point.
    pub fn at_first_group(dir: &Path, file: u64, limit: Position) -> io::Result<(Self, Point)> {
        let mut reader = FileReader::open(dir, Position::start_of(file), limit)?;
        // Skip the FORMAT_DESCRIPTION event.
        reader.next_event()?;
        let previous_gtids =
            reader.next_event()?.filter(|event| event.header.kind == kind::PREVIOUS_GTIDS);
        let gtids = previous_gtids
            .and_then(|event| GtidSet::decode(event.body()))
            .ok_or_else(|| reader.damage())?;
        let point = Point { position: reader.position, gtids, commit_ts: CommitTs::ZERO };
        Ok((reader, point))
    }

    /// Sets the position at which reading stops. If `limit` is in another file, the reader reads
    /// its own file to the end.
    pub fn set_limit(&mut self, limit: Position) -> io::Result<()> {
        self.end = if limit.file == self.position.file {
            limit.offset
        } else {
            self.file.metadata()?.len()
        };
        if self.position.offset > self.end { Err(self.damage()) } else { Ok(()) }
    }

    /// The position of the next event.
    pub fn position(&self) -> Position {
        self.position
    }

    /// Returns the error for a corrupt or truncated event at the current position.
    pub fn damage(&self) -> io::Error {
        io::Error::new(
            io::ErrorKind::InvalidData,
            format!("no intact event begins at {}", self.position),
        )
    }

    /// Returns the next `len` bytes without consuming them.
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

    /// Reads the next event. Returns `None` at the limit or at the end of the file.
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

/// Finds the last group for which `is_reached` is true, and returns its end. The predicate must be
/// monotonic: if it is true for a group, it is true for all earlier groups.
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
