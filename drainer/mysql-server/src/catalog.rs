//! The databases and tables of one schema version, as clients see them: after the filter and the
//! routes, and as the binlog defines them.

use std::collections::HashMap;
use std::sync::Arc;

use binlog_catalog::names::QualifiedName;
use binlog_catalog::packed::unpack_json;
use binlog_catalog::{Table, TableKind, TableRef};
use binlog_mysql_query::charset::Collation;
use binlog_mysql_query::schema::{Definer, RequiredMetadata, Schema};
use binlog_mysql_query::{SqlError, SqlResult};
use binlog_sink::mysql_binlog::Definitions;
use binlog_types::{TableId, Ts};
use binlog_upstream::{Failure, Schema as SourceSchema};
use serde::Deserialize;

use crate::context::Context;

/// The default has only the system tables.
#[derive(Debug, Default)]
pub(super) struct Catalog {
    pub(super) schema: Schema,
    /// The same tables, under their names in TiDB.
    sources: HashMap<TableId, TableRef>,
}

impl Catalog {
    pub(super) fn new(context: &Context, source: &SourceSchema) -> Result<Self, Failure> {
        let routes = &context.files.routes;
        let definer = BinlogDefiner(Definitions::new(context.files.compares_bytes));
        let mut schema = Schema::new(Arc::new(definer.clone()));
        for database in &source.databases {
            let name = routes.target(&QualifiedName::new(&database.name, "")).database;
            schema.add_database(
                &name,
                definer.default_collation(&database.charset, &database.collate),
            );
        }
        for name in routes.databases_of_moved_tables() {
            schema.add_database(name, definer.default_collation("", ""));
        }
        let mut sources = HashMap::new();
        for table in source.objects.values().filter(|object| object.table.kind == TableKind::Table)
        {
            let pair = routes.pair(&context.files.virtual_columns.apply(table))?;
            schema.add_table(&pair.target);
            sources.insert(table.table.id, pair.source);
        }
        Ok(Catalog { schema, sources })
    }

    /// Returns the table of TiDB that a client's name stands for.
    pub(super) fn source_table(&self, database: &str, table: &str) -> SqlResult<&TableRef> {
        let source = self.sources.get(&self.schema.table(database, table)?.id);
        source.ok_or_else(|| SqlError::unsupported("system tables in a query of data"))
    }

    pub(super) fn source_tables(&self) -> impl Iterator<Item = &TableRef> {
        self.sources.values()
    }

    /// Returns the tables of TiDB that a statement reads or describes.
    pub(super) fn concerned_tables(&self, needs: &RequiredMetadata) -> Vec<&TableRef> {
        needs.tables(&self.schema).iter().filter_map(|table| self.sources.get(&table.id)).collect()
    }
}

#[derive(Clone, Debug)]
struct BinlogDefiner(Definitions);

impl BinlogDefiner {
    fn default_collation(&self, charset: &str, collation: &str) -> Collation {
        Collation::named(&self.0.collation(charset, collation)).unwrap_or(Collation::DEFAULT)
    }
}

impl Definer for BinlogDefiner {
    fn stored(&self, table: &Table) -> Table {
        self.0.stored(table)
    }

    fn create_table(&self, table: &Table) -> String {
        self.0.table(table)
    }

    fn collation(&self, table: &Table) -> Collation {
        self.default_collation(&table.charset, &table.collate)
    }

    fn defined_at(&self, table: &Table) -> Option<u64> {
        #[derive(Deserialize)]
        struct TableInfo {
            update_timestamp: u64,
        }
        let info: TableInfo = serde_json::from_slice(&unpack_json(&table.json)).ok()?;
        Some(Ts::new(info.update_timestamp).physical())
    }
}
