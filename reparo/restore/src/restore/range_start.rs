//! Buffers the first rows of the range during the preflight check, so that the restore does not
//! have to reread them.

use binlog_catalog::{Event, Remarks};
use binlog_error::Error;
use binlog_net_changes::LastImages;
use binlog_pump_client::EventBatch;
use binlog_runner::counts::Counts;
use binlog_types::{CommitTs, SchemaVersion, TableId};

/// The net changes of a prefix of the range. The prefix ends before the first DDL, or when the
/// memory is full.
#[derive(Debug)]
pub(crate) struct RangeStart {
    pub(super) images: LastImages,
    /// All events at or below this commit_ts are collected.
    pub(super) through: CommitTs,
    pub(super) counts: Counts,
    pub(super) schema_version: SchemaVersion,
    pub(super) recovered_later: Vec<TableId>,
    pub(super) remarks: Remarks,
    /// Whether events above `through` are collected, too.
    has_events_above: bool,
    /// Whether a change could not be collected.
    has_uncollected_change: bool,
    is_finished: bool,
}

impl RangeStart {
    /// `after` is the exclusive start of the range. `images` must be empty.
    pub(super) fn new(images: LastImages, after: CommitTs) -> Self {
        RangeStart {
            images,
            through: after,
            counts: Counts::default(),
            schema_version: SchemaVersion(0),
            recovered_later: Vec::new(),
            remarks: Remarks::default(),
            has_events_above: false,
            has_uncollected_change: false,
            is_finished: false,
        }
    }

    /// Adds the next batch. Does nothing once the prefix has ended.
    pub(super) fn add_batch(&mut self, batch: EventBatch) -> Result<(), Error> {
        let has_ddl = batch.events.iter().any(|event| matches!(event, Event::Ddl(_)));
        let must_write = self.images.has_many_keyless_rows() || self.images.is_full();
        // Avoid ending in the middle of a transaction, because the restore could not continue from
        // there.
        let fills_memory = self.images.has_files() && !self.has_events_above;
        self.is_finished |= has_ddl || self.has_uncollected_change || must_write || fills_memory;
        if self.is_finished {
            return Ok(());
        }
        batch.events.iter().for_each(|event| self.counts.add(event));
        self.counts.skipped += batch.skipped_count;
        self.through = self.through.max(batch.complete_through);
        self.has_events_above = batch.has_events_above;
        self.schema_version = batch.schema_version;
        self.recovered_later.extend(batch.recovered_later);
        self.remarks.append(batch.remarks);
        for event in batch.events {
            if let Event::Transaction(transaction) = event {
                let steps = self.images.add_transaction(transaction)?;
                self.has_uncollected_change |= !steps.is_empty();
            }
        }
        Ok(())
    }

    /// Returns the prefix if the restore can continue after it. Otherwise, the restore must read
    /// the whole range again. Call this after the last batch.
    pub(super) fn finish(self) -> Option<Self> {
        // Events above `through` would be read again, and changes of keyless tables must not be
        // added twice.
        (!self.has_events_above && !self.has_uncollected_change).then_some(self)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use binlog_catalog::{
        ChangeKind, Chunk, ColumnType, RowChange, TableBuilder, TableRef, Transaction, Value,
    };
    use binlog_net_changes::MemoryLimits;
    use binlog_types::StartTs;

    use super::*;

    /// A chunk of a transaction with commit_ts 10.
    fn chunk(before: u64, is_last: bool) -> EventBatch {
        let table =
            TableBuilder::new(TableId(1), "t", SchemaVersion(1)).column("id", ColumnType::bigint());
        let table =
            TableRef { schema: "d".into(), table: Arc::new(table.primary_key(&["id"]).build()) };
        let kind = ChangeKind::Insert(vec![Some(Value::Int(before as i64))]);
        let mut batch = EventBatch::default();
        batch.complete_through = CommitTs::new(if is_last { 10 } else { 9 });
        batch.has_events_above = !is_last;
        batch.events = vec![Event::Transaction(Transaction {
            start_ts: StartTs::new(5),
            commit_ts: CommitTs::new(10),
            schema_version: SchemaVersion(1),
            chunk: Chunk { before, through: (!is_last).then_some(before + 1) },
            changes: vec![RowChange { table, kind }],
        })];
        batch
    }

    #[test]
    fn the_start_does_not_end_inside_a_transaction() {
        // Every chunk fills the memory.
        let limits = MemoryLimits { max_bytes: 100, ..MemoryLimits::default() };
        let mut start =
            RangeStart::new(LastImages::new(limits, Default::default()), CommitTs::new(1));
        for (before, is_last) in [(0, false), (1, false), (2, true), (3, true)] {
            start.add_batch(chunk(before, is_last)).unwrap();
        }
        let start = start.finish().unwrap();
        assert_eq!((start.through, start.counts.rows.inserted), (CommitTs::new(10), 3));
    }
}
