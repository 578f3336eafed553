//! Sends the events of the files to one client:
//! <https://dev.mysql.com/doc/dev/mysql-server/latest/page_protocol_com_binlog_dump.html>.
//!
//! Each client reads the files itself, so a slow one holds back neither the writer nor the others.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use binlog_formats::mysql_binlog::event::{self, Header, kind};
use binlog_formats::mysql_binlog::{FileReader, GtidSet, Position, file_name, file_numbers};
use binlog_sink::mysql_binlog::Tail;
use bytes::Buf as _;
use tokio::io::AsyncReadExt as _;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::wire::{CommandError, Packets, Wire};

/// The command `COM_BINLOG_DUMP`.
pub(super) const BY_POSITION: u8 = 0x12;
/// The command `COM_BINLOG_DUMP_GTID`.
pub(super) const BY_GTID: u8 = 0x1e;
/// One step reads at most this many events, so that the client gets heartbeats while events are
/// skipped.
const MAX_STEP_EVENTS: usize = 100_000;

#[derive(Debug)]
pub(super) struct Request {
    /// Whether to wait for new events at the end.
    waits_at_end: bool,
    /// The file to start in. Empty: the first file that the client needs.
    file: String,
    offset: u64,
    /// The GTIDs that the client has already executed. `None` in a request by position.
    gtids: Option<GtidSet>,
}

impl Request {
    pub(super) fn parse(mut packet: &[u8]) -> Option<Self> {
        const NON_BLOCK: u16 = 1;
        let by_gtid = packet.try_get_u8().ok()? == BY_GTID;
        let mut offset = if by_gtid { 0 } else { packet.try_get_u32_le().ok()?.into() };
        let flags = packet.try_get_u16_le().ok()?;
        let server_id = packet.try_get_u32_le().ok()?;
        let mut file = packet;
        let mut gtids = None;
        if by_gtid {
            let len = packet.try_get_u32_le().ok()? as usize;
            file = packet.split_off(..len)?;
            offset = packet.try_get_u64_le().ok()?;
            // The GTID set follows its length, which takes four bytes.
            let encoded = packet.get(4..).unwrap_or_default();
            let set =
                if encoded.is_empty() { GtidSet::default() } else { GtidSet::decode(encoded)? };
            gtids = Some(set);
        }
        let file = String::from_utf8_lossy(file).trim_end_matches('\0').to_owned();
        Some(Request {
            waits_at_end: flags & NON_BLOCK == 0 && server_id != 0,
            file,
            offset,
            gtids,
        })
    }

    fn start_position(&self, dir: &Path, end: Position) -> io::Result<Position> {
        let mut files = file_numbers(dir)?;
        files.retain(|file| *file <= end.file);
        if self.file.is_empty()
            && let Some(gtids) = &self.gtids
        {
            return start_by_gtids(dir, files, gtids, end);
        }
        let oldest = files.first().copied().unwrap_or(end.file);
        let name = if self.file.is_empty() { file_name(oldest) } else { self.file.clone() };
        let start = Position::new(&name, self.offset).filter(|start| files.contains(&start.file));
        start.ok_or_else(|| {
            io::Error::other(format!(
                "Could not find first log file name in binary log index file: the oldest is {}",
                file_name(oldest)
            ))
        })
    }
}

/// Returns the start of the newest file before which the client lacks no GTID.
fn start_by_gtids(
    dir: &Path,
    files: Vec<u64>,
    gtids: &GtidSet,
    end: Position,
) -> io::Result<Position> {
    let mut purged = GtidSet::default();
    for file in files.into_iter().rev() {
        let (_, first_point) = FileReader::at_first_group(dir, file, end)?;
        purged = first_point.gtids;
        if gtids.includes(&purged) {
            return Ok(Position::start_of(file));
        }
    }
    Err(io::Error::other(format!(
        "Cannot replicate because the source purged required binary logs: {purged}. Take a new \
         snapshot"
    )))
}

/// The state of one client's binlog stream.
struct Dump {
    dir: PathBuf,
    request: Request,
    reader: Option<FileReader>,
    /// Whether the current group is skipped, because the client already has its GTID.
    is_skipping: bool,
    /// Whether the client expects a checksum in the next event.
    has_checksum: bool,
}

fn add_event(out: &mut Packets, write: impl FnOnce(&mut Vec<u8>)) {
    out.add(|packet| {
        packet.push(0);
        write(packet);
    });
}

fn add_heartbeat(out: &mut Packets, server_id: u32, position: Position) {
    let header = Header {
        kind: kind::HEARTBEAT,
        server_id,
        end: position.offset as u32,
        ..Header::default()
    };
    add_event(out, |packet| header.put(packet, file_name(position.file).as_bytes(), true));
}

impl Dump {
    /// Opens a file at `start`, and announces it to the client with an artificial ROTATE event.
    fn open_file(
        &mut self,
        out: &mut Packets,
        start: Position,
        tail: &Tail,
    ) -> io::Result<FileReader> {
        const ARTIFICIAL: u16 = 0x20;
        let reader = FileReader::open(&self.dir, start, tail.end.position)?;
        let header = Header {
            kind: kind::ROTATE,
            server_id: tail.server_id,
            flags: ARTIFICIAL,
            ..Header::default()
        };
        add_event(out, |packet| {
            header.put(
                packet,
                &event::rotate(&file_name(start.file), start.offset),
                self.has_checksum,
            )
        });
        if start != Position::start_of(start.file) {
            let header = Header { kind: kind::FORMAT_DESCRIPTION, flags: 0, ..header };
            add_event(out, |packet| header.put(packet, &event::format_description(), true));
        }
        self.has_checksum = true;
        self.is_skipping = false;
        Ok(reader)
    }

    /// Whether the last event before `file_end` is a ROTATE. If not, the file has been truncated.
    fn ends_with_rotate(&self, file_end: Position, tail: &Tail) -> io::Result<bool> {
        let body_len = event::rotate(&file_name(file_end.file + 1), 0).len();
        let rotate_len = (event::HEADER_LEN + body_len + event::CHECKSUM_LEN) as u64;
        let start = Position { offset: file_end.offset.saturating_sub(rotate_len), ..file_end };
        let mut reader = FileReader::open(&self.dir, start, tail.end.position)?;
        let last = reader.next_event()?;
        Ok(last.is_some_and(|last| last.header.kind == kind::ROTATE))
    }

    /// Adds the next events, and returns the position after them.
    fn step(&mut self, out: &mut Packets, tail: &Tail) -> io::Result<Position> {
        let is_ahead = |uuid: &_| {
            self.request
                .gtids
                .as_ref()
                .is_some_and(|gtids| gtids.next(*uuid).number > tail.end.gtids.next(*uuid).number)
        };
        // A client may have more GTIDs of the current UUID, from a faster drainer. But an earlier
        // UUID gets no more GTIDs here, so a client with more has a different history.
        if let Some(uuid) = tail.end.gtids.uuids().filter(|uuid| *uuid != tail.uuid).find(is_ahead)
        {
            return Err(io::Error::other(format!(
                "the client has more GTIDs of {uuid} than this drainer, which has left out changes"
            )));
        }
        let mut reader = match self.reader.take() {
            Some(reader) => reader,
            None => {
                let start = self.request.start_position(&self.dir, tail.end.position)?;
                self.open_file(out, start, tail)?
            }
        };
        reader.set_limit(tail.end.position)?;
        for _ in 0..MAX_STEP_EVENTS {
            let position = reader.position();
            if out.is_full() || position == tail.end.position {
                break;
            }
            let Some(event) = reader.next_event()? else {
                if !self.ends_with_rotate(position, tail)? {
                    return Err(reader.damage());
                }
                reader = self.open_file(out, Position::start_of(position.file + 1), tail)?;
                continue;
            };
            let was_skipping = self.is_skipping;
            if matches!(event.header.kind, kind::GTID | kind::ROTATE) {
                self.is_skipping = event
                    .gtid()
                    .zip(self.request.gtids.as_ref())
                    .is_some_and(|(gtid, gtids)| gtids.contains(gtid));
            }
            if !self.is_skipping {
                // A heartbeat moves the client's position past the skipped events.
                if was_skipping {
                    add_heartbeat(out, tail.server_id, position);
                }
                add_event(out, |packet| packet.extend_from_slice(event.bytes));
            }
        }
        let position = reader.position();
        self.reader = Some(reader);
        Ok(position)
    }
}

/// The options that the client has set in user variables before its request.
pub(super) struct ClientOptions {
    pub(super) has_checksum: bool,
    pub(super) heartbeat: Option<Duration>,
}

/// Runs until the client leaves, or has all events that it wants.
pub(super) async fn run(
    wire: &mut Wire,
    dir: &Path,
    mut tails: watch::Receiver<Tail>,
    request: Request,
    options: ClientOptions,
) -> Result<(), CommandError> {
    let mut dump = Dump {
        dir: dir.to_owned(),
        request,
        reader: None,
        is_skipping: false,
        has_checksum: options.has_checksum,
    };
    let mut heartbeat_at = Instant::now() + options.heartbeat.unwrap_or_default();
    loop {
        let tail = tails.borrow().clone();
        let mut out = std::mem::take(&mut wire.out);
        let result;
        let end = tail.end.position;
        let server_id = tail.server_id;
        // Reading blocks. So another thread takes the state and the buffer, and hands them back.
        let step = tokio::task::spawn_blocking(move || (dump.step(&mut out, &tail), dump, out));
        (result, dump, wire.out) = step.await.map_err(io::Error::other)?;
        let position = result.map_err(|error| CommandError::Reply(1236, error.to_string()))?;
        if let Some(period) = options.heartbeat
            && Instant::now() >= heartbeat_at
            && (position == end || dump.is_skipping)
        {
            add_heartbeat(&mut wire.out, server_id, position);
            heartbeat_at = Instant::now() + period;
        }
        wire.flush().await?;
        if position == end && !dump.request.waits_at_end {
            wire.out.eof();
            return Ok(());
        }
        tokio::select! {
            _ = tails.wait_for(|tail| tail.end.position > position) => {}
            () = sleep_until(heartbeat_at), if options.heartbeat.is_some() => {}
            // During a dump, a client sends nothing but its request to quit.
            _ = wire.stream.read_u8() => {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }
        }
    }
}
