//! Redacts row values from errors and logs when the user has asked to hide columns.

use std::borrow::Cow;
use std::fmt::Debug;
use std::sync::atomic::{AtomicBool, Ordering};

/// The placeholder for a redacted value.
pub const HIDDEN_VALUE: &str = "******";

/// The prefix that the database client puts before a server's error message.
const SERVER_MESSAGE: &str = "error returned from database: ";

static HIDES_VALUES: AtomicBool = AtomicBool::new(false);

/// Enables redaction of row values in errors and logs for the whole process. All columns are
/// redacted, because an error does not identify the column that a value belongs to.
pub fn hide_values() {
    HIDES_VALUES.store(true, Ordering::Relaxed);
}

/// Whether row values must be redacted from errors and logs.
pub fn hides_values() -> bool {
    HIDES_VALUES.load(Ordering::Relaxed)
}

/// Formats a value for an error or log message: quoted, or redacted if values are hidden.
pub fn value_for_message(value: impl Debug) -> String {
    if hides_values() { HIDDEN_VALUE.to_owned() } else { format!("{value:?}") }
}

/// If values are hidden, redacts the quoted values in the database server's message within `text`.
/// Text before that message is left unchanged.
pub fn message_without_values(text: &str) -> Cow<'_, str> {
    if hides_values() { without_server_values(text) } else { Cow::Borrowed(text) }
}

/// If values are hidden, redacts the quoted values in a database server's message.
pub fn server_message_without_values(message: &str) -> Cow<'_, str> {
    if hides_values() { without_quoted_text(message) } else { Cow::Borrowed(message) }
}

fn without_server_values(text: &str) -> Cow<'_, str> {
    let Some(message_start) = text.find(SERVER_MESSAGE) else { return Cow::Borrowed(text) };
    let (earlier_text, message) = text.split_at(message_start);
    Cow::Owned(format!("{earlier_text}{}", without_quoted_text(message)))
}

/// Replaces the quoted part of a message such as `Duplicate entry 'x' for key 'email'`. A value may
/// contain quotes itself, so everything between the first and the last one is replaced.
fn without_quoted_text(message: &str) -> Cow<'_, str> {
    let Some((before, quoted)) = message.split_once('\'') else { return Cow::Borrowed(message) };
    // A truncated message may be missing its closing quote.
    let after = quoted.rfind('\'').and_then(|end| quoted.get(end..)).unwrap_or_default();
    Cow::Owned(format!("{before}'{HIDDEN_VALUE}{after}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_in_a_server_message_are_replaced() {
        for (text, expected) in [
            ("no table 'a'", "no table 'a'"),
            (
                "x: error returned from database: gone away",
                "x: error returned from database: gone away",
            ),
            (
                "table 'a': error returned from database: 1062 (23000): Duplicate entry 'O'Brien' \
                 for key 'name'; statement: x",
                "table 'a': error returned from database: 1062 (23000): Duplicate entry '******'; \
                 statement: x",
            ),
            ("error returned from database: cut 'abc", "error returned from database: cut '******"),
        ] {
            assert_eq!(without_server_values(text), expected);
        }
    }
}
