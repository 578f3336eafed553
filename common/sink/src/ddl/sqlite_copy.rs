//! Describes how to copy the rows of a SQLite table into the table that replaces it.

use binlog_catalog::{Column, Value};
use binlog_types::Zone;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TableCopy {
    /// Quoted name of the old table.
    pub(crate) old_table: String,
    /// The lowercase names of the source's columns before the DDL.
    pub(crate) old_columns: Vec<String>,
    /// What follows the old table's name in CREATE TABLE, if nobody else has changed the table.
    pub(crate) old_definition: String,
    /// Quoted name of the new table.
    pub(crate) new_table: String,
    /// The columns of the new table, and how to get their values.
    pub(crate) columns: Vec<(Column, ValueSource)>,
    /// An alias of SQLite's row ID. `None`: the table's columns shadow all aliases.
    pub(crate) row_id: Option<&'static str>,
    /// Time zone in which to convert TIMESTAMPs to other types. `None`: UTC.
    pub(crate) time_zone: Option<Zone>,
}

/// How to get the values of a new column.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ValueSource {
    /// From the old column with this quoted `name`. If the column becomes NOT NULL, `for_null`
    /// replaces its NULLs.
    Column { name: String, for_null: Option<Value> },
    /// From the column `old` with this quoted `name`. The values must be converted to a new type.
    ConvertedColumn { name: String, old: Box<Column> },
    /// The same value for all rows.
    Constant(Value),
}

impl TableCopy {
    /// Whether the sink must convert values. Otherwise, one statement can copy all rows.
    pub(crate) fn converts_values(&self) -> bool {
        self.columns.iter().any(|(_, source)| matches!(source, ValueSource::ConvertedColumn { .. }))
    }
}
