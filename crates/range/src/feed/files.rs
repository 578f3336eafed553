//! Reads the binlog files of a drainer. They contain decoded events.

use std::collections::BTreeSet;
use std::path::Path;

use binlog_catalog::{SchemaChange, TableFilter};
use binlog_formats::files::{Archive, Part};
use binlog_types::{CommitTs, Range, TableId, local_time};
use tokio::sync::mpsc;

use super::file_reader::FileReader;
use crate::error::Error;
use crate::holding::Holding;
use crate::missing_binlogs::{CompletenessCheck, find_gap};
use crate::names::{self, TableName};
use crate::reader::{RangeReader, send_messages};
use crate::settings::{FileDecoding, RangeSettings};

/// How many batches may wait for the receiver.
const MAX_QUEUED_BATCHES: usize = 4;

/// A directory of binlog files.
#[derive(Debug)]
pub struct Files {
    archive: Archive,
    decoding: FileDecoding,
    /// Whether to skip corrupt parts of the files, and report them as gaps. Otherwise they are errors.
    allow_corrupt: bool,
    /// The commit_ts of the last record.
    last_commit_ts: CommitTs,
    /// Whether our drainer has written the last record.
    has_details: bool,
}

impl Files {
    /// Lists the files in the directory, and finds the last record.
    ///
    /// # Errors
    /// When there is no file, or the last one is corrupt, unless the settings allow gaps.
    pub async fn open(dir: &Path, decoding: FileDecoding, settings: &RangeSettings) -> Result<Self, Error> {
        let (dir, spool_dir, allow_corrupt) =
            (dir.to_owned(), settings.spool_dir.clone(), settings.allow_gaps);
        let open =
            move || Self::open_blocking(Archive::open_with_spool(&dir, spool_dir)?, decoding, allow_corrupt);
        let opened = tokio::task::spawn_blocking(open).await;
        opened.unwrap_or(Err(Error::ReaderPanicked { position: CommitTs::ZERO }))
    }

    fn open_blocking(archive: Archive, decoding: FileDecoding, allow_corrupt: bool) -> Result<Self, Error> {
        // Start at the last file with a record. The earlier ones need not be read.
        let after = archive.files().iter().rev().find_map(|f| f.first).unwrap_or_default();
        let mut records = archive.records(Range { after, through: CommitTs::MAX });
        while if allow_corrupt { records.next_intact()? } else { records.next()? }.is_some() {}
        let (last_commit_ts, has_details) = (records.complete_through(), records.last_has_details());
        Ok(Files { archive, decoding, allow_corrupt, last_commit_ts, has_details })
    }

    pub(super) fn part_names(&self) -> Vec<String> {
        vec![format!("{} binlog file(s) in {}", self.archive.files().len(), self.archive.dir().display())]
    }

    /// The commit_ts of the first record. It identifies the files, even after they were moved.
    pub(super) fn first_commit_ts(&self) -> CommitTs {
        self.archive.first().unwrap_or_default()
    }

    /// Tells the user where the files start and end.
    pub(super) fn notes(&self, range: Range) -> Vec<String> {
        let text = |position: &str, ts: CommitTs, missing: &str| {
            format!(
                "note: the {position} record of the files is at {ts} ({}); {missing} changes are not in them",
                local_time(ts.ts())
            )
        };
        let starts_late = self.first_commit_ts() > range.after && range.after != CommitTs::ZERO;
        let first_note = starts_late.then(|| text("first", self.first_commit_ts(), "earlier"));
        first_note.into_iter().chain([text("last", self.last_commit_ts, "later")]).collect()
    }

    /// What the files have.
    pub(crate) fn holding(&self) -> Holding {
        let after = self.first_commit_ts().ts().prev().into();
        Holding {
            name: format!("binlog files in {}", self.archive.dir().display()),
            range: Range { after, through: self.last_commit_ts },
            gaps: self.archive.gaps(),
        }
    }

    /// The commit_ts of the last record.
    pub(super) fn last_commit_ts(&self) -> CommitTs {
        self.last_commit_ts
    }

    /// Finds missing binlogs of `range`. The range ends with the last record of the files: nothing tells whether later binlogs exist.
    pub(super) fn completeness(&self, range: Range) -> CompletenessCheck {
        let holder = format!("binlog files in {}", self.archive.dir().display());
        let gaps = self.archive.gaps();
        let findings = gaps.iter().filter_map(|gap| find_gap(&holder, range, CommitTs::ZERO, gap));
        (Range { after: range.after, through: range.through.min(self.last_commit_ts) }, findings.collect())
    }

    /// The names of all databases and tables in `range`.
    pub(super) async fn table_names(&self, range: Range) -> Result<BTreeSet<TableName>, Error> {
        let archive = self.archive.clone();
        let read = tokio::task::spawn_blocking(move || names::names_in_files(&archive, range)).await;
        read.unwrap_or(Err(Error::ReaderPanicked { position: range.after }))
    }

    /// The tables that a RECOVER or FLASHBACK in `range` brings back. This reads the whole range, unless the Go version
    /// has written the files: they do not tell.
    ///
    /// # Errors
    /// When the files cannot be read. Corrupt records are left to the reader of the range.
    pub async fn recovered_tables(&self, range: Range) -> Result<Vec<TableId>, Error> {
        if !self.has_details {
            return Ok(Vec::new());
        }
        let mut records = self.archive.records(range);
        let find = move || {
            let mut tables = Vec::new();
            while let Some(Part { ddls, .. }) = records.next_intact()? {
                for change in ddls.iter().flat_map(|ddl| &ddl.changes) {
                    if let SchemaChange::RecoverTable(recovered) = change {
                        tables.push(recovered.table.id);
                    }
                }
            }
            Ok(tables)
        };
        let found = tokio::task::spawn_blocking(find).await;
        found.unwrap_or(Err(Error::ReaderPanicked { position: range.after }))
    }

    /// Starts a thread that reads and decodes the range.
    pub(super) fn open_reader(&self, range: Range, filter: TableFilter) -> RangeReader {
        let mut reader =
            FileReader::new(self.archive.clone(), range, &self.decoding, filter, self.allow_corrupt);
        let (sender, receiver) = mpsc::channel(MAX_QUEUED_BATCHES);
        tokio::task::spawn_blocking(move || {
            send_messages(&sender, || reader.next_message());
            let duplicates = reader.records.duplicates();
            if duplicates > 0 {
                tracing::info!(records = duplicates, "skipped records that a restarted drainer wrote twice");
            }
        });
        RangeReader::of_files(receiver, range.after)
    }
}
