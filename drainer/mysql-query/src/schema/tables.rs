//! The databases and tables that clients see at one snapshot timestamp.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::{Arc, OnceLock};

use binlog_catalog::names::SqlName as _;
use binlog_catalog::{Table, TableRef};

use super::column_type::result_type;
use super::keys::{key_flags, sort_indexes};
use super::selection::Selection;
use super::system::{
    INFORMATION_SCHEMA, PERFORMANCE_SCHEMA, SYSTEM_TABLES, is_system_database, system_result_type,
};
use crate::charset::{Charset, Collation};
use crate::error::{SqlError, SqlResult};
use crate::result::Column;

/// Maps a TiDB table to the definition that the MySQL binlog's DDL gives it.
pub trait Definer: Debug + Send + Sync {
    /// Returns the table with only the columns, types, defaults and indexes that MySQL gets.
    fn stored(&self, table: &Table) -> Table;
    /// Returns the text of SHOW CREATE TABLE.
    fn create_table(&self, table: &Table) -> String;
    /// Returns the default collation of a table.
    fn collation(&self, table: &Table) -> Collation;
    /// Returns the time of a table's last DDL, in milliseconds since 1970.
    fn defined_at(&self, table: &Table) -> Option<u64>;
}

/// A table under the name that clients see.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) database: String,
    /// As TiDB defines it.
    pub(super) table: Arc<Table>,
    /// `None` for a system table, which is defined as MySQL has it.
    pub(super) definer: Option<Arc<dyn Definer>>,
    stored: OnceLock<Table>,
}

impl Entry {
    /// Returns the table as MySQL has it. The first call derives it.
    pub(super) fn stored(&self) -> &Table {
        let Some(definer) = &self.definer else { return &self.table };
        self.stored.get_or_init(|| {
            let mut table = definer.stored(&self.table);
            sort_indexes(&mut table);
            table
        })
    }

    /// Returns the columns of `SELECT *`.
    pub(super) fn columns(&self) -> Vec<Column> {
        let table = self.stored();
        let type_of = if self.definer.is_some() { result_type } else { system_result_type };
        let describe = |column: &binlog_catalog::Column| {
            let ty = type_of(column).with(key_flags(table, column));
            Column::of_table(&self.database, &table.name, &column.name, ty)
        };
        table.columns.iter().map(describe).collect()
    }
}

/// A database that clients see.
#[derive(Debug)]
pub struct Database {
    /// Its name, in its own letter case.
    pub name: String,
    /// Its default collation.
    pub collation: Collation,
    /// By the name in lower case.
    tables: BTreeMap<String, Entry>,
}

/// All databases and tables that clients see. As in TiDB, names are case-insensitive.
#[derive(Debug)]
pub struct Schema {
    /// By the name in lower case.
    pub(super) databases: BTreeMap<String, Database>,
    pub(super) definer: Option<Arc<dyn Definer>>,
}

/// Has only the system tables. It answers the statements that do not need the source.
impl Default for Schema {
    fn default() -> Self {
        let mut schema = Schema { databases: BTreeMap::new(), definer: None };
        schema.add_database(INFORMATION_SCHEMA, Charset::UTF8MB3.default_collation());
        schema.add_database(PERFORMANCE_SCHEMA, Collation::DEFAULT);
        // `mysqldump --all-databases` dumps nothing unless it finds this one.
        schema.add_database("mysql", Collation::DEFAULT);
        for table in SYSTEM_TABLES.iter() {
            schema.insert(table);
        }
        schema
    }
}

impl Schema {
    /// Returns a schema to which upstream databases and tables can be added.
    pub fn new(definer: Arc<dyn Definer>) -> Self {
        Schema { definer: Some(definer), ..Schema::default() }
    }

    /// Adds a database, unless there is one with this name.
    pub fn add_database(&mut self, name: &str, collation: Collation) -> &mut Database {
        let new = || Database { name: name.to_owned(), collation, tables: BTreeMap::new() };
        self.databases.entry(name.folded()).or_insert_with(new)
    }

    /// Adds a table. Add its database first, or it is created with the default collation. Tables in
    /// system databases are ignored.
    pub fn add_table(&mut self, table: &TableRef) {
        if !is_system_database(&table.schema) {
            self.insert(table);
        }
    }

    fn insert(&mut self, TableRef { schema, table }: &TableRef) {
        let definer = self.definer.clone();
        let database = self.add_database(schema, Collation::DEFAULT);
        let entry = Entry {
            database: database.name.clone(),
            table: Arc::clone(table),
            definer,
            stored: OnceLock::new(),
        };
        database.tables.insert(table.name.folded(), entry);
    }

    /// Finds a database.
    pub fn database(&self, name: &str) -> SqlResult<&Database> {
        self.databases.get(&name.folded()).ok_or_else(|| SqlError::unknown_database(name))
    }

    /// Returns the definition with which a table was added.
    pub fn table(&self, database: &str, table: &str) -> SqlResult<&Table> {
        Ok(&self.entry(database, table)?.table)
    }

    /// Returns the columns of a table, as `SELECT *` describes them.
    pub fn columns(&self, database: &str, table: &str) -> SqlResult<Vec<Column>> {
        Ok(self.entry(database, table)?.columns())
    }

    pub(super) fn entry(&self, database: &str, table: &str) -> SqlResult<&Entry> {
        self.database(database)?.tables.get(&table.folded()).ok_or_else(|| {
            if !database.eq_ignore_ascii_case(INFORMATION_SCHEMA) {
                return SqlError::unknown_table(database, table);
            }
            let table = table.to_uppercase();
            SqlError::new(1109, format!("Unknown table '{table}' in {INFORMATION_SCHEMA}"))
        })
    }

    /// Returns each table once that one of `selections` has, in the order of the names' bytes.
    pub(super) fn select<'a>(
        &self,
        selections: impl IntoIterator<Item = &'a Selection>,
    ) -> Vec<&Entry> {
        let mut entries = BTreeMap::new();
        for selection in selections {
            for database in selection.databases.pick(&self.databases) {
                for entry in selection.tables.pick(&database.tables) {
                    entries.insert((&entry.database, &entry.table.name), entry);
                }
            }
        }
        entries.into_values().collect()
    }
}
