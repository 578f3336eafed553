//! Appends events to the relay log, and deletes the files that are no longer needed.

use std::collections::VecDeque;
use std::fs::{self, OpenOptions};
use std::mem;
use std::path::{Path, PathBuf};
use std::time::Duration;

use binlog_catalog::Event;
use binlog_formats::files::framing::{MAX_PAYLOAD, RecordFile, list_files, new_path, open_file};
use binlog_formats::files::{FileInfo, WriterOptions};
use binlog_formats::messages::Encoder;
use binlog_formats::messages::message::Binlog;
use binlog_formats::relay::{Bookmark, Coverage, Error as LogError, Reader, first_commit_ts};
use binlog_sink::Checkpoint;
use binlog_types::{ClusterId, CommitTs};
use prost::Message as _;

use super::error::RelayError;
use super::survey::Survey;

/// The maximum total size of the messages in one record.
const MAX_RECORD_BYTES: u64 = MAX_PAYLOAD - Binlog::CONTINUED.len() as u64;

/// The drainer's state at startup.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Start {
    pub(crate) cluster: ClusterId,
    /// Whether the upstream compares strings bytewise, regardless of their collation.
    pub(crate) compares_bytes: bool,
    pub(crate) checkpoint: Option<Checkpoint>,
    /// Where the stream begins without a checkpoint. `None`: at the first checkpoint.
    pub(crate) initial_commit_ts: Option<CommitTs>,
    /// No earlier run can have applied an event above this.
    pub(crate) now: CommitTs,
    /// How long a file is retained after the checkpoint has passed it.
    pub(crate) retention: Duration,
}

/// The events that may now be submitted to the sink.
#[derive(Debug)]
pub(crate) enum Ready {
    Events(Vec<Event>),
    /// Some of the events were held back, and are no longer in memory.
    InLog(Box<Reader>),
}

/// The only writer of a relay log. After an error, open a new one.
#[derive(Debug)]
pub(crate) struct Writer {
    options: WriterOptions,
    encoder: Encoder,
    /// The contents of `relay.checkpoint`: the checkpoints for which the log is complete.
    coverage: Coverage,
    file: RecordFile,
    path: PathBuf,
    closed_files: VecDeque<ClosedFile>,
    retention: Duration,
    /// The end of the last complete commit_ts.
    complete: Bookmark,
    /// Earlier runs may have applied events up to here.
    earlier_runs_through: CommitTs,
    unfinished: Option<Unfinished>,
}

#[derive(Debug)]
struct ClosedFile {
    index: u64,
    path: PathBuf,
    /// No record of the file is above this.
    through: CommitTs,
}

/// The last record, while more events with its commit_ts may follow.
#[derive(Clone, Copy, Debug)]
struct Unfinished {
    commit_ts: CommitTs,
    bytes: u64,
    is_ddl: bool,
}

impl Writer {
    /// Continues the log if it is complete after the checkpoint. Otherwise replaces it with a new
    /// one.
    pub(crate) fn open(options: WriterOptions, start: Start) -> Result<Self, RelayError> {
        let dir = &options.dir;
        let old = Coverage::load(dir)?;
        let files = list_files(dir)?;
        check_owner(dir, old, &files, start.cluster)?;
        let position =
            start.checkpoint.map(|checkpoint| checkpoint.commit_ts).or(start.initial_commit_ts);
        let survey = match position {
            Some(position) if old.is_some() => Some(Survey::take(dir, old, position)),
            _ => None,
        };
        let (coverage, end) = match survey {
            Some(Ok(Survey { coverage: Some(coverage), end, .. })) => {
                let was_bypassed = start
                    .checkpoint
                    .is_some_and(|saved| coverage.was_bypassed(saved.commit_ts, saved.consistent));
                let needed_through = if was_bypassed { start.now } else { coverage.needed_through };
                (Coverage { needed_through, ..coverage }, end)
            }
            Some(Err(error @ RelayError::Log(LogError::File { .. }))) => return Err(error),
            unusable => {
                if let Some(Err(why)) = unusable {
                    tracing::warn!(%why, "beginning a new relay log");
                }
                let first_file = files.last().map_or(0, |file| file.name.index + 1);
                let was_killed = start.checkpoint.is_some_and(|checkpoint| !checkpoint.consistent);
                if start.checkpoint.is_none() || was_killed {
                    keep_copy(dir, &files, start.now)?;
                }
                // The checkpoint may have been rewound.
                let applied_through =
                    old.map_or(CommitTs::ZERO, |old| old.through.max(old.needed_through));
                let coverage = Coverage {
                    cluster: start.cluster,
                    compares_bytes: start.compares_bytes,
                    first_file,
                    after: position.unwrap_or(CommitTs::MAX),
                    through: position.unwrap_or_default(),
                    needed_through: if was_killed { start.now } else { applied_through },
                    is_consistent: false,
                    last_record: CommitTs::ZERO,
                };
                coverage.save(dir)?;
                (coverage, Bookmark { commit_ts: coverage.through, file: first_file, offset: 0 })
            }
        };
        let mut closed_files = VecDeque::new();
        let mut path = new_path(&options, end.file).1;
        for (position, file) in files.iter().cloned().enumerate() {
            if file.name.index < coverage.first_file {
                delete(&file.path)?;
            } else if file.name.index < end.file {
                let next_begins =
                    files.get(position + 1).and_then(|next| first_commit_ts(&next.path));
                let through = next_begins
                    .map_or(end.commit_ts, |next| end.commit_ts.min(next.ts().prev().into()));
                closed_files.push_back(ClosedFile {
                    index: file.name.index,
                    path: file.path,
                    through,
                });
            } else {
                truncate_and_sync(&file.path, end.offset)?;
                path = file.path;
            }
        }
        Ok(Writer {
            encoder: Encoder::new(options.zone.clone()),
            file: open_file(dir, &path)?,
            options,
            coverage,
            path,
            closed_files,
            retention: start.retention,
            complete: end,
            earlier_runs_through: end.commit_ts.max(coverage.needed_through),
            unfinished: None,
        })
    }

    /// Makes the next events of the stream durable. No later event has a commit_ts at or below
    /// `complete_through`. Holds back the events above it.
    pub(crate) fn write(
        &mut self,
        mut events: Vec<Event>,
        complete_through: CommitTs,
    ) -> Result<Ready, RelayError> {
        let held_from = if self.unfinished.is_some() { Some(self.complete) } else { None };
        for event in &events {
            // After a restart, the log already has the first events.
            if event.commit_ts() > self.complete.commit_ts
                && let Some(message) = self.encoder.message(event)
            {
                self.append(event.commit_ts(), &message)?;
            }
        }
        if self.unfinished.is_some_and(|record| record.commit_ts <= complete_through) {
            self.finish_commit_ts()?;
        }
        self.file.sync().map_err(RelayError::file("write", &self.path))?;
        if let Some(from) = held_from.filter(|from| *from != self.complete) {
            let reader = Reader::open(
                &self.options.dir,
                from,
                self.complete.commit_ts,
                self.options.zone.clone(),
            )?;
            return Ok(Ready::InLog(Box::new(reader)));
        }
        events.retain(|event| event.commit_ts() <= self.complete.commit_ts.max(complete_through));
        Ok(Ready::Events(events))
    }

    /// Call this before saving the checkpoint `next`. Deletes the files that end at least
    /// `retention` before `saved`, the current checkpoint. Returns `next`, with `consistent`
    /// cleared if an earlier run may have applied later events.
    pub(crate) fn prepare_checkpoint(
        &mut self,
        saved: CommitTs,
        next: Checkpoint,
    ) -> Result<Checkpoint, RelayError> {
        let coverage = &mut self.coverage;
        coverage.after = coverage.after.min(next.commit_ts);
        let next = Checkpoint {
            consistent: next.consistent && next.commit_ts >= self.earlier_runs_through,
            ..next
        };
        coverage.through = next.commit_ts;
        coverage.is_consistent = next.consistent;
        let mut obsolete = Vec::new();
        let is_obsolete = |file: &mut ClosedFile| {
            let age = saved.ts().physical().saturating_sub(file.through.ts().physical());
            file.through <= saved && Duration::from_millis(age) >= self.retention
        };
        while let Some(file) = self.closed_files.pop_front_if(is_obsolete) {
            coverage.first_file = file.index + 1;
            coverage.after = file.through;
            obsolete.push(file.path);
        }
        coverage.save(&self.options.dir)?;
        for path in &obsolete {
            delete(path)?;
        }
        Ok(next)
    }

    /// Removes the events that are held back, because a Go drainer cannot continue after an
    /// incomplete record.
    pub(crate) fn remove_held_events(&mut self) -> Result<(), RelayError> {
        truncate_and_sync(&self.path, self.complete.offset)
    }

    /// Appends a message. Transactions with the same commit_ts share a record, so that a Go drainer
    /// also applies them all or not at all.
    fn append(&mut self, commit_ts: CommitTs, message: &Binlog) -> Result<(), RelayError> {
        let bytes = message.encode_to_vec();
        let is_ddl = message.ddl_data.is_some();
        let mut record = Unfinished { commit_ts, bytes: bytes.len() as u64, is_ddl };
        if record.bytes > MAX_RECORD_BYTES {
            return Err(RelayError::TooLarge { commit_ts });
        }
        match self.unfinished {
            None => {}
            Some(last) if last.commit_ts != commit_ts => self.finish_commit_ts()?,
            Some(last) if last.is_ddl || is_ddl || last.bytes + record.bytes > MAX_RECORD_BYTES => {
                let finished = self.file.add(&Binlog::CONTINUED).and_then(|()| self.file.finish());
                finished.map_err(RelayError::file("write", &self.path))?;
            }
            Some(last) => record.bytes += last.bytes,
        }
        self.unfinished = Some(record);
        self.file.add(&bytes).map_err(RelayError::file("write", &self.path))
    }

    fn finish_commit_ts(&mut self) -> Result<(), RelayError> {
        let Some(Unfinished { commit_ts, .. }) = self.unfinished.take() else { return Ok(()) };
        self.file.finish().map_err(RelayError::file("write", &self.path))?;
        self.complete = Bookmark { commit_ts, offset: self.file.len(), ..self.complete };
        self.coverage.last_record = commit_ts;
        if self.file.len() >= self.options.max_file_bytes {
            self.file.sync().map_err(RelayError::file("write", &self.path))?;
            let (file, path) = new_path(&self.options, self.complete.file + 1);
            self.file = open_file(&self.options.dir, &path)?;
            let path = mem::replace(&mut self.path, path);
            self.closed_files.push_back(ClosedFile {
                index: self.complete.file,
                path,
                through: commit_ts,
            });
            self.complete = Bookmark { commit_ts, file, offset: 0 };
        }
        Ok(())
    }
}

/// Refuses a directory that may contain more than this drainer's relay log, because the writer
/// deletes files.
fn check_owner(
    dir: &Path,
    coverage: Option<Coverage>,
    files: &[FileInfo],
    cluster: ClusterId,
) -> Result<(), RelayError> {
    let foreign = |why: String| RelayError::ForeignFiles { dir: dir.to_owned(), why };
    if let Some(file) = files.iter().find(|file| file.name.text.contains('.')) {
        return Err(foreign(format!("{} is compressed", file.name)));
    }
    match coverage {
        Some(Coverage { cluster: found, .. }) if found != cluster => {
            Err(RelayError::OtherCluster { dir: dir.to_owned(), found, expected: cluster })
        }
        None if !files.iter().all(is_empty) => match Survey::take(dir, None, CommitTs::ZERO) {
            Ok(survey) if survey.end.commit_ts > CommitTs::ZERO => Ok(()),
            Ok(_) => Err(foreign("they have no complete record".to_owned())),
            Err(error) => Err(foreign(error.to_string())),
        },
        _ => Ok(()),
    }
}

/// Preserves a log that is about to be replaced, because it may be the only way to repair the
/// downstream.
fn keep_copy(dir: &Path, files: &[FileInfo], now: CommitTs) -> Result<(), RelayError> {
    if files.iter().all(is_empty) {
        return Ok(());
    }
    let copy = dir.join(format!("replaced-{now}"));
    fs::create_dir_all(&copy).map_err(RelayError::file("create", &copy))?;
    let names = files.iter().map(|file| file.name.text.as_str()).chain([Coverage::FILE_NAME]);
    for name in names.filter(|name| dir.join(name).exists() && !copy.join(name).exists()) {
        fs::hard_link(dir.join(name), copy.join(name))
            .map_err(RelayError::file("create", &copy.join(name)))?;
    }
    binlog_fs::sync_dir(&copy).map_err(RelayError::file("write", &copy))?;
    tracing::warn!(dir = %copy.display(), "keeping the old relay log; delete it when the drainer \
        has caught up");
    Ok(())
}

fn is_empty(file: &FileInfo) -> bool {
    fs::metadata(&file.path).is_ok_and(|metadata| metadata.len() == 0)
}

/// Truncates a file to `len` and fsyncs it, because a killed drainer may have left records that are
/// not yet durable.
fn truncate_and_sync(path: &Path, len: u64) -> Result<(), RelayError> {
    let file = OpenOptions::new().write(true).open(path);
    file.and_then(|file| file.set_len(len).and_then(|()| file.sync_all()))
        .map_err(RelayError::file("write", path))
}

fn delete(path: &Path) -> Result<(), RelayError> {
    fs::remove_file(path).map_err(RelayError::file("delete", path))
}
