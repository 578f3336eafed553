//! Reads the binlog files of a drainer. They contain decoded events.

use std::collections::BTreeSet;

use binlog_catalog::{SchemaChange, TableFilter};
use binlog_cli::text::counted;
use binlog_formats::files::{Archive, Part};
use binlog_types::{ClusterId, CommitTs, Range, TableId, local_time};

use super::file_reader::{FileReader, read_part};
use crate::error::Error;
use crate::holding::Holding;
use crate::missing_binlogs::{CompletenessCheck, find_gap};
use crate::names::{self, TableName};
use crate::settings::FileDecoding;

/// A directory of binlog files.
#[derive(Clone, Debug)]
pub(super) struct BinlogFiles {
    archive: Archive,
    decoding: FileDecoding,
    /// Whether to skip corrupt parts of the files, and report them as gaps. Otherwise they are
    /// errors.
    allow_corrupt: bool,
    /// The commit_ts of the last record.
    last_commit_ts: CommitTs,
    /// Whether the last record has the extra metadata that our drainer writes and the Go
    /// implementation does not.
    pub(super) has_details: bool,
    /// The cluster ID in the last records.
    last_cluster: Option<ClusterId>,
}

impl BinlogFiles {
    /// Finds the last record. This blocks.
    pub(super) fn open(
        archive: Archive,
        decoding: FileDecoding,
        allow_corrupt: bool,
    ) -> Result<Self, Error> {
        // Start at the last file with a record. The earlier ones need not be read.
        let after = archive.files().iter().rev().find_map(|f| f.first).unwrap_or_default();
        let mut records = archive.records(Range { after, through: CommitTs::MAX }).without_rows();
        let mut last_cluster = None;
        while let Some(part) = read_part(&mut records, allow_corrupt)? {
            last_cluster = part.cluster.or(last_cluster);
        }
        let last_commit_ts = records.complete_through();
        let has_details = records.last_has_details();
        Ok(BinlogFiles {
            archive,
            decoding,
            allow_corrupt,
            last_commit_ts,
            has_details,
            last_cluster,
        })
    }

    /// The cluster whose binlogs follow `after`, if the files name it. A drainer may have moved
    /// from one cluster to another, so this reads the first record there. This blocks.
    pub(super) fn cluster_after(&self, after: CommitTs) -> Result<Option<ClusterId>, Error> {
        let records = self.archive.records(Range { after, through: CommitTs::MAX });
        let first = records.without_rows().next_intact()?;
        Ok(first.and_then(|part| part.cluster).or(self.last_cluster))
    }

    pub(super) fn part_names(&self) -> Vec<String> {
        vec![format!(
            "{} in {}",
            counted(self.archive.files().len(), "binlog file"),
            self.archive.dir().display()
        )]
    }

    /// The commit_ts of the first record, which identifies the files even if they are moved.
    pub(super) fn first_commit_ts(&self) -> CommitTs {
        self.archive.first().unwrap_or_default()
    }

    /// Returns notes for the user on where the files start and end.
    pub(super) fn notes(&self, range: Range) -> Vec<String> {
        let text = |position: &str, ts: CommitTs, missing: &str| {
            format!(
                "note: the {position} record of the files is at {ts} ({}); {missing} changes are \
                 not in them",
                local_time(ts.ts())
            )
        };
        let starts_late = self.first_commit_ts() > range.after && range.after != CommitTs::ZERO;
        let mut notes = Vec::new();
        if starts_late {
            notes.push(text("first", self.first_commit_ts(), "earlier"));
        }
        notes.push(text("last", self.last_commit_ts, "later"));
        notes
    }

    /// Returns the range and the gaps of the files.
    pub(super) fn holding(&self) -> Holding {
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

    /// Finds the missing binlogs of `range`. The available range ends at the last record, because
    /// the files do not indicate whether later binlogs exist.
    pub(super) fn completeness(&self, range: Range) -> CompletenessCheck {
        let holder = format!("binlog files in {}", self.archive.dir().display());
        let gaps = self.archive.gaps();
        let findings = gaps.iter().filter_map(|gap| find_gap(&holder, range, CommitTs::ZERO, gap));
        let available =
            Range { after: range.after, through: range.through.min(self.last_commit_ts) };
        CompletenessCheck { available, missing_binlogs: findings.collect() }
    }

    /// The names of all databases and tables in `range`. This blocks.
    pub(super) fn table_names(&self, range: Range) -> Result<BTreeSet<TableName>, Error> {
        names::names_in_files(&self.archive, range)
    }

    /// The tables that a RECOVER or FLASHBACK in `range` restores. This blocks.
    pub(super) fn recovered_tables(&self, range: Range) -> Result<Vec<TableId>, Error> {
        let mut tables = Vec::new();
        if !self.has_details {
            return Ok(tables);
        }
        let mut records = self.archive.records(range).without_rows();
        while let Some(Part { ddls, .. }) = records.next_intact()? {
            for change in ddls.iter().flat_map(|ddl| &ddl.changes) {
                if let SchemaChange::RecoverTable(recovered) = change {
                    tables.push(recovered.table.id);
                }
            }
        }
        Ok(tables)
    }

    pub(super) fn reader(&self, range: Range, filter: TableFilter) -> FileReader {
        let archive = self.archive.clone();
        let mut reader =
            FileReader::new(archive, range, &self.decoding, filter, self.allow_corrupt);
        reader.looks_ahead = self.has_details && range.through < self.last_commit_ts;
        reader
    }
}
