//! A token cursor for hand-written SQL parsers.
//!
//! A *phrase* is a sequence of keywords and symbols separated by single spaces, such as `"primary
//! key ("`. It matches case-insensitively, and never matches a quoted identifier or a string.

use std::ops::Range;

use crate::sql::{Token, TokenKind};

/// A table's name, with its database if known.
pub type Name = (Option<String>, String);

/// A position in a list of tokens.
///
/// Only the `take…` and `skip…` methods move the cursor. To look further ahead, move a copy.
/// A statement that ends early can leave the cursor past the end, where it finds no tokens.
#[derive(Clone, Copy, Debug)]
pub struct Cursor<'a> {
    words: &'a [Token<'a>],
    at: usize,
}

impl<'a> Cursor<'a> {
    /// Starts before the first token.
    pub fn new(words: &'a [Token<'a>]) -> Self {
        Cursor { words, at: 0 }
    }

    /// The index of the next token.
    pub fn position(&self) -> usize {
        self.at
    }

    /// The next token.
    pub fn peek(&self) -> Option<&'a Token<'a>> {
        self.words.get(self.at)
    }

    /// The token before the cursor. `None` at the start, and past the end.
    pub fn previous(&self) -> Option<&'a Token<'a>> {
        self.words.get(self.at.checked_sub(1)?)
    }

    /// All tokens before the cursor.
    pub fn before(&self) -> &'a [Token<'a>] {
        self.words.get(..self.at).unwrap_or(self.words)
    }

    /// The tokens from the position `start` up to the cursor. `None` past the end.
    pub fn since(&self, start: usize) -> Option<&'a [Token<'a>]> {
        self.words.get(start..self.at)
    }

    /// The bytes of the statement from the token at the position `start` up to the cursor.
    pub(crate) fn bytes_since(&self, start: usize) -> Range<usize> {
        let read = self.before().get(start..).unwrap_or_default();
        read.first().zip(read.last()).map_or(0..0, |(first, last)| first.start..last.end())
    }

    /// The tokens that are not read yet.
    pub fn rest(&self) -> &'a [Token<'a>] {
        self.words.get(self.at..).unwrap_or_default()
    }

    /// Like [`Self::rest`], but stops at the end of the enclosing parentheses.
    pub(crate) fn rest_in_brackets(&self) -> &'a [Token<'a>] {
        let mut ahead = *self;
        let mut depth = 1;
        ahead.take_until(|token| {
            depth = depth_after(token, depth);
            depth == 0
        })
    }

    /// Whether no token is left.
    pub fn is_at_end(&self) -> bool {
        self.rest().is_empty()
    }

    /// Whether the phrase comes next.
    pub fn is_at(&self, phrase: &str) -> bool {
        let mut rest = self.rest().iter();
        phrase
            .split(' ')
            .all(|wanted| rest.next().is_some_and(|token| token.text.eq_ignore_ascii_case(wanted)))
    }

    /// Whether one of the phrases comes next.
    pub fn is_at_any(&self, phrases: &[&str]) -> bool {
        phrases.iter().any(|phrase| self.is_at(phrase))
    }

    /// Whether a dot follows the next token, as in `database.table`.
    pub fn is_at_qualifier(&self) -> bool {
        matches!(self.rest(), [_, dot, ..] if dot.is_symbol('.'))
    }

    /// Whether the phrase comes anywhere after the cursor.
    pub fn has_ahead(&self, phrase: &str) -> bool {
        let mut ahead = *self;
        ahead.skip_past(phrase)
    }

    /// Skips `count` tokens.
    pub fn skip(&mut self, count: usize) {
        self.at += count;
    }

    /// Moves past the next occurrence of the phrase. Without one, moves to the end and returns
    /// false.
    pub fn skip_past(&mut self, phrase: &str) -> bool {
        while !self.is_at_end() {
            if self.take(phrase) {
                return true;
            }
            self.skip(1);
        }
        false
    }

    /// Skips `IF [NOT] EXISTS`.
    pub(crate) fn skip_if_exists(&mut self) {
        if self.take("if") {
            self.take("not");
            self.take("exists");
        }
    }

    /// Consumes the phrase if all of it comes next. Returns whether it did.
    pub fn take(&mut self, phrase: &str) -> bool {
        let is_next = self.is_at(phrase);
        if is_next {
            self.skip(phrase.split(' ').count());
        }
        is_next
    }

    /// Consumes the first of the phrases that matches at the cursor. Returns whether one did.
    pub fn take_any(&mut self, phrases: &[&str]) -> bool {
        phrases.iter().any(|phrase| self.take(phrase))
    }

    /// Consumes the next token, whatever it is.
    pub fn take_token(&mut self) -> Option<&'a Token<'a>> {
        let token = self.peek()?;
        self.skip(1);
        Some(token)
    }

    /// Consumes tokens up to the first one that satisfies `is_end`, or else all remaining tokens.
    pub fn take_until(&mut self, is_end: impl FnMut(&'a Token<'a>) -> bool) -> &'a [Token<'a>] {
        let rest = self.rest();
        let count = rest.iter().position(is_end).unwrap_or(rest.len());
        self.skip(count);
        &rest[..count]
    }

    /// Consumes tokens up to the next comma outside parentheses.
    pub fn take_list_item(&mut self) -> &'a [Token<'a>] {
        let mut depth = 0;
        self.take_until(|token| {
            depth = depth_after(token, depth);
            depth == 0 && token.is_symbol(',')
        })
    }

    /// Consumes `( … )`, and returns the tokens inside. An unclosed parenthesis extends past the
    /// end.
    pub fn take_brackets(&mut self) -> Option<&'a [Token<'a>]> {
        if !self.take("(") {
            return None;
        }
        let inside = self.rest_in_brackets();
        self.skip(inside.len() + 1);
        Some(inside)
    }

    /// Consumes an identifier, and returns it without its quotes.
    pub fn take_name(&mut self) -> Option<String> {
        let name = self.peek()?.name()?;
        self.skip(1);
        Some(name)
    }

    /// Consumes `table` or `database.table`.
    pub(crate) fn take_table(&mut self) -> Option<Name> {
        let first = self.take_name()?;
        if !self.take(".") {
            return Some((None, first));
        }
        Some((Some(first), self.take_name()?))
    }

    /// Consumes `[[DATABASE.]TABLE.]COLUMN`, and returns the column. A string literal is not valid
    /// here, so double quotes delimit an identifier, as with `ANSI_QUOTES`.
    pub fn take_column(&mut self) -> Option<String> {
        loop {
            let token = self.peek()?;
            let name = match token.text.strip_prefix('"') {
                Some(rest) => rest.strip_suffix('"')?.replace("\"\"", "\""),
                None => token.name()?,
            };
            self.skip(1);
            if !self.take(".") {
                return Some(name);
            }
        }
    }

    /// Consumes `CHARACTER SET name` or `CHARSET = name`, and returns the name.
    pub(crate) fn take_charset(&mut self) -> Option<String> {
        if !self.take_any(&["character", "charset"]) {
            return None;
        }
        self.take("set");
        self.take("=");
        self.take_name()
    }

    /// The error text for a parser that does not expect the next token.
    pub(crate) fn unexpected_token_error(&self) -> String {
        match self.peek() {
            Some(token) => format!("{} is not known here", token.text),
            None => "a clause ends early".to_owned(),
        }
    }
}

/// Splits a list, such as the clauses of an ALTER TABLE, at the commas outside parentheses.
pub fn split_at_commas<'a>(words: &'a [Token<'a>]) -> Vec<&'a [Token<'a>]> {
    let mut cursor = Cursor::new(words);
    let mut items = vec![cursor.take_list_item()];
    while cursor.take(",") {
        items.push(cursor.take_list_item());
    }
    items
}

/// The nesting depth of parentheses after `token`, given the `depth` before it.
pub(crate) fn depth_after(token: &Token<'_>, depth: u32) -> u32 {
    match token.kind {
        TokenKind::Symbol('(') => depth + 1,
        TokenKind::Symbol(')') => depth.saturating_sub(1),
        _ => depth,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::tokens;

    fn lex(sql: &str) -> Vec<Token<'_>> {
        tokens(sql).collect()
    }

    fn joined(words: &[Token<'_>]) -> String {
        words.iter().map(|word| word.text).collect()
    }

    #[test]
    fn a_phrase_is_taken_whole_or_not_at_all() {
        let words = lex("Primary /* x */ KEY(a");
        let mut cursor = Cursor::new(&words);
        assert!(!cursor.take("primary index"));
        assert!(!cursor.take("primary key ( a )"));
        assert_eq!(cursor.position(), 0);
        assert!(cursor.take_any(&["unique", "primary key (", "primary"]));
        assert_eq!(joined(cursor.rest()), "a");
    }

    #[test]
    fn a_search_ignores_quoted_names_and_strings() {
        let words = lex("`to` 'to' TO b");
        let mut cursor = Cursor::new(&words);
        assert!(cursor.has_ahead("to b"));
        assert!(cursor.skip_past("to"));
        assert_eq!(joined(cursor.rest()), "b");
        assert!(!cursor.skip_past("to"));
        assert!(cursor.is_at_end());
    }

    #[test]
    fn a_table_is_read_with_its_database_and_its_bytes() {
        let sql = "IF NOT EXISTS d . `a``b` t 'u'";
        let words = lex(sql);
        let mut cursor = Cursor::new(&words);
        cursor.skip_if_exists();
        assert!(cursor.is_at_qualifier());
        let start = cursor.position();
        assert_eq!(cursor.take_table(), Some((Some("d".to_owned()), "a`b".to_owned())));
        assert_eq!(&sql[cursor.bytes_since(start)], "d . `a``b`");
        assert_eq!(cursor.take_table(), Some((None, "t".to_owned())));
        assert_eq!(cursor.take_table(), None);
        assert_eq!(cursor.unexpected_token_error(), "'u' is not known here");
    }

    #[test]
    fn inner_brackets_end_neither_a_list_nor_an_item() {
        let words = lex("(a, f(b, ')'),) c");
        let mut cursor = Cursor::new(&words);
        let list = cursor.take_brackets().unwrap();
        let items: Vec<String> = split_at_commas(list).into_iter().map(joined).collect();
        assert_eq!(items, ["a", "f(b,')')", ""]);
        assert_eq!(cursor.take_brackets(), None);
        assert_eq!(joined(cursor.rest()), "c");
    }

    #[test]
    fn an_unclosed_bracket_leaves_the_cursor_past_the_end() {
        let words = lex("(a");
        let mut cursor = Cursor::new(&words);
        assert_eq!(joined(cursor.take_brackets().unwrap()), "a");
        assert_eq!(cursor.take_token(), None);
        assert_eq!(cursor.previous(), None);
        assert_eq!(cursor.since(0), None);
        assert_eq!(joined(cursor.before()), "(a");
        assert_eq!(cursor.unexpected_token_error(), "a clause ends early");
    }
}
