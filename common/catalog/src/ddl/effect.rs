//! Infers from a DDL's text how it changes tables and their rows.

use super::kind::{DdlKind, Object, Verb};
use super::subject::{take_database, take_indexed_table, take_one_table, take_table_list};
use crate::cursor::{Cursor, Name, split_at_commas};
use crate::ddl::statement::Statement;
use crate::names::SqlName as _;
use crate::sql::{Token, tokens};

/// An effect of a statement. Names include the database, if the text or a preceding USE has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StatementEffect {
    /// A new database, or an existing one if the statement has IF NOT EXISTS.
    CreateDatabase(String),
    /// A dropped database, with all its tables.
    DropDatabase(String),
    /// A database that was restored with all its tables. No binlog contains the restored rows.
    RecoverDatabase(String),
    /// A new table, which has no rows yet.
    CreateTable(Name),
    /// A new view or sequence.
    CreateViewOrSequence(Name),
    /// A dropped table, view or sequence.
    Drop(Name),
    /// A truncated table.
    Truncate(Name),
    /// A renamed table.
    Rename {
        /// The old name.
        from: Name,
        /// The new name.
        to: Name,
    },
    /// A restored table, under its new name. No binlog contains the restored rows.
    Recover(Name),
    /// A table whose partitions were dropped, truncated or exchanged. No binlog contains the added
    /// or deleted rows.
    ChangePartitions(Name),
    /// The old names of columns that were dropped, renamed or retyped. Rows written before the
    /// statement no longer match the table in these columns.
    ChangeColumns(Name, Vec<String>),
    /// A primary key or unique index was added or dropped. Rows may now be identified by other
    /// columns.
    ChangeKeys {
        /// The table.
        table: Name,
        /// Whether it was the primary key.
        primary: bool,
    },
    /// The whole cluster was reverted to an earlier point in time.
    FlashbackCluster,
}

impl Statement<'_> {
    /// The statement's effects on tables and rows. A statement that is not recognized has none.
    pub fn effects(&self) -> Vec<StatementEffect> {
        let words: Vec<Token<'_>> = tokens(self.text).collect();
        let mut effects = effects_of(Cursor::new(&words)).unwrap_or_default();
        let add_database =
            |name: &mut Name| name.0 = name.0.take().or_else(|| self.database.clone());
        for effect in &mut effects {
            match effect {
                StatementEffect::CreateDatabase(_)
                | StatementEffect::DropDatabase(_)
                | StatementEffect::RecoverDatabase(_)
                | StatementEffect::FlashbackCluster => {}
                StatementEffect::Rename { from, to } => {
                    add_database(from);
                    add_database(to);
                }
                StatementEffect::CreateTable(name)
                | StatementEffect::CreateViewOrSequence(name)
                | StatementEffect::Drop(name)
                | StatementEffect::Truncate(name)
                | StatementEffect::Recover(name)
                | StatementEffect::ChangePartitions(name)
                | StatementEffect::ChangeColumns(name, _)
                | StatementEffect::ChangeKeys { table: name, .. } => add_database(name),
            }
        }
        effects
    }

    /// Detects a RENAME that moves a table out of an unknown database. Returns the old table name,
    /// and the qualified new name.
    ///
    /// The unqualified old name was relative to the session's database. The drainer's USE names the
    /// new database instead, so the old database is lost.
    pub fn moved_from_unnamed_database(&self) -> Option<(String, Name)> {
        let as_written = Statement { database: None, ..self.clone() };
        match <[StatementEffect; 1]>::try_from(as_written.effects()).ok()? {
            [StatementEffect::Rename { from: (None, from), to: to @ (Some(_), _) }] => {
                let same =
                    to.0.as_ref()
                        .zip(self.database.as_ref())
                        .is_some_and(|(a, b)| a.is_same_name(b));
                same.then_some((from, to))
            }
            _ => None,
        }
    }

    /// Returns the generated columns that a CREATE TABLE or ALTER TABLE defines. For
    /// `CREATE TABLE … LIKE`, the list is empty, and the second value is the table whose columns
    /// are copied.
    pub fn generated_columns(&self) -> (Vec<String>, Option<Name>) {
        let words: Vec<Token<'_>> = tokens(self.text).collect();
        let mut cursor = Cursor::new(&words);
        let create = match DdlKind::take(&mut cursor) {
            Some(DdlKind { verb: Verb::Create, object: Object::Table, .. }) => true,
            Some(DdlKind { verb: Verb::Alter, object: Object::Table, .. }) => false,
            _ => return (Vec::new(), None),
        };
        if take_one_table(&mut cursor).is_none() {
            return (Vec::new(), None);
        }
        let opened = create && cursor.take("(");
        if create && cursor.take("like") {
            let add_database =
                |(database, table): Name| (database.or_else(|| self.database.clone()), table);
            return (Vec::new(), cursor.take_table().map(add_database));
        }
        let rest = if opened { cursor.rest_in_brackets() } else { cursor.rest() };
        let parts = split_at_commas(rest).into_iter().flat_map(split_added_columns);
        (parts.filter_map(generated_column).collect(), None)
    }
}

/// Splits `ADD COLUMN (a …, b …)` into its column definitions. Returns any other clause unchanged.
fn split_added_columns<'a>(part: &'a [Token<'a>]) -> Vec<&'a [Token<'a>]> {
    let mut cursor = Cursor::new(part);
    let adds = cursor.take("add");
    cursor.take("column");
    cursor.skip_if_exists();
    match cursor.take_brackets() {
        Some(list) if adds => split_at_commas(list),
        _ => vec![part],
    }
}

/// The column's name, if this part of a CREATE TABLE or ALTER TABLE defines a generated column.
fn generated_column(part: &[Token<'_>]) -> Option<String> {
    let mut cursor = Cursor::new(part);
    let has_old_name = cursor.is_at("change");
    if cursor.take_any(&["add", "modify", "change"]) {
        cursor.take("column");
        cursor.skip_if_exists();
    }
    if has_old_name {
        cursor.take_column()?;
    }
    if has_generation_clause(part) { cursor.take_column() } else { None }
}

/// Whether a column's definition has `AS (` outside parentheses.
fn has_generation_clause(definition: &[Token<'_>]) -> bool {
    let mut cursor = Cursor::new(definition);
    while !cursor.is_at_end() {
        if cursor.is_at("as (") {
            return true;
        }
        if cursor.take_brackets().is_none() {
            cursor.skip(1);
        }
    }
    false
}

/// Parses the effects of a statement. Returns `None` if the statement is not recognized.
fn effects_of(mut cursor: Cursor<'_>) -> Option<Vec<StatementEffect>> {
    if cursor.is_at_any(&["flashback cluster", "recover cluster"]) {
        return Some(vec![StatementEffect::FlashbackCluster]);
    }
    let creates_unique = cursor.is_at("create unique");
    let DdlKind { verb, object, .. } = DdlKind::take(&mut cursor)?;
    Some(match (verb, object) {
        (Verb::Create, Object::Database) => {
            vec![StatementEffect::CreateDatabase(take_database(&mut cursor)?)]
        }
        (Verb::Create, Object::Table) => {
            vec![StatementEffect::CreateTable(take_one_table(&mut cursor)?)]
        }
        (Verb::Create, Object::View | Object::Sequence) => {
            vec![StatementEffect::CreateViewOrSequence(take_one_table(&mut cursor)?)]
        }
        (Verb::Create, Object::Index) if !creates_unique => Vec::new(),
        (Verb::Create | Verb::Drop, Object::Index) => {
            let table = take_indexed_table(&mut cursor)?;
            vec![StatementEffect::ChangeKeys { table, primary: false }]
        }
        (Verb::Drop, Object::Database) => {
            vec![StatementEffect::DropDatabase(take_database(&mut cursor)?)]
        }
        (Verb::Drop, _) => {
            take_table_list(&mut cursor).into_iter().map(StatementEffect::Drop).collect()
        }
        (Verb::Alter, Object::Table) => {
            let table = take_one_table(&mut cursor)?;
            let clauses = split_at_commas(cursor.rest());
            clauses.into_iter().flat_map(|clause| alter_effects(&table, clause)).collect()
        }
        (Verb::Truncate, _) => vec![StatementEffect::Truncate(cursor.take_table()?)],
        (Verb::Rename, _) => rename_effects(&mut cursor),
        (Verb::Recover | Verb::Flashback, Object::Database) => {
            let (_, database) = take_recovered_name(&mut cursor)?;
            vec![StatementEffect::RecoverDatabase(database)]
        }
        (Verb::Recover | Verb::Flashback, Object::Table) => {
            vec![StatementEffect::Recover(take_recovered_name(&mut cursor)?)]
        }
        _ => Vec::new(),
    })
}

fn rename_effects(cursor: &mut Cursor<'_>) -> Vec<StatementEffect> {
    let mut out = Vec::new();
    while let Some(from) = cursor.take_table() {
        if !cursor.take("to") {
            break;
        }
        let Some(to) = cursor.take_table() else { break };
        out.push(StatementEffect::Rename { from, to });
        if !cursor.take(",") {
            break;
        }
    }
    out
}

/// Takes `name [TO new_name]`, and returns the name that the recovered object gets.
fn take_recovered_name(cursor: &mut Cursor<'_>) -> Option<Name> {
    let name = cursor.take_table()?;
    if cursor.take("to") { cursor.take_table() } else { Some(name) }
}

fn alter_effects(table: &Name, part: &[Token<'_>]) -> Vec<StatementEffect> {
    let mut cursor = Cursor::new(part);
    let column = |name: Option<String>| {
        name.map(|name| StatementEffect::ChangeColumns(table.clone(), vec![name]))
            .into_iter()
            .collect()
    };
    let keys = |primary| vec![StatementEffect::ChangeKeys { table: table.clone(), primary }];
    let partitions = || vec![StatementEffect::ChangePartitions(table.clone())];
    if cursor.take("add") {
        let primary = cursor.has_ahead("primary");
        return if primary || cursor.has_ahead("unique") { keys(primary) } else { Vec::new() };
    }
    if cursor.take_any(&["change", "modify"]) {
        cursor.take("column");
        cursor.skip_if_exists();
        return column(cursor.take_column());
    }
    if cursor.take("rename") {
        if cursor.take("column") {
            return column(cursor.take_column());
        }
        if cursor.take_any(&["index", "key"]) {
            return Vec::new();
        }
        cursor.take_any(&["to", "as", "="]);
        let to = cursor.take_table();
        return to
            .map(|to| StatementEffect::Rename { from: table.clone(), to })
            .into_iter()
            .collect();
    }
    if cursor.take("exchange") {
        cursor.skip_past("table");
        return partitions()
            .into_iter()
            .chain(cursor.take_table().map(StatementEffect::ChangePartitions))
            .collect();
    }
    if cursor.take("truncate") {
        return partitions();
    }
    if !cursor.take("drop") {
        return Vec::new();
    }
    if cursor.take("primary") {
        return keys(true);
    }
    if cursor.take_any(&["index", "key"]) {
        return keys(false);
    }
    if cursor.take("partition") {
        return partitions();
    }
    if cursor.take_any(&["foreign", "check", "constraint"]) {
        return Vec::new();
    }
    cursor.take("column");
    cursor.skip_if_exists();
    column(cursor.take_column())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(table: &str) -> Name {
        (Some("d".to_owned()), table.to_owned())
    }

    #[test]
    fn generated_columns_are_recognised_by_their_expression() {
        for (text, expected) in [
            (
                "CREATE TABLE t (`as` INT, g INT AS (`as` + 1), h INT GENERATED ALWAYS AS (g * 2) \
                 STORED, d INT DEFAULT (CAST(1 AS SIGNED)), PRIMARY KEY (h)) PARTITION BY HASH (h)",
                vec!["g", "h"],
            ),
            (
                "ALTER TABLE t ADD COLUMN c INT, ADD g INT AS (c), CHANGE a b INT GENERATED ALWAYS \
                 AS (c)",
                vec!["g", "b"],
            ),
            (
                "ALTER TABLE t ADD COLUMN (a INT, g INT AS (a + 1), h INT AS (a)), ADD i INT AS \
                 (a)",
                vec!["g", "h", "i"],
            ),
            ("ALTER TABLE t DROP COLUMN g, ADD INDEX (c)", vec![]),
            ("CREATE VIEW v AS (SELECT 1)", vec![]),
            ("CREATE TABLE t (a INT", vec![]),
        ] {
            assert_eq!(Statement::parse(text).generated_columns().0, expected, "{text}");
        }
        let like = Statement::parse("use `d`; CREATE TABLE t LIKE u").generated_columns();
        assert_eq!(like, (Vec::new(), Some(name("u"))));
    }

    #[test]
    fn each_kind_of_statement_has_its_effects() {
        let columns = |names: &[&str]| {
            StatementEffect::ChangeColumns(
                name("t"),
                names.iter().map(|name| (*name).to_owned()).collect(),
            )
        };
        let keys = |primary| StatementEffect::ChangeKeys { table: name("t"), primary };
        let rename =
            |from: &str, to: &str| StatementEffect::Rename { from: name(from), to: name(to) };
        for (text, expected) in [
            ("CREATE DATABASE d", vec![StatementEffect::CreateDatabase("d".to_owned())]),
            ("drop schema if exists `a;b`", vec![StatementEffect::DropDatabase("a;b".to_owned())]),
            ("FLASHBACK DATABASE e TO f", vec![StatementEffect::RecoverDatabase("f".to_owned())]),
            (
                "CREATE TABLE IF NOT EXISTS t (`drop` INT, PRIMARY KEY (`drop`))",
                vec![StatementEffect::CreateTable(name("t"))],
            ),
            (
                "CREATE OR REPLACE ALGORITHM = MERGE VIEW v AS SELECT 1",
                vec![StatementEffect::CreateViewOrSequence(name("v"))],
            ),
            (
                "DROP TABLE t, `d`.`u`",
                vec![StatementEffect::Drop(name("t")), StatementEffect::Drop(name("u"))],
            ),
            ("TRUNCATE t", vec![StatementEffect::Truncate(name("t"))]),
            ("RENAME TABLE a TO b, c TO a", vec![rename("a", "b"), rename("c", "a")]),
            ("ALTER TABLE t RENAME AS u", vec![rename("t", "u")]),
            ("RECOVER TABLE t", vec![StatementEffect::Recover(name("t"))]),
            ("FLASHBACK TABLE t TO u", vec![StatementEffect::Recover(name("u"))]),
            (
                "ALTER TABLE t ADD COLUMN (a INT, b DECIMAL(10,2)), DROP c, MODIFY COLUMN e BIGINT",
                vec![columns(&["c"]), columns(&["e"])],
            ),
            (
                "ALTER TABLE t CHANGE a b INT, RENAME COLUMN c TO e, RENAME INDEX i TO j",
                vec![columns(&["a"]), columns(&["c"])],
            ),
            ("ALTER TABLE t ADD PRIMARY KEY (a)", vec![keys(true)]),
            ("ALTER TABLE t DROP PRIMARY KEY, ADD UNIQUE KEY u (a)", vec![keys(true), keys(false)]),
            ("ALTER TABLE t DROP FOREIGN KEY f, DROP CHECK c", vec![]),
            ("ALTER TABLE t ADD INDEX (a) COMMENT 'unique'", vec![]),
            ("CREATE UNIQUE INDEX u ON t (a)", vec![keys(false)]),
            ("CREATE INDEX u ON t (a)", vec![]),
            ("DROP INDEX u ON t", vec![keys(false)]),
            ("ALTER TABLE t DROP PARTITION p0", vec![StatementEffect::ChangePartitions(name("t"))]),
            (
                "ALTER TABLE t EXCHANGE PARTITION p WITH TABLE u",
                vec![
                    StatementEffect::ChangePartitions(name("t")),
                    StatementEffect::ChangePartitions(name("u")),
                ],
            ),
            (
                "ALTER TABLE t REORGANIZE PARTITION p INTO (PARTITION q VALUES LESS THAN (5))",
                vec![],
            ),
            (
                "FLASHBACK CLUSTER TO TIMESTAMP '2026-01-01 00:00:00'",
                vec![StatementEffect::FlashbackCluster],
            ),
            ("CREATE PLACEMENT POLICY p", vec![]),
            ("", vec![]),
        ] {
            let text = format!("use `d`; {text};");
            assert_eq!(Statement::parse(&text).effects(), expected, "{text}");
        }
    }
}
