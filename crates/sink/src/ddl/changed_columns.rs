//! Extracts column renames from the text of a DDL.
//!
//! Usually, a column keeps its ID when it is renamed. TiDB gives it a new ID if the DDL also
//! changes its type and so rewrites the rows. In that case, only the DDL text links the new column
//! to the old one.

use binlog_catalog::internals::Cursor;
use binlog_catalog::sql::{Token, tokens};

/// Returns the old and new names of the columns in CHANGE COLUMN clauses, without quotes.
pub(super) fn changed_columns(query: &str) -> Vec<(String, String)> {
    let words: Vec<Token<'_>> = tokens(query).collect();
    let mut cursor = Cursor::new(&words);
    let mut old_and_new_names = Vec::new();
    while cursor.skip_past("change") {
        while cursor.take_any(&["column", "if", "exists"]) {}
        if let [old, new, ..] = cursor.rest() {
            old_and_new_names.extend(old.name().zip(new.name()));
        }
    }
    old_and_new_names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renamed_columns_are_read() {
        let pairs = changed_columns(
            "alter table `change` /* change x y */ CHANGE COLUMN `a``b` 列 int, change c d int \
             comment 'change e f'",
        );
        assert_eq!(pairs, [("a`b".to_owned(), "列".to_owned()), ("c".to_owned(), "d".to_owned())]);
        let pairs = changed_columns("ALTER TABLE t ADD c INT, CHANGE COLUMN IF EXISTS a b TEXT");
        assert_eq!(pairs, [("a".to_owned(), "b".to_owned())]);
        assert!(changed_columns("alter table t add column c int").is_empty());
        assert!(changed_columns("alter table t change").is_empty());
    }
}
