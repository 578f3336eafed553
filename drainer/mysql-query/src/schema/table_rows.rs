//! The rows of `information_schema` that describe a table, its columns and its indexes.
//!
//! Values are computed per column, so a query pays only for the columns it refers to. Properties
//! that the binlog's tables do not have, such as partitions and foreign keys, are NULL.

use std::collections::HashMap;

use binlog_catalog::{Column, Index};
use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::column_default::{default_text, expression_text, extra};
use super::column_type::{
    fraction_digits, max_bytes, max_characters, precision, scale, text_collation, type_text,
};
use super::keys::column_key;
use super::system::INFORMATION_SCHEMA;
use super::tables::Entry;
use crate::charset::Collation;
use crate::result::Value;

/// The size of a table, as TiDB estimates it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Estimate {
    /// The number of rows.
    pub rows: u64,
    /// The size of all rows.
    pub data_bytes: u64,
    /// The size of all indexes.
    pub index_bytes: u64,
}

/// Size estimates by TiDB table ID. A table whose size is unknown has no entry.
pub type Estimates = HashMap<i64, Estimate>;

/// A table of unknown size counts as large, because Debezium reads a small one into memory.
const UNKNOWN_SIZE: Estimate = Estimate { rows: 1_000_000, data_bytes: 0, index_bytes: 0 };
/// The columns that show an [`Estimate`].
pub(super) const ESTIMATED: [&str; 4] =
    ["TABLE_ROWS", "AVG_ROW_LENGTH", "DATA_LENGTH", "INDEX_LENGTH"];

/// The tables of `information_schema` whose rows each belong to one table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum View {
    Tables,
    Partitions,
    Columns,
    Statistics,
    KeyColumnUsage,
    TableConstraints,
}

impl View {
    pub(super) fn named(name: &str) -> Option<Self> {
        Some(match name.to_ascii_uppercase().as_str() {
            "TABLES" => View::Tables,
            "PARTITIONS" => View::Partitions,
            "COLUMNS" => View::Columns,
            "STATISTICS" => View::Statistics,
            "KEY_COLUMN_USAGE" => View::KeyColumnUsage,
            "TABLE_CONSTRAINTS" => View::TableConstraints,
            _ => return None,
        })
    }
}

/// Describes one table.
pub(super) struct TableRows<'a> {
    pub(super) entry: &'a Entry,
    pub(super) estimates: &'a Estimates,
    pub(super) zone: &'a TimeZone,
}

impl TableRows<'_> {
    /// Returns the table's rows in `view`, with the columns `names`.
    pub(super) fn rows(&self, view: View, names: &[&str]) -> Vec<Vec<Value>> {
        let row = |value: &dyn Fn(&str) -> Value| names.iter().map(|name| value(name)).collect();
        let indexes = || {
            let all = self.entry.stored().indexes.iter();
            all.filter(|index| index.unique || view == View::Statistics)
        };
        match view {
            View::Tables | View::Partitions => vec![row(&|name| self.table_value(name))],
            View::Columns => {
                let columns = self.entry.stored().columns.iter();
                columns.map(|column| row(&|name| self.column_value(column, name))).collect()
            }
            View::TableConstraints => {
                indexes().map(|index| row(&|name| self.index_value(index, name))).collect()
            }
            View::Statistics | View::KeyColumnUsage => indexes()
                .flat_map(|index| (0..index.columns.len()).map(move |position| (index, position)))
                .map(|(index, position)| row(&|name| self.index_part_value(index, position, name)))
                .collect(),
        }
    }

    fn table_value(&self, name: &str) -> Value {
        let Entry { database, table, definer, .. } = self.entry;
        let is_view = database == INFORMATION_SCHEMA;
        let size = || match definer {
            Some(_) => self.estimates.get(&table.id.0).copied().unwrap_or(UNKNOWN_SIZE),
            None => Estimate::default(),
        };
        match name {
            "TABLE_CATALOG" | "CONSTRAINT_CATALOG" => "def".into(),
            "TABLE_SCHEMA" | "CONSTRAINT_SCHEMA" | "INDEX_SCHEMA" => database.into(),
            "TABLE_NAME" => Value::from(&table.name),
            "TABLE_TYPE" => if is_view { "SYSTEM VIEW" } else { "BASE TABLE" }.into(),
            "ENGINE" | "ROW_FORMAT" | "TABLE_COLLATION" if is_view => Value::Null,
            "ENGINE" => if definer.is_some() { "InnoDB" } else { "PERFORMANCE_SCHEMA" }.into(),
            "VERSION" => 10.into(),
            "ROW_FORMAT" => "Dynamic".into(),
            "TABLE_ROWS" => size().rows.into(),
            "AVG_ROW_LENGTH" => size().data_bytes.checked_div(size().rows).unwrap_or(0).into(),
            "DATA_LENGTH" => size().data_bytes.into(),
            "INDEX_LENGTH" => size().index_bytes.into(),
            "MAX_DATA_LENGTH" | "DATA_FREE" => 0_u64.into(),
            "CREATE_TIME" => {
                let millis = definer.as_ref().and_then(|definer| definer.defined_at(table));
                let time = Timestamp::from_millisecond(millis.unwrap_or(0).cast_signed());
                let time = self.zone.to_datetime(time.unwrap_or(Timestamp::UNIX_EPOCH));
                time.strftime("%F %T").to_string().into()
            }
            "TABLE_COLLATION" => {
                let collation = definer.as_ref().map(|definer| definer.collation(table));
                collation.unwrap_or(Collation::DEFAULT).name.into()
            }
            "CREATE_OPTIONS" | "PARTITION_COMMENT" | "NODEGROUP" => "".into(),
            "TABLE_COMMENT" => Value::from(&table.comment),
            _ => Value::Null,
        }
    }

    fn column_value(&self, column: &Column, name: &str) -> Value {
        let ty = &column.ty;
        match name {
            "COLUMN_NAME" => Value::from(&column.name),
            "ORDINAL_POSITION" => (column.offset + 1).into(),
            "COLUMN_DEFAULT" => default_text(column).into(),
            "IS_NULLABLE" => if ty.is_not_null() { "NO" } else { "YES" }.into(),
            "DATA_TYPE" => ty.name().into(),
            "CHARACTER_MAXIMUM_LENGTH" => max_characters(ty).into(),
            "CHARACTER_OCTET_LENGTH" => max_bytes(ty).into(),
            "NUMERIC_PRECISION" => precision(ty).into(),
            "NUMERIC_SCALE" => scale(ty).map(u32::from).into(),
            "DATETIME_PRECISION" => fraction_digits(ty).map(u32::from).into(),
            "CHARACTER_SET_NAME" => text_collation(ty).map(|own| own.charset.name()).into(),
            "COLLATION_NAME" => text_collation(ty).map(|own| own.name).into(),
            "COLUMN_TYPE" => type_text(ty).into(),
            "COLUMN_KEY" => column_key(self.entry.stored(), column).into(),
            "EXTRA" => extra(column).into(),
            "PRIVILEGES" => "select".into(),
            "COLUMN_COMMENT" => Value::from(&column.comment),
            "GENERATION_EXPRESSION" => expression_text(&column.generated_expr).into(),
            _ => self.table_value(name),
        }
    }

    fn index_value(&self, index: &Index, name: &str) -> Value {
        match name {
            "INDEX_NAME" | "CONSTRAINT_NAME" if index.primary => "PRIMARY".into(),
            "INDEX_NAME" | "CONSTRAINT_NAME" => Value::from(&index.name),
            "CONSTRAINT_TYPE" => if index.primary { "PRIMARY KEY" } else { "UNIQUE" }.into(),
            "NON_UNIQUE" => (!index.unique).into(),
            "INDEX_TYPE" => "BTREE".into(),
            "COMMENT" => "".into(),
            "INDEX_COMMENT" => Value::from(&index.comment),
            "IS_VISIBLE" => if index.invisible { "NO" } else { "YES" }.into(),
            "ENFORCED" => "YES".into(),
            _ => self.table_value(name),
        }
    }

    fn index_part_value(&self, index: &Index, position: usize, name: &str) -> Value {
        let part = &index.columns[position];
        let column = &self.entry.stored().columns[part.offset];
        match name {
            "SEQ_IN_INDEX" | "ORDINAL_POSITION" => (position + 1).into(),
            "COLUMN_NAME" => Value::from(&column.name),
            "COLLATION" => "A".into(),
            "SUB_PART" => part.prefix.into(),
            "NULLABLE" => if column.ty.is_not_null() { "" } else { "YES" }.into(),
            _ => self.index_value(index, name),
        }
    }
}
