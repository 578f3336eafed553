//! The columns that a comparison reads, and how it compares and shows their values.

use std::borrow::Cow;

use binlog_catalog::{Column, Table, tp};
use binlog_sink::bulk::replicated_columns;
use binlog_sql_client::{DbKind, literal};

use super::canonical::{JsonTypes, comparable, stored_text};
use crate::ranges::RawRow;

const MAX_KEY_CHARS: usize = 200;

/// The key comes first in a row, so a row that has only the key fits the same layout.
pub(super) struct RowLayout {
    /// In a keyless table, these are all replicated columns.
    pub(super) key: Vec<Field>,
    /// The other replicated columns.
    pub(super) values: Vec<Field>,
    /// The stored columns that each side computes by itself.
    pub(super) generated: Vec<Field>,
}

/// A column, and its place in the rows that are read.
pub(super) struct Field {
    pub(super) column: Column,
    index: usize,
    replica: DbKind,
    json_types: JsonTypes,
}

impl RowLayout {
    pub(super) fn new(
        table: &Table,
        replica: DbKind,
        replica_computes: impl Fn(&Column) -> bool,
        json_types: impl Fn(&Column) -> JsonTypes,
    ) -> Self {
        let replicated = replicated_columns(table, replica);
        let key = table.key_columns().unwrap_or_else(|| replicated.clone());
        let values = replicated.iter().filter(|offset| !key.contains(offset));
        let generated = table.columns.iter().filter(|column| {
            column.generated_stored
                && column.is_visible()
                && !replicated.contains(&column.offset)
                && replica_computes(column)
        });
        let mut count = 0;
        let mut next_field = |column: &Column| {
            let json_types = json_types(column);
            let field = Field { column: column.clone(), index: count, replica, json_types };
            count += 1;
            field
        };
        RowLayout {
            key: key.iter().map(|offset| next_field(&table.columns[*offset])).collect(),
            values: values.map(|offset| next_field(&table.columns[*offset])).collect(),
            generated: generated.map(next_field).collect(),
        }
    }

    pub(super) fn columns(&self) -> impl Iterator<Item = &Column> {
        self.key.iter().chain(&self.values).chain(&self.generated).map(|field| &field.column)
    }

    pub(super) fn offsets(&self) -> Vec<usize> {
        self.columns().map(|column| column.offset).collect()
    }

    /// The offsets of the columns whose JSON must be read with its types.
    pub(super) fn typed_json(&self) -> Vec<usize> {
        let fields = self.key.iter().chain(&self.values);
        let typed = fields.filter(|field| field.json_types != JsonTypes::Ignored);
        typed.map(|field| field.column.offset).collect()
    }

    /// Returns bytes that are equal for two rows exactly if their keys are.
    pub(super) fn key_bytes(&self, row: &RawRow) -> Vec<u8> {
        let mut bytes = Vec::new();
        for field in &self.key {
            field.push(row, &mut bytes);
        }
        bytes
    }

    /// Formats a row's key for the report.
    pub(super) fn key_text(&self, row: &RawRow) -> String {
        let part = |field: &Field| format!("{} = {}", field.column.name, field.shown(row));
        let parts: Vec<String> = self.key.iter().map(part).collect();
        parts.join(", ").chars().take(MAX_KEY_CHARS).collect()
    }
}

impl Field {
    pub(super) fn is_equal(&self, one: &RawRow, other: &RawRow) -> bool {
        let text = |row| stored_text(row, self.index, &self.column, self.replica);
        text(one) == text(other) && one.typed_json(self.index) == other.typed_json(self.index)
            || self.normal_form(one) == self.normal_form(other)
    }

    /// Appends the value's length and its normal form.
    pub(super) fn push(&self, row: &RawRow, out: &mut Vec<u8>) {
        let value = self.normal_form(row);
        out.extend(value.as_ref().map_or(u32::MAX, |value| value.len() as u32).to_le_bytes());
        out.extend_from_slice(&value.unwrap_or_default());
    }

    fn normal_form<'a>(&self, row: &'a RawRow) -> Option<Cow<'a, [u8]>> {
        comparable(row, self.index, &self.column, self.replica, self.json_types)
    }

    fn shown(&self, row: &RawRow) -> String {
        if binlog_types::hides_values() {
            return "?".to_owned();
        }
        // Members are shown by their names, which is how SQLite stores them.
        let json_types = match self.json_types {
            JsonTypes::Ignored => JsonTypes::Ignored,
            JsonTypes::Numbers | JsonTypes::NumbersAndTimes => JsonTypes::Numbers,
        };
        let Some(value) = comparable(row, self.index, &self.column, DbKind::Sqlite, json_types)
        else {
            return "NULL".to_owned();
        };
        let ty = &self.column.ty;
        if ty.is_bytes() || ty.tp == tp::BIT {
            literal::hex(&value)
        } else if ty.is_integer() {
            value.escape_ascii().to_string()
        } else {
            format!("'{}'", String::from_utf8_lossy(&value).escape_debug())
        }
    }
}
