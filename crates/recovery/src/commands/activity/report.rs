//! The result of `reparo activity`.

use std::collections::BTreeMap;
use std::time::Duration;

use binlog_catalog::accidents::Accident;
use binlog_range::ReadBytes;
use binlog_types::{CommitTs, StartTs};

use crate::advice::common_flags::CommonFlags;
use crate::reading::counts::RowCounts;
use crate::reading::summary::Summary;

/// Describes one of the largest or longest transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TransactionSummary {
    /// When it committed.
    pub commit_ts: CommitTs,
    /// When it began.
    pub start_ts: StartTs,
    /// The number of changed rows.
    pub rows: u64,
    /// All changed rows by their kind.
    pub kinds: RowCounts,
    /// The tables of these rows, as `db.table`.
    pub tables: Vec<String>,
}

impl TransactionSummary {
    /// The time from start to commit.
    pub(super) fn duration_millis(&self) -> u64 {
        self.commit_ts.ts().physical().saturating_sub(self.start_ts.ts().physical())
    }
}

/// Describes a DDL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DdlSummary {
    /// When it committed.
    pub commit_ts: CommitTs,
    /// The text of the statement on one line.
    pub statement: String,
}

/// What changed in a range.
#[derive(Clone, Debug, Default)]
pub struct Activity {
    /// The range, the sources, the gaps and the counts.
    pub summary: Summary,
    /// The length of an interval.
    pub interval: Duration,
    /// The changed rows by table, then by the start of the interval in milliseconds since 1970.
    pub tables: BTreeMap<String, BTreeMap<u64, RowCounts>>,
    /// The DROP and TRUNCATE statements. A long list keeps only its oldest and newest entries. TiDB
    /// writes no binlogs for the rows that they delete.
    pub destructive_ddls: Vec<DdlSummary>,
    /// All other DDLs, limited in the same way.
    pub other_ddls: Vec<DdlSummary>,
    /// The transactions and DDLs that look like mistakes, in commit order.
    #[doc(hidden)]
    pub accidents: Vec<Accident>,
    /// The transaction that deleted the most rows. Its `rows` counts only the deleted ones.
    pub largest_delete: Option<TransactionSummary>,
    /// The largest transactions, in descending order of row count.
    pub largest_transactions: Vec<TransactionSummary>,
    /// The longest transactions, in descending order of time from start to commit.
    pub longest_transactions: Vec<TransactionSummary>,
    /// How many bytes the pumps read and skipped for this report.
    pub bytes: ReadBytes,
    /// How many tables and transactions are shown.
    pub(super) top: usize,
    /// The transaction whose chunks are arriving.
    pub(super) unfinished: Option<TransactionSummary>,
    /// The flags that all suggested commands have.
    pub(super) common_flags: CommonFlags,
}

impl Activity {
    /// Adds up the intervals of a table.
    pub fn sum_rows(intervals: &BTreeMap<u64, RowCounts>) -> RowCounts {
        intervals.values().fold(RowCounts::default(), |sum, rows| RowCounts {
            inserted: sum.inserted + rows.inserted,
            updated: sum.updated + rows.updated,
            deleted: sum.deleted + rows.deleted,
        })
    }

    /// Returns the tables with their intervals, in descending order of changed rows.
    pub fn busiest_tables(&self) -> Vec<(&String, &BTreeMap<u64, RowCounts>)> {
        let mut tables: Vec<_> = self.tables.iter().collect();
        tables.sort_by_key(|(name, intervals)| {
            (std::cmp::Reverse(Self::sum_rows(intervals).total()), *name)
        });
        tables
    }
}
