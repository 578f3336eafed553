//! The tables of the live database that are copied.

use std::collections::HashSet;

use binlog_catalog::TableRef;
use binlog_sink::{SnapshotReader, TableSize};

use super::definition::has_ttl;
use super::settings::TableCopySettings;
use crate::error::Error;

/// A table of the live database that is copied.
#[derive(Debug)]
pub(super) struct SourceTable {
    pub(super) definition: TableRef,
    pub(super) create_statement: String,
    pub(super) size: TableSize,
}

/// Reads the definitions and sizes of the selected tables.
pub(super) async fn read_tables(
    settings: &TableCopySettings,
    reader: &mut SnapshotReader,
) -> Result<Vec<SourceTable>, Error> {
    let mut tables = Vec::new();
    for (schema, table) in reader.table_names().await.map_err(Error::live_database)? {
        if !settings.range.tables.allows(&schema, &table) {
            continue;
        }
        let definition = reader.describe(&schema, &table).await.map_err(Error::live_database)?;
        let Some(definition) = definition else { continue };
        let create_statement =
            reader.create_table_statement(&schema, &table).await.map_err(Error::live_database)?;
        let size = reader.table_size(&schema, &table).await.map_err(Error::live_database)?;
        tables.push(SourceTable { definition, create_statement, size });
    }
    Ok(tables)
}

impl SourceTable {
    pub(super) fn name(&self) -> String {
        format!("{}.{}", self.definition.schema, self.definition.table.name)
    }

    /// Whether the table existed at the requested moment. Warns if the table has a TTL, because TTL deletes leave no
    /// binlogs.
    pub(super) fn existed_before(&self, created_tables: &HashSet<(String, String)>) -> bool {
        let name = (self.definition.schema.to_string(), self.definition.table.name.clone());
        if created_tables.contains(&name) {
            tracing::info!("{} is left out, because it was created later", self.name());
            return false;
        }
        if has_ttl(&self.create_statement) {
            tracing::warn!(
                "{} has a TTL: rows that TiDB has deleted since then because of their age are missing in the copy",
                self.name()
            );
        }
        true
    }
}
