//! Writes batches of whole transactions over one connection, in one round trip each.
//!
//! ```text
//! packet 1:         BEGIN; progress; rows of batch 1
//! packet 2: COMMIT; BEGIN; progress; rows of batch 2
//! packet 3: COMMIT                                     (if no batch waits)
//! ```
//!
//! This is only a fast path. After any error or unexpected row count, the batch is rolled back and
//! rerun statement by statement. That slow path has the full error handling, and can name the
//! failing table.
//!
//! **Invariant:** a COMMIT is sent only after all results of its batch have been checked.

use std::mem::take;
use std::ops::RangeInclusive;

use super::job::Job;
use super::progress_transaction::{ProgressTransaction, TxnPart};
use crate::Error;
use crate::error::COMMIT;
use crate::mysql::session::sink_connection::Connection;
use crate::mysql::tables::sink_tables::SinkTables;
use crate::position::RowProgress;
use crate::schedule::JobId;

/// A server may copy the rest of a packet for each statement.
const MAX_PACKET_BYTES: usize = 4 << 20;
const MAX_PACKET_STATEMENTS: usize = 1000;
const ANY_COUNT: RangeInclusive<u64> = 0..=u64::MAX;

/// Consecutive jobs, which commit together.
pub(super) type SerialBatch = Vec<(JobId, ProgressTransaction)>;

pub(super) struct SerialWriter<'a> {
    connection: &'a mut Connection,
    sink_tables: &'a SinkTables,
    max_packet_bytes: usize,
    /// The batch that waits for its COMMIT.
    written: SerialBatch,
    packet: Packet,
}

/// Statements that are not sent yet.
#[derive(Default)]
struct Packet {
    text: String,
    expected_rows: Vec<RangeInclusive<u64>>,
}

/// Why a batch must run statement by statement.
struct BatchFailure(String);

impl<E: std::error::Error> From<E> for BatchFailure {
    fn from(error: E) -> Self {
        BatchFailure(error.to_string())
    }
}

impl<'a> SerialWriter<'a> {
    pub(super) fn new(
        connection: &'a mut Connection,
        sink_tables: &'a SinkTables,
        max_allowed_packet: usize,
    ) -> Self {
        let max_packet_bytes = MAX_PACKET_BYTES.min(max_allowed_packet / 2);
        SerialWriter {
            connection,
            sink_tables,
            max_packet_bytes,
            written: Vec::new(),
            packet: Packet::default(),
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.written.is_empty()
    }

    /// Commits the last batch, and writes `next`. Calls `finish` for each job that is durable.
    pub(super) async fn advance(
        &mut self,
        next: SerialBatch,
        finish: impl Fn(JobId),
    ) -> Result<(), Error> {
        let result = self.send(&next).await;
        let mut earlier = take(&mut self.written);
        if let Err(BatchFailure(why)) = &result {
            let why = binlog_types::server_message_without_values(why);
            tracing::debug!(%why, "writing a batch statement by statement");
            self.packet = Packet::default();
            self.connection.rollback().await;
        }
        if result.is_ok() || self.has_committed(&earlier).await? {
            for (id, transaction) in take(&mut earlier) {
                transaction.record_progress(Some(self.sink_tables));
                finish(id);
            }
        }
        if result.is_ok() {
            self.written = next;
            return Ok(());
        }
        for (id, transaction) in earlier.into_iter().chain(next) {
            let job = Job::ProgressTransaction(transaction);
            let result = job.run(self.connection, Some(self.sink_tables)).await;
            result.map_err(Error::with_exceeded_limit)?;
            finish(id);
        }
        Ok(())
    }

    /// False for a batch without a progress, which may run twice.
    async fn has_committed(&mut self, batch: &SerialBatch) -> Result<bool, Error> {
        let Some(progress) = progress_after(batch) else { return Ok(false) };
        Ok(self.sink_tables.read_progress(self.connection).await?.0 == progress)
    }

    async fn send(&mut self, next: &SerialBatch) -> Result<(), BatchFailure> {
        if !self.is_idle() {
            // A later run skips these rows, and so would not find their suspect flags again.
            self.connection.doubts.save().await?;
            if next.is_empty() {
                return Ok(self.connection.commit().await?);
            }
            self.add(COMMIT, ANY_COUNT).await?;
        }
        for sql in self.connection.begin_statements() {
            self.add(&sql, ANY_COUNT).await?;
        }
        if let Some(new) = progress_after(next) {
            let old =
                progress_after(&self.written).unwrap_or_else(|| self.sink_tables.stored_progress());
            // REPLACE also counts the row that it deletes.
            self.add(&self.sink_tables.save_progress_statement(old, new), 1..=2).await?;
        }
        for (_, transaction) in next {
            for part in &transaction.parts {
                self.add_part(part).await?;
            }
        }
        self.flush().await
    }

    async fn add_part(&mut self, part: &TxnPart) -> Result<(), BatchFailure> {
        if self.connection.leaves_out(&part.location()) {
            return Ok(());
        }
        match part {
            TxnPart::Sql { sql, expected_rows, .. } => {
                self.add(sql, expected_rows.map_or(ANY_COUNT, |rows| rows.count..=rows.count)).await
            }
            // Only a repair cares for a deleted row that was missing already.
            TxnPart::Insert(rows) if self.connection.doubts.expects_repairs() => {
                self.add(&rows.sql, rows.deleted_rows..=u64::MAX).await
            }
            TxnPart::Insert(rows) => self.add(&rows.sql, ANY_COUNT).await,
            TxnPart::SingleRow(row) if row.guard.is_none() && !row.logs_displaced_rows => {
                let needed_rows = u64::from(row.if_no_row_changed.is_some());
                self.add(&row.sql, needed_rows..=u64::MAX).await
            }
            // These choose their statements by the server's answers.
            TxnPart::SingleRow(_)
            | TxnPart::Unsure { .. }
            | TxnPart::BulkDelete(_)
            | TxnPart::MassDelete(_) => {
                self.flush().await?;
                let result = part.run(self.connection, false).await;
                result.map_err(|error| error.into_error().into())
            }
        }
    }

    async fn add(
        &mut self,
        sql: &str,
        expected_rows: RangeInclusive<u64>,
    ) -> Result<(), BatchFailure> {
        if self.packet.text.len() + sql.len() > self.max_packet_bytes
            || self.packet.expected_rows.len() == MAX_PACKET_STATEMENTS
        {
            self.flush().await?;
        }
        if !self.packet.text.is_empty() {
            self.packet.text.push(';');
        }
        self.packet.text.push_str(sql);
        self.packet.expected_rows.push(expected_rows);
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), BatchFailure> {
        let Packet { text, expected_rows } = take(&mut self.packet);
        if text.is_empty() {
            return Ok(());
        }
        let counts = self.connection.execute_packet(text).await?;
        let is_expected = counts.len() == expected_rows.len()
            && expected_rows.iter().zip(&counts).all(|(expected, count)| expected.contains(count));
        if is_expected {
            Ok(())
        } else {
            Err(BatchFailure("a statement has found other rows".to_owned()))
        }
    }
}

fn progress_after(batch: &SerialBatch) -> Option<RowProgress> {
    batch.last().and_then(|(_, transaction)| transaction.progress_after)
}

/// About how much SQL a job sends.
pub(super) fn bytes_of(job: &Job) -> usize {
    let Job::ProgressTransaction(transaction) = job else { return MAX_PACKET_BYTES };
    let bytes_of_part = |part: &TxnPart| match part {
        TxnPart::Sql { sql, .. } | TxnPart::Unsure { sql, .. } => sql.len(),
        TxnPart::Insert(rows) => rows.sql.len(),
        TxnPart::SingleRow(row) => row.sql.len(),
        TxnPart::BulkDelete(_) | TxnPart::MassDelete(_) => MAX_PACKET_BYTES,
    };
    transaction.parts.iter().map(bytes_of_part).sum()
}
