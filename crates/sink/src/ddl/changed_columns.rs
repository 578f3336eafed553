//! Extracts column renames from the text of a DDL.
//!
//! Usually, a column keeps its ID when it is renamed. TiDB gives it a new ID if the DDL also changes its type and so
//! rewrites the rows. In that case, only the DDL text links the new column to the old one.

use binlog_catalog::sql::{Token, tokens};

/// Returns the old and new names of the columns in CHANGE COLUMN clauses, without quotes.
pub(super) fn changed_columns(query: &str) -> Vec<(String, String)> {
    let tokens: Vec<Token<'_>> = tokens(query).collect();
    let name = |index: usize| tokens.get(index).and_then(Token::name);
    let mut old_and_new_names = Vec::new();
    for (index, token) in tokens.iter().enumerate() {
        if !token.is_word("change") {
            continue;
        }
        let is_keyword =
            |token: &&Token<'_>| ["column", "if", "exists"].iter().any(|word| token.is_word(word));
        let old = index + 1 + tokens.iter().skip(index + 1).take_while(is_keyword).count();
        old_and_new_names.extend(name(old).zip(name(old + 1)));
    }
    old_and_new_names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renamed_columns_are_read() {
        let pairs = changed_columns(
            "alter table `change` /* change x y */ CHANGE COLUMN `a``b` 列 int, change c d int comment 'change e f'",
        );
        assert_eq!(pairs, [("a`b".to_owned(), "列".to_owned()), ("c".to_owned(), "d".to_owned())]);
        let pairs = changed_columns("ALTER TABLE t ADD c INT, CHANGE COLUMN IF EXISTS a b TEXT");
        assert_eq!(pairs, [("a".to_owned(), "b".to_owned())]);
        assert!(changed_columns("alter table t add column c int").is_empty());
        assert!(changed_columns("alter table t change").is_empty());
    }
}
