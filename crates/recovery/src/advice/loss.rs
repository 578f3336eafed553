//! Rows that a DDL has removed.

use std::fmt;

use binlog_types::{CommitTs, local_time};

/// A table that lost rows through a DDL, so the binlogs do not contain these rows. Only a restore
/// brings them back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    /// As `db.table`.
    pub table: String,
    /// What happened to the table, for example `was dropped`.
    pub cause: &'static str,
    /// When this happened.
    pub commit_ts: CommitTs,
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Loss { table, cause, commit_ts } = self;
        write!(f, "{table} {cause} at {}: its rows are in no binlog", local_time(commit_ts.ts()))
    }
}
