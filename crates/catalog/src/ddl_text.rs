//! Parses the text of a DDL for details that its DDL job omits.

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
    let tokens: Vec<Token<'_>> = tokens(sql).collect();
    let name = |i: usize| tokens.get(i).and_then(Token::name);
    let dot = |i: usize| tokens.get(i).is_some_and(|token| token.is_symbol('.'));
    let mut out = Vec::new();
    for (i, token) in tokens.iter().enumerate() {
        if !token.is_word("to") {
            continue;
        }
        let from_database = if i >= 3 && dot(i - 2) { name(i - 3) } else { None };
        match (name(i + 1), name(i + 3)) {
            (to_database, Some(to)) if dot(i + 2) => out.push(Rename { from_database, to_database, to }),
            (Some(to), _) => out.push(Rename { from_database, to_database: None, to }),
            (None, _) => {}
        }
    }
    out
}

/// Whether the statement is `SELECT SETVAL(…)`. TiDB writes it as a DDL binlog without a DDL job, to
/// replicate a sequence's value.
pub(crate) fn is_setval(sql: &str) -> bool {
    let mut tokens = tokens(sql);
    ["select", "setval"].iter().all(|word| tokens.next().is_some_and(|token| token.is_word(word)))
}

/// The database, the sequence and the value of `SELECT SETVAL(database.sequence, value)`.
pub(crate) fn setval(sql: &str) -> Option<(String, String, i64)> {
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
        let sql =
            "RENAME TABLE `s1` TO `s_tmp`, /* to nowhere */ d1.s2 to d2.`s``1` -- to x\n, a TO `d 3` . b;";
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
        assert_eq!(setval("SELECT SETVAL(`d`.`s`, -23);"), Some(("d".into(), "s".into(), -23)));
        assert!(!is_setval("CREATE TABLE setval (a int)"));
    }
}
