//! Why a snapshot cannot be read, written or loaded. The calling program adds the remedy.

use std::path::PathBuf;

use binlog_sql_client::error_class::server_code;

/// An error of this crate.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message of a variant says what its fields are")]
pub enum Error {
    /// The server of the snapshot cannot be read.
    #[error("cannot read the snapshot: {0}")]
    Live(#[source] binlog_sink::Error),
    /// TiDB has used a stale schema from its cache.
    #[error(
        "TiDB reads the snapshot of {table} with an older schema, which gives wrong values. Use \
         another TiDB server, or restart this one, and run the command again"
    )]
    StaleSchema { table: String },
    /// A backup cannot be read.
    #[error(transparent)]
    Backup(#[from] binlog_formats::backup::Error),
    /// The downstream cannot be prepared for the definitions of a backup.
    #[error(transparent)]
    Mapper(#[from] binlog_sink::MapperError),
    /// The configuration does not match the backup.
    #[error("{0}")]
    Config(String),
    /// A thread that reads or writes rows has panicked.
    #[error("a thread has panicked")]
    Panicked,
    /// A reader stops because the writers have failed. The caller gets the writers' error instead.
    #[error("stopped after another error")]
    ReceiverClosed,
    /// A file of a backup cannot be written.
    #[error("cannot write to {path}")]
    Output { path: String, source: std::io::Error },
    /// The directory of a new backup exists.
    #[error("{path} exists")]
    BackupExists { path: PathBuf },
    /// Another backup is writing to the directory.
    #[error("another process is writing {path}")]
    BackupRunning { path: PathBuf },
    /// TiKV's GC has passed the snapshot.
    #[error("TiDB no longer has all rows of {time}")]
    SnapshotCollected { time: String },
    /// TiDB checks each snapshot against a safe point that its GC has not saved yet.
    #[error(
        "{server} opens no snapshot until its GC has run once. Check that tidb_gc_enable is ON \
         there, and try again in some minutes. If it has no GC, as with unistore, run there: \
         INSERT IGNORE INTO mysql.tidb VALUES ('tikv_gc_safe_point', '20200101-00:00:00 +0000', '')"
    )]
    NoSafePoint { server: String, source: binlog_sink::Error },
    /// A backup contains TIMESTAMP values, but does not specify their time zone.
    #[error("{backup} does not name the time zone of {table}")]
    UnknownTimeZone { backup: PathBuf, table: String },
    /// The downstream rejects a definition from a backup.
    #[error("cannot create {object}: {why}; statement: {statement}")]
    NotCreated { object: String, why: String, statement: String },
    /// The downstream rejects rows from a backup.
    #[error("cannot load {object}")]
    LoadFailed { object: String, source: binlog_sink::Error },
    /// After a load, a table's row count differs from that in the backup.
    #[error("{why}")]
    WrongRowCount { why: String },
    /// The progress of a load cannot be read or saved.
    #[error("cannot read or save the progress of the load")]
    OwnTable { source: binlog_sink::Error },
    /// A progress table has a malformed row.
    #[error("cannot understand the progress of the load: {row}")]
    OwnTableUnreadable { row: String },
    /// The name of a copy is taken.
    #[error("the downstream already has the table {table}")]
    CopyExists { table: String },
    /// The downstream rejects the definition of a copy.
    #[error("cannot create the copy: {why}; statement: {statement}")]
    CopyNotCreated { statement: String, why: String },
    /// The downstream rejects rows of a copy.
    #[error("cannot write the copy: {source}")]
    CopyFailed { source: binlog_sink::Error },
    /// The row count of a copy differs from the number of rows that were written to it.
    #[error("the copy of {table} has {found} rows, but should have {expected}")]
    CopyIncomplete { table: String, expected: u64, found: u64 },
    /// Another writer has added rows to a table while it was being filled.
    #[error(
        "{table} has {found} rows, but the copy has written only {expected}. Somebody else writes \
         to it. Remove their rows, or empty the table"
    )]
    ForeignRows { table: String, expected: u64, found: u64 },
    /// A row violates a unique key in SQLite, and that key includes a SET or an ENUM with an empty
    /// member.
    #[error(
        "SQLite cannot tell the value 0 from the member '' in the column `{column}` of {table}, \
         and a unique key refuses a row. Use only one of these values in the upstream, or leave the \
         table out"
    )]
    EmptyMember { table: String, column: String },
    /// TiDB prints an ENUM or SET member in a form that parses as a different value.
    #[error(
        "cannot copy {table}: TiDB does not escape the backslash in the member '{value}' of \
         `{column}`, so the copy would get another value. Use reparo backup, correct the \
         definition in it, and load it yourself"
    )]
    AmbiguousMember { table: String, column: String, value: String },
    /// The data of a fill exceeds its size limit.
    #[error("the copy has more than {limit} bytes")]
    CopyTooLarge { limit: u64 },
    /// A table cannot be paginated by its key.
    #[error("cannot read {table} along its key: {why}")]
    UnusableKey { table: String, why: String },
}

impl Error {
    /// The error of a server, or of the connection to it.
    pub fn cause(&self) -> Option<&sqlx::Error> {
        match self {
            Error::Live(binlog_sink::Error::Database(error))
            | Error::NoSafePoint { source: binlog_sink::Error::Database(error), .. }
            | Error::CopyFailed { source: binlog_sink::Error::Database(error) } => {
                Some(error.cause())
            }
            _ => None,
        }
    }

    /// Whether TiKV's GC has passed the snapshot, before or during a statement.
    pub fn is_too_old(&self) -> bool {
        matches!(self, Error::SnapshotCollected { .. })
            || matches!(self.cause().and_then(server_code), Some(8055 | 9006))
    }

    pub(crate) fn copy(source: impl Into<binlog_sink::Error>) -> Self {
        Error::CopyFailed { source: source.into() }
    }

    pub(crate) fn live(source: binlog_sql_client::Error) -> Self {
        Error::Live(source.into())
    }
}
