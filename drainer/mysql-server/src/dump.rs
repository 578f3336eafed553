//! Streams binlog events to one client:
//! <https://dev.mysql.com/doc/dev/mysql-server/latest/page_protocol_com_binlog_dump.html>.
//!
//! Each client has its own file reader, so a slow client blocks neither the writer nor other
//! clients.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use binlog_formats::mysql_binlog::event::{self, Header, kind};
use binlog_formats::mysql_binlog::history::ClientHistory;
use binlog_formats::mysql_binlog::{FileReader, GtidSet, Position, file_name, file_numbers};
use binlog_sink::mysql_binlog::Tail;
use bytes::Buf as _;
use tokio::io::AsyncReadExt as _;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep_until};

use super::server::Server;
use super::wire::{CommandError, Packets, Wire};
use crate::clients::Client;

/// The command `COM_BINLOG_DUMP`.
pub(super) const BY_POSITION: u8 = 0x12;
/// The command `COM_BINLOG_DUMP_GTID`.
pub(super) const BY_GTID: u8 = 0x1e;
/// One step reads at most this many events, so that the client gets heartbeats while events are
/// skipped.
const MAX_STEP_EVENTS: usize = 100_000;
const MIN_HEARTBEAT: Duration = Duration::from_millis(10);

#[derive(Debug)]
pub(super) struct Request {
    /// Whether to wait for new events at the end.
    waits_at_end: bool,
    server_id: u32,
    /// The file to start in. Empty: the first file that the client needs.
    file: String,
    offset: u64,
    /// What the client has already executed. `None` in a request by position.
    history: Option<ClientHistory>,
}

impl Request {
    pub(super) fn parse(mut packet: &[u8]) -> Option<Self> {
        const NON_BLOCK: u16 = 1;
        let by_gtid = packet.try_get_u8().ok()? == BY_GTID;
        let mut offset = if by_gtid { 0 } else { packet.try_get_u32_le().ok()?.into() };
        let flags = packet.try_get_u16_le().ok()?;
        let server_id = packet.try_get_u32_le().ok()?;
        let mut file = packet;
        let mut history = None;
        if by_gtid {
            let len = packet.try_get_u32_le().ok()? as usize;
            file = packet.split_off(..len)?;
            offset = packet.try_get_u64_le().ok()?;
            // The GTID set follows its length, which takes four bytes.
            let encoded = packet.get(4..).unwrap_or_default();
            let set =
                if encoded.is_empty() { GtidSet::default() } else { GtidSet::decode(encoded)? };
            history = Some(ClientHistory { gtids: set, own_uuid: None });
        }
        let file = String::from_utf8_lossy(file).trim_end_matches('\0').to_owned();
        Some(Request {
            waits_at_end: flags & NON_BLOCK == 0 && server_id != 0,
            server_id,
            file,
            offset,
            history,
        })
    }

    fn start_position(&self, dir: &Path, end: Position) -> io::Result<Position> {
        let mut files = file_numbers(dir)?;
        files.retain(|file| *file <= end.file);
        if self.file.is_empty()
            && let Some(history) = &self.history
        {
            return start_by_gtids(dir, files, &history.gtids, end);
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
    /// The commit time of the last group that was read. 0: none yet.
    commit_seconds: u32,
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

    /// Adds the next events before `limit`, and returns the position after them.
    fn step(&mut self, out: &mut Packets, tail: &Tail, limit: Position) -> io::Result<Position> {
        if let Some(history) = &self.request.history {
            history.check(&tail.end.gtids, tail.uuid).map_err(io::Error::other)?;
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
            if out.is_full() || position >= limit {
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
                    .zip(self.request.history.as_ref())
                    .is_some_and(|(gtid, history)| history.gtids.contains(gtid));
                self.commit_seconds = event.header.seconds;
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

fn refuse(why: impl Into<String>) -> CommandError {
    CommandError::Reply(1236, why.into())
}

/// Answers the request in `packet`. Runs until the client leaves, has all events that it wants, or
/// reaches a halt. Sends nothing beyond the position of the global read lock.
///
/// A client sets its options in user variables. Each has a new name and an old one.
pub(super) async fn run(
    server: &Server,
    client: &Client,
    wire: &mut Wire,
    packet: &[u8],
    user_variable: impl Fn(&str) -> Option<String>,
) -> Result<(), CommandError> {
    let option = move |new: &str, old: &str| user_variable(new).or_else(|| user_variable(old));
    let mut request = Request::parse(packet)
        .ok_or_else(|| refuse("the request is malformed, or has tagged GTIDs"))?;
    let checksum = option("source_binlog_checksum", "master_binlog_checksum")
        .ok_or_else(|| refuse("events have checksums: set @source_binlog_checksum"))?;
    let heartbeat = option("source_heartbeat_period", "master_heartbeat_period")
        .and_then(|nanos| nanos.parse::<f64>().ok())
        .filter(|nanos| *nanos > 0.0)
        .map(|nanos| Duration::from_nanos(nanos as u64).max(MIN_HEARTBEAT));
    let uuid = option("replica_uuid", "slave_uuid");
    if let Some(history) = &mut request.history {
        history.own_uuid = uuid.as_ref().and_then(|uuid| uuid.parse().ok());
    }
    server.context.clients.begin_dump(client, request.server_id, uuid.as_deref());
    let mut dump = Dump {
        dir: server.context.files.dir.clone(),
        request,
        reader: None,
        is_skipping: false,
        has_checksum: checksum.eq_ignore_ascii_case("CRC32"),
        commit_seconds: 0,
    };
    let mut served = server.served_tail();
    let mut heartbeat_at = Instant::now() + heartbeat.unwrap_or_default();
    loop {
        let limit = served.borrow().end.position;
        let mut tail = server.context.files.tail.borrow().clone();
        let end = tail.end.position;
        let server_id = tail.server_id;
        let halt = tail.halt.take();
        let had_halted = halt.is_some();
        let mut out = std::mem::take(&mut wire.out);
        let result;
        // Reading blocks. So another thread takes the state and the buffer, and hands them back.
        let step = spawn_blocking(move || (dump.step(&mut out, &tail, limit), dump, out));
        (result, dump, wire.out) = step.await.map_err(io::Error::other)?;
        let position = result.map_err(|error| refuse(error.to_string()))?;
        if let Some(period) = heartbeat
            && Instant::now() >= heartbeat_at
            && (position >= limit || dump.is_skipping)
        {
            add_heartbeat(&mut wire.out, server_id, position);
            heartbeat_at = Instant::now() + period;
        }
        client.set_sent(position, dump.commit_seconds);
        wire.flush().await?;
        if let Some(reason) = halt.filter(|_| position == end) {
            return Err(refuse(reason));
        }
        if position >= limit && !dump.request.waits_at_end {
            wire.out.eof();
            return Ok(());
        }
        let has_news =
            |tail: &Tail| tail.end.position > position || (tail.halt.is_some() && !had_halted);
        tokio::select! {
            _ = served.wait_for(has_news) => {}
            () = sleep_until(heartbeat_at), if heartbeat.is_some() => {}
            // During a dump, a client sends nothing but its request to quit.
            _ = wire.stream.read_u8() => {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }
        }
    }
}
