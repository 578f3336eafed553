//! Accesses the two tables that track work beyond the checkpoint: the *row progress* of keyless
//! tables, and the *intents* of DDLs.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use binlog_sql_client::literal;
use binlog_sql_client::names::mysql_table;
use binlog_types::{ClusterId, CommitTs, RecordId, StartTs};
use sqlx::Row as _;

use crate::Error;
use crate::mysql::session::sink_connection::Connection;
use crate::position::RowProgress;

/// Access to the two tables, which all connections of a sink share.
#[derive(Debug)]
pub(crate) struct SinkTables {
    /// The checkpoint's database.
    pub(crate) schema: String,
    /// Quoted name of the progress table.
    pub(crate) progress_table: String,
    /// Quoted name of the intent table.
    pub(crate) intent_table: String,
    /// Quoted name of the table that names the sink that may write.
    pub(crate) writer_table: String,
    /// Quoted name of the table with the fence rows, in version 1.
    pub(crate) fence_table: String,
    pub(crate) cluster: ClusterId,
    /// A comment in each row statement. If this run crashes, the next one finds its statements by
    /// the comment.
    pub(crate) run_comment: String,
    /// commit_ts of the last saved checkpoint. It is also saved in each row of the two tables.
    checkpoint_ts: AtomicU64,
    /// What the progress table contains. Zero: unknown.
    stored_progress: Mutex<RowProgress>,
}

/// How far a DDL is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Intent {
    pub(crate) record: RecordId,
    /// Number of finished statements. The next one may have taken effect, too.
    pub(crate) finished_statements: u64,
    /// All statements are finished.
    pub(crate) is_done: bool,
}

impl SinkTables {
    /// Several drainers of a cluster may write to one destination, if each has its own checkpoint
    /// table. So the names of the tables end with `checkpoint_id`, the ID of the checkpoint table.
    /// It is empty for the default table.
    pub(crate) fn new(schema: &str, cluster: ClusterId, checkpoint_id: &str) -> Self {
        let suffix =
            if checkpoint_id.is_empty() { String::new() } else { format!("_{checkpoint_id}") };
        let schema_word: String =
            schema.chars().filter(|c| c.is_alphanumeric() || *c == '_').collect();
        SinkTables {
            schema: schema.to_owned(),
            progress_table: mysql_table(schema, &format!("progress{suffix}")),
            intent_table: mysql_table(schema, &format!("ddl_intent{suffix}")),
            writer_table: mysql_table(schema, &format!("writer{suffix}")),
            fence_table: mysql_table(schema, &format!("fence_1{suffix}")),
            cluster,
            run_comment: format!("/*tidb-binlog {cluster} {schema_word}{suffix}*/"),
            checkpoint_ts: AtomicU64::new(0),
            stored_progress: Mutex::default(),
        }
    }

    pub(crate) fn checkpoint_ts(&self) -> u64 {
        self.checkpoint_ts.load(Ordering::SeqCst)
    }

    pub(crate) fn set_checkpoint_ts(&self, checkpoint: CommitTs) {
        self.checkpoint_ts.store(checkpoint.raw(), Ordering::SeqCst);
    }

    pub(crate) fn stored_progress(&self) -> RowProgress {
        *self.stored_progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn set_stored_progress(&self, progress: RowProgress) {
        *self.stored_progress.lock().unwrap_or_else(PoisonError::into_inner) = progress;
    }

    /// Returns the statement that saves the row progress. Run it in the transaction of the row
    /// changes. If the statement matches no row, the server has lost transactions, including the
    /// last saved progress.
    pub(crate) fn save_progress_statement(&self, old: RowProgress, new: RowProgress) -> String {
        if old != RowProgress::default() {
            return format!(
                "update {} set commit_ts = {}, start_ts = {}, sequence = {}, checkpoint_ts = {} \
                 where clusterID = {} and commit_ts = {} and start_ts = {} and sequence = {}",
                self.progress_table,
                new.record.commit_ts,
                new.record.start_ts,
                new.applied_changes,
                self.checkpoint_ts(),
                self.cluster,
                old.record.commit_ts,
                old.record.start_ts,
                old.applied_changes
            );
        }
        format!(
            "replace into {} values({}, {}, {}, {}, {})",
            self.progress_table,
            self.cluster,
            new.record.commit_ts,
            new.record.start_ts,
            new.applied_changes,
            self.checkpoint_ts()
        )
    }

    /// Says whether the stored progress is [exact](RowProgress::EXACT). No job may be running.
    pub(crate) async fn set_exact(
        &self,
        connection: &mut Connection,
        is_exact: bool,
    ) -> Result<(), Error> {
        let old = self.stored_progress();
        if old.is_exact() == is_exact {
            return Ok(());
        }
        let applied_changes = if is_exact { RowProgress::EXACT } else { RowProgress::ALL_CHANGES };
        let new = RowProgress { applied_changes, ..old };
        self.store(connection, &self.save_progress_statement(old, new), new).await
    }

    /// Empties a progress that is no longer valid. It could otherwise pass for the result of a
    /// COMMIT that has failed. The row keeps its checkpoint, and so stays invalid.
    pub(crate) async fn empty_progress(&self, connection: &mut Connection) -> Result<(), Error> {
        let empty = RowProgress { applied_changes: RowProgress::ALL_CHANGES, ..Default::default() };
        let sql = format!(
            "update {} set commit_ts = 0, start_ts = 0, sequence = {} where clusterID = {}",
            self.progress_table, empty.applied_changes, self.cluster
        );
        self.store(connection, &sql, empty).await
    }

    async fn store(
        &self,
        connection: &mut Connection,
        sql: &str,
        new: RowProgress,
    ) -> Result<(), Error> {
        connection.execute(sql).await.map_err(Error::cannot("write the row progress"))?;
        self.set_stored_progress(new);
        Ok(())
    }

    /// Reads the row progress, and the checkpoint that was current when the progress was saved.
    /// Waits for any transaction that is saving the progress right now.
    pub(crate) async fn read_progress(
        &self,
        connection: &mut Connection,
    ) -> Result<(RowProgress, u64), Error> {
        let sink_error = Error::cannot("read the row progress");
        let sql = format!(
            "select commit_ts, start_ts, sequence, checkpoint_ts from {} where clusterID = {} for \
             update",
            self.progress_table, self.cluster
        );
        let rows = connection.fetch(&sql).await.map_err(&sink_error)?;
        let Some(row) = rows.first() else { return Ok(Default::default()) };
        let field = |column: usize| row.try_get::<u64, _>(column).map_err(&sink_error);
        let record =
            RecordId { commit_ts: CommitTs::new(field(0)?), start_ts: StartTs::new(field(1)?) };
        Ok((RowProgress { record, applied_changes: field(2)? }, field(3)?))
    }

    /// Saves how far a DDL is applied. `scope`: the databases and tables that it changes, as JSON.
    pub(crate) async fn save_intent(
        &self,
        connection: &mut Connection,
        intent: Intent,
        job_id: i64,
        query: &str,
        scope: &str,
    ) -> Result<(), Error> {
        let sql = format!(
            "replace into {} values({}, {}, {}, {job_id}, {}, {}, {}, {}, {})",
            self.intent_table,
            self.cluster,
            intent.record.commit_ts,
            intent.record.start_ts,
            intent.finished_statements,
            u8::from(intent.is_done),
            self.checkpoint_ts(),
            literal::text(query),
            literal::text(scope)
        );
        connection.execute(&sql).await.map(drop).map_err(Error::cannot("record the DDL"))
    }
}
