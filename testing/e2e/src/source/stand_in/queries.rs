//! Finds the tables in a query, and gives them TiDB's hidden key.

use std::ops::Range;

use binlog_catalog::sql::{Token, backtick, tokens};

const ROW_ID: &str = "_tidb_rowid";

/// A table in a query.
pub(super) struct Mention {
    /// As [`quoted`] writes it.
    pub(super) name: String,
    pub(super) place: Range<usize>,
}

pub(super) fn quoted(database: &str, table: &str) -> String {
    format!("{}.{}", backtick(database), backtick(table))
}

/// Finds the tables that `sql` names with their database. The last one comes first, so that
/// replacing one does not move the next.
pub(super) fn tables_in(sql: &str) -> Vec<Mention> {
    let mention = |words: &[Token<'_>]| {
        let [keyword, database, dot, table] = words else { return None };
        if !dot.is_symbol('.') || !["FROM", "JOIN", "TABLE"].iter().any(|w| keyword.is_word(w)) {
            return None;
        }
        let name = quoted(&database.name()?, &table.name()?);
        Some(Mention { name, place: database.start..table.end() })
    };
    Vec::from_iter(tokens(sql)).windows(4).rev().filter_map(mention).collect()
}

/// Rewrites a query that reads `_tidb_rowid` for MariaDB, which has no such column. The ids have
/// gaps, as in TiDB. They stay the same as long as nobody writes the table. The table needs an
/// alias.
pub fn with_row_ids(sql: &str) -> String {
    if !sql.contains(ROW_ID) {
        return sql.to_owned();
    }
    let mut sql = sql.replace("USE INDEX ()", "");
    for Mention { name, place } in tables_in(&sql) {
        // ROWNUM follows the scan. ROW_NUMBER without an order may differ from query to query.
        let numbered = format!("(SELECT *, 3 * ROWNUM() AS {ROW_ID} FROM {name})");
        sql.replace_range(place, &numbered);
    }
    sql
}
