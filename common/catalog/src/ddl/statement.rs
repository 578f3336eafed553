//! Parses the text of a DDL, to find its database and tables.

use super::subject::{Subject, take_subject};
use crate::cursor::Cursor;
use crate::sql::{Token, tokens};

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
        let mut subject = take_subject(&mut Cursor::new(&words)).unwrap_or(Subject::Other);
        if let Subject::Tables(tables) = &mut subject {
            for (db, _) in tables {
                *db = db.take().or_else(|| database.clone());
            }
        }
        Statement { database, text, subject }
    }

    /// Rewrites a CREATE GLOBAL TEMPORARY TABLE as a plain CREATE TABLE; `None` for other
    /// statements.
    pub fn as_plain_table(&self) -> Option<String> {
        let words: Vec<Token<'_>> = tokens(self.text).collect();
        let mut cursor = Cursor::new(&words);
        if !cursor.take("create global temporary table") {
            return None;
        }
        let [create, _global, temporary, _table] = cursor.before() else { return None };
        let modifiers = create.end()..temporary.end();
        // No rewrite is needed for `/*T! GLOBAL TEMPORARY */`, because other servers ignore the
        // comment.
        if self.text.get(modifiers.clone())?.contains("/*") {
            return None;
        }
        let mut on_commit = None;
        while !cursor.is_at_end() {
            let start = cursor.previous()?.end();
            if cursor.take("on commit delete rows") {
                on_commit = Some(start..cursor.previous()?.end());
            } else {
                cursor.skip(1);
            }
        }
        let mut text = self.text.to_owned();
        if let Some(on_commit) = on_commit {
            text.replace_range(on_commit, "");
        }
        text.replace_range(modifiers, "");
        Some(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tables(list: &[(&str, &str)]) -> Subject {
        let one = |(db, table): &(&str, &str)| {
            ((!db.is_empty()).then(|| (*db).to_owned()), (*table).to_owned())
        };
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
                "use `d`; CREATE OR REPLACE ALGORITHM = UNDEFINED DEFINER = CURRENT_USER SQL \
                 SECURITY DEFINER VIEW `d`.`v` AS SELECT 1;;",
                tables(&[("d", "v")]),
            ),
            ("use `d`; DROP TABLE IF EXISTS a, `e`.`b`", tables(&[("d", "a"), ("e", "b")])),
            ("RENAME TABLES a TO b", tables(&[("", "a"), ("", "b")])),
            ("TRUNCATE t", tables(&[("", "t")])),
            (
                "use `d`; RENAME TABLE a TO b, `e`.c TO d.d",
                tables(&[("d", "a"), ("d", "b"), ("e", "c"), ("d", "d")]),
            ),
            ("use `d`; CREATE UNIQUE INDEX `on` USING BTREE ON `t` (a)", tables(&[("d", "t")])),
            (
                "use `d`; ALTER TABLE /* y */ `t``q` /*T![ttl] REMOVE TTL */, ADD COLUMN c TEXT \
                 DEFAULT 'a;b'",
                tables(&[("d", "t`q")]),
            ),
            ("use `d`; FLASHBACK TABLE t TO u", tables(&[("d", "t")])),
            // As mysqldump writes them.
            (
                "CREATE DATABASE /*!32312 IF NOT EXISTS*/ `d` /*!40100 DEFAULT CHARACTER SET \
                 utf8mb4 */;",
                database("d", false),
            ),
            (
                "/*!50001 CREATE ALGORITHM=UNDEFINED */ /*!50013 DEFINER=`r`@`%` SQL SECURITY \
                 DEFINER */ /*!50001 VIEW `v` AS SELECT 1 */;",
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
            plain(
                "use `d`; create GLOBAL temporary TABLE `on` (a INT) CHARSET=utf8 ON COMMIT DELETE \
                 ROWS COMMENT 'x'"
            )
            .as_deref(),
            Some("create TABLE `on` (a INT) CHARSET=utf8 COMMENT 'x'")
        );
        assert_eq!(plain("CREATE TABLE t (a INT)"), None);
        let in_comments =
            "CREATE /*T! GLOBAL TEMPORARY */ TABLE t (a INT) /*T! ON COMMIT DELETE ROWS */";
        assert_eq!(plain(in_comments), None);
    }

    #[test]
    fn moves_from_an_unnamed_database_are_detected() {
        let moved = |text: &str| Statement::parse(text).moved_from_unnamed_database();
        let to = |name: &str| (Some("d2".to_owned()), name.to_owned());
        assert_eq!(
            moved("use `d2`; RENAME TABLE `a` TO `d2`.`b`;;"),
            Some(("a".to_owned(), to("b")))
        );
        assert_eq!(
            moved("use `d2`; ALTER TABLE a RENAME TO d2.b"),
            Some(("a".to_owned(), to("b")))
        );
        for text in
            ["use `d2`; RENAME TABLE a TO b", "use `d2`; RENAME TABLE d1.a TO d2.b", "DROP TABLE a"]
        {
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
