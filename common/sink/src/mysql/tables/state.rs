//! Persists the state that a later run needs to resume, in three tables:
//!
//! - `checkpoint`: the position up to which everything is applied
//! - `progress`: how many row changes after the checkpoint are applied in keyless tables, or in all
//!   tables if transactions are applied atomically
//! - `ddl_intent`: the DDLs that were started after the checkpoint
//!
//! Each row of `progress` and `ddl_intent` also records the checkpoint that was current when the
//! row was written. If the stored checkpoint is lower, it was rewound deliberately, so the sink
//! ignores the row and logs a warning.

use std::collections::HashMap;
use std::sync::Arc;

use binlog_catalog::Ddl;
use binlog_sql_client::names::backtick;
use binlog_sql_client::writer::Writer;
use binlog_types::{CommitTs, JobId, RecordId, StartTs};
use sqlx::Row as _;

use crate::checkpoint::{TsMap, checkpoint_json};
use crate::ddl::scope::{AppliedBefore, DdlScope};
use crate::mysql::session::sink_connection::Connection;
use crate::mysql::tables::checkpoint::CheckpointTable;
use crate::mysql::tables::checkpoint_copy::CheckpointCopy;
use crate::mysql::tables::fence;
use crate::mysql::tables::sink_tables::{Intent, SinkTables};
use crate::position::{RowProgress, may_move};
use crate::{Checkpoint, Error, SinkOptions};

#[derive(Debug)]
pub(crate) struct SavedState {
    pub(crate) sink_tables: Arc<SinkTables>,
    pub(crate) writer: Arc<Writer>,
    /// See [`fence::take_over`].
    pub(crate) fence_statements: Vec<String>,
    pub(crate) checkpoint: Option<Checkpoint>,
    ts_map: TsMap,
    checkpoint_table: CheckpointTable,
    /// `None`: the checkpoint table is in the destination.
    checkpoint_copy: Option<CheckpointCopy>,
    /// The row progress of an earlier run.
    pub(crate) earlier_progress: RowProgress,
    /// Up to here, an earlier run may have applied rows out of order.
    unordered_through: CommitTs,
    /// The DDLs that an earlier run started after the checkpoint.
    intents: HashMap<RecordId, Intent>,
    /// The record at which the earlier run met the job of each DDL in `intents`.
    pub(crate) begun_jobs: HashMap<JobId, RecordId>,
    pub(crate) applied_before: AppliedBefore,
    /// The DDLs that an earlier run finished after the checkpoint.
    pub(crate) done_ddls: AppliedBefore,
    /// Another drainer may have applied events up to here. Zero: none.
    pub(crate) unsure_through: CommitTs,
    /// Whether saving the next checkpoint should also delete the intents at or below it.
    may_have_obsolete_intents: bool,
}

impl SavedState {
    pub(crate) async fn open(
        connection: &mut Connection,
        options: &SinkOptions,
    ) -> Result<Self, Error> {
        let schema = backtick(&options.checkpoint_schema);
        let sink_error = Error::cannot("create the checkpoint tables");
        connection
            .execute(&format!("create schema if not exists {schema}"))
            .await
            .map_err(&sink_error)?;
        let mut checkpoint_table = CheckpointTable::new(options);
        let checkpoint_id = checkpoint_table.create_tables(connection).await?;
        let sink_tables =
            SinkTables::new(&options.checkpoint_schema, options.cluster_id, &checkpoint_id);
        for sql in [
            format!(
                "create table if not exists {}(clusterID bigint unsigned primary key, commit_ts \
                 bigint unsigned not null, start_ts bigint unsigned not null, sequence bigint \
                 unsigned not null, checkpoint_ts bigint unsigned not null)",
                sink_tables.progress_table
            ),
            format!(
                "create table if not exists {}(clusterID bigint unsigned not null, commit_ts \
                 bigint unsigned not null, start_ts bigint unsigned not null, job_id bigint not \
                 null, step bigint unsigned not null, done tinyint not null, checkpoint_ts bigint \
                 unsigned not null, query mediumtext, scope mediumtext, primary key(clusterID, \
                 commit_ts, start_ts)) default charset utf8mb4",
                sink_tables.intent_table
            ),
            format!(
                "create table if not exists {}(clusterID bigint unsigned primary key, id \
                 varchar(64) not null)",
                sink_tables.writer_table
            ),
        ] {
            connection.execute(&sql).await.map_err(&sink_error)?;
        }
        // Statements of an earlier run must not take effect after statements of this run.
        let writer = connection.take_over(&sink_tables.writer_table, options.cluster_id.0).await;
        let writer = writer.map_err(Error::cannot("end the sessions of an earlier run"))?;
        let killed = connection.kill_old_statements(&sink_tables.run_comment).await;
        killed.map_err(Error::cannot("end the statements of an earlier run"))?;
        let fence_statements =
            fence::take_over(connection, &sink_tables, &writer, options.workers).await?;
        checkpoint_table.pin_separate_server().await?;
        let (mut checkpoint, mut ts_map) = checkpoint_table.load(connection).await?;
        let unsure_through = checkpoint_table.unsure_through(checkpoint);
        let checkpoint_copy = options.checkpoint_destination.is_some().then(|| {
            CheckpointCopy::new(&options.checkpoint_schema, options.cluster_id, &checkpoint_id)
        });
        if let Some(checkpoint_copy) = &checkpoint_copy
            && let Some((copy, copied_ts_map)) = checkpoint_copy.load(connection).await?
            && let Some(stored) = checkpoint
            && checkpoint_table.is_contradicted(stored.commit_ts, copy.commit_ts)
        {
            tracing::warn!(
                checkpoint = %stored.commit_ts, copy = %copy.commit_ts,
                "the downstream or the server of the checkpoint has lost commits: continuing from \
                 the copy of the checkpoint in the downstream"
            );
            let json = checkpoint_json(&copy, &copied_ts_map);
            if copy.commit_ts < stored.commit_ts {
                // Do not lower the "last saved" row. After a crash between the two writes, the
                // higher checkpoint would seem to come from another drainer.
                checkpoint_table.replace(connection, &copy, json).await?;
            } else {
                checkpoint_table.save(connection, &copy, &copied_ts_map, unsure_through).await?;
            }
            checkpoint = Some(copy);
            ts_map = copied_ts_map;
        }
        sink_tables.set_checkpoint_ts(checkpoint.map_or(CommitTs::ZERO, |c| c.commit_ts));
        if let Some(checkpoint) = checkpoint
            && unsure_through > checkpoint.commit_ts
        {
            tracing::warn!(
                checkpoint = %checkpoint.commit_ts, through = %unsure_through,
                "another drainer wrote the checkpoint and was killed: events up to `through` may \
                 already be applied"
            );
        }
        let mut state = SavedState {
            sink_tables: Arc::new(sink_tables),
            writer,
            fence_statements,
            checkpoint,
            ts_map,
            checkpoint_table,
            checkpoint_copy,
            earlier_progress: RowProgress::default(),
            unordered_through: CommitTs::ZERO,
            intents: HashMap::new(),
            begun_jobs: HashMap::new(),
            applied_before: AppliedBefore::default(),
            done_ddls: AppliedBefore::default(),
            unsure_through,
            may_have_obsolete_intents: true,
        };
        let (progress, checkpoint_then) = state.sink_tables.read_progress(connection).await?;
        state.sink_tables.set_stored_progress(progress);
        if state.is_valid(checkpoint_then, "progress") {
            state.earlier_progress = progress;
        } else {
            state.sink_tables.empty_progress(connection).await?;
        }
        let is_exact = options.keep_transactions_whole && state.is_between_transactions();
        if !state.is_between_transactions() {
            state.unordered_through =
                options.opened_at.max(progress.record.commit_ts).max(unsure_through);
        }
        state.sink_tables.set_exact(connection, is_exact).await?;
        state.load_intents(connection).await?;
        Ok(state)
    }

    /// Whether earlier runs have left the destination in a state that the source had.
    fn is_between_transactions(&self) -> bool {
        let stored = self.sink_tables.stored_progress();
        let was_set_back = stored != self.earlier_progress;
        if was_set_back || self.unsure_through.raw() > self.checkpoint_ts() {
            return false;
        }
        let is_new = self.checkpoint.is_none() && !self.writer.has_predecessor();
        stored.is_exact() || is_new || self.has_stopped_cleanly()
    }

    fn has_stopped_cleanly(&self) -> bool {
        let progress = self.sink_tables.stored_progress().record.commit_ts;
        self.checkpoint.is_some_and(|saved| saved.consistent && saved.commit_ts >= progress)
    }

    /// Lets the rows of tables with a key be applied again from the checkpoint on.
    pub(crate) async fn forget_exact_progress(
        &mut self,
        connection: &mut Connection,
    ) -> Result<(), Error> {
        let is_ahead = self.earlier_progress.record.commit_ts.raw() > self.checkpoint_ts();
        if is_ahead && self.earlier_progress.is_exact() {
            self.sink_tables.set_exact(connection, false).await?;
            self.earlier_progress = self.sink_tables.stored_progress();
            self.unordered_through =
                self.unordered_through.max(self.earlier_progress.record.commit_ts);
        }
        Ok(())
    }

    /// Whether an earlier run has committed all rows of this record.
    pub(crate) fn has_committed_all_rows(&self, record: RecordId) -> bool {
        self.earlier_progress.is_exact() && record <= self.earlier_progress.record
    }

    /// The progress to commit with the whole transactions up to `record`. `None`: the keyless
    /// tables are further already.
    pub(crate) fn progress_after_whole(&self, record: RecordId) -> Option<RowProgress> {
        let is_exact = record.commit_ts > self.unordered_through;
        let applied_changes = if is_exact { RowProgress::EXACT } else { RowProgress::ALL_CHANGES };
        Some(RowProgress { record, applied_changes }).filter(|new| *new > self.earlier_progress)
    }

    /// See [`Sink::consistent_from`](crate::Sink::consistent_from).
    pub(crate) fn consistent_from(&self) -> CommitTs {
        let half_done = self.intents.values().filter(|intent| !intent.is_done);
        half_done.map(|intent| intent.record.commit_ts).fold(self.unordered_through, Ord::max)
    }

    /// Whether a row that was written after the checkpoint `checkpoint_then` is still valid. Logs a
    /// warning if not.
    fn is_valid(&self, checkpoint_then: u64, table: &str) -> bool {
        let checkpoint_now = self.checkpoint_ts();
        if checkpoint_then > checkpoint_now {
            tracing::warn!(
                table,
                checkpoint = checkpoint_now,
                written_at = checkpoint_then,
                "the checkpoint was set back: applying the events after it again"
            );
        }
        checkpoint_then <= checkpoint_now
    }

    fn checkpoint_ts(&self) -> u64 {
        self.checkpoint.map_or(0, |c| c.commit_ts.raw())
    }

    /// Returns how far an earlier run applied a DDL. `None`: no earlier run started it.
    pub(crate) fn earlier_intent(&self, ddl: &Ddl) -> Option<Intent> {
        let here = RecordId { commit_ts: ddl.commit_ts, start_ts: ddl.start_ts };
        let record = self.begun_jobs.get(&ddl.job_id).filter(|_| may_move(ddl)).unwrap_or(&here);
        self.intents.get(record).copied()
    }

    /// Call this before a DDL saves an intent.
    pub(crate) fn expect_intent(&mut self) {
        self.may_have_obsolete_intents = true;
    }

    /// See [`CheckpointTable::wants_destination_time`].
    pub(crate) fn wants_destination_time(&self) -> bool {
        self.checkpoint_table.wants_destination_time()
    }

    /// Saves the checkpoint. `equals_source`: the destination is TiDB, and has exactly the events
    /// up to `checkpoint`. In that case, the destination's current timestamp is saved, too, at most
    /// once a minute.
    pub(crate) async fn save(
        &mut self,
        connection: &mut Connection,
        checkpoint: Checkpoint,
        equals_source: bool,
    ) -> Result<(), Error> {
        if equals_source && self.checkpoint_table.wants_destination_time() {
            self.checkpoint_table.mark_destination_time_read();
            let destination_ts = destination_timestamp(connection).await;
            if destination_ts > 0 {
                self.ts_map.clear();
                self.ts_map.insert("primary-ts".to_owned(), checkpoint.commit_ts.raw().into());
                self.ts_map.insert("secondary-ts".to_owned(), destination_ts.into());
            }
        }
        if let Some(copy) = &self.checkpoint_copy {
            copy.save(connection, &checkpoint, &self.ts_map).await?;
        }
        self.checkpoint_table
            .save(connection, &checkpoint, &self.ts_map, self.unsure_through)
            .await?;
        self.checkpoint = Some(checkpoint);
        self.sink_tables.set_checkpoint_ts(checkpoint.commit_ts);
        if std::mem::take(&mut self.may_have_obsolete_intents) {
            let sql = format!(
                "delete from {} where clusterID = {} and commit_ts <= {}",
                self.sink_tables.intent_table, self.sink_tables.cluster, checkpoint.commit_ts
            );
            connection
                .execute(&sql)
                .await
                .map_err(Error::cannot("delete the intents of finished DDLs"))?;
        }
        Ok(())
    }

    /// After a clean stop, the checkpoint alone says where to continue. So an operator can move it,
    /// and any other drainer can take over.
    pub(crate) async fn close(self, connection: &mut Connection) {
        if self.has_stopped_cleanly()
            && let Err(error) = self.sink_tables.set_exact(connection, false).await
        {
            tracing::warn!(%error, "the next start continues at the row progress");
        }
        self.checkpoint_table.close().await;
    }

    async fn load_intents(&mut self, connection: &mut Connection) -> Result<(), Error> {
        let sink_error = Error::cannot("read the intents of DDLs");
        let sql = format!(
            "select commit_ts, start_ts, step, cast(done as unsigned), checkpoint_ts, scope, \
             job_id from {} where clusterID = {}",
            self.sink_tables.intent_table, self.sink_tables.cluster
        );
        for row in connection.fetch(&sql).await.map_err(&sink_error)? {
            let field = |column: usize| row.try_get::<u64, _>(column).map_err(&sink_error);
            let record =
                RecordId { commit_ts: CommitTs::new(field(0)?), start_ts: StartTs::new(field(1)?) };
            if !self.is_valid(field(4)?, "ddl_intent") {
                continue;
            }
            let scope: String = row.try_get(5).map_err(&sink_error)?;
            let scope: DdlScope = serde_json::from_str(&scope)
                .map_err(|e| sink_error(sqlx::Error::Decode(e.into())))?;
            self.applied_before.add(&scope, record);
            let intent = Intent { record, finished_statements: field(2)?, is_done: field(3)? != 0 };
            if intent.is_done {
                self.done_ddls.add(&scope, record);
            }
            self.intents.insert(record, intent);
            let job = JobId(row.try_get(6).map_err(&sink_error)?);
            if job.0 > 0 && record.commit_ts.raw() > self.checkpoint_ts() {
                self.begun_jobs.insert(job, record);
            }
        }
        Ok(())
    }

    /// The jobs of `begun_jobs` whose last statement has succeeded.
    pub(crate) fn finished_jobs(&self) -> Vec<JobId> {
        let is_done = |record| self.intents.get(record).is_some_and(|intent| intent.is_done);
        self.begun_jobs.iter().filter(|(_, record)| is_done(*record)).map(|(job, _)| *job).collect()
    }
}

/// Reads the current timestamp of a TiDB destination. Returns 0 if that fails, for example for lack
/// of privileges. This is harmless, because nothing in TiDB Binlog needs the timestamp.
async fn destination_timestamp(connection: &mut Connection) -> u64 {
    let rows = connection.fetch("SHOW MASTER STATUS").await;
    let position = rows.ok().and_then(|rows| {
        let row = rows.first()?;
        row.try_get::<u64, _>("Position")
            .ok()
            .or_else(|| row.try_get::<i64, _>("Position").ok()?.try_into().ok())
            .or_else(|| row.try_get::<String, _>("Position").ok()?.parse().ok())
    });
    position.unwrap_or(0)
}
