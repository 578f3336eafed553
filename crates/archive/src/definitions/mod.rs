//! Makes the definitions of tables from the texts of their DDLs, for a destination that cannot run these texts.
//!
//! A definition has what is needed to store the rows: columns, types, the primary key and the other indexes. No other
//! index is unique. The source has checked them, and stops to do so before the DDL that drops one arrives.

mod clause;
mod column;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use binlog_catalog::sql::{Token, tokens};
use binlog_catalog::{Database, SchemaChange, Table, TableRef};
use binlog_types::TableId;

use crate::effect::{closing_bracket, split_at_commas};
use crate::statement::Parser;
use crate::{Name, Statement, StatementEffect, Subject};

/// The tables that the statements so far have created. Views and sequences are left out.
#[derive(Debug, Default)]
pub struct Definitions {
    /// By the names in lower case, as TiDB compares them.
    tables: BTreeMap<(String, String), TableRef>,
    last_id: i64,
}

fn key(schema: &str, table: &str) -> (String, String) {
    (schema.to_lowercase(), table.to_lowercase())
}

fn key_of((schema, table): &Name) -> (String, String) {
    key(schema.as_deref().unwrap_or_default(), table)
}

impl Definitions {
    /// The current definition of a table.
    pub fn table(&self, schema: &str, table: &str) -> Option<&TableRef> {
        self.tables.get(&key(schema, table))
    }

    /// Changes the definitions as the statement does, and returns the changes.
    ///
    /// # Errors
    /// Why the text does not tell what happens to the tables and their rows.
    pub fn apply(&mut self, statement: &Statement<'_>) -> Result<Vec<SchemaChange>, String> {
        let words: Vec<Token<'_>> = tokens(statement.text).collect();
        let mut changes = Vec::new();
        let effects = statement.effects();
        let moves_rows = |effect: &StatementEffect| {
            use StatementEffect::{ChangePartitions, FlashbackCluster, Recover, RecoverDatabase};
            matches!(effect, ChangePartitions(_) | FlashbackCluster | Recover(_) | RecoverDatabase(_))
        };
        if effects.iter().any(moves_rows) {
            return Err("no binlog has the rows that it adds or deletes".to_owned());
        }
        if let Subject::Tables(names) = &statement.subject
            && let Some(name) = names.first()
        {
            changes.extend(self.alter(name, &words)?);
        }
        for effect in effects {
            match effect {
                StatementEffect::CreateTable(name) if !self.tables.contains_key(&key_of(&name)) => {
                    let table = self.new_table(statement, &words)?;
                    self.last_id += 1;
                    changes.push(SchemaChange::CreateTable(self.put(name, TableId(self.last_id), table)));
                }
                StatementEffect::Drop(name) => {
                    changes.extend(self.tables.remove(&key_of(&name)).map(SchemaChange::DropTable));
                }
                StatementEffect::DropDatabase(name) => {
                    let schema = name.to_lowercase();
                    let tables = self.tables.extract_if(.., |(other, _), _| *other == schema);
                    let tables = tables.map(|(_, table)| table).collect();
                    let database = Arc::new(Database { name, ..Database::default() });
                    changes.push(SchemaChange::DropDatabase { database, tables });
                }
                StatementEffect::Truncate(name) => {
                    let before = self.existing(&name)?;
                    changes.push(SchemaChange::TruncateTable { after: before.clone(), before });
                }
                StatementEffect::Rename { from, to } => {
                    let from = self.moved_table(statement)?.unwrap_or_else(|| key_of(&from));
                    // Views are renamed in the same way.
                    let Some(before) = self.tables.remove(&from) else { continue };
                    let after = self.put(to, before.table.id, Table::clone(&before.table));
                    changes.push(SchemaChange::RenameTable { before, after });
                }
                _ => {}
            }
        }
        Ok(changes)
    }

    fn put(&mut self, name: Name, id: TableId, table: Table) -> TableRef {
        let key = key_of(&name);
        let table = Arc::new(Table { id, name: name.1, ..table });
        let table = TableRef { schema: name.0.unwrap_or_default().into(), table };
        self.tables.insert(key, table.clone());
        table
    }

    fn existing(&self, name: &Name) -> Result<TableRef, String> {
        let found = self.tables.get(&key_of(name)).cloned();
        found.ok_or_else(|| format!("no earlier DDL has created the table {}", name.1))
    }

    /// Finds the table that a RENAME moves out of a database that it does not name.
    fn moved_table(&self, statement: &Statement<'_>) -> Result<Option<(String, String)>, String> {
        let Some((from, _)) = statement.moved_from_unnamed_database() else { return Ok(None) };
        let mut found = self.tables.keys().filter(|(_, table)| *table == from.to_lowercase());
        match (found.next(), found.next()) {
            (one, None) => Ok(one.cloned()),
            _ => Err(format!("it does not name the database of {from}, and several databases have one")),
        }
    }

    fn new_table(&self, statement: &Statement<'_>, words: &[Token<'_>]) -> Result<Table, String> {
        if let (_, Some(like)) = statement.generated_columns() {
            return Ok(Table::clone(&self.existing(&like)?.table));
        }
        let start = words.iter().position(|word| word.is_symbol('(')).ok_or("it lists no columns")?;
        let mut table = Table::default();
        clause::add_all(&mut table, in_brackets(words.get(start..).unwrap_or_default()))?;
        clause::finish(&mut table);
        Ok(table)
    }

    /// Applies an ALTER TABLE, CREATE INDEX or DROP INDEX. `None` for other statements.
    fn alter(&mut self, name: &Name, words: &[Token<'_>]) -> Result<Option<SchemaChange>, String> {
        let mut parser = Parser { words, at: 0 };
        let verb = ["create", "alter", "drop"].into_iter().find(|verb| parser.take_word(verb));
        let object = verb.and_then(|_| parser.take_object_kind());
        if !matches!((verb, object), (Some("alter"), Some("table")) | (_, Some("index"))) {
            return Ok(None);
        }
        let before = self.existing(name)?;
        let mut table = Table::clone(&before.table);
        parser.skip_if_exists();
        match (verb, object) {
            (_, Some("table")) => {
                parser.table();
                for part in split_at_commas(parser.rest()) {
                    clause::alter(&mut table, part)?;
                }
            }
            (Some("drop"), _) => clause::drop_index(&mut table, parser.take_name()),
            _ => clause::add_index(&mut table, parser.take_name(), false, parser.rest()),
        }
        clause::finish(&mut table);
        let after = TableRef { schema: before.schema.clone(), table: Arc::new(table) };
        self.tables.insert(key_of(name), after.clone());
        Ok((before != after).then_some(SchemaChange::AlterTable { before, after }))
    }
}

/// The tokens within the bracket that `words` begins with. Empty if it begins with something else.
fn in_brackets<'a>(words: &'a [Token<'a>]) -> &'a [Token<'a>] {
    match words.split_first() {
        Some((first, rest)) if first.is_symbol('(') => rest.get(..closing_bracket(rest)).unwrap_or(rest),
        _ => &[],
    }
}
