//! Why a [`TableMapper`](crate::TableMapper) cannot continue.

use binlog_types::CommitTs;

/// Why rows cannot be mapped, or a DDL cannot be run. The calling program adds the remedy.
#[derive(Debug, thiserror::Error)]
pub enum MapperError {
    /// The downstream returned an error.
    #[error("the downstream failed at position {position}: {source}")]
    Sink {
        /// All events up to this commit_ts are mapped.
        position: CommitTs,
        /// The cause.
        source: crate::Error,
    },
    /// Rows change in a table that the downstream does not have.
    #[error(
        "table {table} does not exist in the downstream, but its rows change at commit_ts \
         {commit_ts}"
    )]
    MissingTable {
        /// As `db.table`.
        table: String,
        /// The first transaction with such a row.
        commit_ts: CommitTs,
    },
    /// Rows have columns that the downstream table does not have.
    #[error(
        "table {table} in the downstream is missing columns that a row has at commit_ts \
         {commit_ts}: {}",
        columns.join(", ")
    )]
    MissingColumns {
        /// As `db.table`.
        table: String,
        /// The names of the missing columns.
        columns: Vec<String>,
        /// The first transaction with such a row.
        commit_ts: CommitTs,
    },
    /// The downstream cannot execute a DDL.
    #[error(
        "cannot execute the DDL at commit_ts {commit_ts} in the downstream: {why}; statement: \
         {statement}"
    )]
    DdlFailed {
        /// The commit_ts of the DDL.
        commit_ts: CommitTs,
        /// The text of the DDL.
        statement: String,
        /// The message of the server.
        why: String,
    },
}
