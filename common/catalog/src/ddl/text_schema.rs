//! Derives table definitions from DDL text, for downstreams that cannot execute the statements.
//!
//! **Invariant:** a DDL whose effect on the rows cannot be determined with certainty is an error.

use std::collections::HashMap;
use std::sync::Arc;

use binlog_types::{CommitTs, TableId};

use super::kind::Object;
use super::text_column::Purpose;
use super::text_table::{IndexKind, TableEditor};
use crate::cursor::Cursor;
use crate::ddl::{Name, Statement, StatementEffect, Subject};
use crate::names::SqlName as _;
use crate::sql::{Token, tokens};
use crate::{Database, Ddl, SchemaChange, Table, TableKind, TableRef};

/// Derived tables, columns and indexes get IDs above this one. TiDB's own IDs are below it.
const FIRST_ID: i64 = 1 << 48;

/// The schema built by replaying the DDLs of binlog files or of a Kafka topic. It must receive all
/// DDLs from the beginning, in order.
#[derive(Debug)]
pub struct TextSchema {
    /// The definition of each table, or the reason why it is unknown.
    tables: HashMap<Key, Result<KnownTable, String>>,
    last_id: i64,
}

/// The names of a database and a table, in lower case.
type Key = (String, String);

#[derive(Clone, Debug)]
struct KnownTable {
    /// The definition as the DDLs declare it.
    declared: Arc<Table>,
    /// The definition to use in events. Unlike in `declared`, only the index that identifies rows
    /// is marked unique. TiDB stops enforcing an index before the DROP INDEX arrives, and binlog
    /// files do not record when.
    table: TableRef,
}

impl Default for TextSchema {
    fn default() -> Self {
        TextSchema { tables: HashMap::new(), last_id: FIRST_ID }
    }
}

impl TextSchema {
    /// Applies a DDL to the schema. If `ddl.changes` is empty, fills it from the DDL's text.
    ///
    /// # Errors
    /// When the effect of the DDL cannot be derived from its text. The definitions of other tables
    /// stay valid.
    pub fn complete_ddl(&mut self, ddl: &mut Ddl) -> Result<(), String> {
        if !ddl.changes.is_empty() {
            self.apply_changes(&ddl.changes);
            return Ok(());
        }
        ddl.changes = self.apply_text(&ddl.query, ddl.commit_ts)?;
        Ok(())
    }

    /// Applies the text of the DDL at `commit_ts`, and returns its schema changes.
    ///
    /// # Errors
    /// As [`TextSchema::complete_ddl`].
    pub fn apply_text(
        &mut self,
        query: &str,
        commit_ts: CommitTs,
    ) -> Result<Vec<SchemaChange>, String> {
        let statement = Statement::parse(query);
        let effects = statement.effects();
        if effects.iter().any(|effect| matches!(effect, StatementEffect::ChangePartitions(_))) {
            return Err("no binlog tells which rows the partition has".to_owned());
        }
        let changes = self.apply(&statement, &effects);
        if let (Err(why), Subject::Tables(names)) = (&changes, &statement.subject) {
            let why = format!("of the DDL at commit_ts {commit_ts}: {why}");
            self.tables.extend(names.iter().map(|name| (key(name), Err(why.clone()))));
        }
        changes
    }

    /// The current definition of a table, if it is known.
    pub fn table(&self, database: &str, table: &str) -> Option<&TableRef> {
        Some(&self.known_table(&(Some(database.to_owned()), table.to_owned())).ok()?.table)
    }

    /// Like [`TextSchema::table`], but reports why a definition is missing.
    ///
    /// # Errors
    /// When the definition is not known.
    pub fn definition(&self, database: &str, table: &str) -> Result<&TableRef, String> {
        Ok(&self.known_table(&(Some(database.to_owned()), table.to_owned()))?.table)
    }

    /// Applies the schema changes that our drainer stored with a DDL. The Go drainer may continue
    /// the same files, and its text-only DDLs then need these definitions.
    fn apply_changes(&mut self, changes: &[SchemaChange]) {
        use SchemaChange::*;
        let mut new_tables = Vec::new();
        for change in changes {
            match change {
                CreateDatabase(_) | AlterDatabase { .. } => {}
                DropDatabase { database, .. } => {
                    self.remove_database(&database.name);
                }
                DropTable(table) => {
                    self.tables.remove(&key_of(table));
                }
                CreateTable(table)
                | RecoverTable(table)
                | ExchangePartition { plain: table, .. } => {
                    new_tables.push(table);
                }
                AlterTable { before, after }
                | RenameTable { before, after }
                | TruncateTable { before, after }
                | DropPartitions { before, after } => {
                    self.tables.remove(&key_of(before));
                    new_tables.push(after);
                }
            }
        }
        let known =
            |table: &TableRef| KnownTable { declared: table.table.clone(), table: table.clone() };
        self.tables.extend(new_tables.into_iter().map(|table| (key_of(table), Ok(known(table)))));
    }

    fn apply(
        &mut self,
        statement: &Statement<'_>,
        effects: &[StatementEffect],
    ) -> Result<Vec<SchemaChange>, String> {
        let words: Vec<Token<'_>> = tokens(statement.text).collect();
        if words.iter().any(|word| word.is_symbol(';')) {
            return Err("it has several statements".to_owned());
        }
        let database =
            |name: &str| Arc::new(Database { name: name.to_owned(), ..Database::default() });
        Ok(match effects.first() {
            Some(StatementEffect::CreateDatabase(name)) => {
                vec![SchemaChange::CreateDatabase(database(name))]
            }
            Some(StatementEffect::DropDatabase(name)) => {
                vec![SchemaChange::DropDatabase {
                    database: database(name),
                    tables: self.remove_database(name),
                }]
            }
            Some(StatementEffect::CreateViewOrSequence(name)) => {
                let is_sequence = Cursor::new(&words).is_at("create sequence");
                let kind = if is_sequence { TableKind::Sequence } else { TableKind::View };
                vec![SchemaChange::CreateTable(
                    self.create(name, Table { kind, ..Table::default() }),
                )]
            }
            Some(StatementEffect::Drop(_)) => {
                effects.iter().filter_map(|effect| self.drop_table(effect)).collect()
            }
            Some(StatementEffect::Truncate(name)) => {
                let KnownTable { declared, table: before } = self.known_table(name)?.clone();
                let after = self.create(&name_of(&before), (*declared).clone());
                vec![SchemaChange::TruncateTable { before, after }]
            }
            Some(StatementEffect::Rename { .. }) => self.rename(statement)?,
            Some(
                StatementEffect::Recover(_)
                | StatementEffect::RecoverDatabase(_)
                | StatementEffect::FlashbackCluster,
            ) => {
                return Err("it brings back rows that are in no binlog".to_owned());
            }
            _ => self.edit(statement, &mut Cursor::new(&words))?.into_iter().collect(),
        })
    }

    /// Applies a CREATE TABLE, ALTER TABLE, CREATE INDEX or DROP INDEX.
    fn edit(
        &mut self,
        statement: &Statement<'_>,
        cursor: &mut Cursor<'_>,
    ) -> Result<Option<SchemaChange>, String> {
        let creates = cursor.take("create");
        let alters = cursor.take("alter");
        if !creates && !alters && !cursor.take("drop") {
            return Err(cursor.unexpected_token_error());
        }
        let index_kind = if cursor.take("unique") { IndexKind::Unique } else { IndexKind::Plain };
        let (Some(object @ (Object::Table | Object::Index)), Subject::Tables(names)) =
            (Object::take_after_modifiers(cursor), &statement.subject)
        else {
            // A database, a sequence, a placement policy or a resource group.
            return Ok(None);
        };
        cursor.skip_if_exists();
        let (Some(name), Some((written_database, written_name))) =
            (names.first(), cursor.take_table())
        else {
            return Err(cursor.unexpected_token_error());
        };
        if creates && object == Object::Table {
            let table = if cursor.take("like") {
                let like = cursor.take_table().ok_or_else(|| cursor.unexpected_token_error())?;
                (*self.find_source(like, statement, written_database.is_some())?.declared).clone()
            } else {
                let mut editor = self.editor(Table::default(), statement);
                editor.create(cursor)?;
                editor.finish()?
            };
            return Ok(Some(SchemaChange::CreateTable(self.create(name, table))));
        }
        let KnownTable { declared, table: before } = self.known_table(name)?.clone();
        let mut editor = self.editor((*declared).clone(), statement);
        if creates {
            editor.add_index(cursor, Some(written_name), index_kind)?;
        } else if alters {
            editor.alter(cursor)?;
        } else {
            editor.drop_index(&written_name)?;
        }
        let table = editor.finish()?;
        let after = self.put(&name_of(&before), table);
        Ok(Some(SchemaChange::AlterTable { before, after }))
    }

    fn editor<'a>(&'a mut self, table: Table, statement: &Statement<'a>) -> TableEditor<'a> {
        TableEditor {
            table,
            sql: statement.text,
            purpose: Purpose::Rows,
            last_id: &mut self.last_id,
        }
    }

    fn drop_table(&mut self, effect: &StatementEffect) -> Option<SchemaChange> {
        let StatementEffect::Drop(name) = effect else { return None };
        // Drop an unknown table too, because it may have been created downstream by other means.
        if self.known_table(name).is_err() {
            self.create(name, Table::default());
        }
        Some(SchemaChange::DropTable(self.tables.remove(&key(name))?.ok()?.table))
    }

    fn rename(&mut self, statement: &Statement<'_>) -> Result<Vec<SchemaChange>, String> {
        let as_written = Statement { database: None, ..statement.clone() }.effects();
        let names_database =
            |effect: &_| matches!(effect, StatementEffect::Rename { to: (Some(_), _), .. });
        let is_target_qualified = as_written.iter().any(names_database);
        let mut renames: Vec<(TableRef, TableRef)> = Vec::new();
        for effect in as_written {
            let StatementEffect::Rename { from, to: (database, name) } = effect else {
                return Err("it renames a table, and also changes it".to_owned());
            };
            let KnownTable { declared, table: before } =
                self.find_source(from, statement, is_target_qualified)?.clone();
            self.tables.remove(&key_of(&before));
            let after = self
                .put(&(database.or_else(|| statement.database.clone()), name), (*declared).clone());
            // A table that is renamed twice has one change.
            match renames.iter_mut().find(|(first, _)| first.table.id == after.table.id) {
                Some((_, last)) => *last = after,
                None => renames.push((before, after)),
            }
        }
        Ok(renames
            .into_iter()
            .map(|(before, after)| SchemaChange::RenameTable { before, after })
            .collect())
    }

    /// Finds the source table of a RENAME or LIKE.
    ///
    /// The USE in binlog files names the database of the target table. If the user qualified the
    /// target, the session may have been in any database. An unqualified source is then searched in
    /// all databases, and must be unique.
    fn find_source(
        &self,
        (database, table): Name,
        statement: &Statement<'_>,
        is_target_qualified: bool,
    ) -> Result<&KnownTable, String> {
        if database.is_some() || !is_target_qualified {
            return self.known_table(&(database.or_else(|| statement.database.clone()), table));
        }
        let mut candidates = self.tables.keys().filter(|(_, name)| *name == table.folded());
        match (candidates.next(), candidates.next()) {
            (Some((database, _)), None) => self.known_table(&(Some(database.clone()), table)),
            _ => Err(format!("it does not name the database of {table}")),
        }
    }

    fn known_table(&self, name: &Name) -> Result<&KnownTable, String> {
        let database = name.0.as_deref().unwrap_or_default();
        let table = &name.1;
        match self.tables.get(&key(name)) {
            Some(Ok(known)) => Ok(known),
            Some(Err(why)) => {
                Err(format!("the definition of {database}.{table} is not known, because {why}"))
            }
            None => Err(format!("the binlogs do not have the CREATE TABLE of {database}.{table}")),
        }
    }

    /// Like [`Self::put`], with a new ID.
    fn create(&mut self, name: &Name, table: Table) -> TableRef {
        self.last_id += 1;
        self.put(name, Table { id: TableId(self.last_id), ..table })
    }

    fn put(&mut self, name: &Name, table: Table) -> TableRef {
        let mut table = Table { name: name.1.clone(), ..table };
        let declared = Arc::new(table.clone());
        let key_columns = table.key_columns().unwrap_or_default();
        for index in &mut table.indexes {
            index.unique &=
                index.primary || index.columns.iter().map(|part| &part.offset).eq(&key_columns);
        }
        let table = TableRef {
            schema: name.0.as_deref().unwrap_or_default().into(),
            table: Arc::new(table),
        };
        self.tables.insert(key(name), Ok(KnownTable { declared, table: table.clone() }));
        table
    }

    fn remove_database(&mut self, name: &str) -> Vec<TableRef> {
        let name = name.folded();
        let removed = self.tables.extract_if(|(database, _), _| *database == name);
        removed.filter_map(|(_, known)| Some(known.ok()?.table)).collect()
    }
}

fn key((database, table): &Name) -> Key {
    (database.as_deref().unwrap_or_default().folded(), table.folded())
}

fn key_of(table: &TableRef) -> Key {
    key(&name_of(table))
}

fn name_of(table: &TableRef) -> Name {
    (Some(table.schema.to_string()), table.table.name.clone())
}
