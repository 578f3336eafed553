//! Renames databases in the text of a statement.

use crate::sql::{Token, backtick, tokens};

/// Replaces database names: after `USE` and `DATABASE`, and in front of table names. `new_name` gets each
/// name, and returns `None` to keep it.
pub fn rename_databases(text: &str, new_name: impl Fn(&str) -> Option<String>) -> String {
    let all_tokens: Vec<Token<'_>> = tokens(text).collect();
    let is_dot =
        |at: Option<usize>| at.and_then(|at| all_tokens.get(at)).is_some_and(|token| token.is_symbol('.'));
    let (mut out, mut from) = (String::with_capacity(text.len()), 0);
    // The tokens of the current statement so far.
    let mut head: Vec<&Token<'_>> = Vec::new();
    for (at, token) in all_tokens.iter().enumerate() {
        if token.is_symbol(';') {
            head.clear();
            continue;
        }
        let qualifies = is_dot(Some(at + 1)) && !is_dot(at.checked_sub(1));
        if (qualifies || names_database(&head, token))
            && let Some(new_name) = token.name().and_then(|name| new_name(&name))
        {
            out.push_str(text.get(from..token.start).unwrap_or_default());
            out.push_str(&backtick(&new_name));
            from = token.end();
        }
        head.push(token);
    }
    out + text.get(from..).unwrap_or_default()
}

/// Whether `token` is the database name in a `USE` or a statement such as `CREATE DATABASE IF NOT EXISTS`.
fn names_database(head: &[&Token<'_>], token: &Token<'_>) -> bool {
    let is = |at: usize, words: &[&str]| {
        head.get(at).is_some_and(|token| words.iter().any(|word| token.is_word(word)))
    };
    let condition = ["if", "not", "exists"];
    let only_conditions =
        |rest: &[&Token<'_>]| rest.iter().all(|t| condition.iter().any(|word| t.is_word(word)));
    match head {
        [_] => is(0, &["use"]),
        [_, _, rest @ ..] => {
            is(1, &["database", "schema"])
                && only_conditions(rest)
                && !condition.iter().any(|word| token.is_word(word))
        }
        [] => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn databases_are_renamed_everywhere_in_a_statement() {
        let new = |name: &str| name.eq_ignore_ascii_case("shop").then(|| "old`shop".to_owned());
        for (text, expected) in [
            ("use `shop`; create table t (shop int)", "use `old``shop`; create table t (shop int)"),
            ("CREATE DATABASE IF NOT EXISTS Shop", "CREATE DATABASE IF NOT EXISTS `old``shop`"),
            ("DROP SCHEMA `shop`;", "DROP SCHEMA `old``shop`;"),
            ("ALTER DATABASE shop COLLATE x", "ALTER DATABASE `old``shop` COLLATE x"),
            (
                "RENAME TABLE shop.a TO `shop` . b, c.shop TO c.d",
                "RENAME TABLE `old``shop`.a TO `old``shop` . b, c.shop TO c.d",
            ),
            (
                "CREATE VIEW v AS SELECT `shop`.`t`.`a`, 'shop.t' FROM `shop`.`t`",
                "CREATE VIEW v AS SELECT `old``shop`.`t`.`a`, 'shop.t' FROM `old``shop`.`t`",
            ),
            ("DROP TABLE other.t", "DROP TABLE other.t"),
            (
                "/*!50001 CREATE VIEW `shop`.`v` AS SELECT 1 */; /* shop.v */",
                "/*!50001 CREATE VIEW `old``shop`.`v` AS SELECT 1 */; /* shop.v */",
            ),
        ] {
            assert_eq!(rename_databases(text, new), expected);
        }
    }
}
