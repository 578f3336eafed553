//! Parses the text of a DDL, to find its database and tables.

use binlog_catalog::sql::{Token, tokens};

use crate::StatementEffect;
use crate::effect::closing_bracket;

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

/// A DDL as the drainer writes it: ``use `db`; STATEMENT;``.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement<'a> {
    /// The database from USE.
    pub database: Option<String>,
    /// The statement without the USE and without semicolons at its end.
    pub text: &'a str,
    /// The objects that it changes.
    pub subject: Subject,
}

/// The maximum number of tokens between CREATE and the object kind, such as `OR REPLACE ALGORITHM = … DEFINER = … SQL
/// SECURITY …`.
const MAX_PREFIX_TOKENS: usize = 40;

impl<'a> Statement<'a> {
    /// Parses a statement. Semicolons in names and strings do not end it.
    pub fn parse(query: &'a str) -> Self {
        let mut database = None;
        let mut text = query;
        let head: Vec<Token<'_>> = tokens(query).take(3).collect();
        if let [first, name, semicolon] = head.as_slice()
            && first.is_word("use")
            && semicolon.is_symbol(';')
            && let Some(name) = name.name()
        {
            database = Some(name);
            text = query.get(semicolon.end()..).unwrap_or_default();
        }
        let text = text.trim().trim_end_matches(|c: char| c == ';' || c.is_whitespace());
        let words: Vec<Token<'_>> = tokens(text).collect();
        let mut subject = Parser { words: &words, at: 0 }.subject();
        if let Subject::Tables(tables) = &mut subject {
            for (db, _) in tables {
                *db = db.take().or_else(|| database.clone());
            }
        }
        Statement { database, text, subject }
    }

    /// Rewrites a CREATE GLOBAL TEMPORARY TABLE as a plain CREATE TABLE; `None` for other statements.
    pub fn as_plain_table(&self) -> Option<String> {
        let words: Vec<Token<'_>> = tokens(self.text).collect();
        let says = |at: usize, phrase: &[&str]| {
            (at..).zip(phrase).all(|(at, word)| words.get(at).is_some_and(|token| token.is_word(word)))
        };
        let end = |at: usize| words.get(at).map(Token::end);
        let text = |from: usize, to: usize| self.text.get(from..to);
        if !says(0, &["create", "global", "temporary", "table"]) {
            return None;
        }
        let (verb, body) = (end(0)?, end(2)?);
        // No rewrite is needed for `/*T! GLOBAL TEMPORARY */`, because other servers ignore the comment.
        if text(verb, body)?.contains("/*") {
            return None;
        }
        let on_commit = (4..words.len()).rfind(|at| says(*at, &["on", "commit", "delete", "rows"]));
        let (options, rest) = match on_commit {
            Some(at) => (end(at - 1)?, end(at + 3)?),
            None => (self.text.len(), self.text.len()),
        };
        Some([text(0, verb)?, text(body, options)?, text(rest, self.text.len())?].concat())
    }

    /// Detects a RENAME that moves a table out of an unknown database. Returns the old table name, and the qualified
    /// new name.
    ///
    /// The unqualified old name was relative to the session's database. The drainer's USE names the new database
    /// instead, so the old database is lost.
    pub fn moved_from_unnamed_database(&self) -> Option<(String, Name)> {
        let typed = Statement { database: None, ..self.clone() };
        match <[StatementEffect; 1]>::try_from(typed.effects()).ok()? {
            [StatementEffect::Rename { from: (None, from), to: to @ (Some(_), _) }] => {
                let same =
                    to.0.as_ref().zip(self.database.as_ref()).is_some_and(|(a, b)| a.eq_ignore_ascii_case(b));
                same.then_some((from, to))
            }
            _ => None,
        }
    }
}

/// Returns a text in single quotes without its quotes and escapes.
pub fn unquoted_text(quoted: &str) -> String {
    let inner = quoted.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\'')).unwrap_or(quoted);
    let inner = inner.replace("''", "'");
    let mut out = String::with_capacity(inner.len());
    let mut chars = inner.chars();
    while let Some(c) = chars.next() {
        out.push(match (c, if c == '\\' { chars.next() } else { None }) {
            ('\\', Some('n')) => '\n',
            ('\\', Some('r')) => '\r',
            ('\\', Some('t')) => '\t',
            ('\\', Some('0')) => '\0',
            ('\\', Some(escaped)) => escaped,
            (c, _) => c,
        });
    }
    out
}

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

    fn subject(mut self) -> Subject {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn tables(list: &[(&str, &str)]) -> Subject {
        let one =
            |(db, table): &(&str, &str)| ((!db.is_empty()).then(|| (*db).to_owned()), (*table).to_owned());
        Subject::Tables(list.iter().map(one).collect())
    }

    #[test]
    fn the_changed_objects_are_found() {
        let database = |name: &str, drop| Subject::Database { name: name.to_owned(), drop };
        for (text, expected) in [
            ("CREATE DATABASE IF NOT EXISTS `a;b`;;", database("a;b", false)),
            ("use `a`; DROP DATABASE `a`;", database("a", true)),
            ("drop schema if exists x", database("x", true)),
            ("use `d`; CREATE TABLE `d`.`t` (`on` INT);;", tables(&[("d", "t")])),
            ("use `d`; create table if not exists t like u", tables(&[("d", "t")])),
            (
                "use `d`; CREATE OR REPLACE ALGORITHM = UNDEFINED DEFINER = CURRENT_USER SQL SECURITY DEFINER VIEW `d`.`v` AS SELECT 1;;",
                tables(&[("d", "v")]),
            ),
            ("use `d`; DROP TABLE IF EXISTS a, `e`.`b`", tables(&[("d", "a"), ("e", "b")])),
            ("TRUNCATE t", tables(&[("", "t")])),
            (
                "use `d`; RENAME TABLE a TO b, `e`.c TO d.d",
                tables(&[("d", "a"), ("d", "b"), ("e", "c"), ("d", "d")]),
            ),
            ("use `d`; CREATE UNIQUE INDEX `on` USING BTREE ON `t` (a)", tables(&[("d", "t")])),
            (
                "use `d`; ALTER TABLE /* y */ `t``q` /*T![ttl] REMOVE TTL */, ADD COLUMN c TEXT DEFAULT 'a;b'",
                tables(&[("d", "t`q")]),
            ),
            ("use `d`; FLASHBACK TABLE t TO u", tables(&[("d", "t")])),
            // As mysqldump writes them.
            (
                "CREATE DATABASE /*!32312 IF NOT EXISTS*/ `d` /*!40100 DEFAULT CHARACTER SET utf8mb4 */;",
                database("d", false),
            ),
            (
                "/*!50001 CREATE ALGORITHM=UNDEFINED */ /*!50013 DEFINER=`r`@`%` SQL SECURITY DEFINER */ /*!50001 VIEW `v` AS SELECT 1 */;",
                tables(&[("", "v")]),
            ),
            ("ALTER DATABASE `d` CHARACTER SET utf8", database("d", false)),
            ("CREATE PLACEMENT POLICY p", Subject::Other),
            ("", Subject::Other),
            ("`", Subject::Other),
        ] {
            assert_eq!(Statement::parse(text).subject, expected, "{text}");
        }
    }

    #[test]
    fn global_temporary_tables_become_plain_tables() {
        let plain = |text: &str| Statement::parse(text).as_plain_table();
        assert_eq!(
            plain("use `d`; create GLOBAL temporary TABLE `on` (a INT) CHARSET=utf8 ON COMMIT DELETE ROWS COMMENT 'x'").as_deref(),
            Some("create TABLE `on` (a INT) CHARSET=utf8 COMMENT 'x'")
        );
        assert_eq!(plain("CREATE TABLE t (a INT)"), None);
        let in_comments = "CREATE /*T! GLOBAL TEMPORARY */ TABLE t (a INT) /*T! ON COMMIT DELETE ROWS */";
        assert_eq!(plain(in_comments), None);
    }

    #[test]
    fn moves_from_an_unnamed_database_are_detected() {
        let moved = |text: &str| Statement::parse(text).moved_from_unnamed_database();
        let to = |name: &str| (Some("d2".to_owned()), name.to_owned());
        assert_eq!(moved("use `d2`; RENAME TABLE `a` TO `d2`.`b`;;"), Some(("a".to_owned(), to("b"))));
        assert_eq!(moved("use `d2`; ALTER TABLE a RENAME TO d2.b"), Some(("a".to_owned(), to("b"))));
        for text in ["use `d2`; RENAME TABLE a TO b", "use `d2`; RENAME TABLE d1.a TO d2.b", "DROP TABLE a"] {
            assert_eq!(moved(text), None, "{text}");
        }
    }

    #[test]
    fn use_is_separated_from_the_statement() {
        let statement = Statement::parse("use `a``;b`; CREATE TABLE t(c VARCHAR(1) DEFAULT ';');;");
        assert_eq!(statement.database.as_deref(), Some("a`;b"));
        assert_eq!(statement.text, "CREATE TABLE t(c VARCHAR(1) DEFAULT ';')");
    }
}
