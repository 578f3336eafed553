//! The result of `reparo activity`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use binlog_anomaly::Accident;
use binlog_anomaly::incidents::Incident;
use binlog_catalog::TableFilter;
use binlog_hints::common_flags::CommonFlags;
use binlog_range::ReadBytes;
use binlog_runner::counts::RowCounts;
use binlog_runner::summary::Summary;
use binlog_types::{CommitTs, RecordId, StartTs};
use binlog_undo::Cascades;

use super::authors::Authorship;
use super::groups::UpdateGroup;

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
    pub(super) fn record(&self) -> RecordId {
        RecordId { commit_ts: self.commit_ts, start_ts: self.start_ts }
    }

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
    /// The loops, migrations and single mistakes, newest first.
    #[doc(hidden)]
    pub incidents: Vec<Incident>,
    /// The transaction that deleted the most rows. Its `rows` counts only the deleted ones.
    /// It is never an undo.
    pub largest_delete: Option<TransactionSummary>,
    /// The largest transactions, in descending order of row count.
    pub largest_transactions: Vec<TransactionSummary>,
    /// The longest transactions, in descending order of time from start to commit.
    pub longest_transactions: Vec<TransactionSummary>,
    /// How many bytes the pumps read and skipped for this report.
    pub bytes: ReadBytes,
    /// How many tables and transactions are shown.
    pub(super) top: usize,
    /// The number of intervals in `tables`.
    pub(super) bars: usize,
    /// How many entries `destructive_ddls` lacks.
    pub(super) forgotten_ddls: u64,
    /// The transaction whose chunks are arriving.
    pub(super) unfinished: Option<TransactionSummary>,
    /// The flags that all suggested commands have.
    pub(super) common_flags: CommonFlags,
    /// The selected tables.
    pub(super) filter: TableFilter,
    pub(super) cascades: Cascades,
    /// Whether updates were sorted into `groups`.
    pub(super) has_grouped: bool,
    pub(super) groups: Vec<UpdateGroup>,
    pub(super) ungrouped_updates: u64,
    /// By the transactions that were looked up together.
    pub(super) authors: BTreeMap<Vec<RecordId>, Authorship>,
    /// The undos among the largest and longest transactions, and the unfinished one.
    pub(super) undos: BTreeSet<RecordId>,
    pub(super) undo_rows: BTreeMap<String, BTreeMap<u64, RowCounts>>,
}

impl Activity {
    /// Returns the updates by their changed columns, new groups first. Needs `-table`.
    #[doc(hidden)]
    pub fn update_groups(&self) -> &[UpdateGroup] {
        &self.groups
    }

    /// Returns how many updates are in no group, because there were too many groups.
    #[doc(hidden)]
    pub fn ungrouped_updates(&self) -> u64 {
        self.ungrouped_updates
    }

    /// Whether one of the largest or longest transactions is an undo by reparo.
    #[doc(hidden)]
    pub fn is_undo(&self, transaction: &TransactionSummary) -> bool {
        self.undos.contains(&transaction.record())
    }

    /// Returns the part of [`Activity::tables`] that reparo's undos wrote.
    #[doc(hidden)]
    pub fn undo_rows(&self) -> &BTreeMap<String, BTreeMap<u64, RowCounts>> {
        &self.undo_rows
    }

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
