//! The tokens of one statement.

use std::ops::Range;

use super::mode::Mode;
use super::words;
use crate::error::SqlError;
use crate::tree::{Literal, Variable};

/// `NOT IN` is one symbol, because sqlparser needs one token for an operator.
pub(super) const NOT_IN: &str = "not-in";

#[derive(Debug, PartialEq)]
pub(super) enum Kind {
    /// A keyword or a name.
    Word(String),
    /// Never a keyword: it is quoted, or part of `a.b`.
    Name(String),
    Literal(Literal),
    Variable(Variable),
    /// `?`, counted from 0.
    Parameter(usize),
    Symbol(&'static str),
    /// What is found after the last token.
    End,
}

#[derive(Debug)]
pub(super) struct Token {
    pub(super) kind: Kind,
    pub(super) bytes: Range<usize>,
    /// For `(`, the index of its `)`.
    pub(super) closer: Option<usize>,
}

#[derive(Debug)]
pub(super) struct Tokens {
    pub(super) list: Vec<Token>,
    pub(super) source: Vec<u8>,
    pub(super) mode: Mode,
}

impl Tokens {
    pub(super) fn kind(&self, at: usize) -> &Kind {
        self.list.get(at).map_or(&Kind::End, |token| &token.kind)
    }

    /// Returns the text of a word or a symbol. It is empty for other tokens.
    pub(super) fn spelling(&self, at: usize) -> &str {
        match self.kind(at) {
            Kind::Word(word) => word,
            Kind::Symbol(symbol) => symbol,
            _ => "",
        }
    }

    /// Whether the words and symbols of `phrase`, with spaces between them, begin at `at`.
    pub(super) fn is(&self, at: usize, phrase: &str) -> bool {
        phrase.split(' ').zip(at..).all(|(part, at)| self.spelling(at).eq_ignore_ascii_case(part))
    }

    /// Whether the token is one of `list`, which has spaces between its words and symbols.
    pub(super) fn is_any(&self, at: usize, list: &str) -> bool {
        let spelling = self.spelling(at);
        !spelling.is_empty() && words::find(list, spelling).is_some()
    }

    pub(super) fn name(&self, at: usize) -> Option<&str> {
        match self.kind(at) {
            Kind::Word(word) if !words::is_reserved(word) => Some(word),
            Kind::Name(name) => Some(name),
            _ => None,
        }
    }

    pub(super) fn string(&self, at: usize) -> Option<&str> {
        match self.kind(at) {
            Kind::Literal(Literal::Text(text)) => Some(text),
            _ => None,
        }
    }

    /// Returns the index after a token, or for `(`, after its `)`.
    pub(super) fn behind(&self, at: usize) -> usize {
        self.list.get(at).and_then(|token| token.closer).unwrap_or(at) + 1
    }

    pub(super) fn parameters(&self) -> usize {
        self.list.iter().filter(|token| matches!(token.kind, Kind::Parameter(_))).count()
    }

    /// Returns the client's text for some tokens, or its first `max_chars` characters.
    pub(super) fn text(&self, range: Range<usize>, max_chars: usize) -> String {
        let tokens = self.list.get(range).unwrap_or_default();
        let (Some(first), Some(last)) = (tokens.first(), tokens.last()) else {
            return String::new();
        };
        excerpt(&self.source[first.bytes.start..last.bytes.end], self.mode, max_chars)
    }

    pub(super) fn syntax_error(&self, at: usize) -> SqlError {
        let offset = self.list.get(at).map_or(self.source.len(), |token| token.bytes.start);
        syntax_error(&self.source, offset, self.mode)
    }
}

/// Returns the error for bad syntax at a byte of `source`.
pub(super) fn syntax_error(source: &[u8], offset: usize, mode: Mode) -> SqlError {
    let (before, rest) = source.split_at(offset);
    let line = before.split(|byte| *byte == b'\n').count();
    SqlError::syntax(format!("near '{}' at line {line}", excerpt(rest, mode, 80)))
}

fn excerpt(bytes: &[u8], mode: Mode, max_chars: usize) -> String {
    mode.decode_lossy(&bytes[..bytes.len().min(4 * max_chars)]).chars().take(max_chars).collect()
}
