//! The errors of `reparo undo`.
//!
//! A failed undo in a database returns [`UndoError::NothingChanged`], [`UndoError::Stopped`] or
//! [`UndoError::Conflicts`]. All three say what has changed in the database. The first two wrap the
//! cause.

use binlog_types::{ByteSize, TransactionId};

/// The underlying error. It can be of any type, because reading the binlogs may fail, too.
type Cause = Box<dyn std::error::Error + Send + Sync>;

/// Why an undo did not start or did not finish.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum UndoError {
    /// The undo has changed nothing in the database.
    #[error("nothing was changed")]
    NothingChanged {
        /// The cause.
        #[source]
        source: Cause,
    },
    /// The undo has committed some of its changes.
    #[error(
        "the undo stopped: {done} of {total} changes are committed{details}. To resume, run the \
         same command again, but without -restart{take_back}"
    )]
    Stopped {
        /// The number of rows whose changes are committed.
        done: u64,
        /// The number of rows that the undo should change.
        total: u64,
        /// Message text about the changes that are skipped, unconfirmed or pending.
        details: String,
        /// The end of the message, with the command that reverts the undo. May be empty.
        take_back: String,
        /// The cause.
        #[source]
        source: Cause,
    },
    /// Some of the rows to undo were changed again later.
    #[error(
        "{report}\nnothing was changed: there are conflicts. Add -overwrite to undo these rows, \
         too, or -leave-conflicts to undo only the others"
    )]
    Conflicts {
        /// The report of the undo, with the conflicts.
        report: String,
    },
    /// A row to undo no longer matches its last image in the binlogs.
    #[error(
        "{row} is not as the binlogs say: a statement of the undo finds {found} such rows, \
         expected {expected}. If somebody has just changed the row, run the command again. If no \
         binlog shows the change, correct the row by hand, or exclude it with -where. \
         -leave-conflicts skips it; statement: {statement}"
    )]
    RowChanged {
        /// The table and the key.
        row: String,
        /// The number of rows that the statement should change.
        expected: u64,
        /// The number of rows that it found.
        found: u64,
        /// The start of the statement.
        statement: String,
    },
    /// The undo would restore a key or a unique value that another row now holds.
    #[error(
        "cannot undo the change of {row}: {reason}. Change that row, or exclude this one with \
         -where. -leave-conflicts skips it. Together with -dry-run, this flag lists all such rows"
    )]
    UniqueValueTaken {
        /// The table and the key.
        row: String,
        /// Describes the value that the other row holds.
        reason: String,
    },
    /// A statement of the undo failed.
    #[error("a statement of the undo failed")]
    StatementFailed {
        /// The cause.
        #[source]
        source: binlog_sink::Error,
    },
    /// The undo table, which stores the progress of undos, cannot be read or written.
    #[error(
        "cannot read or save the state of the undo in the database (table tidb_binlog_reparo.undo)"
    )]
    Table {
        /// The cause.
        #[source]
        source: binlog_sink::Error,
    },
    /// A row of the undo table cannot be parsed.
    #[error(
        "cannot understand the state of an interrupted undo (table tidb_binlog_reparo.undo): \
         {row}. Add -restart to start over"
    )]
    TableUnreadable {
        /// The content of the row.
        row: String,
    },
    /// An undo of the same changes has already completed, or was reverted.
    #[error(
        "this undo has already run in this database: {selection}. If another undo is reverting it, \
         finish that one first. To repeat this one, add -restart. In tables without a key, this \
         may insert or delete the same rows again"
    )]
    AlreadyRun {
        /// Describes the changes of the undo.
        selection: String,
    },
    /// An undo of the same changes with `-batch` was interrupted, but `-batch` is missing now.
    #[error(
        "this undo has begun with -batch, and is incomplete: {done} of {total} changes are done. \
         To resume it, add -batch again{take_back}"
    )]
    NeedsBatch {
        /// The number of rows whose changes are committed or skipped.
        done: u64,
        /// The number of rows that the undo should change.
        total: u64,
        /// The end of the message, with the command that reverts the interrupted undo. May be
        /// empty.
        take_back: String,
    },
    /// Another undo with `-batch` was interrupted.
    #[error(
        "another undo in this database is incomplete: {interrupted}. This one is: {requested}. To \
         finish the other one, run its command again{take_back}. To start this one first, add \
         -restart: the other one can still resume later"
    )]
    OtherUndo {
        /// Describes the changes of the interrupted undo.
        interrupted: String,
        /// Describes the changes of this undo.
        requested: String,
        /// The end of the message, with the command that reverts the interrupted undo. May be
        /// empty.
        take_back: String,
    },
    /// The binlogs contain no changes made by the undo that `-of-undo` names.
    #[error(
        "these binlogs have no changes of the undo {id}. Check the ID and -start, and read the \
         binlogs of the database that this undo changed"
    )]
    Unknown {
        /// The value of `-of-undo`.
        id: String,
    },
    /// The binlogs have no selected changes of the transaction to undo.
    #[error(
        "these binlogs have no changes of the transaction {ts}, or the other flags exclude them. \
         `reparo activity` and `reparo look` show the commit_ts of transactions"
    )]
    UnknownTransaction {
        /// The value of `-txn`.
        ts: TransactionId,
    },
    /// A number after `-txn` is the start_ts or the commit_ts of several selected transactions.
    #[error(
        "several transactions have the timestamp {ts}: {candidates}. `reparo look -txn {ts}` shows \
         them. Give -txn those that you mean in the same form, which is COMMIT_TS-START_TS"
    )]
    AmbiguousTransaction {
        /// The value of `-txn`.
        ts: TransactionId,
        /// The transactions as `COMMIT_TS-START_TS`, separated by commas.
        candidates: String,
    },
    /// The resumed undo planned different changes than the interrupted run, although it read the
    /// same binlogs.
    #[error(
        "the changes to undo are not the same as at the start. Use the same -memory, -overwrite, \
         -by-column and -with-dependents"
    )]
    PlanChanged,
    /// Too many rows of an undo with `-batch` must change in one transaction. Never returned,
    /// because an undo spreads such rows over several transactions.
    #[error(
        "too many rows of {table} exchange their unique values. They would have to change \
         together, but have more than {limit}. Undo them without -batch, or select fewer rows with \
         -where"
    )]
    TooManyExchanges {
        /// As `db.table`.
        table: String,
        /// The limit on the total size of these rows.
        limit: ByteSize,
    },
    /// The undo would delete and reinsert rows, and so lose the values of columns that are missing
    /// from the binlogs.
    #[error(
        "{table} has columns that the binlogs do not know: {columns}. The undo would delete rows \
         there and insert them again, and so lose these values. If the columns are new, start the \
         undo over with -restart. Otherwise undo the rows of this table by hand"
    )]
    UnknownColumns {
        /// As `db.table`.
        table: String,
        /// The names of the columns.
        columns: String,
    },
    /// Another reparo process has resumed this undo or started a different one, or the database has
    /// lost committed transactions, for example in a failover.
    #[error(
        "another reparo has taken over, or the database has lost its last transactions in a crash. \
         If another reparo runs, wait until it ends"
    )]
    TakenOver,
    /// The keys of the rows that `-with-dependents` follows do not fit into memory.
    #[error(
        "the changes and their dependents need more than -memory ({limit}). Add -by-column, which \
         finds fewer dependents, or raise -memory"
    )]
    TooManyDependents {
        /// The value of `-memory`.
        limit: ByteSize,
    },
    /// The server rejects the earlier values of a row, or stores different values.
    #[error(
        "the table no longer stores the earlier values of {row}. Look for a narrowed column, a \
         constraint or a trigger. -leave-conflicts skips the row"
    )]
    DoesNotFit {
        /// The table and the key.
        row: String,
    },
    /// A row cannot be written, in a table whose generated columns or indexes depend on the time
    /// zone.
    #[error(
        "the time zone of {row} is not known, or its values no longer fit. A generated column or \
         an index depends on the zone of your application's sessions: name it with -app-zone \
         server or -app-zone utc. -leave-conflicts skips the row"
    )]
    UnknownZone {
        /// The table and the key.
        row: String,
    },
    /// Every attempt to commit a transaction ran into new conflicts.
    #[error("others keep changing the rows of the undo. Try again with a smaller -batch")]
    ConflictsKeepComing,
    /// Like [`UndoError::Conflicts`], for rows that `-overwrite` cannot undo either.
    #[error(
        "{report}\nnothing was changed: there are conflicts that -overwrite cannot undo. Add \
         -leave-conflicts to undo only the other rows"
    )]
    UnresolvedConflicts {
        /// The report of the undo, with the conflicts.
        report: String,
    },
    /// A signal interrupted the undo.
    #[error("a signal ended the undo")]
    Signal,
}
