//! Renames databases in the text of a statement.

use super::kind::Object;
use crate::cursor::Cursor;
use crate::sql::{Token, backtick, tokens};

/// Replaces database names: after `USE` and `DATABASE`, and in front of table names. `new_name`
/// gets each name, and returns `None` to keep it.
pub fn rename_databases(text: &str, new_name: impl Fn(&str) -> Option<String>) -> String {
    let words: Vec<Token<'_>> = tokens(text).collect();
    let mut out = String::with_capacity(text.len());
    let mut copied = 0;
    for statement in words.split(|word| word.is_symbol(';')) {
        let mut cursor = Cursor::new(statement);
        while let Some(token) = cursor.peek() {
            let follows_dot = cursor.previous().is_some_and(|word| word.is_symbol('.'));
            let qualifies = cursor.is_at_qualifier() && !follows_dot;
            if (qualifies || is_at_database_name(cursor))
                && let Some(new_name) = token.name().and_then(|name| new_name(&name))
            {
                out.push_str(text.get(copied..token.start).unwrap_or_default());
                out.push_str(&backtick(&new_name));
                copied = token.end();
            }
            cursor.skip(1);
        }
    }
    out + text.get(copied..).unwrap_or_default()
}

/// Whether the next token is the name in a `USE`, or in a statement such as `CREATE DATABASE`.
fn is_at_database_name(cursor: Cursor<'_>) -> bool {
    const CONDITION: [&str; 3] = ["if", "not", "exists"];
    let mut head = Cursor::new(cursor.before());
    let Some(verb) = head.take_token() else { return false };
    if head.is_at_end() {
        return verb.is_word("use");
    }
    if Object::take(&mut head) != Some(Object::Database) {
        return false;
    }
    while head.take_any(&CONDITION) {}
    head.is_at_end() && !cursor.is_at_any(&CONDITION)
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
