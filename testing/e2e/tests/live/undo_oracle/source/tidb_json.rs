//! Gives a table of the model the form that it has in TiDB's schema.

use anyhow::Result;
use binlog_catalog::meta::table_json;
use binlog_catalog::{ColumnType, Table, TableBuilder, flag, tp};
use binlog_types::{SchemaVersion, TableId};
use serde_json::{Value, json};

use crate::undo_oracle::model::{Column, Definition, Kind};

/// TiDB's flag of a NOT NULL column without a DEFAULT.
const NO_DEFAULT: u64 = 4096;

/// The table after the DDL `sql`. `old` is the table before it.
pub(super) fn table_after(
    sql: &str,
    name: &str,
    definition: &Definition,
    version: SchemaVersion,
    old: Option<&Table>,
) -> Result<Table> {
    let first_new_id = version.0 * 100;
    let id = old.map_or(TableId(first_new_id), |old| old.id);
    let mut table = build(TableBuilder::new(id, name, version), definition);
    let mut old_json = Value::Null;
    if let Some(old) = old {
        old_json = serde_json::from_slice(&old.json)?;
        follow_columns(&mut table, old, definition, first_new_id);
    }
    let mut json: Value = serde_json::from_slice(&table_json(&table))?;
    if !definition.partitions.is_empty() {
        json["partition"] = partitions(sql, definition, &old_json["partition"], first_new_id);
    }
    Ok(Table { json: json.to_string().into(), ..table })
}

fn build(mut builder: TableBuilder, definition: &Definition) -> Table {
    for column in &definition.columns {
        builder = builder.column(&column.name, column_type(column));
        if let Some(default) = &column.default {
            builder = builder.default_value(default.as_str());
        }
    }
    for index in &definition.indexes {
        let name = |column: &usize| definition.columns[*column].name.as_str();
        let names: Vec<&str> = index.columns.iter().map(name).collect();
        builder = if index.is_primary {
            builder.primary_key(&names)
        } else {
            builder.unique(names[0], &names)
        };
    }
    let mut table = builder.build();
    table.pk_is_handle &= definition.is_clustered;
    table.is_common_handle &= definition.is_clustered;
    for (id, (index, own)) in (1..).zip(table.indexes.iter_mut().zip(&definition.indexes)) {
        index.id = id;
        index.columns[0].prefix = own.prefix.map(|length| length as u32);
    }
    table
}

fn column_type(column: &Column) -> ColumnType {
    let mut ty = match column.kind {
        Kind::Integer { bits: 16 } => ColumnType { tp: tp::SHORT, flen: 6, ..ColumnType::int() },
        Kind::Integer { bits: 32 } => ColumnType::int(),
        Kind::Integer { .. } => ColumnType::bigint(),
        Kind::Decimal { digits } => ColumnType::decimal(digits as u8, 2),
        Kind::Char { length } => ColumnType::char(length as u32),
        Kind::Varchar { length } => ColumnType::varchar(length as u32),
        Kind::Varbinary { length } => ColumnType::varbinary(length as u32),
        Kind::Enum { ref members } => ColumnType::enumeration(members),
    };
    if ty.is_text() {
        ty.collate.clone_from(&column.collation);
    }
    if !column.is_nullable {
        ty.flag |= flag::NOT_NULL | if column.default.is_none() { NO_DEFAULT } else { 0 };
    }
    ty
}

/// A column gets a new id if it is new, or narrower, so that TiDB has rewritten its values.
fn follow_columns(table: &mut Table, old: &Table, definition: &Definition, new_id: i64) {
    for (column, own) in table.columns.iter_mut().zip(&definition.columns) {
        let Some(old) = old.column(&column.name) else {
            column.id = new_id;
            column.origin_default = own.initial_value().map(String::into_bytes);
            continue;
        };
        let is_narrower =
            column.ty.flen < old.ty.flen || column.ty.elems.len() < old.ty.elems.len();
        column.id = if is_narrower { new_id } else { old.id };
        column.origin_default.clone_from(&old.origin_default);
    }
}

/// A partition gets a new id if it is new, or truncated.
fn partitions(sql: &str, definition: &Definition, old: &Value, first_new_id: i64) -> Value {
    let mut list = Vec::new();
    for (new_id, partition) in (first_new_id + 1..).zip(&definition.partitions) {
        let name = &partition.name;
        let is_truncated = sql.ends_with(&format!("TRUNCATE PARTITION {name}"));
        let mut old_list = old["definitions"].as_array().into_iter().flatten();
        let kept = old_list.find(|old| old["name"]["O"] == *name && !is_truncated);
        list.push(json!({
            "id": kept.map_or(json!(new_id), |old| old["id"].clone()),
            "name": { "O": name, "L": name },
            "less_than": [partition.less_than.to_string()],
        }));
    }
    let expression = format!("`{}`", definition.columns[0].name);
    json!({ "type": 1, "expr": expression, "enable": true, "num": list.len(), "definitions": list })
}
