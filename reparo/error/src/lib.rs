//! The error type of all of reparo's commands.
//!
//! This crate is internal: its items may change in any release.
//!
//! This file defines [`Error`], `messages` has its messages, and `conversions` maps the errors of
//! lower crates to it. `undo`, `undo_ddl` and `in_place` define the nested error types.
//!
//! [`Error`] is the public `binlog_reparo::Error`, which released functions in several crates
//! return. It must therefore be defined in a crate that all commands depend on, together with the
//! types in its variants. A command that is not part of the library API needs no variant here.

mod conversions;
pub mod in_place;
mod messages;
pub mod undo;
pub mod undo_ddl;

use std::io;
use std::path::PathBuf;

use binlog_condition::ConditionError;
use binlog_types::CommitTs;

use crate::in_place::InPlaceError;
use crate::undo::UndoError;
use crate::undo_ddl::DdlUndoError;

impl Error {
    /// Returns a closure that wraps a downstream error. Everything at or below `position` is
    /// restored.
    #[doc(hidden)]
    pub fn sink<E: Into<binlog_sink::Error>>(position: CommitTs) -> impl Fn(E) -> Self {
        move |source| Error::Sink { position, source: source.into() }
    }

    /// Wraps an error from the state tables in which reparo stores its progress.
    #[doc(hidden)]
    pub fn own_table(source: impl Into<binlog_sink::Error>) -> Self {
        Error::RestoreTable { source: source.into() }
    }
}

/// The error for an entry of a temporary file that cannot be decoded.
pub fn damaged_temporary_file() -> Error {
    let source = io::Error::new(io::ErrorKind::InvalidData, "another program changed it");
    Error::Output { path: "a temporary file".to_owned(), source }
}

/// Why a command failed. Anything restored before the error remains downstream.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The range cannot be read.
    #[error(transparent)]
    Range(#[from] binlog_range::Error),
    /// The settings contradict each other or cannot be read.
    Config(String),
    /// A restore into a database was requested without a stop position.
    NoStop,
    /// The downstream is the upstream cluster itself.
    SourceCluster {
        /// The databases that would be overwritten.
        databases: String,
    },
    /// The same restore has already completed, and a second run could duplicate rows.
    AlreadyRestored {
        /// Why rows cannot be compared.
        why: String,
    },
    /// Reparo refuses to restore these tables into the upstream cluster.
    #[error(transparent)]
    InPlace(#[from] InPlaceError),
    /// The downstream already has a table with a name that `-rename` would create.
    NewNameTaken {
        /// As `db.table`.
        table: String,
    },
    /// The downstream contains rows that someone else modified, or that an earlier restore wrote.
    LiveDestination {
        /// Some of the rows that differ.
        rows: String,
    },
    /// A restore-only flag was given to another command.
    RestoreOnlyFlag(&'static str),
    /// The thread that reads temporary files has panicked.
    ReaderPanicked {
        /// Everything at or below this commit_ts is restored.
        position: CommitTs,
    },
    /// The downstream database returned an error.
    Sink {
        /// Everything at or below this commit_ts is restored.
        position: CommitTs,
        /// The cause.
        #[source]
        source: binlog_sink::Error,
    },
    /// The output cannot be written.
    Output {
        /// The path of the file, or `stdout`.
        path: String,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// Parquet files cannot be written. The cause is boxed, because not every build has its type.
    #[error(transparent)]
    Parquet(Box<dyn std::error::Error + Send + Sync>),
    /// A condition cannot be used.
    #[error(transparent)]
    Condition(#[from] ConditionError),
    /// A temporary file cannot be written or read.
    TemporaryFile {
        /// The directory of the files.
        directory: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// Never returned, because temporary files have no size limit. Kept for compatibility.
    TooManyRows {
        /// How many bytes rows may take in memory.
        max_bytes: usize,
        /// The number of temporary files.
        files: usize,
    },
    /// A row was written before a DDL changed its table, and cannot be converted to the current
    /// columns.
    RowConversion {
        /// As `db.table`.
        table: String,
        /// The cause.
        #[source]
        source: binlog_catalog::Error,
    },
    /// The downstream table that holds the restore state cannot be read or written.
    RestoreTable {
        /// The cause.
        #[source]
        source: binlog_sink::Error,
    },
    /// The saved restore state cannot be parsed.
    RestoreTableUnreadable {
        /// The content of the row.
        row: String,
    },
    /// Another restore is running into this downstream.
    RestoreInProgress,
    /// Another restore was interrupted.
    OtherRestore {
        /// Describes the interrupted restore.
        interrupted: String,
        /// Describes this restore.
        requested: String,
    },
    /// `-continue` was given, but the output is text.
    ContinueNeedsDatabase,
    /// `-continue` cannot resume an interrupted restore, because an earlier version of reparo did
    /// not save its start.
    UnknownStart {
        /// Describes the interrupted restore.
        interrupted: String,
    },
    /// The range changes a table that does not exist downstream.
    MissingTable {
        /// As `db.table`.
        table: String,
        /// The first transaction with such a row.
        commit_ts: CommitTs,
    },
    /// The range creates a table in a database that does not exist downstream.
    MissingDatabase {
        /// Its downstream name.
        database: String,
    },
    /// Rows have columns that the downstream table does not have.
    MissingColumns {
        /// As `db.table`.
        table: String,
        /// The names of the missing columns.
        columns: Vec<String>,
        /// The first transaction with such a row.
        commit_ts: CommitTs,
    },
    /// The downstream cannot execute a DDL.
    DdlFailed {
        /// The commit_ts of the DDL.
        commit_ts: CommitTs,
        /// The text of the DDL.
        statement: String,
        /// The message of the server.
        why: String,
    },
    /// An undo did not start, or did not finish.
    #[error(transparent)]
    Undo(#[from] UndoError),
    /// A DDL undo did not start, or did not finish.
    #[error(transparent)]
    UndoDdl(#[from] DdlUndoError),
    /// The action log of a database cannot be read.
    ActionLog {
        /// The cause.
        #[source]
        source: binlog_sink::Error,
    },
    /// The live database cannot be read.
    LiveDatabase {
        /// The cause.
        #[source]
        source: binlog_sink::Error,
    },
    /// A full backup cannot be read.
    #[error(transparent)]
    Backup(#[from] binlog_formats::backup::Error),
    /// The backup contains TIMESTAMP values, but does not record their time zone.
    UnknownTimeZone {
        /// The directory of the backup.
        backup: PathBuf,
        /// As `db.table`.
        table: String,
    },
    /// The downstream holds only part of the full backup, and reparo will not load over existing
    /// tables.
    NotLoaded {
        /// The cause.
        why: String,
    },
    /// The backup cannot be loaded into this downstream.
    CannotLoad {
        /// Why, and what to do.
        why: String,
    },
    /// An interrupted load blocks this one.
    OtherLoad {
        /// Describes the interrupted load.
        interrupted: String,
        /// Describes this load.
        requested: String,
    },
    /// The backup is not loaded downstream yet, and only BR can load it.
    NeedsBr {
        /// The `br restore` command.
        command: String,
    },
    /// The downstream cannot create a table of the backup.
    NotCreated {
        /// A database, or `db.table`.
        object: String,
        /// The message of the server.
        why: String,
        /// The statement.
        statement: String,
    },
    /// The downstream rejects rows from the backup.
    LoadFailed {
        /// A database, or `db.table`.
        object: String,
        /// The cause.
        #[source]
        source: binlog_sink::Error,
    },
    /// The live database has none of the selected tables.
    NoSuchTable {
        /// Describes the selection.
        tables: String,
    },
    /// TiDB has garbage-collected the row versions for the requested time, and no binlog source was
    /// given.
    OldRowsDeleted {
        /// The requested snapshot timestamp. The copy should include all commits at or below it.
        moment: CommitTs,
        /// `moment` as a local time.
        time: String,
    },
    /// A DDL replaced the table after the requested time, and no binlog contains the earlier rows.
    TableReplaced {
        /// As `db.table`.
        table: String,
        /// What happened to it, for example `was truncated`.
        cause: &'static str,
        /// When this happened.
        commit_ts: CommitTs,
        /// `commit_ts` as a local time.
        time: String,
        /// How the user can recover the rows.
        advice: String,
    },
    /// Some changes made after the requested time cannot be undone in the copy.
    NotTakenBack {
        /// The reasons, each with the number of affected rows.
        reasons: String,
    },
    /// Some rows of the live table differ from their last image in the binlogs.
    LiveTableDiffers {
        /// Some of the rows that differ.
        rows: String,
    },
    /// A table with the copy's name already exists.
    CopyExists {
        /// As `db.table`.
        table: String,
    },
    /// The downstream rejects the definition of a table.
    CopyNotCreated {
        /// The statement.
        statement: String,
        /// The message of the server.
        why: String,
    },
    /// The copy cannot be written.
    CopyFailed {
        /// The cause.
        #[source]
        source: binlog_sink::Error,
    },
    /// A signal interrupted the command while it was loading a backup.
    LoadInterrupted,
    /// After the load, a table's row count differs from the backup's.
    WrongRowCount {
        /// The table, and both numbers.
        why: String,
    },
    /// A copy has fewer or more rows than it should.
    CopyIncomplete {
        /// As `db.table`.
        table: String,
        /// The number of rows that it should have.
        expected: u64,
        /// The number of rows that it has.
        found: u64,
    },
    /// The backup failed, and left an incomplete directory.
    BackupFailed {
        /// The directory.
        path: PathBuf,
        /// The cause.
        #[source]
        source: Box<Error>,
    },
    /// A signal interrupted the copy.
    CopyInterrupted,
    /// The backup's output path already exists.
    BackupExists {
        /// The directory.
        path: PathBuf,
    },
    /// Another backup is writing to the directory.
    BackupRunning {
        /// The directory.
        path: PathBuf,
    },
    /// TiDB has garbage-collected row versions that the backup needs.
    BackupTooOld {
        /// The snapshot time of the backup.
        time: String,
    },
    /// A signal interrupted the backup.
    BackupInterrupted,
    /// A chart cannot be drawn.
    Chart {
        /// The file.
        path: PathBuf,
        /// The cause.
        why: String,
    },
    /// Internal: a sending thread stops because its receiver failed. Users see the receiver's error
    /// instead.
    ReceiverClosed,
    /// A signal interrupted the command.
    Interrupted {
        /// Everything at or below this commit_ts is restored.
        position: CommitTs,
        /// The end of the range.
        through: CommitTs,
    },
}
