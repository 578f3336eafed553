//! Decides whether the backslashes in a DDL's string literals are escapes, by comparing the
//! literals with the resulting table definitions.
//!
//! The text alone is ambiguous, because the user's session may have had `NO_BACKSLASH_ESCAPES`. In
//! addition, when TiDB generates a statement itself, for a binlog or for SHOW CREATE TABLE, it
//! escapes some strings but not others: <https://github.com/pingcap/tidb/issues/28908>.

use std::collections::HashSet;

use serde_json::Value as Json;

use crate::sql::{Backslash, Token, TokenKind, tokens, tokens_with};
use crate::{SchemaChange, Table};

/// Returns the value of a string in single or double quotes, as a session with the default SQL mode
/// reads it.
pub fn unquoted_text(quoted: &str) -> String {
    unquote(quoted, Backslash::Escapes)
}

/// Like [`unquoted_text`], but also accepts an unterminated string.
pub fn string_value(token: &Token<'_>) -> String {
    let text = token.text;
    if is_closed(token, Backslash::Escapes) {
        return unquoted_text(text);
    }
    // An unpaired backslash at the end escapes nothing, and is dropped.
    let backslashes = text.bytes().rev().take_while(|byte| *byte == b'\\').count();
    let text = &text[..text.len() - backslashes % 2];
    let quote = text.get(..1).unwrap_or_default();
    unquoted_text(&format!("{text}{quote}"))
}

/// Unquotes and unescapes a string: <https://dev.mysql.com/doc/refman/8.4/en/string-literals.html>.
fn unquote(quoted: &str, backslash: Backslash) -> String {
    let quote = if quoted.starts_with('"') { '"' } else { '\'' };
    let inner =
        quoted.strip_prefix(quote).and_then(|rest| rest.strip_suffix(quote)).unwrap_or(quoted);
    let mut value = String::with_capacity(inner.len());
    let mut chars = inner.chars().peekable();
    while let Some(c) = chars.next() {
        if c == quote {
            chars.next_if_eq(&quote);
        }
        let is_escape = c == '\\' && backslash == Backslash::Escapes;
        let escaped = if is_escape { chars.next() } else { None };
        match escaped {
            None => value.push(c),
            Some('0') => value.push('\0'),
            Some('b') => value.push('\u{8}'),
            Some('n') => value.push('\n'),
            Some('r') => value.push('\r'),
            Some('t') => value.push('\t'),
            Some('Z') => value.push('\u{1a}'),
            Some(wildcard @ ('%' | '_')) => value.extend(['\\', wildcard]),
            Some(other) => value.push(other),
        }
    }
    value
}

/// The values of the strings in a text, in order.
pub fn strings_in(sql: &str) -> impl Iterator<Item = String> {
    tokens(sql).filter(|token| token.kind == TokenKind::Text).map(|token| unquoted_text(token.text))
}

/// Rewrites the strings of a DDL, so that the default SQL mode parses them to the values in
/// `changes`. Strings that are already right stay unchanged.
pub fn with_exact_strings(text: &str, changes: &[SchemaChange]) -> String {
    if !text.contains('\\') {
        return text.to_owned();
    }
    let mut values = HashSet::new();
    for table in changes.iter().flat_map(SchemaChange::tables) {
        add_values(&table.table, &mut values);
    }
    let escaping = Reading::new(text, Backslash::Escapes, &values);
    let plain = Reading::new(text, Backslash::IsPlain, &values);
    let best = if plain.rank() > escaping.rank() { plain } else { escaping };

    let mut exact = text.to_owned();
    for (token, value) in best.strings.iter().rev() {
        if !is_closed(token, Backslash::Escapes) || unquoted_text(token.text) != *value {
            let escaped = value.replace('\\', "\\\\").replace('\'', "''");
            exact.replace_range(token.start..token.end(), &format!("'{escaped}'"));
        }
    }
    exact
}

/// The string literals of a DDL, tokenized under one interpretation of the backslash.
struct Reading<'a> {
    /// The strings that have a backslash, each with its value.
    strings: Vec<(Token<'a>, String)>,
    /// Whether every string has its closing quote.
    is_complete: bool,
    /// The number of strings that occur in the table definitions under either interpretation.
    known: usize,
    /// The number of strings that occur there under this interpretation.
    known_as_read: usize,
}

impl<'a> Reading<'a> {
    fn new(text: &'a str, backslash: Backslash, values: &HashSet<String>) -> Self {
        let other =
            if backslash == Backslash::Escapes { Backslash::IsPlain } else { Backslash::Escapes };
        let mut reading =
            Reading { strings: Vec::new(), is_complete: true, known: 0, known_as_read: 0 };
        for token in tokens_with(text, backslash).filter(|token| token.kind == TokenKind::Text) {
            reading.is_complete &= is_closed(&token, backslash);
            if !token.text.contains('\\') {
                continue;
            }
            let as_read = unquote(token.text, backslash);
            let is_known_as_read = values.contains(&as_read);
            let otherwise = Some(unquote(token.text, other))
                .filter(|value| !is_known_as_read && values.contains(value));
            reading.known += usize::from(is_known_as_read || otherwise.is_some());
            reading.known_as_read += usize::from(is_known_as_read);
            reading.strings.push((token, otherwise.unwrap_or(as_read)));
        }
        reading
    }

    /// A higher rank means a better match with the table definitions.
    fn rank(&self) -> (bool, usize, usize) {
        (self.is_complete, self.known, self.known_as_read)
    }
}

/// Whether the last character of a string token is its closing quote.
fn is_closed(token: &Token<'_>, backslash: Backslash) -> bool {
    let followed = format!("{} x", token.text);
    tokens_with(&followed, backslash).next().is_some_and(|first| first.text == token.text)
}

/// Adds all strings in a table's definition to `values`. Some of them are SQL, such as expressions
/// and partition bounds, so the string literals within each are also added.
fn add_values(table: &Table, values: &mut HashSet<String>) {
    let mut texts: Vec<String> = vec![table.comment.clone()];
    for column in &table.columns {
        texts.extend(
            column.default.as_deref().map(|default| String::from_utf8_lossy(default).into_owned()),
        );
        texts.extend(
            column.ty.elems.iter().chain([&column.comment, &column.generated_expr]).cloned(),
        );
    }
    let mut parts: Vec<Json> = serde_json::from_slice(&table.json).into_iter().collect();
    while let Some(part) = parts.pop() {
        match part {
            Json::String(text) => texts.push(text),
            Json::Array(items) => parts.extend(items),
            Json::Object(fields) => parts.extend(fields.into_iter().map(|(_, value)| value)),
            _ => {}
        }
    }
    for text in texts {
        values.extend(strings_in(&text));
        values.insert(text);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::TableRef;

    /// Repairs a text for a table whose JSON has these texts.
    fn exact(text: &str, definition: &[&str]) -> String {
        let table =
            Table { json: serde_json::to_vec(definition).unwrap().into(), ..Table::default() };
        with_exact_strings(
            text,
            &[SchemaChange::CreateTable(TableRef { schema: "d".into(), table: Arc::new(table) })],
        )
    }

    #[test]
    fn a_string_has_a_value_without_its_closing_quote() {
        for (sql, expected) in [
            (r"'a''\n'", "a'\n"),
            ("\"a", "a"),
            (r"'a\'", "a'"),
            (r"'a\", "a"),
            (r"'a\\", r"a\"),
            ("'", ""),
        ] {
            assert_eq!(string_value(&tokens(sql).next().unwrap()), expected, "{sql}");
        }
    }

    #[test]
    fn a_text_of_the_default_mode_stays() {
        for (text, definition) in [
            (
                r"AS (REPLACE(path, '\\', '/'))",
                &[r"replace(`path`, _utf8mb4'\\', _utf8mb4'/')"][..],
            ),
            (r"COMMENT 'it\'s' DEFAULT 'a\tb'", &["it's", "a\tb"]),
            (r"ENUM('\\x', '\x')", &[r"\x", "x"]),
            (r"PLACEMENT 'unknown\n'", &[]),
        ] {
            assert_eq!(exact(text, definition), text);
        }
    }

    #[test]
    fn plain_backslashes_get_escaped() {
        assert_eq!(
            exact(r"VALUES IN ('a\tb', 'atb')", &[r"'a\\tb'", "'atb'"]),
            r"VALUES IN ('a\\tb', 'atb')"
        );
        assert_eq!(exact(r"ENUM('\\x', '\x')", &[r"\\x", r"\x"]), r"ENUM('\\\\x', '\\x')");
        assert_eq!(
            exact(r"DEFAULT 'D:\' COMMENT 'it''s'", &[r"D:\", "it's"]),
            r"DEFAULT 'D:\\' COMMENT 'it''s'"
        );
    }

    /// SHOW CREATE TABLE escapes a default, but not the members of an ENUM.
    #[test]
    fn each_string_of_a_mixed_text_gets_its_own_meaning() {
        assert_eq!(
            exact(r"a ENUM('App\Shop'), b TEXT DEFAULT 'D:\\temp'", &[r"App\Shop", r"D:\temp"]),
            r"a ENUM('App\\Shop'), b TEXT DEFAULT 'D:\\temp'"
        );
    }
}
