//! The statements that replay a DDL downstream.

use binlog_types::Zone;

use super::hidden_key;
use super::sqlite_copy::TableCopy;
use crate::ErrorLocation;

/// One statement. It may run twice, if its outcome is unknown.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct DdlStatement {
    pub(crate) sql: String,
    pub(crate) location: ErrorLocation,
    /// The database for unqualified table names. `None`: the statement has no such names.
    pub(crate) default_schema: Option<String>,
    /// If the server refuses the statement, log it and continue.
    pub(crate) skip_if_refused: bool,
    /// If the server refuses the statement, the view at `location` is suspect.
    pub(crate) creates_view: bool,
    /// Run these instead if the server lacks a table that the statement names, or cannot
    /// recover it.
    pub(crate) fallback: Vec<DdlStatement>,
    /// If this table does not exist, skip the statement. The name has the format of
    /// `sqlite_table_name`.
    pub(crate) required_table: Option<String>,
    /// Time zone that the session needs for this statement. `None`: UTC.
    pub(crate) time_zone: Option<Zone>,
    /// Further SQL modes that the session needs for this statement.
    pub(crate) sql_modes: Vec<&'static str>,
    /// Copy these rows instead of running `sql`. Only for SQLite.
    pub(crate) sqlite_copy: Option<Box<TableCopy>>,
    /// The primary key that the statement adds.
    pub(crate) primary_key: Option<hidden_key::AddedPrimaryKey>,
}

/// The planned SQL of a [`DdlStatement`].
#[derive(Debug)]
pub(super) struct PlannedSql {
    pub(super) sql: String,
    pub(super) primary_key: Option<hidden_key::AddedPrimaryKey>,
    /// The statement converts TIMESTAMPs, and needs the time zone of the source's session for that.
    pub(super) needs_time_zone: bool,
    /// `sql` is an UPDATE, and not a clause of an ALTER TABLE.
    pub(super) changes_rows: bool,
    pub(super) sqlite_copy: Option<Box<TableCopy>>,
}

impl From<String> for PlannedSql {
    fn from(sql: String) -> Self {
        PlannedSql {
            sql,
            primary_key: None,
            needs_time_zone: false,
            changes_rows: false,
            sqlite_copy: None,
        }
    }
}
