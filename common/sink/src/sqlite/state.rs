//! Persists the state that a later run needs to resume, in tables of the file:
//!
//! - `checkpoint`: the position up to which everything is applied
//! - `progress`: the last fully applied record after the checkpoint
//! - `part`: how many row changes of the next record are applied, if it arrives in chunks
//! - `applied_ddl`: the DDLs applied after the checkpoint, so that older rows of their tables are
//!   not applied again. Used only with [`SinkOptions::late_rows`](crate::SinkOptions::late_rows)
//! - `applied_job_1`: the jobs of those DDLs that a later run may receive at a different position
//!
//! `progress` and `part` also record the checkpoint that was current when they were written. If the
//! stored checkpoint is lower, it was rewound deliberately, so the sink ignores the row and logs a
//! warning.

use binlog_catalog::{Ddl, TableRef};
use binlog_sql_client::DbKind;
use binlog_sql_client::literal::sqlite_text;
use binlog_sql_client::names::sqlite_table;
use binlog_types::{ClusterId, CommitTs, JobId, RecordId, StartTs};
use sqlx::sqlite::SqliteConnection;
use sqlx::{AssertSqlSafe, Row as _};

use crate::checkpoint::{TsMap, checkpoint_json, parse_checkpoint};
use crate::ddl::scope::{AppliedBefore, DdlScope};
use crate::position::{RowProgress, may_move};
use crate::{Checkpoint, Error};

#[derive(Debug)]
pub(super) struct SavedState {
    schema: String,
    cluster: ClusterId,
    pub(super) checkpoint: Option<Checkpoint>,
    ts_map: TsMap,
    /// Everything up to here is applied.
    pub(super) applied_progress: RowProgress,
    late_rows: bool,
    /// The DDLs that an earlier run applied after the checkpoint. Empty without `late_rows`.
    applied_before: AppliedBefore,
    /// The jobs that an earlier run applied after the checkpoint, if they [may move](may_move).
    pub(super) applied_jobs: Vec<JobId>,
}

impl SavedState {
    pub(super) async fn open(
        connection: &mut SqliteConnection,
        schema: &str,
        cluster: ClusterId,
        late_rows: bool,
    ) -> Result<Self, Error> {
        let mut state = SavedState {
            schema: schema.to_owned(),
            cluster,
            checkpoint: None,
            ts_map: TsMap::default(),
            applied_progress: RowProgress::default(),
            late_rows,
            applied_before: AppliedBefore::default(),
            applied_jobs: Vec::new(),
        };
        let sink_error = Error::cannot("create the checkpoint tables");
        // Cluster IDs are TEXT, because SQLite has no unsigned 64-bit integers.
        for sql in [
            format!(
                "CREATE TABLE IF NOT EXISTS {} (clusterID TEXT PRIMARY KEY, checkPoint TEXT)",
                state.quoted_table("checkpoint")
            ),
            format!(
                "CREATE TABLE IF NOT EXISTS {} (clusterID TEXT PRIMARY KEY, commit_ts INTEGER NOT \
                 NULL, start_ts INTEGER NOT NULL, checkpoint_ts INTEGER NOT NULL)",
                state.quoted_table("progress")
            ),
            format!(
                "CREATE TABLE IF NOT EXISTS {} (clusterID TEXT PRIMARY KEY, commit_ts INTEGER NOT \
                 NULL, start_ts INTEGER NOT NULL, sequence INTEGER NOT NULL, checkpoint_ts INTEGER \
                 NOT NULL)",
                state.quoted_table("part")
            ),
            format!(
                "CREATE TABLE IF NOT EXISTS {} (clusterID TEXT NOT NULL, job_id INTEGER NOT NULL, \
                 commit_ts INTEGER NOT NULL)",
                state.quoted_table("applied_job_1")
            ),
        ] {
            sqlx::raw_sql(AssertSqlSafe(sql))
                .execute(&mut *connection)
                .await
                .map_err(&sink_error)?;
        }
        state.read_checkpoint(connection).await?;
        state
            .read_applied_progress(connection, "progress", &RowProgress::ALL_CHANGES.to_string())
            .await?;
        state.read_applied_progress(connection, "part", "sequence").await?;
        state.read_applied_jobs(connection).await?;
        if late_rows {
            state.read_applied_ddls(connection).await?;
        }
        Ok(state)
    }

    fn quoted_table(&self, name: &str) -> String {
        sqlite_table(&self.schema, name)
    }

    fn checkpoint_ts(&self) -> i64 {
        self.checkpoint.map_or(0, |c| c.commit_ts.as_i64())
    }

    async fn read_checkpoint(&mut self, connection: &mut SqliteConnection) -> Result<(), Error> {
        let sink_error = Error::cannot("read the checkpoint");
        let sql = format!(
            "SELECT checkPoint FROM {} WHERE clusterID = '{}'",
            self.quoted_table("checkpoint"),
            self.cluster
        );
        let row = sqlx::raw_sql(AssertSqlSafe(sql))
            .fetch_optional(connection)
            .await
            .map_err(&sink_error)?;
        let Some(row) = row else { return Ok(()) };
        let text: String = row.try_get(0).map_err(&sink_error)?;
        (self.checkpoint, self.ts_map) = parse_checkpoint(&text).map_err(|reason| {
            Error::InvalidCheckpoint { cluster: self.cluster.0, reason, text: text.clone() }
        })?;
        Ok(())
    }

    /// Reads the progress from `table`. `applied_changes` is the SQL expression (a column or a
    /// constant) for the number of applied changes.
    async fn read_applied_progress(
        &mut self,
        connection: &mut SqliteConnection,
        table: &str,
        applied_changes: &str,
    ) -> Result<(), Error> {
        let sink_error = Error::cannot("read the position");
        let sql = format!(
            "SELECT commit_ts, start_ts, {applied_changes}, checkpoint_ts FROM {} WHERE clusterID \
             = '{}'",
            self.quoted_table(table),
            self.cluster
        );
        let row = sqlx::raw_sql(AssertSqlSafe(sql))
            .fetch_optional(connection)
            .await
            .map_err(&sink_error)?;
        let Some(row) = row else { return Ok(()) };
        let field = |column: usize| row.try_get::<i64, _>(column).map_err(&sink_error);
        let commit_ts = field(0)?;
        let start_ts = field(1)?;
        let applied_changes = field(2)?;
        let checkpoint_then = field(3)?;
        if checkpoint_then > self.checkpoint_ts() {
            tracing::warn!(
                checkpoint = self.checkpoint_ts(),
                written_at = checkpoint_then,
                "the checkpoint was set back: applying the events after it again"
            );
            return Ok(());
        }
        let record = RecordId {
            commit_ts: CommitTs::new(commit_ts.unsigned_abs()),
            start_ts: StartTs::new(start_ts.unsigned_abs()),
        };
        let progress = RowProgress { record, applied_changes: applied_changes.unsigned_abs() };
        self.applied_progress = self.applied_progress.max(progress);
        Ok(())
    }

    /// Whether an earlier run applied a DDL of `table` after `record`. If so, it also applied the
    /// table's rows in `record`.
    pub(super) fn is_applied(&self, table: &TableRef, record: RecordId) -> bool {
        self.applied_before.is_applied(table, record)
    }

    async fn read_applied_ddls(&mut self, connection: &mut SqliteConnection) -> Result<(), Error> {
        let table = self.quoted_table("applied_ddl");
        let sql = format!(
            "CREATE TABLE IF NOT EXISTS {table} (clusterID TEXT, commit_ts INTEGER, start_ts \
             INTEGER, scope TEXT NOT NULL, PRIMARY KEY (clusterID, commit_ts, start_ts))"
        );
        let sink_error = Error::cannot("read the applied DDLs");
        sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut *connection).await.map_err(&sink_error)?;
        let sql = format!(
            "SELECT commit_ts, start_ts, scope FROM {table} WHERE clusterID = '{}'",
            self.cluster
        );
        for row in
            sqlx::raw_sql(AssertSqlSafe(sql)).fetch_all(connection).await.map_err(&sink_error)?
        {
            let field = |index: usize| row.try_get::<i64, _>(index).map_err(&sink_error);
            let record = RecordId {
                commit_ts: CommitTs::new(field(0)?.unsigned_abs()),
                start_ts: StartTs::new(field(1)?.unsigned_abs()),
            };
            let scope: String = row.try_get(2).map_err(&sink_error)?;
            let scope: DdlScope = serde_json::from_str(&scope)
                .map_err(|error| sink_error(sqlx::Error::Decode(error.into())))?;
            self.applied_before.add(&scope, record);
        }
        Ok(())
    }

    async fn read_applied_jobs(&mut self, connection: &mut SqliteConnection) -> Result<(), Error> {
        let sink_error = Error::cannot("read the applied DDLs");
        let checkpoint = self.checkpoint_ts();
        let rows =
            format!("{} WHERE clusterID = '{}'", self.quoted_table("applied_job_1"), self.cluster);
        // A checkpoint that was set back asks for all DDLs after it, as it does for the rows.
        let applied = self.applied_progress.record.commit_ts.as_i64();
        let sql = format!(
            "DELETE FROM {rows} AND (commit_ts <= {checkpoint} OR commit_ts > {applied}); SELECT \
             job_id FROM {rows}"
        );
        for row in
            sqlx::raw_sql(AssertSqlSafe(sql)).fetch_all(connection).await.map_err(&sink_error)?
        {
            self.applied_jobs.push(JobId(row.try_get(0).map_err(&sink_error)?));
        }
        Ok(())
    }

    /// Records a DDL as applied. Call this in the DDL's transaction.
    pub(super) async fn save_applied_ddl(
        &self,
        connection: &mut SqliteConnection,
        ddl: &Ddl,
    ) -> Result<(), Error> {
        if may_move(ddl) {
            let table = self.quoted_table("applied_job_1");
            let Ddl { job_id, commit_ts, .. } = ddl;
            let sql =
                format!("INSERT INTO {table} VALUES ('{}', {job_id}, {commit_ts})", self.cluster);
            let result = sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut *connection).await;
            result.map_err(Error::cannot("save the applied DDL"))?;
        }
        if !self.late_rows {
            return Ok(());
        }
        // This cannot fail, because a scope only has names.
        let scope = serde_json::to_string(&DdlScope::of(ddl, DbKind::Sqlite)).unwrap_or_default();
        let sql = format!(
            "INSERT OR REPLACE INTO {} VALUES ('{}', {}, {}, {})",
            self.quoted_table("applied_ddl"),
            self.cluster,
            ddl.commit_ts.as_i64(),
            ddl.start_ts.as_i64(),
            sqlite_text(&scope)
        );
        let result = sqlx::raw_sql(AssertSqlSafe(sql)).execute(connection).await;
        result.map(drop).map_err(Error::cannot("save the applied DDL"))
    }

    /// Saves the progress. Call this in the transaction of the changes.
    pub(super) async fn save_progress(
        &self,
        connection: &mut SqliteConnection,
        progress: RowProgress,
    ) -> Result<(), Error> {
        let commit_ts = progress.record.commit_ts.as_i64();
        let start_ts = progress.record.start_ts.as_i64();
        let (table, values) = if progress.applied_changes == RowProgress::ALL_CHANGES {
            ("progress", format!("{commit_ts}, {start_ts}"))
        } else {
            ("part", format!("{commit_ts}, {start_ts}, {}", progress.applied_changes))
        };
        let sql = format!(
            "INSERT OR REPLACE INTO {} VALUES ('{}', {values}, {})",
            self.quoted_table(table),
            self.cluster,
            self.checkpoint_ts()
        );
        let result = sqlx::raw_sql(AssertSqlSafe(sql)).execute(connection).await;
        result.map(drop).map_err(Error::cannot("save the position"))
    }

    pub(super) async fn save_checkpoint(
        &mut self,
        connection: &mut SqliteConnection,
        checkpoint: Checkpoint,
    ) -> Result<(), Error> {
        let sql = format!(
            "INSERT OR REPLACE INTO {} VALUES ('{}', {})",
            self.quoted_table("checkpoint"),
            self.cluster,
            sqlite_text(&checkpoint_json(&checkpoint, &self.ts_map))
        );
        let result = sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut *connection).await;
        result.map_err(Error::cannot("save the checkpoint"))?;
        if self.late_rows {
            let sql = format!(
                "DELETE FROM {} WHERE clusterID = '{}' AND commit_ts <= {}",
                self.quoted_table("applied_ddl"),
                self.cluster,
                checkpoint.commit_ts.as_i64()
            );
            let result = sqlx::raw_sql(AssertSqlSafe(sql)).execute(connection).await;
            result.map_err(Error::cannot("delete the DDLs before the checkpoint"))?;
        }
        self.checkpoint = Some(checkpoint);
        Ok(())
    }
}
