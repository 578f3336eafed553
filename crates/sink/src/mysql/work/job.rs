//! The work that the sink gives to its connections.

use crate::Error;
use crate::mysql::session::sink_connection::Connection;
use crate::mysql::tables::sink_tables::SinkTables;
use crate::mysql::work::ddl::DdlRun;
use crate::mysql::work::progress_transaction::ProgressTransaction;
use crate::mysql::work::row_statement::{RowStatement, SingleRowStatement};
use crate::schedule::Claim;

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
    /// Changes rows of keyless tables, or of all tables if source transactions are kept whole.
    ProgressTransaction(ProgressTransaction),
    Ddl(DdlRun),
}

impl Job {
    pub(crate) async fn run(
        self,
        connection: &mut Connection,
        sink_tables: Option<&SinkTables>,
    ) -> Result<(), Error> {
        match self {
            Job::Fence => Ok(()),
            Job::Rows(statement) => statement.run(connection).await,
            Job::SingleRows(statements) => {
                for statement in statements {
                    statement.run(connection).await?;
                }
                Ok(())
            }
            Job::ProgressTransaction(transaction) => transaction.run(connection, sink_tables).await,
            Job::Ddl(ddl_run) => ddl_run.run(connection, sink_tables).await,
        }
    }
}
