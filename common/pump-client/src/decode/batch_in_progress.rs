//! A batch of records that is being decoded.

use std::time::Duration;

use binlog_catalog::{ChangeKind, Event, LargeTransaction, Row, RowChange, Value};
use binlog_types::{CommitTs, JobId, SchemaVersion, TableId};
use bytes::Bytes;
use tokio::time::Instant;

use crate::pump::budget::Permit;
use crate::{EventBatch, RecordBatch};

/// A batch that is being decoded. The stream keeps it between calls, so that `next` can be
/// cancelled at any await.
#[derive(Debug)]
pub(crate) struct BatchInProgress {
    pub(crate) batch: RecordBatch,
    /// Index of the next record.
    pub(crate) next_index: usize,
    /// The reserved memory of each record from `next_index` on.
    pub(crate) payload_permits: std::vec::IntoIter<Permit>,
    pub(crate) decoded: EventBatch,
    pub(crate) schema_wait: Option<SchemaWait>,
    /// The state of the record at `next_index`, if it is a large transaction.
    pub(crate) large: Option<LargeInProgress>,
}

impl BatchInProgress {
    pub(crate) fn new(mut batch: RecordBatch) -> Self {
        let payload_permits = std::mem::take(&mut batch.permits).into_iter();
        BatchInProgress {
            batch,
            next_index: 0,
            payload_permits,
            decoded: EventBatch::default(),
            schema_wait: None,
            large: None,
        }
    }

    /// Every record at or below this commit_ts is decoded.
    pub(crate) fn complete_through(&self) -> CommitTs {
        let next = self
            .batch
            .records
            .get(self.next_index)
            .map(|next| CommitTs::from(next.commit_ts.ts().prev()));
        next.unwrap_or(self.batch.complete_through)
    }

    /// Moves on to the next record.
    pub(crate) fn finish_record(&mut self) {
        self.decoded.payload_permits.extend(self.payload_permits.next());
        self.batch.spool_files.remove(&self.next_index);
        if let Some(record) = self.batch.records.get_mut(self.next_index) {
            record.payload = Bytes::new();
        }
        self.large = None;
        self.schema_wait = None;
        self.next_index += 1;
    }

    /// Moves on to the next record, and counts this one as skipped.
    pub(crate) fn skip_record(&mut self) {
        self.decoded.skipped_count += 1;
        self.finish_record();
    }

    /// Notes which part of the schema the record at `next_index` lacks. Starts a new wait, unless
    /// the record already waits for the same part.
    pub(crate) fn note_missing_schema(
        &mut self,
        missing: MissingSchema,
        commit_ts: CommitTs,
    ) -> SchemaWait {
        let now = Instant::now();
        let new_wait =
            SchemaWait { missing, commit_ts, since: now, last_logged: now, pumps_asked: false };
        let schema_wait =
            self.schema_wait.filter(|wait| wait.missing == missing).unwrap_or(new_wait);
        *self.schema_wait.insert(schema_wait)
    }

    /// Like [`Self::note_missing_schema`], but returns how long the record has lacked this part.
    pub(crate) fn track_wait(&mut self, missing: MissingSchema, commit_ts: CommitTs) -> Duration {
        self.note_missing_schema(missing, commit_ts).since.elapsed()
    }

    pub(crate) fn return_or_yield(&self) -> NextAction {
        if self.decoded.events.is_empty() { NextAction::Yield } else { NextAction::ReturnEvents }
    }
}

/// A large transaction that is being decoded.
#[derive(Debug)]
pub(crate) enum LargeInProgress {
    /// The filter checks its rows, which may exclude the transaction.
    Filtering(Box<LargeTransaction>),
    /// The stream returns its chunks.
    Returning(Box<LargeTransaction>),
}

/// What the stream must do before it can decode more.
pub(crate) enum NextAction {
    /// The batch is done.
    FinishBatch,
    /// Return the events that are decoded so far.
    ReturnEvents,
    /// Let other tasks run, then continue.
    Yield,
    /// Fetch a missing part of the schema.
    FetchSchema(SchemaWait),
}

/// A record that cannot be decoded yet, because a part of the schema is missing.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SchemaWait {
    pub(crate) missing: MissingSchema,
    pub(crate) commit_ts: CommitTs,
    pub(crate) since: Instant,
    /// Whether the pumps were already asked for the missing part.
    pub(crate) pumps_asked: bool,
    pub(crate) last_logged: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MissingSchema {
    Version(SchemaVersion),
    Job(JobId),
    Table(TableId),
}

/// Estimates the memory that an event takes as values and as text of SQL statements, without the
/// bytes that it shares with its record.
pub(crate) fn memory_of(event: &Event) -> usize {
    let Event::Transaction(txn) = event else { return size_of::<Event>() };
    let rows = txn.changes.iter().map(|change| match &change.kind {
        ChangeKind::Insert(row) | ChangeKind::Delete(row) => memory_of_row(row),
        ChangeKind::Update { before, after } => memory_of_row(before) + memory_of_row(after),
    });
    size_of::<Event>() + txn.changes.len() * size_of::<RowChange>() + rows.sum::<usize>()
}

fn memory_of_row(row: &Row) -> usize {
    let text_bytes = |value: &Value| match value {
        Value::Text(bytes) => bytes.len(),
        // SQL statements contain binary values in hexadecimal.
        Value::Bytes(bytes) => 2 * bytes.len(),
        // Once as the value, once in the statement.
        Value::Decimal(text) => 2 * text.len(),
        Value::Json(json) => 2 * json.body.len(),
        _ => 16,
    };
    row.iter().map(|value| size_of::<Option<Value>>() + value.as_ref().map_or(0, text_bytes)).sum()
}
