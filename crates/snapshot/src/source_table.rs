//! The tables of a snapshot.

use std::collections::HashSet;

use binlog_catalog::{TableFilter, TableRef};

use crate::definition::has_ttl;
use crate::error::Error;
use crate::reader::{SnapshotReader, TableSize};

/// A table of a snapshot.
#[derive(Debug)]
pub struct SourceTable {
    /// Its columns and indexes.
    pub definition: TableRef,
    /// The result of SHOW CREATE TABLE.
    pub create_statement: String,
    /// The server's estimate.
    pub size: TableSize,
}

impl SourceTable {
    /// Reads the definitions and sizes of the selected tables.
    pub async fn read_all(
        reader: &mut SnapshotReader,
        selected: &TableFilter,
    ) -> Result<Vec<Self>, Error> {
        let mut tables = Vec::new();
        for (schema, table) in reader.table_names().await? {
            if selected.allows(&schema, &table)
                && let Some(definition) = reader.describe(&schema, &table).await?
            {
                let create_statement = reader.create_table_statement(&schema, &table).await?;
                let size = reader.table_size(&schema, &table).await?;
                tables.push(SourceTable { definition, create_statement, size });
            }
        }
        Ok(tables)
    }

    /// The name, as `db.table`.
    pub fn name(&self) -> String {
        format!("{}.{}", self.definition.schema, self.definition.table.name)
    }

    /// Whether the table existed at the requested moment. Warns if the table has a TTL, because TTL
    /// deletes leave no binlogs.
    pub fn existed_before(&self, created_tables: &HashSet<(String, String)>) -> bool {
        let name = (self.definition.schema.to_string(), self.definition.table.name.clone());
        if created_tables.contains(&name) {
            tracing::info!("{} is left out, because it was created later", self.name());
            return false;
        }
        if has_ttl(&self.create_statement) {
            tracing::warn!(
                "{} has a TTL: rows that TiDB has deleted since then because of their age are \
                 missing in the copy",
                self.name()
            );
        }
        true
    }
}
