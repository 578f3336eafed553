//! The units of work that the sink dispatches to its connections.

use binlog_types::DoubtCause;

use crate::mysql::session::sink_connection::Connection;
use crate::mysql::tables::sink_tables::SinkTables;
use crate::mysql::work::ddl::DdlRun;
use crate::mysql::work::large::LargeStep;
use crate::mysql::work::progress_transaction::{ProgressTransaction, TxnPart};
use crate::mysql::work::row_statement::{RowStatement, SingleRowStatement};
use crate::schedule::Claim;
use crate::{Error, ErrorLocation};

/// A job with the tables or rows that it changes.
pub(crate) type PlannedJob = (Job, Claim);

/// Work for one connection. If the connection is lost, the job may run twice.
#[derive(Debug)]
pub(crate) enum Job {
    /// Does nothing. Later jobs with an overlapping claim wait until earlier ones have finished.
    Fence,
    /// Writes or deletes rows of a table with a key.
    Rows(RowStatement),
    /// Applies changes of a table one by one, in their order.
    SingleRows(Vec<SingleRowStatement>),
    /// Changes rows of keyless tables, or of all tables if upstream transactions are kept whole.
    /// Saves the row progress in the same transaction, so that no change is applied twice.
    ProgressTransaction(ProgressTransaction),
    /// A step of a whole transaction that arrives in chunks.
    Large(LargeStep),
    Ddl(DdlRun),
}

impl Job {
    /// Runs the job. If that quarantines a table, runs it again without that table's rows.
    pub(crate) async fn run(
        self,
        connection: &mut Connection,
        sink_tables: Option<&SinkTables>,
    ) -> Result<(), Error> {
        // The steps before it would be missing in a second attempt.
        if matches!(self, Job::Large(_)) {
            return self.run_once(connection, sink_tables).await;
        }
        loop {
            match self.attempt(connection, sink_tables).await {
                Err(error) if !matches!(self, Job::Ddl(_)) => {
                    connection.doubts.quarantine_for_rows(error).await?;
                }
                result => return result,
            }
        }
    }

    async fn attempt(
        &self,
        connection: &mut Connection,
        sink_tables: Option<&SinkTables>,
    ) -> Result<(), Error> {
        match self.run_once(connection, sink_tables).await {
            Err(error) if error.is_failed_assertion() => {
                self.run_despite_misplaced_rows(connection, sink_tables, error).await
            }
            // Let each statement check its keys, to learn which table has the duplicate.
            Err(error) if error.is_duplicate_at_commit() => {
                let setting = "tidb_constraint_check_in_place = 1";
                self.run_with(setting, connection, sink_tables).await
            }
            result => result,
        }
    }

    /// Runs the job once, with another value of one of TiDB's variables.
    async fn run_with(
        &self,
        setting: &str,
        connection: &mut Connection,
        sink_tables: Option<&SinkTables>,
    ) -> Result<(), Error> {
        let changed = connection.execute(&format!("SET SESSION {setting}")).await;
        changed.map_err(Error::cannot("change a setting of the session"))?;
        let result = self.run_once(connection, sink_tables).await;
        connection.close_session().await;
        result
    }

    /// Retries the job with TiDB's assertions off.
    ///
    /// TiDB looks for a row in the partition where its values belong. If an exchange without
    /// validation has put the row elsewhere, an assertion fails, which must not stop the other
    /// tables. Returns `failure` if no suspect flag explains it, because the destination may be
    /// corrupt.
    async fn run_despite_misplaced_rows(
        &self,
        connection: &mut Connection,
        sink_tables: Option<&SinkTables>,
        failure: Error,
    ) -> Result<(), Error> {
        let mut tables = self.written_tables();
        tables.retain(|table| connection.doubts.may_lack_rows(&table.schema, &table.table));
        if tables.is_empty() {
            return Err(failure);
        }
        for table in &tables {
            let reason =
                "the downstream has not found a row in the partition where its values belong";
            connection.doubts.add_at(table, DoubtCause::MisplacedRows, reason.to_owned());
        }
        self.run_with("tidb_txn_assertion_level = 'OFF'", connection, sink_tables).await
    }

    /// The tables in which the job writes rows. A table may appear several times.
    fn written_tables(&self) -> Vec<ErrorLocation> {
        match self {
            Job::Fence | Job::Large(_) | Job::Ddl(_) => Vec::new(),
            Job::Rows(statement) => vec![statement.location.clone()],
            Job::SingleRows(statements) => {
                statements.iter().map(|statement| statement.location.clone()).collect()
            }
            Job::ProgressTransaction(transaction) => {
                transaction.parts.iter().map(TxnPart::location).collect()
            }
        }
    }

    async fn run_once(
        &self,
        connection: &mut Connection,
        sink_tables: Option<&SinkTables>,
    ) -> Result<(), Error> {
        match self {
            Job::Fence => Ok(()),
            Job::Rows(statement) if connection.leaves_out(&statement.location) => Ok(()),
            Job::Rows(statement) => statement.run(connection).await,
            Job::SingleRows(statements) => {
                for statement in statements {
                    if !connection.leaves_out(&statement.location) {
                        statement.run(connection).await?;
                    }
                }
                Ok(())
            }
            Job::ProgressTransaction(transaction) => transaction.run(connection, sink_tables).await,
            Job::Large(step) => step.run(connection, sink_tables).await,
            Job::Ddl(ddl_run) => ddl_run.run(connection, sink_tables).await,
        }
    }
}
