//! Converts table definitions to and from their form in Kafka and relay log messages.

use std::io::{Read as _, Write as _};
use std::sync::Arc;

use binlog_catalog::names::SqlName as _;
use binlog_catalog::{Column, Index, IndexColumn, Table, TableRef, flag};
use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use prost::Message as _;

use crate::files::{TableDetails, conventions};
use crate::messages::message::{self, ColumnInfo, Key};

/// The size limit for a decompressed definition. A real one fits into one TiKV entry, so it is far
/// smaller.
const MAX_DEFINITION_BYTES: u64 = 128 << 20;

/// Describes a table, without rows.
pub(crate) fn encode(table: &TableRef) -> message::Table {
    let mut definition = DeflateEncoder::new(Vec::new(), Compression::default());
    let written = definition.write_all(&TableDetails::from(table).encode_to_vec());
    // Writing to memory does not fail.
    let definition = written.and_then(|()| definition.finish()).unwrap_or_default();
    message::Table { definition: Some(definition.into()), ..encode_plain(table) }
}

/// Like [`encode`], without our extension fields.
pub(crate) fn encode_plain(table: &TableRef) -> message::Table {
    let column_info = |column: &Column| ColumnInfo {
        name: column.name.clone(),
        // The hidden column of a multi-valued index has the type of its elements here.
        mysql_type: if column.ty.array { "json" } else { column.ty.name() }.to_owned(),
        is_primary_key: column.ty.flag & flag::PRI_KEY != 0,
        // The Go implementation cuts off the length of a LONGTEXT in the same way.
        flen: column.ty.flen as i32,
        decimal: column.ty.decimal as i32,
    };
    let key = |index: &Index| Key {
        name: Some(index.name.clone()),
        column_names: index.columns.iter().map(|part| part.name.clone()).collect(),
    };
    message::Table {
        schema_name: Some(table.schema.to_string()),
        table_name: Some(table.table.name.clone()),
        column_info: table.table.columns.iter().map(column_info).collect(),
        mutations: Vec::new(),
        unique_keys: table
            .table
            .indexes
            .iter()
            .filter(|index| index.unique || index.primary)
            .map(key)
            .collect(),
        definition: None,
    }
}

/// Returns the table that `fields` describes. In the Go implementation's messages, it has only
/// columns and unique keys.
pub(crate) fn decode(fields: &message::Table) -> Result<TableRef, String> {
    if let Some(compressed) = &fields.definition {
        let mut bytes = Vec::new();
        let read =
            DeflateDecoder::new(&compressed[..]).take(MAX_DEFINITION_BYTES).read_to_end(&mut bytes);
        read.map_err(|error| format!("cannot decompress the definition: {error}"))?;
        return TableDetails::decode(&bytes[..]).map_err(|error| error.to_string())?.into_table();
    }
    let columns = fields.column_info.iter().enumerate().map(|(offset, info)| column(offset, info));
    let columns: Vec<Column> = columns.collect::<Result<_, _>>()?;
    let indexes = (1..).zip(&fields.unique_keys).map(|(id, key)| index(id, key, &columns));
    let indexes = indexes.collect::<Result<_, _>>()?;
    let table =
        Table { name: fields.table_name().to_owned(), columns, indexes, ..Table::default() };
    Ok(TableRef { schema: fields.schema_name().into(), table: Arc::new(table) })
}

fn column(offset: usize, info: &ColumnInfo) -> Result<Column, String> {
    let mut column = conventions::column_of_type(offset, &info.name, &info.mysql_type)?;
    column.ty.flen = info.flen.into();
    column.ty.decimal = info.decimal.into();
    if info.is_primary_key {
        column.ty.flag |= flag::PRI_KEY | flag::NOT_NULL;
    }
    Ok(column)
}

fn index(id: i64, key: &Key, columns: &[Column]) -> Result<Index, String> {
    let part =
        |name: &String| match columns.iter().position(|column| column.name.is_same_name(name)) {
            Some(offset) => Ok(IndexColumn { name: name.clone(), offset, prefix: None }),
            None => Err(format!("key {} has the unknown column {name}", key.name())),
        };
    Ok(Index {
        id,
        name: key.name().to_owned(),
        columns: key.column_names.iter().map(part).collect::<Result<_, _>>()?,
        unique: true,
        primary: key.name() == "PRIMARY",
        public: true,
        invisible: false,
        comment: String::new(),
    })
}
