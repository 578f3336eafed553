//! Rows or columns that a DDL has removed.

use std::fmt;

use binlog_catalog::TableRef;
use binlog_catalog::history::ttl::has_ttl;
use binlog_sql_client::names::mysql_table;
use binlog_types::{CommitTs, local_time};

/// The [`Loss::cause`] of DROP COLUMN.
pub const LOST_COLUMNS: &str = "lost columns";

/// A table from which a DDL removed rows or columns, which the binlogs therefore do not contain. A
/// restore or `reparo undo -with-ddl` recovers them.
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
        let lost = if *cause == LOST_COLUMNS { "their values" } else { "its rows" };
        write!(f, "{table} {cause} at {}: {lost} are in no binlog", local_time(commit_ts.ts()))
    }
}

/// Returns a warning if the table has a TTL, which would delete the recovered rows again.
pub fn ttl_warning(table: &TableRef) -> Option<String> {
    let name = mysql_table(&table.schema, &table.table.name);
    has_ttl(&table.table.json).then(|| {
        format!(
            "{name} has a TTL, which deletes expired rows again. To keep them, run ALTER TABLE \
             {name} TTL_ENABLE='OFF'"
        )
    })
}
