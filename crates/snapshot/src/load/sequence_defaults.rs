//! Removes the defaults that take the next value of a sequence from a CREATE TABLE, if the destination lacks the sequence.

use binlog_catalog::sql::{Token, tokens};

/// Returns the statement without these defaults, and the names of their sequences. `exists` gets such a name.
pub(super) fn without_missing(statement: &str, exists: impl Fn(&str) -> bool) -> (String, Vec<String>) {
    let words: Vec<Token<'_>> = tokens(statement).collect();
    let (mut out, mut copied, mut missing) = (String::new(), 0, Vec::new());
    for (at, default) in words.iter().enumerate().filter(|(_, word)| word.is_word("default")) {
        // TiDB writes `DEFAULT nextval(`db`.`name`)`. Later versions put that in parentheses.
        let rest = words.get(at + 1..).unwrap_or_default();
        let depth = rest.iter().take_while(|word| word.is_symbol('(')).count();
        if !rest.get(depth).is_some_and(|word| word.is_word("nextval")) {
            continue;
        }
        let Some(close) = rest.iter().position(|word| word.is_symbol(')')) else { continue };
        let name = rest.get(close.saturating_sub(1)).and_then(Token::name).unwrap_or_default();
        if let Some(end) = rest.get(close + depth).filter(|_| !exists(&name)) {
            out.push_str(statement.get(copied..default.start).unwrap_or_default());
            copied = end.end();
            missing.push(name);
        }
    }
    (out + statement.get(copied..).unwrap_or_default(), missing)
}
