//! Builds the rows of a system table that a statement needs.

use super::needs::RequiredMetadata;
use super::server_rows::server_rows;
use super::table_rows::{Estimates, TableRows, View};
use super::tables::{Entry, Schema};
use crate::error::{SqlError, SqlResult};
use crate::result::{Column, Relation, Value};
use crate::tree::TableName;
use crate::variables::Variables;

/// The memory for the rows of one system table.
const MAX_BYTES: usize = 256 << 20;

/// The inputs for answering metadata queries.
#[derive(Clone, Copy, Debug)]
pub struct Lookup<'a> {
    /// Contains the upstream tables if [`RequiredMetadata::source`] asks for them.
    pub schema: &'a Schema,
    /// Has the sizes of [`RequiredMetadata::tables`] if [`RequiredMetadata::estimates`] asks for
    /// them.
    pub estimates: &'a Estimates,
    /// The session's variables.
    pub variables: &'a Variables,
    /// The session's database.
    pub database: Option<&'a str>,
}

impl Lookup<'_> {
    /// Returns a table for a statement with the requirements `needs`. An upstream table is returned
    /// without rows. A system table may omit the rows and columns that the statement cannot use.
    pub fn relation(&self, name: &TableName, needs: &RequiredMetadata) -> SqlResult<Relation> {
        let entry = self.entry(name)?;
        let mut columns = entry.columns();
        if entry.definer.is_some() {
            return Ok(Relation { columns, rows: Vec::new() });
        }
        if View::named(&name.name).is_some() {
            // Even `COUNT(*)` needs a column.
            columns.retain(|Column { name, .. }| name == "TABLE_NAME" || needs.uses_column(name));
        }
        self.fill(entry, columns, needs)
    }

    pub(super) fn entry(&self, name: &TableName) -> SqlResult<&Entry> {
        self.schema.entry(name.database_or(self.database)?, &name.name)
    }

    /// Returns some columns of the system table `own`.
    pub(super) fn fill(
        &self,
        own: &Entry,
        columns: Vec<Column>,
        needs: &RequiredMetadata,
    ) -> SqlResult<Relation> {
        let table = &own.table;
        let names = Vec::from_iter(columns.iter().map(|column| column.original_name.as_str()));
        let rows = match View::named(&table.name) {
            Some(view) => self.describe_tables(view, &names, needs)?,
            None => {
                let chosen = Vec::from_iter(names.iter().filter_map(|name| table.column(name)));
                server_rows(&table.name, self.schema, self.variables)
                    .iter()
                    .map(|row| chosen.iter().map(|column| row[column.offset].clone()).collect())
                    .collect()
            }
        };
        Ok(Relation { columns, rows })
    }

    fn describe_tables(
        &self,
        view: View,
        names: &[&str],
        needs: &RequiredMetadata,
    ) -> SqlResult<Vec<Vec<Value>>> {
        let selections = needs
            .selections(view)
            .ok_or_else(|| SqlError::unsupported("information_schema in this place"))?;
        let zone = &self.variables.zone();
        let mut rows = Vec::new();
        let mut bytes = 0;
        for entry in self.schema.select(selections) {
            let more = TableRows { entry, estimates: self.estimates, zone }.rows(view, names);
            bytes += more.iter().flatten().map(memory_of).sum::<usize>();
            if bytes > MAX_BYTES {
                let message = format!(
                    "the query needs more than {} MiB of information_schema: name fewer columns, \
                     or compare TABLE_SCHEMA and TABLE_NAME with constants",
                    MAX_BYTES >> 20
                );
                return Err(SqlError::new(1104, message));
            }
            rows.extend(more);
        }
        Ok(rows)
    }
}

fn memory_of(value: &Value) -> usize {
    size_of::<Value>() + if let Value::Text(text) = value { text.len() } else { 0 }
}
