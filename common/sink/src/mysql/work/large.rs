//! Applies a transaction that arrives in chunks, keeping the downstream transaction open between
//! them.
//!
//! A chunk is released from memory once it is written, so only the caller can retry the transaction
//! after a failure: it receives [`Error::Interrupted`], and rereads the stream from the checkpoint.

use binlog_sql_client::connection::Retries;
use binlog_sql_client::error_class::{REFUSED_BY_GROUP, server_code};
use binlog_types::{Doubt, DoubtCause};

use super::progress_transaction::ProgressTransaction;
use super::row_statement::RowError;
use crate::error::{BEGIN, COMMIT};
use crate::mysql::session::sink_connection::Connection;
use crate::mysql::tables::sink_tables::SinkTables;
use crate::{Error, ErrorLocation};

#[derive(Clone, Debug)]
pub(crate) struct LargeTransaction {
    pub(crate) location: ErrorLocation,
    pub(crate) is_for_tidb: bool,
}

#[derive(Debug)]
pub(crate) enum LargeStep {
    Begin(LargeTransaction),
    Rows(ProgressTransaction),
    Commit(LargeTransaction),
}

impl LargeStep {
    pub(crate) async fn run(
        &self,
        connection: &mut Connection,
        sink_tables: Option<&SinkTables>,
    ) -> Result<(), Error> {
        let Err(error) = self.try_run(connection, sink_tables).await else { return Ok(()) };
        let mut error = error.into_error();
        if !has_left_group(connection, &error).await {
            error = error.with_exceeded_limit();
        }
        connection.rollback().await;
        let why = error.to_string();
        if !error.is_retryable() {
            connection.doubts.quarantine_for_rows(error).await?;
        }
        Err(Error::Interrupted { commit_ts: self.location().commit_ts, why })
    }

    fn location(&self) -> &ErrorLocation {
        match self {
            LargeStep::Begin(large) | LargeStep::Commit(large) => &large.location,
            LargeStep::Rows(rows) => &rows.location,
        }
    }

    async fn try_run(
        &self,
        connection: &mut Connection,
        sink_tables: Option<&SinkTables>,
    ) -> Result<(), RowError> {
        match self {
            LargeStep::Begin(large) => {
                let mut retries = Retries::default();
                while let Err(error) = large.begin(connection).await {
                    connection.rollback().await;
                    if !retries.wait(&error).await {
                        return Err(RowError::sql(&large.location, BEGIN)(error));
                    }
                }
            }
            LargeStep::Rows(rows) => {
                // TiDB checks the keys of an INSERT one by one, and the keys of a REPLACE together.
                let overwrite_duplicates = true;
                rows.write(connection, sink_tables, overwrite_duplicates).await?;
                // The transaction sees its own progress. After a rollback, the sink ends.
                rows.record_progress(sink_tables);
            }
            LargeStep::Commit(large) => {
                connection.commit_long().await.map_err(RowError::sql(&large.location, COMMIT))?;
                if large.is_for_tidb {
                    connection.close_session().await;
                }
            }
        }
        Ok(())
    }
}

/// A failover gives the same error as too large a transaction, but the server then takes no writes.
async fn has_left_group(connection: &mut Connection, error: &Error) -> bool {
    const IF_READ_ONLY: &str = "SELECT 1 FROM DUAL WHERE @@global.read_only";
    error.statement_error().and_then(server_code) == Some(REFUSED_BY_GROUP)
        && !connection.fetch_once(IF_READ_ONLY).await.is_ok_and(|rows| rows.is_empty())
}

impl LargeTransaction {
    /// TiDB finds duplicates and misplaced rows only at the COMMIT, which is too late here. So this
    /// begins with the settings with which a smaller job would run again.
    async fn begin(&self, connection: &mut Connection) -> sqlx::Result<()> {
        if self.is_for_tidb {
            connection.execute_once("SET SESSION tidb_constraint_check_in_place = 1").await?;
            let is_misplaced = |doubt: &Doubt| doubt.cause == DoubtCause::MisplacedRows;
            if connection.doubts.list().iter().any(is_misplaced) {
                connection.execute_once("SET SESSION tidb_txn_assertion_level = 'OFF'").await?;
            }
        }
        connection.begin().await
    }
}
