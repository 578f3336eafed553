//! The capture pipeline, from TiKV's change feed to batches of records.
//!
//! A `Capture` connects the subscriber, which does the network I/O and advances the resolved
//! timestamp, to the recorder, which converts the committed changes up to that timestamp into
//! records. When a DDL adds key ranges to the selection, the recorder pauses before its commit_ts,
//! and the subscriber subscribes to the new ranges from there.

use std::time::Duration;

use binlog_catalog::TableFilter;
use binlog_catalog::meta::{JOB_TABLE_ID, JobStep, running_jobs_range};
use binlog_cluster::{FollowError, PdClient, SchemaSnapshot, TikvClient};
use binlog_types::CommitTs;

use crate::change_feed::{ChangeFeed, MemoryLimit};
use crate::error::Error;
use crate::key_range::KeyRange;
use crate::lock_resolver::resolve_locks;
use crate::recorder::{Batch, Recorder};
use crate::schema::{Reach, Schema, Selection};
use crate::subscriber::Subscriber;

/// Reads the transactions of a cluster from TiKV, in commit order.
///
/// The caller must keep TiKV's GC from passing the capture's position, because TiKV would silently
/// omit the deleted versions.
#[derive(Debug)]
pub struct Capture {
    subscriber: Subscriber,
    recorder: Recorder,
    /// No batch goes beyond this commit_ts.
    end: CommitTs,
}

impl Capture {
    /// Reads the schema at `after`, for a capture that begins there.
    /// [`Capture::with_rollback_after`] explains `rollback_after`.
    ///
    /// # Errors
    /// When PD or TiKV fails, or the schema is invalid.
    pub async fn read_schema(
        pd: &PdClient,
        after: CommitTs,
        rollback_after: Duration,
    ) -> Result<SchemaSnapshot, Error> {
        let tikv = TikvClient::new(pd.clone());
        let snapshot = match SchemaSnapshot::read(&tikv, after.ts()).await {
            // The lock may belong to a dead TiDB server, and remain forever unless we resolve it.
            Err(FollowError::Cluster(binlog_cluster::Error::KeyLocked { .. })) => {
                resolve_locks(pd, &tikv, &KeyRange::of_schema(), after.ts(), rollback_after)
                    .await?;
                SchemaSnapshot::read(&tikv, after.ts()).await
            }
            snapshot => snapshot,
        };
        snapshot.map_err(Error::Snapshot)
    }

    /// Reads the DDL jobs that were running at `after`, for [`Capture::of_tables`].
    ///
    /// # Errors
    /// As [`Capture::read_schema`].
    pub async fn read_jobs(
        pd: &PdClient,
        after: CommitTs,
        rollback_after: Duration,
    ) -> Result<Vec<JobStep>, Error> {
        let tikv = TikvClient::new(pd.clone());
        let (start, end) = running_jobs_range();
        let scan = || tikv.scan(&start, &end, u32::MAX, after.ts());
        let rows = match scan().await {
            Err(binlog_cluster::Error::KeyLocked { .. }) => {
                let range = KeyRange::of_table(JOB_TABLE_ID);
                resolve_locks(pd, &tikv, &range, after.ts(), rollback_after).await?;
                scan().await?
            }
            rows => rows?,
        };
        let jobs: Result<_, _> = rows.iter().map(|row| JobStep::of_row(&row.value)).collect();
        jobs.map_err(Error::undecodable(|| "a DDL job".to_owned(), after))
    }

    /// Creates a capture of the transactions after the timestamp of `snapshot`. `ranges` come from
    /// [`everything`](crate::everything) or [`ranges_of_tables`].
    ///
    /// # Errors
    /// When the snapshot has an invalid database or table.
    pub fn new(
        pd: PdClient,
        snapshot: &SchemaSnapshot,
        ranges: Vec<KeyRange>,
        limit: MemoryLimit,
    ) -> Result<Self, Error> {
        Ok(Self::with_schema(pd, Schema::new(snapshot, None)?, snapshot.ts.into(), ranges, limit))
    }

    /// Creates a capture of the tables that `tables` selects by name. It subscribes only to their
    /// rows and to the undo marker rows, and adjusts its subscriptions as DDLs arrive.
    ///
    /// # Errors
    /// As [`Capture::new`].
    pub fn of_tables(
        pd: PdClient,
        snapshot: &SchemaSnapshot,
        running_jobs: &[JobStep],
        tables: TableFilter,
        limit: MemoryLimit,
    ) -> Result<Self, Error> {
        let mut schema = Schema::of_tables(snapshot, tables)?;
        for job in running_jobs {
            let added = schema.add_running_job(job);
            added.map_err(Error::undecodable(|| "a DDL job".to_owned(), snapshot.ts.into()))?;
        }
        if schema.selected_count() == 0 {
            tracing::warn!(
                "no table has a name that -db or -table selects. The pump captures such tables \
                 once they are created"
            );
        }
        let tables = schema.take_new_ids(std::iter::empty()).into_iter().map(KeyRange::of_table);
        let ranges = [KeyRange::of_schema()].into_iter().chain(tables).collect();
        Ok(Self::with_schema(pd, schema, snapshot.ts.into(), ranges, limit))
    }

    /// Sets how long a lock must have been expired before the capture rolls its transaction back.
    /// The default is [`ROLLBACK_AFTER`](binlog_cluster::ROLLBACK_AFTER).
    #[must_use]
    pub fn with_rollback_after(mut self, rollback_after: Duration) -> Self {
        self.subscriber.rollback_after = rollback_after;
        self
    }

    /// Makes the capture continue the records of `store`. The capture then finishes the DDLs that
    /// were running at the restart.
    #[must_use]
    pub fn continuing(mut self, store: binlog_storage::Store) -> Self {
        self.recorder.early_jobs.store = Some(store);
        self
    }

    /// Converts nothing above `end`, so that another capture can continue exactly there. Drop this
    /// capture when a batch is complete through `end`.
    #[must_use]
    pub fn ending_at(self, end: CommitTs) -> Self {
        Capture { end, ..self }
    }

    /// Discards the rows above `end` as they arrive, but keeps tracking the schema. TiKV still
    /// sends them, because a subscription has no end timestamp. Do not read rows above `end` from
    /// the batches.
    #[must_use]
    pub fn without_rows_after(mut self, end: CommitTs) -> Self {
        self.subscriber.feed.drop_rows_after(end);
        self
    }

    fn with_schema(
        pd: PdClient,
        schema: Schema,
        after: CommitTs,
        ranges: Vec<KeyRange>,
        limit: MemoryLimit,
    ) -> Self {
        let recorder = Recorder::new(schema, after, limit.directory.clone());
        Capture {
            subscriber: Subscriber::new(pd, ChangeFeed::new(ranges, after, limit)),
            recorder,
            end: CommitTs::MAX,
        }
    }

    /// Waits for the next batch. If nothing commits, batches without records advance the position.
    /// Cancel safe.
    ///
    /// This blocks its thread while it converts rows and writes temporary files.
    ///
    /// # Errors
    /// Only if a retry cannot help. Do not use this capture any longer.
    pub async fn next(&mut self) -> Result<Batch, Error> {
        tokio::task::yield_now().await;
        // Keep receiving while there is a backlog, because TiKV drops subscriptions if its buffer
        // fills up.
        self.subscriber.poll()?;
        while self.recorder.complete_through() >= self.subscriber.resolved {
            self.subscriber.wait().await?;
        }
        let through = self.subscriber.resolved.min(self.end);
        let batch = self.recorder.next_batch(&mut self.subscriber.feed, through)?;
        if self.recorder.schema.has_new_ids() {
            let ids = self.recorder.schema.take_new_ids(self.subscriber.feed.buffered_writes());
            self.subscriber.add_ranges(
                ids.into_iter().map(KeyRange::of_table).collect(),
                batch.complete_through,
            );
        }
        Ok(batch)
    }

    /// A human-readable description of what the capture is waiting for.
    pub fn waits_for(&self) -> String {
        self.subscriber.feed.waits_for()
    }
}

/// Finds the key ranges that a capture needs for the selected tables, from `snapshot` up to
/// `through`. They include the undo marker rows.
///
/// TRUNCATE and partition changes move a table to new key ranges, so this makes a first pass that
/// captures only the schema.
///
/// # Errors
/// As [`Capture::next`].
pub async fn ranges_of_tables(
    pd: PdClient,
    snapshot: &SchemaSnapshot,
    through: CommitTs,
    tables: TableFilter,
    reach: Reach,
    limit: MemoryLimit,
) -> Result<Vec<KeyRange>, Error> {
    let ranges = |ids: Vec<i64>| {
        let tables = ids
            .into_iter()
            .filter(|id| *id < JOB_TABLE_ID)
            .chain([JOB_TABLE_ID])
            .map(KeyRange::of_table);
        [KeyRange::of_schema()].into_iter().chain(tables).collect()
    };
    let schema = Schema::new(snapshot, Some(Selection::new(tables, reach)))?;
    let mut capture =
        Capture::with_schema(pd, schema, snapshot.ts.into(), ranges(Vec::new()), limit);
    while capture.recorder.complete_through() < through {
        capture.next().await?;
    }
    Ok(ranges(capture.recorder.schema.selected_ids()))
}
