//! Why a DDL undo was refused or stopped.

use binlog_types::server_message_without_values;

/// An error of `reparo undo -with-ddl`.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the message of a variant says what its fields are")]
pub enum DdlUndoError {
    #[error(
        "-txn {id} is no DDL that has removed rows or columns of the selected tables. `reparo \
         activity` lists those DDLs. For other changes, leave out -with-ddl"
    )]
    NoSuchDdl { id: String },
    #[error(
        "the binlog of a DDL does not have the old rows, and {why}. No pump with -save-dropped has \
         a copy, and the binlogs do not reach back to the CREATE TABLE. Add -full-backup DIR, with \
         a backup from before the DDL. Nothing was changed"
    )]
    NoOldRows { why: &'static str },
    #[error("cannot get the old rows from the full backup: {why}")]
    UnusableBackup { why: String },
    #[error("the account is missing privileges, so nothing was changed. Run: {grants}")]
    MissingGrants { grants: String },
    #[error("another undo of a DDL is running in this database: wait until it has ended")]
    Running,
    #[error(
        "the table {table} exists, but this undo has not created it. Give it another name. Nothing \
         was changed"
    )]
    SideTableExists { table: String },
    #[error("cannot copy the old rows of {table} exactly: {why}")]
    InexactCopy { table: String, why: String },
    #[error("cannot understand the answer of the database: {text}")]
    Unreadable { text: String },
    #[error("{}", server_message_without_values(&.0.to_string()))]
    Database(binlog_sql_client::Error),
    #[error("the database has not stored a value unchanged")]
    ValueChanged,
    #[error("stopped by a signal. Run the same command again to finish the undo of the DDL")]
    Signal,
    #[error("{why}. The undo of the DDL is incomplete: run the same command again to finish it")]
    Incomplete { why: String },
    #[error(
        "the DDL still waits for an open transaction, which may change the old rows. Run the \
         command again when it has ended. Nothing was changed"
    )]
    DdlWaits,
    #[error(
        "a generated column or an index of {table} depends on the time zone of your application's \
         sessions. Name it with -app-zone server or -app-zone utc. Nothing was changed"
    )]
    UnknownZone { table: String },
    #[error(
        "the binlog of a DDL does not have the old rows, and {why}; {copies}. A backup from \
         before the DDL would do, with -full-backup DIR. Nothing was changed"
    )]
    NoUsableCopy { why: &'static str, copies: String },
}
