//! Caches what row events need from a table's definition: the table map, and the keys that a
//! replica has.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use binlog_catalog::names::SqlName as _;
use binlog_catalog::{IndexColumn, RowChange, TableRef};
use binlog_formats::mysql_binlog::TableMap;
use binlog_sql_client::literal::is_latin1;
use binlog_types::TableId;

use super::virtual_columns::{VirtualColumns, is_virtual};
use crate::ddl::dialect::Dialect;
use crate::ddl::stored_type;
use crate::sql::layout::{Layout, TableDifferences};
use crate::warn_once::WarnOnce;

/// One definition of a table.
#[derive(Debug)]
pub(super) struct MappedTable {
    source: TableRef,
    /// The table as a replica has it.
    pub(super) layout: Layout,
    pub(super) map: TableMap,
    /// A replica finds a table by its name, and may ignore the case.
    pub(super) name_hash: u64,
    pub(super) has_latin1: bool,
}

impl MappedTable {
    fn new(dialect: &Dialect, virtual_columns: VirtualColumns, source: &TableRef) -> Self {
        let mut served = virtual_columns.apply(source);
        let table = Arc::make_mut(&mut served.table);
        let is_visible = |part: &IndexColumn| {
            table.columns.get(part.offset).is_some_and(|column| column.is_visible())
        };
        table.indexes.retain(|index| index.public && index.columns.iter().all(is_visible));

        let table = &served.table;
        // Row events have the values of stored generated columns.
        let stored = table.columns.iter().filter(|c| c.is_visible() && c.generated_stored);
        let differences = TableDifferences {
            plain_columns: stored.map(|column| column.offset).collect(),
            ..TableDifferences::default()
        };
        let name = (served.schema.folded(), table.name.folded());
        MappedTable {
            source: source.clone(),
            layout: Layout::for_destination(&served, &differences),
            map: TableMap::new(&served, |column| stored_type(dialect, table, column)),
            name_hash: BuildHasherDefault::<DefaultHasher>::default().hash_one(name),
            has_latin1: table.columns.iter().any(is_latin1),
        }
    }
}

fn is_same_table(a: &TableRef, b: &TableRef) -> bool {
    Arc::ptr_eq(&a.table, &b.table) && a.schema == b.schema
}

/// Splits changes into runs with the same table. No run is empty.
pub(super) fn by_table(changes: &[RowChange]) -> impl Iterator<Item = &[RowChange]> {
    changes.chunk_by(|a, b| is_same_table(&a.table, &b.table))
}

/// A cache with the latest definition of each table that has had rows.
#[derive(Debug)]
pub(super) struct MappedTables {
    dialect: Dialect,
    virtual_columns: VirtualColumns,
    tables: HashMap<TableId, MappedTable>,
    warnings: WarnOnce,
}

impl MappedTables {
    pub(super) fn new(dialect: Dialect, virtual_columns: VirtualColumns) -> Self {
        let warnings = WarnOnce::default();
        MappedTables { dialect, virtual_columns, tables: HashMap::new(), warnings }
    }

    pub(super) fn get(&mut self, table: &TableRef) -> &MappedTable {
        binlog_catalog::packed::limit_cache(&mut self.tables);
        let mut map = || {
            let mapped = MappedTable::new(&self.dialect, self.virtual_columns, table);
            if mapped.layout.table.table.columns.iter().any(is_virtual) {
                self.warnings.report(format!(
                    "MySQL's binlog has no values for the virtual columns of `{}`.`{}`. A MySQL \
                     replica computes them. Other clients need -mysql-hide-virtual-columns",
                    table.schema, table.table.name
                ));
            }
            mapped
        };
        let mapped = self.tables.entry(table.table.id).or_insert_with(&mut map);
        if !is_same_table(&mapped.source, table) {
            *mapped = map();
        }
        mapped
    }

    pub(super) fn forget(&mut self, table: &TableRef) {
        self.tables.remove(&table.table.id);
    }
}
