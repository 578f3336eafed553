//! The stream positions that a sink persists.

use binlog_catalog::meta::job_type;
use binlog_catalog::{Ddl, Event, SchemaChange};
use binlog_types::{CommitTs, RecordId, SchemaVersion};

/// The record that an event comes from.
pub(crate) fn record_of(event: &Event) -> RecordId {
    match event {
        Event::Transaction(txn) => RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts },
        Event::Ddl(ddl) => RecordId { commit_ts: ddl.commit_ts, start_ts: ddl.start_ts },
    }
}

/// Whether a DDL may take effect before its record. Two runs may then get it at different
/// positions, so only its job identifies it.
pub(crate) fn may_move(ddl: &Ddl) -> bool {
    ddl.job_id.0 > 0
        && match &ddl.changes[..] {
            [SchemaChange::AlterTable { .. }] => ddl.job_type == job_type::MULTI_SCHEMA_CHANGE,
            [SchemaChange::CreateTable(new)] => !new.table.foreign_keys.is_empty(),
            [SchemaChange::DropPartitions { .. }] => true,
            _ => false,
        }
}

/// How far row changes have been applied: all records before `record`, plus the first
/// `applied_changes` changes of `record`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RowProgress {
    pub(crate) record: RecordId,
    /// How many of the record's row changes are applied, counted from its first one.
    pub(crate) applied_changes: u64,
}

impl RowProgress {
    /// Stands for all changes of a record. Larger than any number of changes, and fits a signed
    /// 64-bit column.
    pub(crate) const ALL_CHANGES: u64 = i64::MAX as u64;

    /// Like [`RowProgress::ALL_CHANGES`], but for all tables, and no later change is applied.
    /// Servers store this value, so it must not change.
    pub(crate) const EXACT: u64 = u64::MAX;

    pub(crate) fn is_exact(self) -> bool {
        self.applied_changes == Self::EXACT
    }

    /// Returns the progress after an event and all earlier ones.
    pub(crate) fn after(event: &Event) -> Self {
        let sequence = match event {
            Event::Transaction(txn) => txn.chunk.through.unwrap_or(RowProgress::ALL_CHANGES),
            Event::Ddl(_) => RowProgress::ALL_CHANGES,
        };
        RowProgress { record: record_of(event), applied_changes: sequence }
    }
}

/// The position up to which everything is applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint {
    /// All events up to here are applied or filtered out.
    pub commit_ts: CommitTs,
    /// The highest schema version of these events.
    pub schema_version: SchemaVersion,
    /// The downstream is consistent with the upstream at `commit_ts`. True only after a clean
    /// shutdown.
    pub consistent: bool,
}
