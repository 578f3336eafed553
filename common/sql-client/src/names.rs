//! Quotes identifiers for MySQL and SQLite.

pub use binlog_catalog::sql::backtick;

/// Returns `` `schema`.`table` ``.
pub fn mysql_table(schema: &str, table: &str) -> String {
    format!("{}.{}", backtick(schema), backtick(table))
}

/// Quotes a name for SQLite.
pub fn double_quote(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Returns the name of the SQLite table for `schema`.`table`, without quotes. A `.` or `%` in the
/// name of the database becomes `%2E` or `%25`, so that no two tables share a name.
pub fn sqlite_table_name(schema: &str, table: &str) -> String {
    format!("{}.{table}", schema.replace('%', "%25").replace('.', "%2E"))
}

/// Returns the quoted name of the SQLite table.
pub fn sqlite_table(schema: &str, table: &str) -> String {
    double_quote(&sqlite_table_name(schema, table))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_inside_names_are_doubled() {
        assert_eq!(mysql_table("q`d", "co`l 1"), "`q``d`.`co``l 1`");
        assert_eq!(sqlite_table("a", "b\"c"), "\"a.b\"\"c\"");
    }

    #[test]
    fn each_table_has_its_own_name_in_sqlite() {
        assert_eq!(sqlite_table_name("shop", "orders"), "shop.orders");
        assert_ne!(sqlite_table_name("a.b", "c"), sqlite_table_name("a", "b.c"));
    }
}
