//! Names the tables in the checkpoint database that hold saved user rows.
//!
//! Each name contains a timestamp, from which the drainer determines when to drop the table.

use std::sync::atomic::{AtomicU64, Ordering};

use binlog_types::{CommitTs, SystemClock, Ts};

use crate::sql::names::{Syntax, TableName};

/// The name prefix of a table that is saved in its entirety.
pub const TABLE_PREFIX: &str = "replaced";
/// Keeps the whole name within 64 characters.
const MAX_LABEL_CHARS: usize = 32;
/// Leaves room for `_chk_N`: MySQL names the constraints of a CREATE TABLE … LIKE after the table.
const MAX_COPY_NAME_CHARS: usize = 56;

/// The name for rows of `table` that are saved at the time `at`.
pub fn name(prefix: &str, table: &str, at: CommitTs) -> String {
    let plain = |character: char| if character.is_alphanumeric() { character } else { '_' };
    let label: String = table.chars().take(MAX_LABEL_CHARS).map(plain).collect();
    format!("{prefix}_{at}_{label}")
}

/// A new name for a copy of `table`. It has the current time: with the time of an old DDL, the copy
/// could expire at once.
pub(crate) fn name_of_copy(table: &str) -> String {
    static COPIES: AtomicU64 = AtomicU64::new(0);
    let now = Ts::compose(SystemClock::handle().unix_millis(), 0);
    let at = CommitTs::new(now.raw() + COPIES.fetch_add(1, Ordering::Relaxed));
    name(TABLE_PREFIX, table, at).chars().take(MAX_COPY_NAME_CHARS).collect()
}

/// Returns the SQL that turns `table` into a saved table in `schema`, and logs the new name.
pub(crate) fn move_statement(table: &TableName, schema: &str, syntax: Syntax) -> String {
    let saved = TableName { schema: schema.into(), table: name_of_copy(&table.table).into() };
    let [table, saved_in] = [table, &saved].map(|name| name.quoted(syntax));
    tracing::warn!(
        table,
        saved_in,
        "an outdated table is renamed because a new table takes its name"
    );
    match syntax {
        Syntax::MySql => format!("RENAME TABLE {table} TO {saved_in}"),
        // A rename would not free the names of the indexes.
        Syntax::Sqlite => {
            format!("CREATE TABLE {saved_in} AS SELECT * FROM {table}; DROP TABLE {table}")
        }
    }
}
