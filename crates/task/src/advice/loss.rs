//! Rows or columns that a DDL has removed.

use std::fmt;

use binlog_catalog::TableRef;
use binlog_catalog::internals::has_ttl;
use binlog_database::names::mysql_table;
use binlog_types::{CommitTs, local_time};

/// The [`Loss::cause`] of DROP COLUMN.
pub const LOST_COLUMNS: &str = "lost columns";

/// A table that lost rows or columns through a DDL, so the binlogs do not contain them. A restore
/// or `reparo undo -with-ddl` brings them back.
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

/// Warns if TiDB would delete the rows of a table again, once they are back.
pub fn ttl_warning(table: &TableRef) -> Option<String> {
    let name = mysql_table(&table.schema, &table.table.name);
    has_ttl(&table.table.json).then(|| {
        format!(
            "{name} has a TTL, which deletes expired rows again. To keep them, run ALTER TABLE \
             {name} TTL_ENABLE='OFF'"
        )
    })
}
