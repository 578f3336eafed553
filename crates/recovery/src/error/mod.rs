//! The errors of all commands.

mod conversions;
pub(crate) mod in_place;
pub(crate) mod undo;

use std::path::PathBuf;

use binlog_types::CommitTs;

use crate::error::in_place::InPlaceError;
use crate::error::undo::UndoError;
use crate::selection::condition::ConditionError;

impl Error {
    /// Returns a closure that wraps an error of the destination. Everything at or below `position` is restored.
    pub(crate) fn sink<E: Into<binlog_sink::Error>>(position: CommitTs) -> impl Fn(E) -> Self {
        move |source| Error::Sink { position, source: source.into() }
    }

    /// Wraps an error of the tables in which reparo keeps its progress.
    pub(crate) fn own_table(source: impl Into<binlog_sink::Error>) -> Self {
        Error::RestoreTable { source: source.into() }
    }
}

/// Why a command failed. Anything restored before the error stays in the destination.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The range cannot be read.
    #[error(transparent)]
    Range(#[from] binlog_range::Error),
    /// The settings contradict each other or cannot be read.
    #[error("{0}")]
    Config(String),
    /// A restore into a database was requested without a stop position.
    #[error(
        "a restore into a database needs a stop. Without one, it would repeat the mistake. Add -before with the time or the commit_ts of the \
         mistake, which `reparo activity` shows. -before latest restores everything there is"
    )]
    NoStop,
    /// The destination is the cluster that the binlogs come from.
    #[error(
        "the destination is the cluster that the binlogs come from: a restore would replace live rows with old ones in {databases}. \
         Restore into new databases (-rename shop:shop_restored), or undo only the mistake (`reparo undo`). \
         In this cluster, reparo restores only tables that were dropped after the stop, and that you have made anew from a backup"
    )]
    SourceCluster {
        /// The databases that would be overwritten.
        databases: String,
    },
    /// The same restore is complete, and a second run may double rows.
    #[error(
        "this restore was completed before, and a second run may double rows. Reparo cannot check all of its result: {why}. \
         If you have emptied these tables or loaded them again since, add -restart. For later changes, give -continue in place of -full-backup and the start"
    )]
    AlreadyRestored {
        /// Why rows cannot be compared.
        why: String,
    },
    /// Reparo refuses to restore these tables in the source cluster.
    #[error(transparent)]
    InPlace(#[from] InPlaceError),
    /// The destination already has a table with a name that `-rename` would create.
    #[error(
        "the destination already has the table {table}. Choose another new name with -rename, or drop that database first. -overwrite-live restores into it"
    )]
    NewNameTaken {
        /// As `db.table`.
        table: String,
    },
    /// The destination contains rows that somebody else changed, or that an earlier restore wrote.
    #[error(
        "the destination is in use: somebody has changed its rows, or the range is already restored there. A restore would overwrite or duplicate \
         rows: {rows}. Restore into new databases (-rename shop:shop_restored) or another destination, undo only the mistake (`reparo undo`), \
         or overwrite the rows (-overwrite-live)"
    )]
    LiveDestination {
        /// Some of the rows that differ.
        rows: String,
    },
    /// A restore-only flag was given to another command.
    #[error("{0} works only for a restore")]
    RestoreOnlyFlag(&'static str),
    /// The thread that reads temporary files has panicked.
    #[error("a panic ended reading after {position}. This is a bug: please report it with the panic message")]
    ReaderPanicked {
        /// Everything at or below it is restored.
        position: CommitTs,
    },
    /// The destination database returned an error.
    #[error("the destination failed at position {position}")]
    Sink {
        /// Everything at or below it is restored.
        position: CommitTs,
        /// Why.
        #[source]
        source: binlog_sink::Error,
    },
    /// The output cannot be written.
    #[error("cannot write to {path}")]
    Output {
        /// The path of the file, or `stdout`.
        path: String,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// Parquet files cannot be written. The cause is boxed, because not every build has its type.
    #[error(transparent)]
    Parquet(Box<dyn std::error::Error + Send + Sync>),
    /// A condition cannot be used.
    #[error(transparent)]
    Condition(#[from] ConditionError),
    /// A temporary file cannot be written or read.
    #[error("cannot use temporary files in {directory}. Free space there, or use another -temp-dir")]
    TemporaryFile {
        /// The directory of the files.
        directory: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// No function returns this: temporary files may have any size.
    #[error(
        "the changed rows need more than {files} times the memory that they may use ({max_bytes} bytes). Raise -memory, or choose a smaller range or \
         fewer tables"
    )]
    TooManyRows {
        /// How many bytes rows may take in memory.
        max_bytes: usize,
        /// The number of temporary files.
        files: usize,
    },
    /// A row was written before a DDL changed its table, and cannot be converted to the present columns.
    #[error("table {table}: cannot convert a row to the table's present columns")]
    RowConversion {
        /// As `db.table`.
        table: String,
        /// Why.
        #[source]
        source: binlog_catalog::Error,
    },
    /// The table that holds the restore state in the destination cannot be read or written.
    #[error("cannot read or save the state of the restore in the destination (schema tidb_binlog_reparo)")]
    RestoreTable {
        /// Why.
        #[source]
        source: binlog_sink::Error,
    },
    /// The saved restore state cannot be parsed.
    #[error(
        "cannot understand the state of the last restore in the destination (table tidb_binlog_reparo.restore): {row}. Add -restart to start anew. \
         This duplicates rows of keyless tables that are already restored"
    )]
    RestoreTableUnreadable {
        /// The content of the row.
        row: String,
    },
    /// Another restore is running into this destination.
    #[error(
        "another reparo is changing this destination (it holds the lock tidb_binlog_reparo). Wait until it ends"
    )]
    RestoreInProgress,
    /// Another restore was interrupted.
    #[error(
        "another restore into this destination was interrupted: {interrupted}. This restore is: {requested}. To finish the other one, run its command \
         again (if it has a time without a date, add the date of that day). To leave it incomplete and start this one, add -restart"
    )]
    OtherRestore {
        /// Describes the interrupted restore.
        interrupted: String,
        /// Describes this restore.
        requested: String,
    },
    /// `-continue` was given, but the destination is text.
    #[error("-continue needs a database as destination: only a database knows where the last restore ended")]
    ContinueNeedsDatabase,
    /// `-continue` cannot resume an interrupted restore, because an earlier version of reparo did not save its start.
    #[error(
        "the last restore into this destination was interrupted, and an earlier version of reparo did not save its start: {interrupted}. To finish it, \
         run its command again, with its start instead of -continue"
    )]
    UnknownStart {
        /// Describes the interrupted restore.
        interrupted: String,
    },
    /// The range changes a table that does not exist in the destination.
    #[error(
        "table {table} does not exist in the destination, but its rows change at commit_ts {commit_ts}. Restore the backup first, or start the range \
         before the table's CREATE TABLE"
    )]
    MissingTable {
        /// As `db.table`.
        table: String,
        /// The first transaction with such a row.
        commit_ts: CommitTs,
    },
    /// Rows have columns that the destination's table does not have.
    #[error(
        "table {table} in the destination lacks columns that a row has at commit_ts {commit_ts}: {}. Add them, and run the command again. Or start \
         the range where the table has the same columns as in the destination",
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
    /// The destination cannot execute a DDL.
    #[error(
        "cannot execute the DDL at commit_ts {commit_ts} in the destination: {why}. Execute an equivalent statement by hand, then restore the rest \
         with -restart -after-tso={commit_ts}; statement: {statement}"
    )]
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
    /// The action log of a database cannot be read.
    #[error("cannot read the action log of the database (table tidb_binlog_reparo.actions)")]
    ActionLog {
        /// Why.
        #[source]
        source: binlog_sink::Error,
    },
    /// The live database cannot be read.
    #[error("cannot read the live database")]
    LiveDatabase {
        /// Why.
        #[source]
        source: binlog_sink::Error,
    },
    /// A full backup cannot be read.
    #[error(transparent)]
    Backup(#[from] binlog_formats::backup::Error),
    /// The backup contains TIMESTAMP values, but does not record their time zone.
    #[error(
        "{backup}: the table {table} has TIMESTAMPs, but the backup does not say in which time zone, as Dumpling never does. Add -backup-time-zone \
         with the zone of the TiDB that was dumped (SELECT @@time_zone, @@system_time_zone), as an offset such as +08:00, or as a name that the \
         destination knows"
    )]
    UnknownTimeZone {
        /// The directory of the backup.
        backup: PathBuf,
        /// As `db.table`.
        table: String,
    },
    /// The destination holds only part of the full backup, and reparo will not load over existing tables.
    #[error(
        "cannot load the full backup: {why}. Reparo loads it only if the destination has none of its tables, and overwrites nothing. Drop them or use \
         another destination (-rename shop:shop_restored), or add -loaded if you have loaded the backup yourself"
    )]
    NotLoaded {
        /// Why.
        why: String,
    },
    /// The backup cannot be loaded into this destination.
    #[error("cannot load the full backup: {why}")]
    CannotLoad {
        /// Why, and what to do.
        why: String,
    },
    /// An interrupted load blocks this one.
    #[error(
        "loading a backup into this destination was interrupted: {interrupted}. This is: {requested}. To finish the other one, run its command again, \
         without -restart. To give it up, drop the databases that it has created, and run this command with -restart"
    )]
    OtherLoad {
        /// Describes the interrupted load.
        interrupted: String,
        /// Describes this load.
        requested: String,
    },
    /// The destination does not have the backup yet, and only BR can load it.
    #[error(
        "the destination does not have the full backup yet. Only BR can load it. Run this command first, and then the same reparo command again:\n  \
         {command}"
    )]
    NeedsBr {
        /// The `br restore` command.
        command: String,
    },
    /// The destination cannot create a table of the backup.
    #[error(
        "cannot create {object} of the full backup in the destination: {why}. Create it by hand, and run the command again; statement: {statement}"
    )]
    NotCreated {
        /// A database, or `db.table`.
        object: String,
        /// The message of the server.
        why: String,
        /// The statement.
        statement: String,
    },
    /// The destination refuses rows of the backup.
    #[error(
        "cannot load {object} of the full backup. After you have corrected the cause, run the same command again: it resumes"
    )]
    LoadFailed {
        /// A database, or `db.table`.
        object: String,
        /// Why.
        #[source]
        source: binlog_sink::Error,
    },
    /// The live database has none of the selected tables.
    #[error("the live database has no such table: {tables}")]
    NoSuchTable {
        /// Describes the selection.
        tables: String,
    },
    /// TiDB has garbage-collected the row versions of the requested moment, and no binlog source was given.
    #[error(
        "the live database no longer has its rows of {time} ({moment}). Add -from pd://HOST:PORT: then reparo takes the later changes back in the copy"
    )]
    OldRowsDeleted {
        /// The requested moment. The copy should include all commits at or below it.
        moment: CommitTs,
        /// `moment` as a local time.
        time: String,
    },
    /// A DDL replaced the table after the requested moment, and no binlog contains the earlier rows.
    #[error(
        "{table} {cause} at {commit_ts} ({time}), after the moment. No binlog has the rows that it had before. {advice}"
    )]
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
    /// Some changes made after the requested moment cannot be undone in the copy.
    #[error(
        "the later changes cannot be taken back: {reasons}. Restore a full backup and the binlogs after it (reparo restore -full-backup)"
    )]
    NotTakenBack {
        /// The reasons, each with the number of affected rows.
        reasons: String,
    },
    /// Some rows of the live table differ from their last image in the binlogs.
    #[error(
        "the live table differs from the binlogs: {rows}. Somebody changed these rows without binlogs, for example by an import, a TTL or TRUNCATE PARTITION. \
         So the earlier state of the table is not known. Restore a full backup and the binlogs after it (reparo restore -full-backup)"
    )]
    LiveTableDiffers {
        /// Some of the rows that differ.
        rows: String,
    },
    /// A table with the copy's name already exists.
    #[error(
        "the destination already has the table {table}. Choose another database with -rename OLD:NEW, or drop or rename that table first"
    )]
    CopyExists {
        /// As `db.table`.
        table: String,
    },
    /// The destination does not accept the definition of a table.
    #[error("the destination cannot create the copy: {why}; statement: {statement}")]
    CopyNotCreated {
        /// The statement.
        statement: String,
        /// The message of the server.
        why: String,
    },
    /// The copy cannot be written.
    #[error(
        "cannot write the copy. Nothing has its final name yet: to start anew, run the same command again"
    )]
    CopyFailed {
        /// Why.
        #[source]
        source: binlog_sink::Error,
    },
    /// A signal ended the command while it loaded a backup.
    #[error("interrupted while loading the full backup. To resume, run the same command again")]
    LoadInterrupted,
    /// After the load, a table's row count differs from the backup's.
    #[error(
        "the full backup is not loaded correctly: {why}. Drop its databases in the destination, and run the command again with -restart"
    )]
    WrongRowCount {
        /// The table, and both numbers.
        why: String,
    },
    /// A copy has fewer or more rows than it should.
    #[error(
        "the copy of {table} has {found} rows, but should have {expected}. This is a bug: please report it"
    )]
    CopyIncomplete {
        /// As `db.table`.
        table: String,
        /// The number of rows that it should have.
        expected: u64,
        /// The number of rows that it has.
        found: u64,
    },
    /// The backup failed, and left an incomplete directory.
    #[error(
        "the backup failed, and {path} is incomplete (run the same command again to start anew, or delete this directory)"
    )]
    BackupFailed {
        /// The directory.
        path: PathBuf,
        /// Why.
        #[source]
        source: Box<Error>,
    },
    /// A signal ended the copy.
    #[error("interrupted. Nothing has its final name yet: to start anew, run the same command again")]
    CopyInterrupted,
    /// The backup's output path already exists.
    #[error("{path} exists. Choose another -out, or delete it first")]
    BackupExists {
        /// The directory.
        path: PathBuf,
    },
    /// Another backup is writing to the directory.
    #[error("another reparo is writing {path}. Wait until it ends, or choose another -out")]
    BackupRunning {
        /// The directory.
        path: PathBuf,
    },
    /// TiDB has garbage-collected row versions that the backup needs.
    #[error("TiDB no longer has all rows of {time}. Back up the present rows (without -before)")]
    BackupTooOld {
        /// The moment of the backup.
        time: String,
    },
    /// A signal ended the backup.
    #[error(
        "interrupted. The backup is incomplete, and a local directory has the ending .incomplete: to start anew, run the same command again"
    )]
    BackupInterrupted,
    /// A chart cannot be drawn.
    #[error("cannot draw {path}: {why}")]
    Chart {
        /// The file.
        path: PathBuf,
        /// Why.
        why: String,
    },
    /// Internal: a sending thread stops because its receiver failed. Users see the receiver's error instead.
    #[error("stopped after another error")]
    ReceiverClosed,
    /// A signal ended the command.
    #[error(
        "interrupted at {position}, before the end of the range ({through}). To resume a restore into a database, run the same command again"
    )]
    Interrupted {
        /// Everything at or below it is restored.
        position: CommitTs,
        /// The end of the range.
        through: CommitTs,
    },
}
