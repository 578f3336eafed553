//! Converts the patterns of a filter to *globs*: sequences of characters and wildcards.

use std::collections::HashMap;

use crate::filter::pattern;

/// A part of a glob.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Token {
    /// `?`. In a name: a character that no glob expects there.
    AnyChar,
    /// `*`
    AnyText,
    /// Separates the database from the table. Unlike a dot, it is not matched by any wildcard.
    Separator,
    Char(char),
}

/// A pattern for tables.
pub(super) struct Glob {
    pub(super) tokens: Vec<Token>,
    /// If false, the glob approximates a regular expression, and may match additional names.
    pub(super) is_exact: bool,
}

/// Builds case-insensitive globs, in which all cases of a letter map to the same token.
#[derive(Default)]
pub(super) struct GlobParser {
    /// The canonical form of each non-ASCII letter.
    letters: HashMap<char, char>,
}

impl GlobParser {
    /// Converts two patterns in the syntax of [`crate::TableFilter`].
    pub(super) fn table(&mut self, database: &str, table: &str) -> Glob {
        let (database, table) = (self.name(database), self.name(table));
        Glob {
            tokens: [database.tokens, table.tokens].join(&Token::Separator),
            is_exact: database.is_exact && table.is_exact,
        }
    }

    fn name(&mut self, pattern: &str) -> Glob {
        let mut glob = match pattern.strip_prefix('~') {
            Some(regex) => self.regex(regex),
            None => {
                Glob { tokens: pattern.chars().map(|c| self.char(c)).collect(), is_exact: true }
            }
        };
        glob.tokens.dedup_by(|next, last| *next == Token::AnyText && *last == Token::AnyText);
        glob
    }

    /// Converts a regular expression as far as wildcards can express it. `*` replaces the rest.
    fn regex(&mut self, regex: &str) -> Glob {
        let mut chars = regex.chars().peekable();
        let mut tokens = Vec::new();
        if chars.next_if_eq(&'^').is_none() {
            tokens.push(Token::AnyText);
        }
        let is_exact = loop {
            let Some(c) = chars.next() else { break true };
            match c {
                '$' if chars.peek().is_none() => return Glob { tokens, is_exact: true },
                '.' => match chars.next_if(|next| matches!(next, '*' | '+')) {
                    Some('*') => tokens.push(Token::AnyText),
                    Some(_) => tokens.extend([Token::AnyChar, Token::AnyText]),
                    None => tokens.push(Token::AnyChar),
                },
                '\\' => match chars.next_if(|next| r"\.+*?()|[]{}^$#&-~_".contains(*next)) {
                    Some(escaped) => tokens.push(Token::Char(escaped)),
                    None => break false,
                },
                '*' | '+' | '?' | '{' => {
                    // The repeated element may be absent. It consists of two tokens if it is `.+`.
                    if tokens.pop() == Some(Token::AnyText) {
                        tokens.pop();
                    }
                    break false;
                }
                '(' | '[' | '|' | '^' | '$' => break false,
                c => tokens.push(self.char(c)),
            }
        };
        if !is_exact && regex.contains('|') {
            // An alternative may begin with anything.
            tokens.clear();
        }
        tokens.push(Token::AnyText);
        Glob { tokens, is_exact }
    }

    fn char(&mut self, c: char) -> Token {
        let has_no_case = || c.to_lowercase().eq(c.to_uppercase());
        if c.is_ascii() || has_no_case() {
            return Token::Char(c.to_ascii_lowercase());
        }
        if let Some(letter) = self.letters.get(&c) {
            return Token::Char(*letter);
        }
        // Use the filter's case folding, because `to_lowercase` follows different rules.
        let regex = pattern(&c.to_string()).expect("a letter is a valid pattern");
        let mut known = ('a'..='z').chain(self.letters.values().copied());
        let letter = known.find(|letter| regex.is_match(&letter.to_string())).unwrap_or(c);
        self.letters.insert(c, letter);
        Token::Char(letter)
    }
}

/// Writes the tokens as `DATABASE.TABLE` with wildcards.
pub(super) fn text(tokens: &[Token]) -> String {
    let char_of = |token: &Token| match token {
        Token::AnyChar => '?',
        Token::AnyText => '*',
        Token::Separator => '.',
        Token::Char(c) => *c,
    };
    tokens.iter().map(char_of).collect()
}
