//! Reads the tokens of a DDL in order: words, names, and the objects that it changes.

use crate::sql::{Token, TokenKind};

/// A table's name, with its database if known.
pub type Name = (Option<String>, String);

/// The objects that a statement changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// A database.
    Database {
        /// Its name.
        name: String,
        /// Whether the statement drops it.
        drop: bool,
    },
    /// Tables, views or sequences. Names include the database, if the text or a preceding USE has it.
    Tables(Vec<Name>),
    /// Other objects, or a statement that is not recognised.
    Other,
}

/// The maximum number of tokens between CREATE and the object kind, such as `OR REPLACE ALGORITHM = … DEFINER = … SQL
/// SECURITY …`.
const MAX_PREFIX_TOKENS: usize = 40;

/// Reads the tokens of a statement in order.
pub(crate) struct Parser<'a> {
    pub(crate) words: &'a [Token<'a>],
    pub(crate) at: usize,
}

impl<'a> Parser<'a> {
    /// The tokens that are not read yet.
    pub(crate) fn rest(&self) -> &'a [Token<'a>] {
        self.words.get(self.at..).unwrap_or_default()
    }

    /// An error text about the next word.
    pub(crate) fn unknown(&self) -> String {
        self.rest()
            .first()
            .map_or("a clause ends early".to_owned(), |word| format!("{} is not known here", word.text))
    }

    /// Parses `( … )`, and returns the words inside.
    pub(crate) fn take_brackets(&mut self) -> Option<&'a [Token<'a>]> {
        let rest = self.take_mark('(').then(|| self.rest())?;
        let len = closing_bracket(rest);
        self.at += len + 1;
        rest.get(..len)
    }

    /// Parses `CHARACTER SET name` or `CHARSET = name`.
    pub(crate) fn take_charset(&mut self) -> Option<String> {
        if !self.take_any(&["character", "charset"]) {
            return None;
        }
        self.take_word("set");
        self.take_mark('=');
        self.take_name()
    }

    pub(crate) fn take_word(&mut self, word: &str) -> bool {
        let is = self.words.get(self.at).is_some_and(|t| t.is_word(word));
        self.at += usize::from(is);
        is
    }

    pub(crate) fn take_mark(&mut self, mark: char) -> bool {
        let is = self.words.get(self.at).is_some_and(|t| t.is_symbol(mark));
        self.at += usize::from(is);
        is
    }

    pub(crate) fn take_name(&mut self) -> Option<String> {
        let name = self.words.get(self.at)?.name()?;
        self.at += 1;
        Some(name)
    }

    pub(crate) fn take_any(&mut self, words: &[&str]) -> bool {
        words.iter().any(|word| self.take_word(word))
    }

    pub(crate) fn skip_if_exists(&mut self) {
        if self.take_word("if") {
            self.take_word("not");
            self.take_word("exists");
        }
    }

    pub(crate) fn subject(mut self) -> Subject {
        let Some(verb) = self.words.first().map(|verb| verb.text.to_ascii_lowercase()) else {
            return Subject::Other;
        };
        self.at = 1;
        match verb.as_str() {
            "create" | "alter" | "drop" => self.object(&verb),
            "truncate" => {
                self.take_word("table");
                self.tables()
            }
            "rename" => {
                self.take_word("table");
                self.renamed()
            }
            "recover" if self.take_word("table") => self.tables(),
            "flashback" if self.take_word("table") => self.tables(),
            "flashback" if self.take_any(&["database", "schema"]) => self.database(false),
            _ => Subject::Other,
        }
    }

    fn object(&mut self, verb: &str) -> Subject {
        match self.take_object_kind() {
            Some("database") => self.database(verb == "drop"),
            Some("index") => {
                self.indexed_table().map_or(Subject::Other, |table| Subject::Tables(vec![table]))
            }
            Some(_) if verb == "drop" => self.tables(),
            Some(_) => self.first_table(),
            None => Subject::Other,
        }
    }

    /// Skips to the kind of object after CREATE, ALTER or DROP, and returns it.
    pub(crate) fn take_object_kind(&mut self) -> Option<&'static str> {
        let end = self.words.len().min(self.at + MAX_PREFIX_TOKENS);
        while self.at < end {
            if self.take_any(&["database", "schema"]) {
                return Some("database");
            }
            for object in ["table", "view", "sequence", "index"] {
                if self.take_word(object) {
                    return Some(object);
                }
            }
            // Statements on a PLACEMENT POLICY, USER, ROLE, BINDING or RESOURCE GROUP change no table.
            if self.take_any(&["placement", "user", "role", "binding", "resource"]) {
                return None;
            }
            self.at += 1;
        }
        None
    }

    pub(crate) fn database_name(&mut self) -> Option<String> {
        self.skip_if_exists();
        self.take_name()
    }

    fn database(&mut self, drop: bool) -> Subject {
        self.database_name().map_or(Subject::Other, |name| Subject::Database { name, drop })
    }

    /// Parses `a` or `b.c`.
    pub(crate) fn table(&mut self) -> Option<Name> {
        let first = self.take_name()?;
        if !self.take_mark('.') {
            return Some((None, first));
        }
        Some((Some(first), self.take_name()?))
    }

    fn first_table(&mut self) -> Subject {
        self.skip_if_exists();
        self.table().map_or(Subject::Other, |table| Subject::Tables(vec![table]))
    }

    /// Parses `a, b, c`.
    pub(crate) fn table_list(&mut self) -> Vec<Name> {
        self.skip_if_exists();
        let mut tables = Vec::new();
        while let Some(table) = self.table() {
            tables.push(table);
            if !self.take_mark(',') {
                break;
            }
        }
        tables
    }

    fn tables(&mut self) -> Subject {
        let tables = self.table_list();
        if tables.is_empty() { Subject::Other } else { Subject::Tables(tables) }
    }

    /// Parses `a TO b, c TO d`, and returns all four names.
    fn renamed(&mut self) -> Subject {
        let mut tables = Vec::new();
        while let Some(table) = self.table() {
            tables.push(table);
            if !self.take_word("to") && !self.take_mark(',') {
                break;
            }
        }
        if tables.is_empty() { Subject::Other } else { Subject::Tables(tables) }
    }

    /// Parses `name … ON table`.
    pub(crate) fn indexed_table(&mut self) -> Option<Name> {
        while self.at < self.words.len() {
            if self.take_word("on") {
                self.skip_if_exists();
                return self.table();
            }
            self.at += 1;
        }
        None
    }
}

/// The position of the first unmatched closing bracket in `words`, or `words.len()` if there is none.
pub(crate) fn closing_bracket(words: &[Token<'_>]) -> usize {
    let mut depth = 1u32;
    let close = words.iter().position(|word| {
        match word.kind {
            TokenKind::Symbol('(') => depth += 1,
            TokenKind::Symbol(')') => depth -= 1,
            _ => {}
        }
        depth == 0
    });
    close.unwrap_or(words.len())
}

/// Splits the list of changes in an ALTER TABLE at its commas.
pub(crate) fn split_at_commas<'a>(words: &'a [Token<'a>]) -> Vec<&'a [Token<'a>]> {
    let mut depth = 0u32;
    words
        .split(|word| {
            match word.kind {
                TokenKind::Symbol('(') => depth += 1,
                TokenKind::Symbol(')') => depth = depth.saturating_sub(1),
                _ => {}
            }
            depth == 0 && word.is_symbol(',')
        })
        .collect()
}
