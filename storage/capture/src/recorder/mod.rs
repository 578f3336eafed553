//! Converts the committed changes to records and schema objects. Does no I/O, except for temporary
//! files.
//!
//! [`Recorder`] reads one transaction at a time. `rows` encodes its rows into a `payload`, which
//! the recorder splits into fragments. Writes to the schema go to [`Schema`], which returns the
//! DDLs to record. `early_jobs` keeps a DDL from being recorded twice.
//!
//! **Invariant:** a record depends only on the data in TiKV, not on when or by which pump it was
//! captured.

mod early_jobs;
mod payload;
mod rows;

#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;

use binlog_catalog::comment_tidb_clauses;
use binlog_catalog::meta::{JOB_TABLE_ID, MAX_GLOBAL_ID, Notice, sequence_of_key};
use binlog_catalog::row::RowBuffer;
use binlog_proto::PrewriteBody;
use binlog_proto::store::SchemaObject;
use binlog_types::{CommitTs, Fragment, RecordId, SchemaVersion, StartTs};
use bytes::Bytes;
use prost::Message as _;

use self::early_jobs::EarlyJobs;
use self::payload::Payload;
use self::rows::TransactionRows;
use crate::change::Change;
use crate::change_feed::ChangeFeed;
use crate::error::Error;
use crate::key_range::split_row_key;
use crate::schema::{Schema, SchemaWrites};

/// A batch ends after about this many bytes were read or produced.
const BATCH_BYTES: usize = 4 << 20;
/// The size of a fragment's payload.
const FRAGMENT_BYTES: usize = 1 << 20;

/// The next part of the stream. Store the schema objects before the records.
#[derive(Debug, Default)]
pub struct Batch {
    /// New objects of the schema history.
    pub schema_objects: Vec<SchemaObject>,
    /// With these objects, the history is complete up to this version.
    pub schema_version: SchemaVersion,
    /// The records, in order. The last one may continue in the next batch.
    pub fragments: Vec<Fragment>,
    /// All records at or below this commit_ts are in this batch or an earlier one.
    pub complete_through: CommitTs,
    /// The commit_ts of a schema change that can only be determined by reloading the schema from
    /// TiKV. This batch or a later one is complete through exactly this commit_ts, so that a new
    /// capture can resume there with the reloaded schema.
    pub reload_at: Option<CommitTs>,
}

#[derive(Debug)]
pub(crate) struct Recorder {
    pub(crate) schema: Schema,
    pub(crate) early_jobs: EarlyJobs,
    /// The transaction whose changes are being read.
    open: Option<OpenTransaction>,
    row_buffer: RowBuffer,
    /// Finished records that have not been returned completely.
    ready: VecDeque<ReadyRecord>,
    /// The identity of the last finished record.
    last_id: Option<RecordId>,
    /// The last DDL transaction that added key ranges to subscribe to. The new subscriptions start
    /// just below its commit_ts, so the feed redelivers changes. The recorder skips all changes up
    /// to this ID.
    keys_added_by: Option<RecordId>,
    /// The first change after `keys_added_by`. It goes back to the feed, because changes in the new
    /// key ranges may sort before it.
    deferred_change: Option<Change>,
    /// The pending [`Batch::reload_at`]. No batch goes beyond it.
    reload_at: Option<CommitTs>,
    complete_through: CommitTs,
    directory: PathBuf,
}

#[derive(Debug)]
struct OpenTransaction {
    id: RecordId,
    rows: TransactionRows,
    schema_writes: SchemaWrites,
    notice: Notice,
}

#[derive(Debug)]
struct ReadyRecord {
    id: RecordId,
    /// The schema version of the rows. `None` for a DDL or a notice.
    row_version: Option<SchemaVersion>,
    payload: Payload,
    next_sequence: u32,
}

impl Recorder {
    pub(crate) fn new(schema: Schema, after: CommitTs, directory: PathBuf) -> Self {
        let early_jobs = EarlyJobs::new(after);
        Recorder {
            schema,
            early_jobs,
            open: None,
            row_buffer: RowBuffer::default(),
            ready: VecDeque::new(),
            last_id: None,
            keys_added_by: None,
            deferred_change: None,
            reload_at: None,
            complete_through: after,
            directory,
        }
    }

    pub(crate) fn complete_through(&self) -> CommitTs {
        self.complete_through
    }

    /// Converts the next changes at or below `resolved`. Stops before the commit_ts at which the
    /// schema [gets new keys](Schema::has_new_ids).
    pub(crate) fn next_batch(
        &mut self,
        feed: &mut ChangeFeed,
        resolved: CommitTs,
    ) -> Result<Batch, Error> {
        let batch = self.convert(|limit| feed.next_change(limit), resolved)?;
        if let Some(change) = self.deferred_change.take() {
            feed.put_back(change);
        }
        Ok(batch)
    }

    fn convert(
        &mut self,
        mut next_change: impl FnMut(CommitTs) -> Result<Option<Change>, Error>,
        resolved: CommitTs,
    ) -> Result<Batch, Error> {
        let mut batch = Batch::default();
        let mut bytes = 0;
        while bytes < BATCH_BYTES && !self.schema.has_new_ids() {
            let limit = self.reload_at.unwrap_or(resolved);
            if let Some(fragment) =
                self.next_fragment().map_err(|source| self.file_error(source))?
            {
                bytes += fragment.size();
                batch.fragments.push(fragment);
            } else if let Some(change) = next_change(limit)? {
                bytes += change.images.memory(&change.key);
                if self.open.as_ref().is_some_and(|open| open.id != change.transaction) {
                    self.finish_transaction(&mut batch, Some(change.transaction))?;
                }
                if self.schema.has_new_ids() {
                    self.deferred_change = Some(change);
                } else if Some(change.transaction) > self.keys_added_by {
                    self.add(change)?;
                }
            } else if self.open.is_some() {
                self.finish_transaction(&mut batch, None)?;
            } else {
                self.complete_through = self.reload_at.take().unwrap_or(resolved);
                break;
            }
        }
        let unfinished =
            self.ready.front().map(|record| record.id).or(self.open.as_ref().map(|open| open.id));
        let awaiting_subscription =
            if self.schema.has_new_ids() { self.keys_added_by } else { None };
        if let Some(id) = unfinished.or(awaiting_subscription) {
            self.complete_through = id.commit_ts.ts().prev().into();
        }
        Ok(Batch {
            schema_version: self.schema.version(),
            complete_through: self.complete_through,
            ..batch
        })
    }

    fn add(&mut self, change: Change) -> Result<(), Error> {
        let Change { transaction: id, key, images } = change;
        let open = self.open.get_or_insert_with(|| OpenTransaction {
            id,
            rows: TransactionRows::default(),
            schema_writes: SchemaWrites::default(),
            notice: Notice::default(),
        });
        let error = |what: &'static str| Error::undecodable(move || what.to_owned(), id.commit_ts);
        match split_row_key(&key) {
            None => {
                let value = || str::from_utf8(images.new.as_deref()?).ok()?.parse::<i64>().ok();
                if let Some(sequence) = sequence_of_key(&key)
                    && let Some(value) = value()
                {
                    open.notice.sequences.insert(sequence, value);
                }
                open.schema_writes
                    .add_key(&key, images.new)
                    .map_err(error("a change of the schema"))?;
                if open.schema_writes.requires_reload {
                    self.reload_at = Some(id.commit_ts);
                }
                Ok(())
            }
            // Equal timestamps mark an imported row; see `matching`.
            Some((key_id, _)) if id.start_ts.raw() == id.commit_ts.raw() => {
                tracing::warn!(table_id = key_id, commit_ts = %id.commit_ts, "rows were imported \
                    as files, which are not captured: consumers flag the table");
                open.notice.imported_tables.extend(self.schema.table_with(key_id));
                Ok(())
            }
            Some((JOB_TABLE_ID, _)) => {
                open.schema_writes.add_job_row(images).map_err(error("a DDL job"))
            }
            Some((key_id, handle)) => {
                let Some(target) = self.schema.target(key_id) else {
                    let notice = &mut open.notice;
                    // An import may queue and sort for hours, so every update of its job row
                    // produces a notice. The last update matters most.
                    if let Some(row) = images.new {
                        notice.imported_tables.extend(self.schema.imported_table(
                            key_id,
                            handle,
                            row.into(),
                        ));
                    }
                    let is_unknown =
                        key_id <= MAX_GLOBAL_ID && self.schema.table_with(key_id).is_none();
                    // Only a capture of all tables reports unknown IDs. In other captures, which
                    // dropped tables are still subscribed depends on when the pump started, so the
                    // records of redundant pumps would differ.
                    if is_unknown
                        && self.schema.captures_all()
                        && notice.unknown_tables.last() != Some(&key_id)
                    {
                        notice.unknown_tables.push(key_id);
                    }
                    return Ok(());
                };
                let row = self.row_buffer.convert(
                    &target.converter,
                    handle,
                    images.old.as_deref(),
                    images.new.as_deref(),
                );
                let row = row.map_err(Error::undecodable(
                    || format!("a row of {}", target.name),
                    id.commit_ts,
                ))?;
                let Some(row) = row else { return Ok(()) };
                let added = open.rows.add(target.id, &row, &self.directory);
                added.map_err(|source| self.file_error(source))
            }
        }
    }

    /// Builds the records of the open transaction. `next` is the following transaction, if that may
    /// have the same commit_ts.
    fn finish_transaction(
        &mut self,
        batch: &mut Batch,
        next: Option<RecordId>,
    ) -> Result<(), Error> {
        let Some(OpenTransaction { mut id, rows, mut schema_writes, notice }) = self.open.take()
        else {
            return Ok(());
        };
        let version = self.schema.version();
        let commit_ts = id.commit_ts;
        let transaction = id;
        // Keep the start_ts below the commit_ts, because equal timestamps mark a fake binlog.
        id.start_ts = StartTs::new(id.start_ts.raw().min(commit_ts.raw().saturating_sub(1)));
        if let Some(payload) = rows.finish(version) {
            self.push(&mut id, payload, Some(version));
        }
        if schema_writes.is_empty() {
            // A notice needs its own (commit_ts, start_ts), and async commit may leave none unused.
            // In that case, the notice is left to a later write.
            let is_id_unused = id.start_ts.raw() < commit_ts.raw()
                && self.last_id < Some(id)
                && next.is_none_or(|next| id < next);
            // Like a DDL, a notice reaches every reader, whichever tables it selects.
            if is_id_unused && !notice.is_empty() {
                self.push(&mut id, Payload::from(notice.into_payload(version)), None);
            }
            return Ok(());
        }
        for job in &schema_writes.cleaned_up_jobs {
            if self.early_jobs.needs_record(job)? {
                schema_writes.ended_jobs.push(job.clone());
            }
        }
        let requires_reload = schema_writes.requires_reload;
        let update = self.schema.apply(schema_writes, commit_ts);
        let update = update
            .map_err(Error::undecodable(|| "a change of the schema".to_owned(), commit_ts))?;
        if self.schema.has_new_ids() {
            self.keys_added_by = Some(transaction);
        }
        batch.schema_objects.extend(update.objects);
        self.early_jobs.recorded.extend(update.early_jobs);
        if requires_reload {
            batch.reload_at = Some(commit_ts);
            // Readers apply a reload with the first record of its version, so it needs one.
            if update.done_jobs.is_empty() {
                let notice = Notice::default().into_payload(self.schema.version());
                self.push(&mut id, Payload::from(notice), None);
            }
        }
        for job in update.done_jobs {
            // Never send schema state 1 (delete only): readers would mistake the record for the
            // early binlog of an unfinished job.
            let ddl_schema_state = if job.schema_state == 1 { 0 } else { job.schema_state };
            let body = PrewriteBody {
                prewrite_value: None,
                ddl_query: Some(comment_tidb_clauses(&job.query).into()),
                ddl_job_id: job.id,
                ddl_schema_state,
            };
            self.push(&mut id, Payload::from(body.encode_to_vec()), None);
        }
        Ok(())
    }

    /// Queues a record, and increments the start_ts of `id`, because each record of a transaction
    /// needs a unique ID.
    fn push(&mut self, id: &mut RecordId, payload: Payload, row_version: Option<SchemaVersion>) {
        self.ready.push_back(ReadyRecord { id: *id, row_version, payload, next_sequence: 0 });
        self.last_id = Some(*id);
        id.start_ts = StartTs::new(id.start_ts.raw() + 1);
    }

    fn next_fragment(&mut self) -> io::Result<Option<Fragment>> {
        let Some(record) = self.ready.front_mut() else { return Ok(None) };
        let payload = record.payload.take(FRAGMENT_BYTES)?;
        let fragment = Fragment {
            start_ts: record.id.start_ts,
            commit_ts: record.id.commit_ts,
            schema_version: record.row_version.unwrap_or_default(),
            ddl: record.row_version.is_none(),
            fake: false,
            sequence: record.next_sequence,
            last: record.payload.len() == 0,
            extra: Bytes::new(),
            payload,
        };
        record.next_sequence += 1;
        if fragment.last {
            self.ready.pop_front();
        }
        Ok(Some(fragment))
    }

    fn file_error(&self, source: io::Error) -> Error {
        Error::TemporaryFile { directory: self.directory.clone(), source }
    }
}
