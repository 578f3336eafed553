//! Converts rows from TiKV's storage format to the binlog format, for capture mode and for the
//! pump's saved copies.
//!
//! A stored row omits the columns that are in its key, most NULLs, and the columns that were added
//! after it was written. The conversion fills in all of them.

use bytes::Bytes;

use super::cast::cast;
use super::decode::next_id;
use super::format2::{self, put_datum};
use super::image::Image;
use super::text::{value_of_text, zero_value};
use super::{NO_COLUMNS, ROW_ID, datum_of, value_of};
use crate::codec::{CodecError, Datum, Reader};
use crate::column_pairs::new_column_ids;
use crate::encode::Mutation;
use crate::{Column, Error, Table, Value};

/// Converts the stored rows of one version of a table.
#[derive(Debug)]
pub struct RowConverter {
    /// Sorted by ID.
    columns: Vec<StoredColumn>,
    /// For each column of a clustered key: its position in `columns`. `None` if the key has only a
    /// prefix of it.
    key_columns: Vec<Option<usize>>,
    is_common_handle: bool,
}

#[derive(Debug)]
struct StoredColumn {
    column: Column,
    /// The ID as a datum, which precedes the value in a binlog.
    encoded_id: Vec<u8>,
    /// The value to use for rows that omit the column, if known.
    absent: Option<Datum>,
    /// The position of the new column, if a running MODIFY COLUMN has replaced this column.
    replacement: Option<usize>,
    /// Whether a change of the value can change an entry of a unique index.
    affects_unique_index: bool,
}

/// A row change, encoded for a binlog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConvertedRow {
    /// The change.
    pub mutation: Mutation,
    /// If the change updates a unique key: the same change as a delete followed by an insert.
    pub split: Option<[Mutation; 2]>,
}

/// Reusable scratch space for row conversion, which avoids allocating for each row.
#[derive(Debug, Default)]
pub struct RowBuffer {
    handle: Vec<Datum>,
    /// [`ROW_ID`] as a datum, and then the datums of the handle.
    row_id: Vec<u8>,
    /// Where the handle begins in `row_id`.
    handle_start: usize,
    /// The images have a datum for each of [`RowConverter::columns`].
    old: Image,
    new: Image,
}

/// The kind of a row change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names say it")]
pub enum RowKind {
    Delete,
    Update,
    Insert,
}

/// A converted change in a [`RowBuffer`].
#[derive(Debug)]
pub struct BufferedRow<'a> {
    /// The kind of the change. An update can also be encoded as a delete and an insert.
    pub kind: RowKind,
    /// Whether this is an update that changes a unique key.
    pub changes_unique_value: bool,
    converter: &'a RowConverter,
    buffer: &'a RowBuffer,
}

impl RowConverter {
    /// Creates a converter for the rows of `table`.
    ///
    /// If a DDL is changing the table, `before_ddl` is its definition before that DDL. Consumers
    /// use that definition until the DDL is done, so converted rows still include the columns that
    /// the DDL has already removed.
    pub fn new(table: &Table, before_ddl: Option<&Table>) -> Self {
        Self::of_columns(table, before_ddl, |_| true)
    }

    pub(super) fn of_columns(
        table: &Table,
        before_ddl: Option<&Table>,
        is_wanted: impl Fn(&Column) -> bool,
    ) -> Self {
        let earlier =
            before_ddl.into_iter().flat_map(|table| &table.columns).filter(|column| column.public);
        // For equal IDs, the sort keeps the earlier definition first.
        let mut all: Vec<&Column> = earlier.chain(&table.columns).collect();
        all.retain(|column| {
            is_wanted(column) && (!column.is_generated() || column.generated_stored)
        });
        all.sort_by_key(|column| column.id);
        all.dedup_by_key(|column| column.id);
        let position =
            |column: &Column| all.binary_search_by_key(&column.id, |column| column.id).ok();
        let unique_indexes = table.indexes.iter().filter(|index| index.unique);
        let unique: Vec<&Column> = unique_indexes
            .flat_map(|index| &index.columns)
            .filter_map(|part| table.columns.get(part.offset))
            .collect();
        let new_ids =
            before_ddl.map(|before| new_column_ids(before, table, None)).unwrap_or_default();
        let columns = all.iter().map(|column| {
            let replaces = |new: &&Column| new_ids.get(&column.id) == Some(&new.id);
            let mut encoded_id = Vec::new();
            Datum::Int(column.id).encode(&mut encoded_id);
            StoredColumn {
                encoded_id,
                absent: absent_datum(column),
                replacement: table.columns.iter().find(replaces).and_then(position),
                // A generated column may depend on any other.
                affects_unique_index: unique
                    .iter()
                    .any(|part| part.id == column.id || part.is_generated()),
                column: (*column).clone(),
            }
        });
        let is_clustered = table.pk_is_handle || table.is_common_handle;
        let key = if is_clustered { table.primary_key() } else { None };
        let key_columns = key.into_iter().flat_map(|key| &key.columns).map(|part| {
            if part.prefix.is_some() {
                return None;
            }
            table.columns.get(part.offset).and_then(position)
        });
        RowConverter {
            columns: columns.collect(),
            key_columns: key_columns.collect(),
            is_common_handle: table.is_common_handle,
        }
    }

    /// Converts a row change. `handle` is the part of the row's key after `_r`.
    ///
    /// Returns `None` if no user-visible value changes, as when a DDL rewrites rows to convert a
    /// column.
    ///
    /// # Errors
    /// When the handle or a row cannot be decoded.
    pub fn convert(
        &self,
        handle: &[u8],
        old: Option<Bytes>,
        new: Option<Bytes>,
    ) -> Result<Option<ConvertedRow>, Error> {
        let mut buffer = RowBuffer::default();
        let row = buffer.convert(self, handle, old.as_deref(), new.as_deref())?;
        Ok(row.map(|row| {
            let split = || [RowKind::Delete, RowKind::Insert].map(|kind| row.mutation(kind));
            ConvertedRow {
                mutation: row.mutation(row.kind),
                split: row.changes_unique_value.then(split),
            }
        }))
    }

    /// Reads one signed integer column from a stored row. Returns `None` if the row has no such
    /// value.
    pub fn integer(&self, handle: &[u8], row: Bytes, column_id: i64) -> Option<i64> {
        let mut buffer = RowBuffer::default();
        buffer.convert(self, handle, None, Some(&row)).ok()?;
        let at = self.columns.iter().position(|stored| stored.column.id == column_id)?;
        match buffer.new.decoded(at)? {
            Datum::Int(number) => Some(number),
            _ => None,
        }
    }

    fn decode_handle(&self, handle: &[u8], datums: &mut Vec<Datum>) -> Result<(), Error> {
        datums.clear();
        if !self.is_common_handle {
            let bytes = handle
                .try_into()
                .map_err(|_| Error::row("the row's key does not end with an integer"))?;
            // With the sign bit inverted, negative numbers sort before positive ones.
            datums.push(Datum::Int((u64::from_be_bytes(bytes) ^ 1 << 63) as i64));
            return Ok(());
        }
        let mut reader = Reader::new(Bytes::copy_from_slice(handle));
        for _ in &self.key_columns {
            datums.push(match Datum::decode(&mut reader)? {
                Datum::Duration(nanos) => Datum::Int(nanos),
                datum => datum,
            });
        }
        Ok(())
    }

    fn read_row(&self, handle: &[Datum], row: &[u8], image: &mut Image) -> Result<(), Error> {
        image.reset(self.columns.len());
        let position =
            |id: i64| self.columns.binary_search_by_key(&id, |stored| stored.column.id).ok();
        if row.first() == Some(&format2::FORMAT_BYTE) {
            format2::for_each_column(row, |id, data| {
                let Some(at) = position(id) else { return Ok(()) };
                let column = &self.columns[at].column;
                let Some(data) = data else {
                    image.set(at, |out| Datum::Null.encode(out));
                    return Ok(());
                };
                let put = image.set(at, |out| put_datum(data, &column.ty, out));
                put.map_err(|source| Error::Column { column: column.name.clone(), source })
            })?;
        } else {
            let mut reader = Reader::new(Bytes::copy_from_slice(row));
            while let Some(id) = next_id(&mut reader)? {
                let datum = Datum::decode(&mut reader)?;
                if let Some(at) = position(id) {
                    image.set(at, |out| datum.encode(out));
                }
            }
        }
        // Fill the key columns from the handle. A value in the row takes precedence, because the
        // handle then holds only a sort key.
        for (at, datum) in self.key_columns.iter().zip(handle) {
            let Some(at) = at.filter(|at| image.get(*at).is_none()) else { continue };
            let is_unsigned = !self.is_common_handle && self.columns[at].column.ty.is_unsigned();
            image.set(at, |out| match datum {
                Datum::Int(number) if is_unsigned => Datum::UInt(*number as u64).encode(out),
                datum => datum.encode(out),
            });
        }
        for (at, stored) in self.columns.iter().enumerate() {
            if image.get(at).is_none() {
                let replaced = self.value_of_replacement(stored, image);
                if let Some(datum) = replaced.as_ref().or(stored.absent.as_ref()) {
                    image.set(at, |out| datum.encode(out));
                }
            }
        }
        Ok(())
    }

    /// Converts the value of the column that has replaced `stored` back to the old type.
    fn value_of_replacement(&self, stored: &StoredColumn, image: &Image) -> Option<Datum> {
        let at = stored.replacement?;
        let new = &self.columns[at].column;
        let value = value_of(image.decoded(at).unwrap_or(Datum::Null), &new.ty);
        let converted = value.and_then(|value| {
            datum_of(&cast(&value, new, &stored.column, None)?, &stored.column.ty)
        });
        let warn = |error: &CodecError| {
            tracing::warn!(column = new.name, %error, "a row was written during MODIFY COLUMN, and \
                its value does not fit the old type; the binlog has the default instead");
        };
        converted.inspect_err(warn).ok()
    }
}

impl RowBuffer {
    /// Like [`RowConverter::convert`], but lets the caller encode the row into its own buffer.
    ///
    /// # Errors
    /// When the handle or a row cannot be decoded.
    pub fn convert<'a>(
        &'a mut self,
        converter: &'a RowConverter,
        handle: &[u8],
        old: Option<&[u8]>,
        new: Option<&[u8]>,
    ) -> Result<Option<BufferedRow<'a>>, Error> {
        converter.decode_handle(handle, &mut self.handle)?;
        self.row_id.clear();
        Datum::Int(ROW_ID).encode(&mut self.row_id);
        self.handle_start = self.row_id.len();
        self.handle.iter().for_each(|datum| datum.encode(&mut self.row_id));
        if let Some(old) = old {
            converter.read_row(&self.handle, old, &mut self.old)?;
        }
        if let Some(new) = new {
            converter.read_row(&self.handle, new, &mut self.new)?;
        }
        let kind = match (old, new) {
            (None, None) => return Ok(None),
            (None, Some(_)) => RowKind::Insert,
            (Some(_), None) => RowKind::Delete,
            (Some(_), Some(_)) => RowKind::Update,
        };
        let mut changes_unique_value = false;
        if kind == RowKind::Update {
            let mut changes_visible_value = false;
            for (at, stored) in converter.columns.iter().enumerate() {
                // Both images of an update must have the same columns.
                match (self.old.get(at), self.new.get(at)) {
                    (old, new) if old == new => continue,
                    (None, Some(new)) => self.old.set(at, |out| out.extend_from_slice(new)),
                    (Some(old), None) => self.new.set(at, |out| out.extend_from_slice(old)),
                    _ => {}
                }
                changes_visible_value |= stored.column.public;
                changes_unique_value |= stored.affects_unique_index;
            }
            if !changes_visible_value {
                return Ok(None);
            }
        }
        Ok(Some(BufferedRow { kind, changes_unique_value, converter, buffer: self }))
    }
}

impl BufferedRow<'_> {
    /// How many bytes [`BufferedRow::encode`] appends.
    pub fn encoded_len(&self, kind: RowKind) -> usize {
        let mut len = 0;
        self.for_each_part(kind, |part| len += part.len());
        len
    }

    /// Appends the row in the binlog format. Only an update may be encoded as a different `kind`.
    pub fn encode(&self, kind: RowKind, out: &mut Vec<u8>) {
        self.for_each_part(kind, |part| out.extend_from_slice(part));
    }

    fn mutation(&self, kind: RowKind) -> Mutation {
        let mut out = Vec::with_capacity(self.encoded_len(kind));
        self.encode(kind, &mut out);
        match kind {
            RowKind::Delete => Mutation::Delete(out.into()),
            RowKind::Update => Mutation::Update(out.into()),
            RowKind::Insert => Mutation::Insert(out.into()),
        }
    }

    fn for_each_part(&self, kind: RowKind, mut each: impl FnMut(&[u8])) {
        debug_assert!(kind == self.kind || self.kind == RowKind::Update);
        let RowBuffer { handle, row_id, handle_start, old, new } = self.buffer;
        let images: &[&Image] = match kind {
            RowKind::Delete => &[old],
            RowKind::Update => &[old, new],
            RowKind::Insert => &[new],
        };
        if kind == RowKind::Insert {
            each(&row_id[*handle_start..]);
            if new.is_empty() {
                each(&[NO_COLUMNS]);
            }
        }
        let has_row_id = self.converter.key_columns.is_empty() && handle.len() == 1;
        for image in images {
            for (at, stored) in self.converter.columns.iter().enumerate() {
                if let Some(datum) = image.get(at) {
                    each(&stored.encoded_id);
                    each(datum);
                }
            }
            if has_row_id && kind != RowKind::Insert {
                each(row_id);
            }
        }
    }
}

/// The value that TiDB reads if a stored row lacks the column.
fn absent_datum(column: &Column) -> Option<Datum> {
    let value = match &column.origin_default {
        Some(text) if column.time_default(text).is_some() => return None,
        Some(text) => value_of_text(column.fitting_default(text), &column.ty).ok()?,
        None if column.ty.is_not_null() => zero_value(&column.ty),
        None => Value::Null,
    };
    datum_of(&value, &column.ty).ok()
}

/// Reads the text or bytes of one column from a stored row. Returns `None` if the row has no such
/// value.
pub(crate) fn stored_bytes(row: &Bytes, column_id: i64) -> Result<Option<Bytes>, Error> {
    let mut found = None;
    if row.first() == Some(&format2::FORMAT_BYTE) {
        format2::for_each_column(row, |id, data| {
            if id == column_id {
                found = data.map(|data| row.slice_ref(data));
            }
            Ok::<(), Error>(())
        })?;
        return Ok(found);
    }
    let mut reader = Reader::new(row.clone());
    while let Some(id) = next_id(&mut reader)? {
        let datum = Datum::decode(&mut reader)?;
        if id == column_id
            && let Datum::Bytes(bytes) = datum
        {
            found = Some(bytes);
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests;
