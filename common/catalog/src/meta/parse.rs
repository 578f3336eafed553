//! Parses databases and tables from TiDB's JSON.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_types::{SchemaVersion, TableId};
use bytes::Bytes;
use serde_json::Value;

use super::json_keys::lower_keys;
use super::json_types::{ColumnInfo, DbInfo, IndexInfo, PUBLIC, TableInfo};
use super::keys::is_object_key;
use crate::{Column, ColumnType, Database, Error, Index, IndexColumn, Table, TableKind, flag};

fn json_error(what: &str) -> impl Fn(serde_json::Error) -> Error + '_ {
    move |source| Error::Json { what: what.to_owned(), source }
}

/// Serializes JSON canonically, with sorted keys and no whitespace, so that equal contents give
/// equal bytes.
pub(super) fn canonical_json(value: &Value) -> Bytes {
    value.to_string().into()
}

fn parse_json(json: &[u8], what: &str) -> Result<Value, Error> {
    serde_json::from_slice(json).map_err(json_error(what))
}

/// Makes a schema object from a database's JSON, which TiDB calls DBInfo.
///
/// # Errors
/// When the JSON is not a DBInfo.
pub fn database_object(json: &[u8], version: SchemaVersion) -> Result<SchemaObject, Error> {
    let value = parse_json(json, "DBInfo")?;
    let id = parse_database(json, version)?.id;
    Ok(SchemaObject {
        kind: ObjectKind::Database as i32,
        id,
        schema_version: version.0,
        json: canonical_json(&value),
        ..SchemaObject::default()
    })
}

/// Makes a schema object from a table's key in TiKV and its JSON, which TiDB calls TableInfo.
/// Returns `None` if the key does not belong to a table.
///
/// # Errors
/// When the value is not a TableInfo.
pub fn table_object(
    key: &[u8],
    database_id: i64,
    json: &[u8],
    version: SchemaVersion,
) -> Result<Option<SchemaObject>, Error> {
    if !is_object_key(key) {
        return Ok(None);
    }
    table_object_of(database_id, json, version).map(Some)
}

pub(super) fn table_object_of(
    database_id: i64,
    json: &[u8],
    version: SchemaVersion,
) -> Result<SchemaObject, Error> {
    let value = parse_json(json, "TableInfo")?;
    let id = parse_table(&Bytes::copy_from_slice(json), version)?.id.0;
    let finished_ts = value.get("update_timestamp").and_then(Value::as_u64).unwrap_or(0);
    Ok(SchemaObject {
        kind: ObjectKind::Table as i32,
        id,
        schema_version: version.0,
        dropped: false,
        parent_id: database_id,
        finished_ts,
        json: canonical_json(&value),
    })
}

/// Parses a DBInfo value.
///
/// # Errors
/// When the JSON is not a DBInfo.
pub fn parse_database(json: &[u8], version: SchemaVersion) -> Result<Database, Error> {
    let info: DbInfo = serde_json::from_slice(&lower_keys(json)).map_err(json_error("DBInfo"))?;
    Ok(Database {
        id: info.id,
        name: info.db_name.0,
        charset: info.charset,
        collate: info.collate,
        version,
    })
}

/// Parses a TableInfo value.
///
/// # Errors
/// When the JSON is not a TableInfo, or an index refers to a missing column.
pub fn parse_table(json: &Bytes, version: SchemaVersion) -> Result<Table, Error> {
    let info: TableInfo =
        serde_json::from_slice(&lower_keys(json)).map_err(json_error("TableInfo"))?;
    let name = info.name.0;
    let mut columns =
        info.cols.unwrap_or_default().into_iter().map(column).collect::<Result<Vec<_>, _>>()?;
    columns.sort_by_key(|c| c.offset);
    if columns.iter().enumerate().any(|(i, c)| c.offset != i) {
        return Err(Error::Schema(format!(
            "table {} ({name}): the column offsets are not 0, 1, 2, …",
            info.id
        )));
    }
    let mut indexes: Vec<Index> =
        info.index_info.unwrap_or_default().into_iter().map(index).collect();
    if info.pk_is_handle {
        indexes.insert(
            0,
            handle_index(&columns).ok_or_else(|| {
                Error::Schema(format!(
                    "table {} ({name}): the handle is the primary key, but no column belongs to \
                     that key",
                    info.id
                ))
            })?,
        );
    }
    if indexes.iter().flat_map(|i| &i.columns).any(|c| c.offset >= columns.len()) {
        return Err(Error::Schema(format!(
            "table {} ({name}): an index refers to a missing column",
            info.id
        )));
    }
    let kind = match (&info.view, &info.sequence) {
        (Some(_), _) => TableKind::View,
        (None, Some(_)) => TableKind::Sequence,
        (None, None) => TableKind::Table,
    };
    Ok(Table {
        id: TableId(info.id),
        name,
        version,
        kind,
        auto_increment: columns.iter().any(|c| c.ty.flag & flag::AUTO_INCREMENT != 0),
        columns,
        indexes,
        pk_is_handle: info.pk_is_handle,
        is_common_handle: info.is_common_handle,
        charset: info.charset,
        collate: info.collate,
        comment: info.comment,
        partitioned: info.partition.is_some_and(|p| p.enable),
        foreign_keys: info
            .fk_info
            .unwrap_or_default()
            .into_iter()
            .map(|key| key.fk_name.0)
            .collect(),
        checks: info
            .constraint_info
            .unwrap_or_default()
            .into_iter()
            .map(|c| c.constraint_name.0)
            .collect(),
        temporary: info.temp_table_type != 0,
        json: json.clone(),
    })
}

/// Synthesizes the primary index of a table whose integer key is the row handle. TiDB stores no
/// such index.
fn handle_index(columns: &[Column]) -> Option<Index> {
    let key = columns.iter().find(|c| c.ty.flag & flag::PRI_KEY != 0)?;
    Some(Index {
        id: 0,
        name: "PRIMARY".into(),
        columns: vec![IndexColumn { name: key.name.clone(), offset: key.offset, prefix: None }],
        unique: true,
        primary: true,
        public: true,
        invisible: false,
        comment: String::new(),
    })
}

fn column(info: ColumnInfo) -> Result<Column, Error> {
    let default = default_bytes(&info.name.0, &info.default, info.default_bit.as_deref())?;
    let origin_default =
        default_bytes(&info.name.0, &info.origin_default, info.origin_default_bit.as_deref())?;
    Ok(Column {
        id: info.id,
        name: info.name.0,
        offset: info.offset,
        ty: ColumnType {
            tp: info.ty.tp,
            flag: info.ty.flag,
            flen: info.ty.flen,
            decimal: info.ty.decimal,
            charset: info.ty.charset,
            collate: info.ty.collate,
            elems: info.ty.elems.unwrap_or_default(),
            array: info.ty.array,
        },
        public: info.state == PUBLIC,
        hidden: info.hidden,
        generated_expr: info.generated_expr_string,
        generated_stored: info.generated_stored,
        default,
        default_is_expr: info.default_is_expr,
        origin_default,
        comment: info.comment,
    })
}

/// The default value as bytes. Defaults of BIT columns are not text, so TiDB stores them in a
/// separate field, in base64.
fn default_bytes(column: &str, value: &Value, bit: Option<&str>) -> Result<Option<Vec<u8>>, Error> {
    if let Some(bit) = bit {
        let bytes = STANDARD.decode(bit);
        return bytes.map(Some).map_err(|e| {
            Error::Schema(format!("column {column}: the default value is not base64: {e}"))
        });
    }
    Ok(match value {
        Value::Null => None,
        Value::String(text) => Some(text.clone().into_bytes()),
        Value::Bool(v) => Some(if *v { b"1".to_vec() } else { b"0".to_vec() }),
        other => Some(other.to_string().into_bytes()),
    })
}

fn index(info: IndexInfo) -> Index {
    let columns = info.idx_cols.unwrap_or_default().into_iter().map(|part| IndexColumn {
        name: part.name.0,
        offset: part.offset,
        prefix: u32::try_from(part.length).ok(),
    });
    Index {
        id: info.id,
        name: info.idx_name.0,
        columns: columns.collect(),
        unique: info.is_unique && info.condition_expr_string.is_empty(),
        primary: info.is_primary,
        public: info.state == PUBLIC,
        invisible: info.is_invisible,
        comment: info.comment,
    }
}

/// The IDs of a table's indexes that are unique only among the rows that meet a condition.
/// [`Index::unique`] is false for them, because they identify no row.
pub fn partial_unique_indexes(json: &[u8]) -> Vec<i64> {
    let info: Option<TableInfo> = serde_json::from_slice(&lower_keys(json)).ok();
    let indexes = info.and_then(|info| info.index_info).unwrap_or_default();
    indexes
        .iter()
        .filter(|i| i.is_unique && !i.condition_expr_string.is_empty())
        .map(|i| i.id)
        .collect()
}

/// The IDs of a table's partitions; empty if it is not partitioned.
pub fn partition_ids(json: &[u8]) -> Vec<i64> {
    let info: Option<TableInfo> = serde_json::from_slice(&lower_keys(json)).ok();
    let definitions =
        info.and_then(|i| i.partition).filter(|p| p.enable).and_then(|p| p.definitions);
    definitions.unwrap_or_default().iter().map(|d| d.id).collect()
}
