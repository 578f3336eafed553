//! Lists the databases and tables that a DDL changes.
//!
//! A DDL starts only after all earlier rows of these tables have been applied, and after a record
//! of its start, the *intent*, has been saved. A run that finds an intent after a crash can
//! therefore skip the rows that precede that DDL.

use std::collections::HashMap;
use std::sync::Arc;

use binlog_catalog::names::SqlName as _;
use binlog_catalog::{Ddl, SchemaChange, TableKind, TableRef};
use binlog_sql_client::DbKind;
use binlog_types::RecordId;
use serde::{Deserialize, Serialize};

use crate::schedule::Claim;
use crate::sql::names::TableName;

/// The databases and tables that a DDL changes. Stored as JSON in the intent row.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DdlScope {
    /// The DDL may change or read any table.
    #[serde(default)]
    everything: bool,
    #[serde(default)]
    schemas: Vec<String>,
    #[serde(default)]
    tables: Vec<(String, String)>,
}

impl DdlScope {
    pub(crate) fn of(ddl: &Ddl, destination: DbKind) -> Self {
        let mut scope = DdlScope::default();
        for change in &ddl.changes {
            scope.add_change(change, destination);
        }
        scope
    }

    fn add_change(&mut self, change: &SchemaChange, destination: DbKind) {
        match change {
            SchemaChange::CreateDatabase(database) => self.schemas.push(database.name.clone()),
            SchemaChange::AlterDatabase { after, .. } => self.schemas.push(after.name.clone()),
            SchemaChange::DropDatabase { database, tables } => {
                self.schemas.push(database.name.clone());
                tables.iter().for_each(|table| self.add_table(table));
            }
            // A view refers to other tables. So does CREATE TABLE … LIKE, which a TiDB destination
            // runs from the original text.
            SchemaChange::CreateTable(table) => {
                self.everything |=
                    table.table.kind == TableKind::View || destination == DbKind::TiDb;
                self.add_table(table);
            }
            SchemaChange::AlterTable { before, after } => {
                self.everything |= after.table.kind == TableKind::View;
                self.add_table(before);
                self.add_table(after);
            }
            SchemaChange::RenameTable { before, after }
            | SchemaChange::TruncateTable { before, after }
            | SchemaChange::DropPartitions { before, after } => {
                self.add_table(before);
                self.add_table(after);
            }
            SchemaChange::DropTable(table) => self.add_table(table),
            SchemaChange::RecoverTable(_) => self.everything = true,
            SchemaChange::ExchangePartition { partitioned, plain } => {
                self.add_table(partitioned);
                self.add_table(plain);
            }
        }
    }

    fn add_table(&mut self, table: &TableRef) {
        self.add_table_name(&table.schema, &table.table.name);
    }

    pub(crate) fn add_table_name(&mut self, schema: &str, table: &str) {
        let name = (schema.to_owned(), table.to_owned());
        if !self.tables.contains(&name) {
            self.tables.push(name);
        }
    }

    /// Whether the DDL changes this table, or may read it.
    pub fn includes(&self, table: &TableRef) -> bool {
        let schema = table.schema.folded();
        let is_name = |(other, name): &(String, String)| {
            other.folded() == schema && name.is_same_name(&table.table.name)
        };
        self.everything
            || self.schemas.iter().any(|other| other.folded() == schema)
            || self.tables.iter().any(is_name)
    }

    pub(crate) fn claim(&self) -> Claim {
        if self.everything {
            return Claim::Everything;
        }
        let name = |(schema, table): &(String, String)| TableName {
            schema: Arc::from(schema.as_str()),
            table: Arc::from(table.as_str()),
        };
        let tables = self.tables.iter().map(name).collect();
        if self.schemas.is_empty() {
            return Claim::Tables(tables);
        }
        Claim::Schemas(self.schemas.iter().map(|s| Arc::from(s.as_str())).collect(), tables)
    }
}

/// The last DDL that an earlier run started, for each database and table. All rows before that DDL
/// are applied.
#[derive(Clone, Debug, Default)]
pub(crate) struct AppliedBefore {
    everything: RecordId,
    schemas: HashMap<String, RecordId>,
    tables: HashMap<(String, String), RecordId>,
}

impl AppliedBefore {
    /// Adds a DDL that an earlier run started.
    pub(crate) fn add(&mut self, scope: &DdlScope, ddl: RecordId) {
        if scope.everything {
            self.everything = self.everything.max(ddl);
        }
        for schema in &scope.schemas {
            let last_ddl = self.schemas.entry(schema.folded()).or_default();
            *last_ddl = ddl.max(*last_ddl);
        }
        for (schema, table) in &scope.tables {
            let last_ddl = self.tables.entry((schema.folded(), table.folded())).or_default();
            *last_ddl = ddl.max(*last_ddl);
        }
    }

    /// Whether a DDL later than `record` lists `table` by name in its scope.
    pub(crate) fn has_later_ddl_of(&self, table: &TableRef, record: RecordId) -> bool {
        let name = (table.schema.folded(), table.table.name.folded());
        self.tables.get(&name).is_some_and(|last_ddl| record < *last_ddl)
    }

    /// Whether the changes of `table` in this record are applied.
    pub(crate) fn is_applied(&self, table: &TableRef, record: RecordId) -> bool {
        if record < self.everything {
            return true;
        }
        if self.schemas.is_empty() && self.tables.is_empty() {
            return false;
        }
        let schema = table.schema.folded();
        if self.schemas.get(&schema).is_some_and(|last_ddl| record < *last_ddl) {
            return true;
        }
        let name = (schema, table.table.name.folded());
        self.tables.get(&name).is_some_and(|last_ddl| record < *last_ddl)
    }
}
