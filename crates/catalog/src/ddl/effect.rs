//! Infers from a DDL's text how it changes tables and their rows.

use super::parser::{Name, Parser, closing_bracket, split_at_commas};
use crate::ddl::statement::Statement;
use crate::sql::{Token, TokenKind, tokens};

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
    /// A table whose partitions were dropped, truncated or exchanged. No binlog contains the added or deleted rows.
    ChangePartitions(Name),
    /// The old names of columns that were dropped, renamed or retyped. Rows written before the statement no longer
    /// match the table in these columns.
    ChangeColumns(Name, Vec<String>),
    /// A primary key or unique index was added or dropped. Rows may now be identified by other columns.
    ChangeKeys {
        /// The table.
        table: Name,
        /// Whether it was the primary key.
        primary: bool,
    },
    /// The whole cluster was set back to an earlier time.
    FlashbackCluster,
}

impl Statement<'_> {
    /// The statement's effects on tables and rows. A statement that is not recognised has none.
    pub fn effects(&self) -> Vec<StatementEffect> {
        let words: Vec<Token<'_>> = tokens(self.text).collect();
        let mut effects = effects_of(&words);
        let add_database = |name: &mut Name| name.0 = name.0.take().or_else(|| self.database.clone());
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

    /// Returns the generated columns that a CREATE TABLE or ALTER TABLE defines. For `CREATE TABLE … LIKE`, the list
    /// is empty, and the second value is the table whose columns are copied.
    pub fn generated_columns(&self) -> (Vec<String>, Option<Name>) {
        let words: Vec<Token<'_>> = tokens(self.text).collect();
        let mut parser = Parser { words: &words, at: 0 };
        let verb = ["create", "alter"].into_iter().find(|verb| parser.take_word(verb));
        if verb.is_none() || parser.take_object_kind() != Some("table") {
            return (Vec::new(), None);
        }
        parser.skip_if_exists();
        if parser.table().is_none() {
            return (Vec::new(), None);
        }
        let create = verb == Some("create");
        let opened = create && parser.take_mark('(');
        if create && parser.take_word("like") {
            let add_database = |(database, table): Name| (database.or_else(|| self.database.clone()), table);
            return (Vec::new(), parser.table().map(add_database));
        }
        let rest = words.get(parser.at..).unwrap_or_default();
        let rest = if opened { rest.get(..closing_bracket(rest)).unwrap_or(rest) } else { rest };
        let parts = split_at_commas(rest).into_iter().flat_map(split_added_columns);
        (parts.filter_map(generated_column).collect(), None)
    }
}

/// Splits `ADD COLUMN (a …, b …)` into its column definitions. Returns any other clause unchanged.
fn split_added_columns<'a>(part: &'a [Token<'a>]) -> Vec<&'a [Token<'a>]> {
    let mut parser = Parser { words: part, at: 0 };
    let adds = parser.take_word("add");
    parser.take_word("column");
    parser.skip_if_exists();
    if !adds || !parser.take_mark('(') {
        return vec![part];
    }
    let list = part.get(parser.at..).unwrap_or_default();
    split_at_commas(list.get(..closing_bracket(list)).unwrap_or(list))
}

/// The column's name, if this part of a CREATE TABLE or ALTER TABLE defines a generated column.
fn generated_column(part: &[Token<'_>]) -> Option<String> {
    let mut parser = Parser { words: part, at: 0 };
    if parser.take_any(&["add", "modify", "change"]) {
        let changed = part.first().is_some_and(|word| word.is_word("change"));
        parser.take_word("column");
        parser.skip_if_exists();
        if changed {
            parser.take_name()?;
        }
    }
    let mut depth = 0u32;
    let is_generated = part.windows(2).any(|pair| {
        match pair.first().map(|word| word.kind) {
            Some(TokenKind::Symbol('(')) => depth += 1,
            Some(TokenKind::Symbol(')')) => depth = depth.saturating_sub(1),
            _ => {}
        }
        depth == 0 && matches!(pair, [word, open] if word.is_word("as") && open.is_symbol('('))
    });
    let name = parser.take_name()?;
    is_generated.then_some(name)
}

fn effects_of(words: &[Token<'_>]) -> Vec<StatementEffect> {
    let mut parser = Parser { words, at: 0 };
    let to_list = |effect: Option<StatementEffect>| effect.into_iter().collect();
    if parser.take_word("truncate") {
        parser.take_word("table");
        return to_list(parser.table().map(StatementEffect::Truncate));
    }
    if parser.take_word("rename") {
        parser.take_word("table");
        return rename_effects(&mut parser);
    }
    if parser.take_word("recover") || parser.take_word("flashback") {
        return to_list(recover_effect(&mut parser));
    }
    let verb = ["create", "alter", "drop"].into_iter().find(|verb| parser.take_word(verb));
    let Some(verb) = verb else { return Vec::new() };
    let unique = words.get(1).is_some_and(|word| word.is_word("unique"));
    let Some(object) = parser.take_object_kind() else { return Vec::new() };
    match (verb, object) {
        ("create", "database") => to_list(parser.database_name().map(StatementEffect::CreateDatabase)),
        ("drop", "database") => to_list(parser.database_name().map(StatementEffect::DropDatabase)),
        ("drop", "index") => {
            to_list(parser.indexed_table().map(|table| StatementEffect::ChangeKeys { table, primary: false }))
        }
        ("create", "index") if unique => {
            to_list(parser.indexed_table().map(|table| StatementEffect::ChangeKeys { table, primary: false }))
        }
        ("drop", _) => parser.table_list().into_iter().map(StatementEffect::Drop).collect(),
        ("create", "table") => {
            parser.skip_if_exists();
            to_list(parser.table().map(StatementEffect::CreateTable))
        }
        ("create", "view" | "sequence") => {
            parser.skip_if_exists();
            to_list(parser.table().map(StatementEffect::CreateViewOrSequence))
        }
        ("alter", "table") => {
            parser.skip_if_exists();
            let Some(table) = parser.table() else { return Vec::new() };
            let rest = words.get(parser.at..).unwrap_or_default();
            split_at_commas(rest).into_iter().flat_map(|part| alter_effects(&table, part)).collect()
        }
        _ => Vec::new(),
    }
}

fn rename_effects(parser: &mut Parser<'_>) -> Vec<StatementEffect> {
    let mut out = Vec::new();
    while let Some(from) = parser.table() {
        if !parser.take_word("to") {
            break;
        }
        let Some(to) = parser.table() else { break };
        out.push(StatementEffect::Rename { from, to });
        if !parser.take_mark(',') {
            break;
        }
    }
    out
}

/// Parses the rest of a RECOVER or FLASHBACK.
fn recover_effect(parser: &mut Parser<'_>) -> Option<StatementEffect> {
    if parser.take_any(&["cluster"]) {
        return Some(StatementEffect::FlashbackCluster);
    }
    let database = parser.take_any(&["database", "schema"]);
    if !database && !parser.take_word("table") {
        return None;
    }
    let name = parser.table()?;
    let name = if parser.take_word("to") { parser.table()? } else { name };
    Some(if database { StatementEffect::RecoverDatabase(name.1) } else { StatementEffect::Recover(name) })
}

fn alter_effects(table: &Name, part: &[Token<'_>]) -> Vec<StatementEffect> {
    let mut parser = Parser { words: part, at: 0 };
    let column = |name: Option<String>| {
        name.map(|name| StatementEffect::ChangeColumns(table.clone(), vec![name])).into_iter().collect()
    };
    let keys = |primary| vec![StatementEffect::ChangeKeys { table: table.clone(), primary }];
    let partitions = || vec![StatementEffect::ChangePartitions(table.clone())];
    let has = |word: &str| part.iter().any(|token| token.is_word(word));
    if parser.take_word("add") {
        return match (has("primary"), has("unique")) {
            (false, false) => Vec::new(),
            (primary, _) => keys(primary),
        };
    }
    if parser.take_any(&["change", "modify"]) {
        parser.take_word("column");
        parser.skip_if_exists();
        return column(parser.take_name());
    }
    if parser.take_word("rename") {
        if parser.take_word("column") {
            return column(parser.take_name());
        }
        if parser.take_any(&["index", "key"]) {
            return Vec::new();
        }
        let _ = parser.take_any(&["to", "as"]) || parser.take_mark('=');
        let to = parser.table();
        return to.map(|to| StatementEffect::Rename { from: table.clone(), to }).into_iter().collect();
    }
    if parser.take_word("exchange") {
        parser.at = part.iter().position(|token| token.is_word("table")).map_or(part.len(), |at| at + 1);
        return partitions()
            .into_iter()
            .chain(parser.table().map(StatementEffect::ChangePartitions))
            .collect();
    }
    if parser.take_word("truncate") {
        return partitions();
    }
    if !parser.take_word("drop") {
        return Vec::new();
    }
    if parser.take_word("primary") {
        return keys(true);
    }
    if parser.take_any(&["index", "key"]) {
        return keys(false);
    }
    if parser.take_word("partition") {
        return partitions();
    }
    if parser.take_any(&["foreign", "check", "constraint"]) {
        return Vec::new();
    }
    parser.take_word("column");
    parser.skip_if_exists();
    column(parser.take_name())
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
                "CREATE TABLE t (`as` INT, g INT AS (`as` + 1), h INT GENERATED ALWAYS AS (g * 2) STORED, d INT DEFAULT (CAST(1 AS SIGNED)), PRIMARY KEY (h)) PARTITION BY HASH (h)",
                vec!["g", "h"],
            ),
            (
                "ALTER TABLE t ADD COLUMN c INT, ADD g INT AS (c), CHANGE a b INT GENERATED ALWAYS AS (c)",
                vec!["g", "b"],
            ),
            (
                "ALTER TABLE t ADD COLUMN (a INT, g INT AS (a + 1), h INT AS (a)), ADD i INT AS (a)",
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
            StatementEffect::ChangeColumns(name("t"), names.iter().map(|name| (*name).to_owned()).collect())
        };
        let keys = |primary| StatementEffect::ChangeKeys { table: name("t"), primary };
        let rename = |from: &str, to: &str| StatementEffect::Rename { from: name(from), to: name(to) };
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
            ("ALTER TABLE t REORGANIZE PARTITION p INTO (PARTITION q VALUES LESS THAN (5))", vec![]),
            ("FLASHBACK CLUSTER TO TIMESTAMP '2026-01-01 00:00:00'", vec![StatementEffect::FlashbackCluster]),
            ("CREATE PLACEMENT POLICY p", vec![]),
            ("", vec![]),
        ] {
            let text = format!("use `d`; {text};");
            assert_eq!(Statement::parse(&text).effects(), expected, "{text}");
        }
    }
}
