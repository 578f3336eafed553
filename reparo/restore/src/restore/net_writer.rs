//! Writes the net changes of a range: only the last image of each row, however often it changed.
//!
//! - Rows of keyed tables are buffered, and flushed before the next DDL on their table, at the end
//!   of the range, and periodically.
//! - Changes to keyless tables are also buffered, and are flushed before anything else is written.
//! - DDLs go to the sink in stream order.
//!
//! **Invariant:** the checkpoint advances only to a position at which all buffered rows have been
//! written. After a crash, the restore rereads from the checkpoint and buffers all later changes
//! again. It skips everything that is not idempotent: completed DDLs, changes that precede such a
//! DDL on the same table, and changes to keyless tables up to the saved row progress.

use std::collections::HashSet;
use std::time::Duration;

use binlog_catalog::{Ddl, Event, SchemaChange, TableRef};
use binlog_error::Error;
use binlog_net_changes::{LastImages, MAX_TRANSACTION_BYTES, MemoryLimits, Step, TableImages};
use binlog_pump_client::EventBatch;
use binlog_types::{CommitTs, RecordId, TableId};
use tokio::time::Instant;

use super::sink_queue::{self, SinkQueue};

/// Write all rows this often. A restore that is interrupted repeats at most this much work.
const WRITE_INTERVAL: Duration = Duration::from_secs(600);
/// The most rows that the sink gets at once.
const MAX_PENDING_ROWS: usize = 32_768;

#[derive(Debug)]
pub(super) struct NetWriter {
    images: LastImages,
    /// Events for the sink, and the number and size of their rows.
    pending: Vec<Event>,
    pending_rows: usize,
    pending_bytes: usize,
    /// Whether `pending` has changes that lack values.
    has_partial_rows: bool,
    /// Dropped tables that a later event recovers. Their rows are still needed.
    recovered_later: HashSet<TableId>,
    /// All changes at or below this commit_ts are submitted to the sink.
    submitted_through: CommitTs,
    all_submitted_at: Instant,
}

impl NetWriter {
    /// Creates a writer for the changes after `start`. `applied_keyless` is the result of
    /// [`Sink::applied_keyless`](binlog_sink::Sink::applied_keyless).
    pub(super) fn new(
        limits: MemoryLimits,
        start: CommitTs,
        applied_keyless: (RecordId, u64),
    ) -> Self {
        NetWriter {
            images: LastImages::new(limits, applied_keyless),
            pending: Vec::new(),
            pending_rows: 0,
            pending_bytes: 0,
            has_partial_rows: false,
            recovered_later: HashSet::new(),
            submitted_through: start,
            all_submitted_at: Instant::now(),
        }
    }

    /// Adopts the images that were collected while the destination was checked. Call this
    /// before adding any events.
    pub(super) fn add_range_start(&mut self, images: LastImages) {
        self.images = images;
    }

    pub(super) fn keep_rows_of_recovered_tables(&mut self, tables: &[TableId]) {
        self.recovered_later.extend(tables);
    }

    /// Collects the rows of a batch, and submits its DDLs and the changes that cannot be collected.
    /// `position` is the end of the batch.
    pub(super) async fn apply(
        &mut self,
        queue: &mut SinkQueue,
        events: Vec<Event>,
        batch: EventBatch,
        position: CommitTs,
    ) -> Result<(), Error> {
        for event in events {
            match event {
                Event::Transaction(transaction) => {
                    for step in self.images.add_transaction(transaction)? {
                        match step {
                            // The next change lacks some values, so the sink applies all rows of
                            // that submission one by one. The images are not in a valid order for
                            // that, so submit them separately.
                            Step::Write(images) => {
                                if images.change_count() > 0 {
                                    self.write_table(queue, *images).await?;
                                    self.submit(queue, EventBatch::default()).await?;
                                }
                                self.has_partial_rows = true;
                            }
                            Step::Apply(transaction) => {
                                self.pending_rows += transaction.changes.len();
                                self.pending.push(Event::Transaction(transaction));
                            }
                        }
                    }
                }
                Event::Ddl(ddl) => self.apply_ddl(queue, ddl).await?,
            }
        }
        let inserted_rows = self.images.take_inserted_rows();
        if !inserted_rows.is_empty() || self.images.has_many_keyless_rows() {
            self.push_keyless()?;
        }
        for images in inserted_rows {
            self.write_table(queue, images).await?;
        }
        self.submit(queue, batch).await?;
        if self.images.is_full() || self.all_submitted_at.elapsed() >= WRITE_INTERVAL {
            self.write_all(queue, position).await?;
        }
        Ok(())
    }

    /// Writes the rows of the tables that a DDL changes, and then applies the DDL.
    async fn apply_ddl(&mut self, queue: &mut SinkQueue, ddl: Ddl) -> Result<(), Error> {
        self.push_keyless()?;
        let scope = queue.sink.ddl_scope(&ddl);
        for images in self.images.take_tables(|images| scope.includes(images.table())) {
            let is_needed = queue.sink.keeps_dropped_tables()
                || self.recovered_later.contains(&images.table().table.id)
                || !deletes_all_rows(&ddl, images.table());
            if is_needed {
                self.write_table(queue, images).await?;
            }
        }
        self.pending.push(Event::Ddl(ddl));
        self.submit(queue, EventBatch::default()).await
    }

    /// Writes everything that is collected. `position` is the end of the last batch.
    pub(super) async fn write_all(
        &mut self,
        queue: &mut SinkQueue,
        position: CommitTs,
    ) -> Result<(), Error> {
        let tables = self.images.take_tables(|_| true);
        if !tables.is_empty() {
            let changes: u64 = tables.iter().map(TableImages::change_count).sum();
            tracing::info!(
                changes,
                through = %position,
                "writing each changed row in its last state"
            );
        }
        self.push_keyless()?;
        for images in tables {
            self.write_table(queue, images).await?;
        }
        self.submitted_through = position;
        self.submit(queue, EventBatch::default()).await?;
        self.all_submitted_at = Instant::now();
        Ok(())
    }

    /// Adds the collected changes of keyless tables to the next submission.
    fn push_keyless(&mut self) -> Result<(), Error> {
        if let Some(transaction) = self.images.take_keyless()? {
            self.pending_rows += transaction.changes.len();
            self.pending.push(Event::Transaction(transaction));
        }
        Ok(())
    }

    async fn write_table(
        &mut self,
        queue: &mut SinkQueue,
        images: TableImages,
    ) -> Result<(), Error> {
        // Do not submit images together with partial rows (see `apply`), or with older images of
        // the same rows.
        let mut needs_new_submission = self.has_partial_rows;
        for mut images in images.into_ordered(&self.images.limits().temp_dir) {
            if needs_new_submission {
                self.submit(queue, EventBatch::default()).await?;
            }
            needs_new_submission = true;
            while let Some((transaction, bytes)) =
                images.next_transaction().map_err(|source| self.images.file_error(source))?
            {
                self.pending_rows += transaction.changes.len();
                self.pending_bytes += bytes;
                self.pending.push(Event::Transaction(transaction));
                if self.pending_rows >= MAX_PENDING_ROWS
                    || self.pending_bytes >= MAX_TRANSACTION_BYTES
                {
                    self.submit(queue, EventBatch::default()).await?;
                }
            }
        }
        Ok(())
    }

    async fn submit(&mut self, queue: &mut SinkQueue, batch: EventBatch) -> Result<(), Error> {
        self.pending_rows = 0;
        self.pending_bytes = 0;
        self.has_partial_rows = false;
        sink_queue::submit(queue, std::mem::take(&mut self.pending), batch, self.submitted_through)
            .await
    }
}

/// Whether no row of the table is left after the DDL.
fn deletes_all_rows(ddl: &Ddl, table: &TableRef) -> bool {
    let is_table = |dropped: &TableRef| dropped.table.id == table.table.id;
    ddl.changes.iter().any(|change| match change {
        SchemaChange::DropTable(dropped) | SchemaChange::TruncateTable { before: dropped, .. } => {
            is_table(dropped)
        }
        SchemaChange::DropDatabase { tables, .. } => tables.iter().any(is_table),
        _ => false,
    })
}

#[cfg(test)]
mod tests;
