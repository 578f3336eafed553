//! The definition and size of an upstream table in a snapshot, as reparo needs them to dump or copy
//! it.

use std::collections::HashSet;

use binlog_catalog::{TableFilter, TableRef};

use crate::definition::has_ttl;
use crate::error::Error;
use crate::members::{resolve_members, special_values};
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
                && let Some(mut definition) = reader.describe(&schema, &table).await?
            {
                let mut create_statement = reader.create_table_statement(&schema, &table).await?;
                if reader.is_tidb() {
                    resolve_members(reader, &mut definition, &mut create_statement).await?;
                }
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

    /// Checks that the rows have the ENUM and SET members of the definition. They may not if two
    /// members differ only in a line break and the two characters `\n`, which TiDB prints alike.
    ///
    /// # Errors
    /// If a row has a member that the definition misrepresents, or the server cannot be read.
    pub async fn check_members(&self, reader: &mut SnapshotReader) -> Result<(), Error> {
        let table = &self.definition.table;
        let is_ambiguous = |member: &String| member.contains(['\0', '\n', '\r']);
        for column in table.columns.iter().filter(|c| c.ty.elems.iter().any(is_ambiguous)) {
            let values = special_values(reader, &self.definition, column).await?;
            let is_defined = |name: &str| column.ty.elems.iter().any(|member| member == name);
            for value in values {
                if !is_defined(&value) && !value.split(',').all(is_defined) {
                    let column = column.name.clone();
                    return Err(Error::AmbiguousMember { table: self.name(), column, value });
                }
            }
        }
        Ok(())
    }

    /// Whether the table existed at the requested timestamp. Warns if the table has a TTL, because
    /// TTL deletes leave no binlogs.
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
