//! Encodes rows and transactions as TiDB does in binlogs. Used by tests and by programs that
//! simulate TiDB.

use binlog_proto::binlog::{MutationType, PrewriteValue, TableMutation};
use binlog_types::{SchemaVersion, TableId};
use bytes::Bytes;
use prost::Message;

use crate::codec::{CodecError, Datum};
use crate::row::{NO_COLUMNS, ROW_ID, datum_of};
use crate::{Column, Error, Row, Table, Value, tp};

/// A row change, encoded for a `TableMutation`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// Made by [`insert_row`].
    Insert(Bytes),
    /// Made by [`update_row`].
    Update(Bytes),
    /// Made by [`delete_row`].
    Delete(Bytes),
}

/// Encodes an inserted row. `row_id` is TiDB's hidden row ID. It is ignored if the table has a
/// clustered primary key.
///
/// # Errors
/// When the number of values differs from the number of columns, a NOT NULL column has no value, or
/// a value does not fit its column.
pub fn insert_row(table: &Table, row_id: i64, row: &Row) -> Result<Mutation, Error> {
    let mut out = Vec::with_capacity(64);
    let restorable = write_handle(table, row_id, row, &mut out)?;
    let mut columns = RowWriter::new(&mut out);
    for (offset, (column, value)) in columns_with_values(table, row)?.enumerate() {
        if restorable.contains(&offset) || is_virtual(column) {
            continue;
        }
        let value = checked_value(column, value)?;
        if *value == Value::Null && column.default.is_none() && column.origin_default.is_none() {
            continue;
        }
        columns.put(column, value)?;
    }
    columns.end();
    Ok(Mutation::Insert(out.into()))
}

/// Encodes an updated row, with the old and new values of all columns.
///
/// # Errors
/// As [`insert_row`].
pub fn update_row(
    table: &Table,
    row_id: i64,
    before: &Row,
    after: &Row,
) -> Result<Mutation, Error> {
    let mut out = Vec::with_capacity(128);
    for row in [before, after] {
        let mut columns = RowWriter::new(&mut out);
        for (column, value) in columns_with_values(table, row)? {
            if !is_virtual(column) {
                columns.put(column, checked_value(column, value)?)?;
            }
        }
        columns.put_row_id(table, row_id);
        columns.end();
    }
    Ok(Mutation::Update(out.into()))
}

/// Encodes a deleted row. Columns without a value are omitted.
///
/// # Errors
/// As [`insert_row`].
pub fn delete_row(table: &Table, row_id: i64, row: &Row) -> Result<Mutation, Error> {
    let mut out = Vec::with_capacity(64);
    let mut columns = RowWriter::new(&mut out);
    for (column, value) in columns_with_values(table, row)? {
        if column.public
            && let Some(value) = value
        {
            columns.put(column, value)?;
        }
    }
    columns.put_row_id(table, row_id);
    columns.end();
    Ok(Mutation::Delete(out.into()))
}

/// Encodes the `PrewriteValue` of a transaction. Keeps the order of the tables, and of the changes
/// within a table.
pub fn prewrite_value(version: SchemaVersion, tables: Vec<(TableId, Vec<Mutation>)>) -> Bytes {
    let mutations = tables.into_iter().map(|(table, mutations)| {
        let mut out = TableMutation { table_id: table.0, ..TableMutation::default() };
        for mutation in mutations {
            let (kind, rows, row) = match mutation {
                Mutation::Insert(row) => (MutationType::Insert, &mut out.inserted_rows, row),
                Mutation::Update(row) => (MutationType::Update, &mut out.updated_rows, row),
                Mutation::Delete(row) => (MutationType::DeleteRow, &mut out.deleted_rows, row),
            };
            rows.push(row);
            out.sequence.push(kind as i32);
        }
        out
    });
    PrewriteValue { schema_version: version.0, mutations: mutations.collect() }
        .encode_to_vec()
        .into()
}

/// Writes a row as `(column id, value)` pairs. If there are none, the row is the single byte
/// [`NO_COLUMNS`].
struct RowWriter<'a> {
    out: &'a mut Vec<u8>,
    has_columns: bool,
}

impl<'a> RowWriter<'a> {
    fn new(out: &'a mut Vec<u8>) -> Self {
        RowWriter { out, has_columns: false }
    }

    fn put(&mut self, column: &Column, value: &Value) -> Result<(), Error> {
        let datum = datum_of(value, &column.ty).map_err(column_error(column))?;
        self.has_columns = true;
        Datum::Int(column.id).encode(self.out);
        datum.encode(self.out);
        Ok(())
    }

    fn put_row_id(&mut self, table: &Table, row_id: i64) {
        if !table.pk_is_handle && !table.is_common_handle {
            self.has_columns = true;
            Datum::Int(ROW_ID).encode(self.out);
            Datum::Int(row_id).encode(self.out);
        }
    }

    fn end(self) {
        if !self.has_columns {
            self.out.push(NO_COLUMNS);
        }
    }
}

fn column_error(column: &Column) -> impl Fn(CodecError) -> Error + '_ {
    |source| Error::Column { column: column.name.clone(), source }
}

fn is_virtual(column: &Column) -> bool {
    column.is_generated() && !column.generated_stored
}

fn columns_with_values<'a>(
    table: &'a Table,
    row: &'a Row,
) -> Result<impl Iterator<Item = (&'a Column, Option<&'a Value>)>, Error> {
    if row.len() != table.columns.len() {
        return Err(Error::row(format!(
            "got {} values for the {} columns of table {}",
            row.len(),
            table.columns.len(),
            table.name
        )));
    }
    Ok(table.columns.iter().zip(row.iter().map(Option::as_ref)))
}

fn checked_value<'a>(column: &Column, value: Option<&'a Value>) -> Result<&'a Value, Error> {
    match value.unwrap_or(&Value::Null) {
        Value::Null if column.ty.is_not_null() => {
            Err(Error::row(format!("column {} is NOT NULL and has no value", column.name)))
        }
        value => Ok(value),
    }
}

/// Writes the row's handle (its key in TiKV). Returns the offsets of the columns that can be
/// restored from the handle. The encoded row omits these columns.
fn write_handle(
    table: &Table,
    row_id: i64,
    row: &Row,
    out: &mut Vec<u8>,
) -> Result<Vec<usize>, Error> {
    let is_clustered = table.pk_is_handle || table.is_common_handle;
    let primary = if is_clustered { table.primary_key() } else { None };
    let Some(primary) = primary else {
        Datum::Int(row_id).encode(out);
        return Ok(Vec::new());
    };
    let mut restorable = Vec::new();
    for part in &primary.columns {
        let column = table
            .columns
            .get(part.offset)
            .ok_or_else(|| Error::row("the primary key refers to a missing column"))?;
        let value = checked_value(column, row.get(part.offset).and_then(Option::as_ref))?;
        let datum = match (datum_of(value, &column.ty).map_err(column_error(column))?, part.prefix)
        {
            (Datum::UInt(v), _) if table.pk_is_handle => Datum::Int(v as i64),
            (Datum::Bytes(bytes), prefix) => Datum::Bytes(bytes_in_key(&bytes, column, prefix)),
            (datum, _) => datum,
        };
        datum.encode(out);
        // For VARCHAR, and for collations other than the binary ones, the handle may hold a sort
        // key instead of the value. The row then needs the value, too.
        let is_varchar = matches!(column.ty.tp, tp::VARCHAR | tp::VAR_STRING);
        let sort_key = column.ty.is_text() && (is_varchar || !column.ty.collate.ends_with("_bin"));
        if part.prefix.is_none() && !sort_key {
            restorable.push(part.offset);
        }
    }
    Ok(restorable)
}

fn bytes_in_key(bytes: &Bytes, column: &Column, prefix: Option<u32>) -> Bytes {
    let prefix = prefix.map_or(usize::MAX, |p| p as usize);
    if !column.ty.is_text() {
        return bytes.slice(..bytes.len().min(prefix));
    }
    // A UTF-8 character starts at each byte that is not a continuation byte.
    let mut starts = bytes.iter().enumerate().filter(|(_, b)| **b & 0xc0 != 0x80).map(|(i, _)| i);
    let end = starts.nth(prefix).unwrap_or(bytes.len());
    let used = bytes.get(..end).unwrap_or(bytes);
    let trimmed = used.iter().rposition(|b| *b != b' ').map_or(0, |i| i + 1);
    bytes.slice(..trimmed)
}
