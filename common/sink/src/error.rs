//! The errors of a sink.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use binlog_sql_client::error_class::{
    ErrorClass, advice, classify, exceeded_transaction_limit, server_code,
};
use binlog_sql_client::server_identity::LostCommits;
use binlog_sql_client::shorten_sql;
use binlog_types::CommitTs;

use crate::refusal;

/// The statements around a transaction. Their errors have the location of its last row, although
/// any of its tables may be the cause.
pub(crate) const BEGIN: &str = "START TRANSACTION";
pub(crate) const COMMIT: &str = "COMMIT";

/// The table and the event that an error concerns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ErrorLocation {
    /// Database.
    pub schema: Arc<str>,
    /// Table. Empty if the error concerns the whole database.
    pub table: String,
    /// commit_ts of the event.
    pub commit_ts: CommitTs,
}

impl fmt::Display for ErrorLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.table.is_empty() {
            write!(f, "database `{}`, commit_ts {}", self.schema, self.commit_ts)
        } else {
            write!(f, "table `{}`.`{}`, commit_ts {}", self.schema, self.table, self.commit_ts)
        }
    }
}

/// An error of a sink.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The database cannot be reached, or a statement of a [`Session`](binlog_sql_client::Session)
    /// failed.
    #[error(transparent)]
    Database(#[from] binlog_sql_client::Error),
    /// A statement that applies an event failed.
    #[error("{location}: {source}{}; statement: {statement}", advice(source))]
    Statement {
        /// Table and event.
        location: ErrorLocation,
        /// The start of the statement.
        statement: String,
        /// The cause.
        source: sqlx::Error,
    },
    /// An internal statement failed: one that accesses the sink's own tables, or reads the server's
    /// properties.
    #[error("cannot {action}: {source}")]
    SinkStatement {
        /// Follows "cannot" in the message.
        action: &'static str,
        /// The cause.
        source: sqlx::Error,
    },
    /// The upstream changed a row of a keyless table, and the downstream does not have that row.
    #[error(
        "{location}: cannot {action} a row of a table without a key: found {found} copies of it, \
         expected {expected}. The downstream differs from the upstream. Compare the table, and copy \
         it again if rows are missing. Another cause is a TIMESTAMP in the hour that repeats in \
         autumn, for which TiDB's binlog has a wrong old value. With -source, the drainer repairs \
         such a table by itself, and pumps that capture have the right value; statement: \
         {statement}"
    )]
    RowNotFound {
        /// Table and event.
        location: ErrorLocation,
        /// `update` or `delete`.
        action: &'static str,
        /// Number of equal rows that the upstream changed.
        expected: u64,
        /// Number of such rows found downstream.
        found: u64,
        /// The start of the statement.
        statement: String,
    },
    /// The connection was lost during the COMMIT of rows of a keyless table. The outcome is
    /// unknown, because this sink saves no row progress.
    #[error(
        "{location}: lost the connection during the COMMIT of rows of a table without a key. \
         Without a checkpoint, the outcome is unknown. Restore again into an empty database"
    )]
    OutcomeUnknown {
        /// Table and event of the last row.
        location: ErrorLocation,
        /// The cause.
        source: sqlx::Error,
    },
    /// The downstream does not support a DDL.
    #[error("{location}: {destination} does not support {feature}. {advice}; statement: {query}")]
    Unsupported {
        /// Table and event.
        location: ErrorLocation,
        /// Follows "does not support" in the message.
        feature: &'static str,
        /// Name of the database system.
        destination: &'static str,
        /// The suggested remedy.
        advice: &'static str,
        /// The DDL's text.
        query: String,
    },
    /// A value does not fit the new type of its column.
    #[error(
        "{location}: {source}: the value does not fit the column's new type, so it differs from \
         the upstream's. Correct it in the downstream, then start again"
    )]
    ValueDoesNotFit {
        /// Table and event.
        location: ErrorLocation,
        /// Column and value.
        source: Box<binlog_catalog::Error>,
    },
    /// An ALTER TABLE requires rebuilding a SQLite table, which would lose its downstream-only
    /// columns or constraints.
    #[error(
        "{location}: this DDL rebuilds the table in SQLite, which would lose your {parts}. The \
         table is unchanged. Remove them from it, or make the change by hand and skip the DDL"
    )]
    WouldLose {
        /// Table and event.
        location: ErrorLocation,
        /// The columns and constraints.
        parts: String,
    },
    /// The server has a value that does not fit its column's type.
    #[error("table {table}: cannot read a value: {source}")]
    UnreadableValue {
        /// As `db.table`.
        table: String,
        /// Column and value.
        source: Box<binlog_catalog::Error>,
    },
    /// The statement for one row is longer than the server accepts.
    #[error(
        "{location}: a row needs a statement of {bytes} bytes, but the server accepts only \
         {limit}. Raise max_allowed_packet on the server, then start again"
    )]
    RowTooLarge {
        /// Table and event.
        location: ErrorLocation,
        /// Length of the statement.
        bytes: usize,
        /// `max_allowed_packet`.
        limit: usize,
    },
    /// A transaction that must be applied atomically exceeds a size limit of the server.
    #[error(
        "{source}. The transaction is too large for the downstream, which has rolled it back. \
         Raise {setting} there, or start without -c 1 to apply it in parts"
    )]
    TransactionTooLarge {
        /// The server's limit.
        setting: &'static str,
        /// Names the table and the transaction.
        source: Box<Error>,
    },
    /// A large transaction must be retried, but its first rows are no longer in memory.
    #[error("the large transaction at commit_ts {commit_ts} was interrupted: {why}")]
    Interrupted {
        /// The transaction.
        commit_ts: CommitTs,
        /// The error that aborted it.
        why: String,
    },
    /// The sink has stopped because of an earlier error.
    #[error("the sink stopped after an earlier error")]
    Stopped,
    /// A row does not have one value for each column of its table.
    #[error("{location}: a row has {values} values for {columns} columns")]
    WrongValueCount {
        /// Table and event.
        location: ErrorLocation,
        /// Number of values in the row.
        values: usize,
        /// Number of columns in the table.
        columns: usize,
    },
    /// The list of suspect tables cannot be read or saved.
    #[error(
        "cannot use the list of the tables in doubt in {place}: {why}. Without the list, every \
         table counts as equal to the upstream"
    )]
    Doubts {
        /// The file or table.
        place: String,
        /// What is wrong.
        why: String,
    },
    /// The text in the checkpoint row is not a checkpoint.
    #[error(
        "the checkpoint of cluster {cluster} is invalid: {reason}. Correct it in the checkpoint \
         table; its text is {text}"
    )]
    InvalidCheckpoint {
        /// ID of the upstream cluster.
        cluster: u64,
        /// What is wrong.
        reason: String,
        /// The text in the row.
        text: String,
    },
    /// Another process has modified the checkpoint row.
    #[error(
        "{table}: somebody else changed the checkpoint of cluster {cluster}: it is {stored:?}, but \
         this drainer wrote {last_saved:?}. If two drainers replicate this cluster, give each its \
         own checkpoint schema ([syncer.to.checkpoint] schema). If you set the checkpoint \
         yourself, start the drainer again"
    )]
    CheckpointChanged {
        /// ID of the upstream cluster.
        cluster: u64,
        /// Name of the checkpoint table.
        table: String,
        /// The checkpoint that this sink saved last. Empty: none.
        last_saved: String,
        /// The checkpoint in the table. Empty: none.
        stored: String,
    },
    /// The binlog files cannot be written.
    #[error(transparent)]
    Files(#[from] binlog_formats::files::Error),
    /// The MySQL binlog cannot be written.
    #[error("cannot write MySQL's binlog: {0}")]
    MySqlBinlog(std::io::Error),
    /// An earlier write to the binlog files has failed or panicked.
    #[error(
        "the writer of the binlog files has failed; start again to continue from the checkpoint"
    )]
    FileWriterFailed,
    /// Kafka is unreachable, or rejects a message.
    #[error(transparent)]
    Kafka(#[from] binlog_kafka::Error),
    /// A savepoint file cannot be read or written.
    #[error("savepoint {path}: {source}")]
    SavepointIo {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// A savepoint file does not match its checksum.
    #[error("savepoint {path}: {mismatch}")]
    ChangedSavepoint {
        /// The file.
        path: PathBuf,
        /// The mismatch, with the suggested remedy.
        mismatch: binlog_fs::checksum::Mismatch,
    },
    /// The contents of a savepoint file are not a checkpoint.
    #[error("savepoint {path}, line {line}: {reason}")]
    InvalidSavepoint {
        /// The file.
        path: PathBuf,
        /// Line number. The first line is 1.
        line: usize,
        /// What is wrong.
        reason: String,
    },
}

impl Error {
    /// Whether the error may be transient: the server was down, busy or restarting. The sink has
    /// already retried for minutes before it returns such an error.
    pub fn is_retryable(&self) -> bool {
        let may_pass = |source| classify(source) != ErrorClass::Permanent;
        self.statement_error().is_some_and(may_pass) && self.refused_at().is_none()
    }

    /// The location of a change that the downstream permanently rejects because of the table's
    /// definition or rows. `None` for all other errors, such as server-wide ones.
    pub fn refused_at(&self) -> Option<&ErrorLocation> {
        match self {
            Error::Statement { statement, .. } if statement == BEGIN || statement == COMMIT => None,
            Error::Statement { location, source, .. } if refusal::is_refusal(source) => {
                Some(location)
            }
            Error::ValueDoesNotFit { location, .. } | Error::WouldLose { location, .. } => {
                Some(location)
            }
            _ => None,
        }
    }

    /// Whether a table's definition exceeds a server limit, in which case a table copy cannot help.
    pub fn exceeds_table_limit(&self) -> bool {
        self.statement_error().is_some_and(refusal::exceeds_limit)
    }

    /// Whether the MySQL binlog cannot represent a change, so that a restart would fail on it
    /// again.
    pub fn is_refused_by_binlog(&self) -> bool {
        match self {
            Error::MySqlBinlog(error) => error.kind() == std::io::ErrorKind::InvalidInput,
            _ => matches!(self, Error::Unsupported { .. }),
        }
    }

    /// Whether a TiDB has found a duplicate only at the COMMIT, so that its table is unknown.
    pub(crate) fn is_duplicate_at_commit(&self) -> bool {
        self.is_duplicate_key()
            && matches!(self, Error::Statement { statement, .. } if statement == COMMIT)
    }

    /// Whether the downstream may have lost acknowledged writes, because the server restarted or
    /// was replaced. If so, open a new sink, which resumes from the checkpoint stored downstream
    /// and thereby rewrites the lost rows.
    pub fn may_have_lost_rows(&self) -> bool {
        matches!(self, Error::Interrupted { .. })
            || self.statement_error().is_some_and(LostCommits::caused)
    }

    /// Says what to raise, if a whole transaction has exceeded a limit of the server.
    pub(crate) fn with_exceeded_limit(self) -> Self {
        match self.statement_error().and_then(exceeded_transaction_limit) {
            Some(setting) => Error::TransactionTooLarge { setting, source: Box::new(self) },
            None => self,
        }
    }

    /// Whether a statement failed because another row has the same unique value.
    pub fn is_duplicate_key(&self) -> bool {
        self.statement_error().and_then(server_code).is_some_and(|code| matches!(code, 1062 | 1586))
    }

    /// Whether a TiDB has rolled a transaction back, because a key was not where it expected it:
    /// <https://docs.pingcap.com/tidb/stable/troubleshoot-data-inconsistency-errors/#error-8141>.
    pub(crate) fn is_failed_assertion(&self) -> bool {
        self.statement_error().and_then(server_code) == Some(8141)
    }

    pub(crate) fn statement_error(&self) -> Option<&sqlx::Error> {
        match self {
            Error::Database(error) => Some(error.cause()),
            Error::Statement { source, .. } | Error::SinkStatement { source, .. } => Some(source),
            _ => None,
        }
    }

    /// Whether the destination lacks a column that the statement names.
    pub(crate) fn is_unknown_column(&self) -> bool {
        matches!(self, Error::Statement { source, .. } if server_code(source) == Some(1054))
    }

    /// Returns a closure that wraps the cause in [`Error::SinkStatement`].
    pub(crate) fn cannot(action: &'static str) -> impl Fn(sqlx::Error) -> Self {
        move |source| Error::SinkStatement { action, source }
    }

    pub(crate) fn statement(location: &ErrorLocation, sql: &str, source: sqlx::Error) -> Self {
        Error::Statement { location: location.clone(), statement: shorten_sql(sql), source }
    }
}
