//! Removes `DEFAULT nextval(…)` from a CREATE TABLE, if the sequence does not exist downstream.

use binlog_catalog::cursor::Cursor;
use binlog_catalog::sql::{Token, tokens};

/// Removes each default that uses a sequence for whose name `exists` is false. Returns the new
/// statement, and the names of the missing sequences.
pub(super) fn without_missing_sequences(
    statement: &str,
    exists: impl Fn(&str) -> bool,
) -> (String, Vec<String>) {
    let words: Vec<Token<'_>> = tokens(statement).collect();
    let mut out = String::new();
    let mut copied = 0;
    let mut missing = Vec::new();
    let mut cursor = Cursor::new(&words);
    while cursor.skip_past("default")
        && let Some(default) = cursor.previous()
    {
        // TiDB writes `DEFAULT nextval(`db`.`name`)`. Later versions put that in parentheses.
        let mut value = cursor;
        let outer_brackets = value.take_until(|word| !word.is_symbol('(')).len();
        if !value.is_at("nextval") {
            continue;
        }
        let call = value.take_until(|word| word.is_symbol(')'));
        let name = call.last().and_then(Token::name).unwrap_or_default();
        value.skip(outer_brackets);
        if let Some(end) = value.peek()
            && !exists(&name)
        {
            out.push_str(statement.get(copied..default.start).unwrap_or_default());
            copied = end.end();
            missing.push(name);
        }
    }
    (out + statement.get(copied..).unwrap_or_default(), missing)
}
