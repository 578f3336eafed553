//! Appends groups to the files of a directory, and assigns their GTIDs.
//!
//! **Invariant:** the files contain each group exactly once, and a synced group never changes.
//! After a crash, the caller writes the groups after its checkpoint again, and the writer skips the
//! groups that are already in the files.

use std::fs::OpenOptions;
use std::io;
use std::path::Path;
use std::time::Duration;

use binlog_types::CommitTs;

use super::event::{
    self, CHECKSUM_LEN, GroupFormat, HEADER_LEN, Header, LogicalTime, MAGIC, MAX_EVENT_LEN, Query,
    kind,
};
use super::gtid::{Gtid, GtidSet, Uuid};
use super::reader::{FileReader, Point, Position, file_name, file_numbers};
use crate::append_file::{AppendFile, delete_if_old, repair_end};
use crate::files::WriterOptions;
use crate::files::tail::LastRecords;

/// The only writer of a directory. After an error, open a new one.
#[derive(Debug)]
pub struct Writer {
    options: WriterOptions,
    server_id: u32,
    file: AppendFile,
    end: Point,
    groups_in_file: u64,
    /// The number of the last group in the file that all later ones wait for: a statement, the last
    /// group before a restart, or the first group.
    barrier: u64,
    /// The last groups that were in the files at the start. A replay up to them is skipped.
    existing: LastRecords,
    /// The group that is being written. It is `None` between groups, and while a replayed group is
    /// skipped.
    group: Option<(Gtid, CommitTs)>,
    /// A reusable buffer for event bodies.
    body: Vec<u8>,
}

/// The complete groups of a file.
#[derive(Default)]
struct ScannedFile {
    /// The end of the last complete group.
    end: Point,
    groups: u64,
}

/// Reads a file up to its end or its first corrupt event, and adds each group to `last`.
fn scan(dir: &Path, file: u64, last: &mut LastRecords) -> io::Result<ScannedFile> {
    let (mut reader, mut end) =
        FileReader::at_first_group(dir, file, Position::start_of(u64::MAX))?;
    let mut groups = 0;
    loop {
        match reader.next_group(&mut end) {
            Ok(true) => last.add(LastRecords { commit_ts: end.commit_ts, count: 1 }),
            Err(error) if error.kind() != io::ErrorKind::InvalidData => return Err(error),
            _ => return Ok(ScannedFile { end, groups }),
        }
        groups += 1;
    }
}

/// Creates a file with its two header events. The file appears by a rename, so a crash cannot leave
/// a partial header.
fn create_file(
    options: &WriterOptions,
    server_id: u32,
    file: u64,
    previous_gtids: &GtidSet,
) -> io::Result<AppendFile> {
    const IGNORABLE: u16 = 0x80;
    let mut bytes = MAGIC.to_vec();
    let mut gtids = Vec::new();
    previous_gtids.encode(&mut gtids);
    for (kind, flags, body) in [
        (kind::FORMAT_DESCRIPTION, 0, event::format_description()),
        (kind::PREVIOUS_GTIDS, IGNORABLE, gtids),
    ] {
        let seconds = (options.clock.unix_millis() / 1000) as u32;
        let offset = bytes.len() as u64;
        Header { seconds, kind, server_id, flags, ..Header::default() }
            .put_at(&mut bytes, offset, &body);
    }
    let path = options.dir.join(file_name(file));
    binlog_fs::replace_file(&path, &bytes)?;
    AppendFile::open(&path)
}

impl Writer {
    /// Creates the file with this number, unless the directory has files.
    pub fn create_first_file(options: &WriterOptions, server_id: u32, file: u64) -> io::Result<()> {
        if file_numbers(&options.dir)?.is_empty() {
            create_file(options, server_id, file, &GtidSet::default())?;
        }
        Ok(())
    }

    /// Opens the last file for appending, and truncates it after its last complete group. Fails if
    /// that would remove anything before `synced`.
    pub fn open(options: WriterOptions, server_id: u32, synced: Position) -> io::Result<Self> {
        let mut files = file_numbers(&options.dir)?;
        let mut existing = LastRecords::default();
        let last = files.pop().map(|file| scan(&options.dir, file, &mut existing)).transpose()?;
        let ScannedFile { mut end, groups: groups_in_file } = last.unwrap_or_default();
        if end.position < synced {
            return Err(io::Error::other(format!(
                "the files were synced up to {synced}, but are intact only up to {}. Move them \
                 away, and write them again",
                end.position
            )));
        }
        // Right after a rotation, the last group is in the previous file.
        if groups_in_file == 0
            && let Some(file) = files.pop()
        {
            end.commit_ts = scan(&options.dir, file, &mut existing)?.end.commit_ts;
        }
        let path = options.dir.join(file_name(end.position.file));
        let file = OpenOptions::new().write(true).open(&path)?;
        let has_torn_end = file.metadata()?.len() > end.position.offset;
        repair_end(&file, &path, has_torn_end.then_some(end.position.offset))?;
        Ok(Writer {
            options,
            server_id,
            file: AppendFile::open(&path)?,
            end,
            groups_in_file,
            barrier: groups_in_file,
            existing,
            group: None,
            body: Vec::new(),
        })
    }

    /// The end of the last complete group.
    pub fn end(&self) -> &Point {
        &self.end
    }

    /// Writes a statement as a group of its own. A statement that `changes_rows` is wrapped in a
    /// transaction.
    pub fn statement(
        &mut self,
        uuid: Uuid,
        commit_ts: CommitTs,
        query: Query<'_>,
        changes_rows: bool,
    ) -> io::Result<()> {
        self.begin_group(uuid, commit_ts, GroupFormat::Statement, 0)?;
        if !changes_rows {
            self.add_with(kind::QUERY, |body| query.put(body, Some(commit_ts)))?;
            return self.end_group();
        }
        for query in [Query { sql: "BEGIN", ..query }, query] {
            self.add_with(kind::QUERY, |body| query.put(body, None))?;
        }
        self.commit()
    }

    /// Begins a transaction. A replica may apply it in parallel with the last `independent_of`
    /// transactions, but not across a statement, a restart or the start of a file.
    pub fn begin(
        &mut self,
        uuid: Uuid,
        commit_ts: CommitTs,
        independent_of: u64,
    ) -> io::Result<()> {
        self.begin_group(uuid, commit_ts, GroupFormat::Rows, independent_of)?;
        self.add_with(kind::QUERY, |body| {
            Query { sql: "BEGIN", ..Query::default() }.put(body, None)
        })
    }

    /// Adds an event to the transaction.
    pub fn add(&mut self, kind: u8, body: &[u8]) -> io::Result<()> {
        let Some((_, commit_ts)) = self.group else { return Ok(()) };
        self.append(kind, commit_ts, body)
    }

    /// Ends the transaction.
    pub fn commit(&mut self) -> io::Result<()> {
        let Some((_, commit_ts)) = self.group else { return Ok(()) };
        self.add(kind::XID, &commit_ts.raw().to_le_bytes())?;
        self.end_group()
    }

    /// Makes all complete groups durable. No further group may have a commit_ts at or below
    /// `complete_through`.
    pub fn sync(&mut self, complete_through: CommitTs) -> io::Result<()> {
        self.rotate_if_full(complete_through)?;
        self.file.sync()
    }

    /// Deletes the oldest files whose last write is at least `retention` ago. Keeps the current
    /// file, and those numbered `keep_from` or higher.
    pub fn delete_old_files(&self, retention: Duration, keep_from: u64) -> io::Result<()> {
        for file in file_numbers(&self.options.dir)? {
            let path = self.options.dir.join(file_name(file));
            if file >= keep_from.min(self.end.position.file)
                || !delete_if_old(&path, &self.options.clock, retention)?
            {
                break;
            }
        }
        Ok(())
    }

    /// Fsyncs the complete groups, and discards the unfinished one.
    pub fn close(self) -> io::Result<()> {
        self.file.close()
    }

    fn begin_group(
        &mut self,
        uuid: Uuid,
        commit_ts: CommitTs,
        format: GroupFormat,
        independent_of: u64,
    ) -> io::Result<()> {
        if self.existing.skip_if_written(commit_ts) {
            return Ok(());
        }
        self.rotate_if_full(commit_ts.ts().prev().into())?;
        let gtid = self.end.gtids.next(uuid);
        let time = LogicalTime {
            last_committed: self.groups_in_file.saturating_sub(independent_of).max(self.barrier),
            sequence_number: self.groups_in_file + 1,
        };
        // A replica takes a `last_committed` of 0 for unknown, and applies such a group alone. So
        // only the first group of a file gets it.
        if matches!(format, GroupFormat::Statement) || self.groups_in_file == 0 {
            self.barrier = time.sequence_number;
        }
        self.group = Some((gtid, commit_ts));
        self.add_with(kind::GTID, |body| event::put_gtid(body, gtid, time, commit_ts, format))
    }

    fn end_group(&mut self) -> io::Result<()> {
        let Some((gtid, commit_ts)) = self.group.take() else { return Ok(()) };
        self.end.gtids.push(gtid);
        self.end.position.offset = self.file.end();
        self.end.commit_ts = commit_ts;
        self.groups_in_file += 1;
        self.file.finish()
    }

    /// Begins the next file if this one is full. The groups of one commit_ts stay in one file.
    fn rotate_if_full(&mut self, complete_through: CommitTs) -> io::Result<()> {
        let is_full =
            self.groups_in_file > 0 && self.file.complete_len() >= self.options.max_file_bytes;
        if !is_full || self.group.is_some() || self.end.commit_ts > complete_through {
            return Ok(());
        }
        let next = Position::start_of(self.end.position.file + 1);
        self.append(
            kind::ROTATE,
            self.end.commit_ts,
            &event::rotate(&file_name(next.file), next.offset),
        )?;
        self.file.finish()?;
        self.file.sync()?;
        self.file = create_file(&self.options, self.server_id, next.file, &self.end.gtids)?;
        self.end.position = Position { offset: self.file.end(), ..next };
        self.groups_in_file = 0;
        self.barrier = 0;
        Ok(())
    }

    /// Like [`Self::add`], but the callback writes the body into a reused buffer.
    fn add_with(&mut self, kind: u8, write: impl FnOnce(&mut Vec<u8>)) -> io::Result<()> {
        let mut body = std::mem::take(&mut self.body);
        body.clear();
        write(&mut body);
        self.add(kind, &body)?;
        self.body = body;
        Ok(())
    }

    fn append(&mut self, kind: u8, commit_ts: CommitTs, body: &[u8]) -> io::Result<()> {
        if HEADER_LEN + body.len() + CHECKSUM_LEN > MAX_EVENT_LEN {
            return Err(io::Error::other(format!(
                "a row at commit_ts {commit_ts} has more than 1 GiB"
            )));
        }
        let seconds = (commit_ts.ts().physical() / 1000) as u32;
        let offset = self.file.end();
        let flags = if kind == kind::QUERY { Query::SUPPRESS_USE } else { 0 };
        let header =
            Header { seconds, kind, server_id: self.server_id, flags, ..Header::default() };
        self.file.add(|out| header.put_at(out, offset, body))
    }
}

#[cfg(test)]
mod tests {
    use binlog_types::SystemClock;

    use super::*;

    /// Writes a DDL and a transaction for each of three commit_ts.
    fn write(dir: &Path, max_file_bytes: u64, synced: Position) -> io::Result<Writer> {
        let options = WriterOptions {
            dir: dir.into(),
            max_file_bytes,
            zone: jiff::tz::TimeZone::UTC,
            clock: SystemClock::handle(),
        };
        Writer::create_first_file(&options, 7, 1)?;
        let mut writer = Writer::open(options, 7, synced)?;
        for commit_ts in (1..=3).map(CommitTs::new) {
            writer.statement(
                Uuid::max(),
                commit_ts,
                Query { sql: "DROP TABLE d.t", ..Query::default() },
                false,
            )?;
            writer.begin(Uuid::max(), commit_ts, 0)?;
            writer.commit()?;
        }
        writer.sync(CommitTs::MAX).map(|()| writer)
    }

    #[test]
    fn a_torn_end_is_written_again_but_synced_damage_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let end = write(dir.path(), u64::MAX, Position::default()).unwrap().end;
        let start = FileReader::at_first_group(dir.path(), 1, end.position).unwrap().1.position;
        let path = dir.path().join(file_name(1));
        let whole = std::fs::read(&path).unwrap();
        for len in (start.offset as usize..whole.len() - CHECKSUM_LEN).step_by(5) {
            std::fs::write(&path, [&whole[..len], &vec![0; len % 2 * 99]].concat()).unwrap();
            assert!(
                write(dir.path(), u64::MAX, end.position)
                    .unwrap_err()
                    .to_string()
                    .contains("intact only up to")
            );
            assert_eq!(write(dir.path(), u64::MAX, start).unwrap().end, end);
            assert_eq!(std::fs::read(&path).unwrap(), whole);
        }
    }

    #[test]
    fn no_transaction_passes_a_restart_a_statement_or_the_start_of_a_file() {
        let dir = tempfile::tempdir().unwrap();
        let add = |writer: &mut Writer, independent_of: &[u64]| {
            for independent_of in independent_of {
                let commit_ts = writer.end.commit_ts.ts().next().into();
                writer.begin(Uuid::max(), commit_ts, *independent_of).unwrap();
                writer.commit().unwrap();
            }
        };
        write(dir.path(), u64::MAX, Position::default()).unwrap();
        let mut writer = write(dir.path(), u64::MAX, Position::default()).unwrap();
        add(&mut writer, &[99, 99, 1, 0]);
        writer.statement(Uuid::max(), CommitTs::new(50), Query::default(), true).unwrap();
        add(&mut writer, &[99, 99]);
        writer.options.max_file_bytes = writer.end.position.offset;
        add(&mut writer, &[99, 99, 99]);
        writer.sync(CommitTs::MAX).unwrap();

        let last_committed = |file| {
            const AFTER_GTID: usize = 26;
            let start = Position::start_of(file);
            let mut reader = FileReader::open(dir.path(), start, writer.end.position).unwrap();
            let mut numbers = Vec::new();
            while let Some(event) = reader.next_event().unwrap() {
                numbers.extend(event.gtid().map(|_| event.body()[AFTER_GTID]));
            }
            numbers
        };
        assert_eq!(last_committed(1), [0, 1, 2, 3, 4, 5, 6, 6, 7, 9, 10, 11, 11]);
        assert_eq!(last_committed(2), [0, 1, 1]);
    }

    #[test]
    fn rotation_takes_no_gtid_and_the_retention_keeps_the_last_file() {
        let dir = tempfile::tempdir().unwrap();
        let first = write(dir.path(), 1, Position::default()).unwrap().end;
        assert_eq!((first.position.file, first.last_gtid().unwrap().number), (4, 6));
        assert_eq!(write(dir.path(), 1, Position::default()).unwrap().end, first);
        std::fs::remove_file(dir.path().join(file_name(4))).unwrap();
        let writer = write(dir.path(), 1, Position::default()).unwrap();
        assert_eq!(writer.end, first);
        std::thread::sleep(Duration::from_millis(5));
        writer.delete_old_files(Duration::ZERO, u64::MAX).unwrap();
        assert_eq!(file_numbers(dir.path()).unwrap(), [4]);
    }
}
