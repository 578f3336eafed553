//! Prepares users' statements for a report.

use binlog_catalog::sql::{Token, TokenKind, tokens};
use binlog_render::masks::looks_like_a_secret;
use binlog_types::HIDDEN_VALUE;

/// TiDB appends the values of a prepared statement after this, partly without quotes.
const ARGUMENTS: &str = "[arguments:";

/// Shortens `text`, and replaces its control characters. A statement must not be able to add a line
/// that looks like one of our commands.
pub(crate) fn one_line(text: &str, max_chars: usize) -> String {
    let mut chars = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    let mut line: String = chars.by_ref().take(max_chars).collect();
    if chars.next().is_some() {
        line.push('…');
    }
    line
}

/// Hides all literals and comments of a statement from the slow log, because their columns are not
/// known. Unlike an error message, it keeps the rest: that identifies the code that ran it.
pub(crate) fn without_values(statement: &str) -> String {
    // After a backslash, the end of a string depends on the session's unknown `sql_mode`.
    let cut = [statement.find(ARGUMENTS), statement.find('\\')].into_iter().flatten().min();
    let mut text = String::new();
    let mut end = 0;
    for token in tokens(&statement[..cut.unwrap_or(statement.len())]) {
        if token.start > end && !text.is_empty() {
            text.push(' ');
        }
        text.push_str(if is_value(&token) { HIDDEN_VALUE } else { token.text });
        end = token.end();
    }
    if cut.is_some() {
        text.push('…');
    }
    text
}

fn is_value(token: &Token<'_>) -> bool {
    token.kind == TokenKind::Text
        || token.text.starts_with(|c: char| c.is_ascii_digit())
        || ["TRUE", "FALSE", "NULL"].iter().any(|word| token.is_word(word))
}

/// Redacts the values in a statement that appears to mention a password or a token.
pub fn without_secrets(statement: &str) -> String {
    let mut words = statement.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
    if words.any(looks_like_a_secret) { without_values(statement) } else { statement.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_statement_with_a_secret_loses_its_values() {
        assert!(!without_secrets("update u set `password`='new'").contains("new"));
        assert!(without_secrets("update u set city='new'").contains("new"));
    }

    #[test]
    fn no_value_is_left() {
        for (statement, expected) in [
            (
                "UPDATE t1 SET a='x''y', b=\"z\" WHERE `2`=0x1f",
                "UPDATE t1 SET a=#, b=# WHERE `2`=#",
            ),
            ("/* anna */ UPDATE t SET a=1.5, b=true -- anna", "UPDATE t SET a=#.#, b=#"),
            ("UPDATE t SET a=? [arguments: (anna, 5)];", "UPDATE t SET a=?…"),
            (r"UPDATE t SET a='c:\', b='anna'", "UPDATE t SET a=#…"),
            ("UPDATE t SET a='an(len:9000);", "UPDATE t SET a=#"),
        ] {
            assert_eq!(without_values(statement), expected.replace('#', HIDDEN_VALUE));
        }
    }

    #[test]
    fn a_text_stays_on_its_line() {
        assert_eq!(one_line("a\nb\x1b[2Jäöü", 8), "a b [2Jä…");
    }
}
