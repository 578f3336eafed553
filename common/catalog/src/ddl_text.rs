//! Parses the text of a DDL for details that its DDL job omits: the names in a RENAME TABLE, and
//! the value in a `SELECT SETVAL(…)`.

use crate::cursor::Cursor;
use crate::sql::{Token, tokens};

/// One `[db.]a TO [db.]b` of a RENAME TABLE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Rename {
    /// The database that qualifies the old name, if any.
    pub(crate) from_database: Option<String>,
    /// The database that qualifies the new name, if any.
    pub(crate) to_database: Option<String>,
    /// The new name.
    pub(crate) to: String,
}

/// The renames in a `RENAME TABLE a TO [db.]b, …`, in order.
pub(crate) fn renames(sql: &str) -> Vec<Rename> {
    let words: Vec<Token<'_>> = tokens(sql).collect();
    let mut cursor = Cursor::new(&words);
    let mut renames = Vec::new();
    while cursor.skip_past("to") {
        let from_database = match cursor.before() {
            [.., database, dot, _table, _to] if dot.is_symbol('.') => database.name(),
            _ => None,
        };
        if let [database, dot, table, ..] = cursor.rest()
            && dot.is_symbol('.')
            && let Some(to) = table.name()
        {
            renames.push(Rename { from_database, to_database: database.name(), to });
        } else if let Some(to) = cursor.peek().and_then(Token::name) {
            renames.push(Rename { from_database, to_database: None, to });
        }
    }
    renames
}

/// Whether the statement is `SELECT SETVAL(…)`. TiDB writes it as a DDL binlog without a DDL job,
/// to replicate a sequence's value.
pub(crate) fn is_setval(sql: &str) -> bool {
    let head: Vec<Token<'_>> = tokens(sql).take(2).collect();
    Cursor::new(&head).is_at("select setval")
}

/// The database, the sequence and the value of `SELECT SETVAL(database.sequence, value)`.
pub(crate) fn parse_setval(sql: &str) -> Option<(String, String, i64)> {
    // TiDB quotes the names as the session does, with backticks or double quotes.
    let name = |token: &Token<'_>| {
        token.name().unwrap_or_else(|| token.text.trim_matches('"').replace("\"\"", "\""))
    };
    let [_, _, _, database, _, sequence, comma, ..] = &tokens(sql).collect::<Vec<_>>()[..] else {
        return None;
    };
    let value = sql.get(comma.end()..)?.trim_end_matches([')', ';']).trim().parse().ok()?;
    Some((name(database), name(sequence), value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renames_are_found_despite_comments_and_quotes() {
        let sql = "RENAME TABLE `s1` TO `s_tmp`, /* to nowhere */ d1.s2 to d2.`s``1` -- to x\n, a \
                   TO `d 3` . b;";
        let rename = |from: Option<&str>, db: Option<&str>, to: &str| Rename {
            from_database: from.map(str::to_owned),
            to_database: db.map(str::to_owned),
            to: to.to_owned(),
        };
        assert_eq!(
            renames(sql),
            [
                rename(None, None, "s_tmp"),
                rename(Some("d1"), Some("d2"), "s`1"),
                rename(None, Some("d 3"), "b")
            ]
        );
    }

    #[test]
    fn setval_is_found_in_any_case() {
        assert!(is_setval("SELECT SETVAL(`d1`.`seq1`, 23);"));
        assert!(is_setval("/* x */ select setval (s, 1)"));
        assert_eq!(
            parse_setval("SELECT SETVAL(`d`.`s`, -23);"),
            Some(("d".into(), "s".into(), -23))
        );
        assert!(!is_setval("CREATE TABLE setval (a int)"));
    }
}
