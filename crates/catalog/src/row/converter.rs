//! Converts rows as TiKV stores them into the rows of a binlog.
//!
//! A stored row lacks the columns that are in its key, most NULLs, and the columns that were added
//! after it was written. The binlog's row gets all of them.

use bytes::Bytes;

use super::cast::cast;
use super::decode::next_id;
use super::format2::{self, datum_of_data};
use super::text::{value_of_text, zero_value};
use super::{NO_COLUMNS, ROW_ID, datum_of, value_of};
use crate::codec::{CodecError, Datum, Reader};
use crate::encode::Mutation;
use crate::{Column, Error, Table, Value};

/// Converts the stored rows of one version of a table.
#[derive(Debug)]
pub struct RowConverter {
    /// Sorted by id.
    columns: Vec<StoredColumn>,
    /// For each column of a clustered key: its position in `columns`. `None` if the key has only a
    /// prefix of it.
    key_columns: Vec<Option<usize>>,
    is_common_handle: bool,
}

#[derive(Debug)]
struct StoredColumn {
    column: Column,
    /// The value in rows that lack the column, if known.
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
    /// If the change is an update of a unique value: the same change as a delete and an insert.
    pub split: Option<[Mutation; 2]>,
}

/// A decoded row, with one value for each of [`RowConverter::columns`].
type Image = Vec<Option<Datum>>;

impl RowConverter {
    /// Creates a converter for the rows of `table`.
    ///
    /// If a DDL is changing the table, `before_ddl` is the table before it. Readers use that
    /// definition until the DDL is done. So rows still get the columns that the DDL has already
    /// removed.
    pub fn new(table: &Table, before_ddl: Option<&Table>) -> Self {
        let earlier =
            before_ddl.into_iter().flat_map(|table| &table.columns).filter(|column| column.public);
        // For equal ids, the sort keeps the earlier definition first.
        let mut all: Vec<&Column> = earlier.chain(&table.columns).collect();
        all.retain(|column| !column.is_generated() || column.generated_stored);
        all.sort_by_key(|column| column.id);
        all.dedup_by_key(|column| column.id);
        let position =
            |column: &Column| all.binary_search_by_key(&column.id, |column| column.id).ok();
        let unique_indexes = table.indexes.iter().filter(|index| index.unique);
        let unique: Vec<&Column> = unique_indexes
            .flat_map(|index| &index.columns)
            .filter_map(|part| table.columns.get(part.offset))
            .collect();
        let columns = all.iter().map(|column| {
            let replaces = |new: &&Column| {
                new.public && new.id != column.id && new.name.eq_ignore_ascii_case(&column.name)
            };
            StoredColumn {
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

    /// Converts the change of a row. `handle` is the part of the row's key after `_r`.
    ///
    /// Returns `None` if nothing changes that users can see. A DDL that converts a column rewrites
    /// rows like this.
    ///
    /// # Errors
    /// When the handle or a row cannot be decoded.
    pub fn convert(
        &self,
        handle: &[u8],
        old: Option<Bytes>,
        new: Option<Bytes>,
    ) -> Result<Option<ConvertedRow>, Error> {
        let handle = self.decode_handle(handle)?;
        let decode = |row: Option<Bytes>| row.map(|row| self.decode_row(&handle, row)).transpose();
        let (mutation, split) = match (decode(old)?, decode(new)?) {
            (None, None) => return Ok(None),
            (None, Some(new)) => (self.insert(&handle, &new), None),
            (Some(old), None) => (self.delete(&handle, &old), None),
            (Some(mut old), Some(mut new)) => {
                let mut changes_visible_value = false;
                let mut changes_unique_value = false;
                for ((old, new), stored) in old.iter_mut().zip(&mut new).zip(&self.columns) {
                    changes_visible_value |= old != new && stored.column.public;
                    changes_unique_value |= old != new && stored.affects_unique_index;
                    // Both halves of an update must have the same columns.
                    if old.is_none() {
                        old.clone_from(new);
                    } else if new.is_none() {
                        new.clone_from(old);
                    }
                }
                if !changes_visible_value {
                    return Ok(None);
                }
                let mut out = Vec::with_capacity(estimated_len(&old) + estimated_len(&new));
                self.encode_with_row_id(&handle, &old, &mut out);
                self.encode_with_row_id(&handle, &new, &mut out);
                let split = changes_unique_value
                    .then(|| [self.delete(&handle, &old), self.insert(&handle, &new)]);
                (Mutation::Update(out.into()), split)
            }
        };
        Ok(Some(ConvertedRow { mutation, split }))
    }

    /// Reads one signed integer column from a stored row. Returns `None` if the row has no such
    /// value.
    pub fn integer(&self, handle: &[u8], row: Bytes, column_id: i64) -> Option<i64> {
        let image = self.decode_row(&self.decode_handle(handle).ok()?, row).ok()?;
        match image.get(self.columns.iter().position(|stored| stored.column.id == column_id)?)? {
            Some(Datum::Int(number)) => Some(*number),
            _ => None,
        }
    }

    fn decode_handle(&self, handle: &[u8]) -> Result<Vec<Datum>, Error> {
        if !self.is_common_handle {
            let bytes = handle
                .try_into()
                .map_err(|_| Error::row("the row's key does not end with an integer"))?;
            // With the sign bit inverted, negative numbers sort before positive ones.
            return Ok(vec![Datum::Int((u64::from_be_bytes(bytes) ^ 1 << 63) as i64)]);
        }
        let mut reader = Reader::new(Bytes::copy_from_slice(handle));
        let decode = |_| match Datum::decode(&mut reader)? {
            Datum::Duration(nanos) => Ok(Datum::Int(nanos)),
            datum => Ok(datum),
        };
        self.key_columns.iter().map(decode).collect()
    }

    fn decode_row(&self, handle: &[Datum], row: Bytes) -> Result<Image, Error> {
        let mut image: Image = vec![None; self.columns.len()];
        let position =
            |id: i64| self.columns.binary_search_by_key(&id, |stored| stored.column.id).ok();
        if row.first() == Some(&format2::FORMAT_BYTE) {
            format2::for_each_column(&row, |id, data| {
                let Some(at) = position(id) else { return Ok(()) };
                let column = &self.columns[at].column;
                let datum = data.map_or(Ok(Datum::Null), |data| datum_of_data(data, &column.ty));
                image[at] = Some(
                    datum
                        .map_err(|source| Error::Column { column: column.name.clone(), source })?,
                );
                Ok::<(), Error>(())
            })?;
        } else {
            let mut reader = Reader::new(row);
            while let Some(id) = next_id(&mut reader)? {
                let datum = Datum::decode(&mut reader)?;
                if let Some(at) = position(id) {
                    image[at] = Some(datum);
                }
            }
        }
        // Fill the key columns from the handle. A value in the row takes precedence, because the
        // handle then holds only a sort key.
        for (at, datum) in self.key_columns.iter().zip(handle) {
            let Some(at) = *at else { continue };
            let is_unsigned = !self.is_common_handle && self.columns[at].column.ty.is_unsigned();
            image[at].get_or_insert_with(|| match datum {
                Datum::Int(number) if is_unsigned => Datum::UInt(*number as u64),
                datum => datum.clone(),
            });
        }
        for (at, stored) in self.columns.iter().enumerate() {
            if image[at].is_none() {
                image[at] =
                    self.value_of_replacement(stored, &image).or_else(|| stored.absent.clone());
            }
        }
        Ok(image)
    }

    /// Converts the value of the column that has replaced `stored` back to the old type.
    fn value_of_replacement(&self, stored: &StoredColumn, image: &Image) -> Option<Datum> {
        let at = stored.replacement?;
        let new = &self.columns[at].column;
        let value = value_of(image[at].clone().unwrap_or(Datum::Null), &new.ty);
        let converted = value.and_then(|value| {
            datum_of(&cast(&value, new, &stored.column, None)?, &stored.column.ty)
        });
        let warn = |error: &CodecError| {
            tracing::warn!(column = new.name, %error, "a row was written during MODIFY COLUMN, and \
                its value does not fit the old type; the binlog has the default instead");
        };
        converted.inspect_err(warn).ok()
    }

    fn insert(&self, handle: &[Datum], image: &Image) -> Mutation {
        let mut out = Vec::with_capacity(estimated_len(image));
        handle.iter().for_each(|datum| datum.encode(&mut out));
        if image.iter().all(Option::is_none) {
            out.push(NO_COLUMNS);
        }
        self.encode(image, &mut out);
        Mutation::Insert(out.into())
    }

    fn delete(&self, handle: &[Datum], image: &Image) -> Mutation {
        let mut out = Vec::with_capacity(estimated_len(image));
        self.encode_with_row_id(handle, image, &mut out);
        Mutation::Delete(out.into())
    }

    fn encode_with_row_id(&self, handle: &[Datum], image: &Image, out: &mut Vec<u8>) {
        self.encode(image, out);
        if let ([], [row_id]) = (self.key_columns.as_slice(), handle) {
            Datum::Int(ROW_ID).encode(out);
            row_id.encode(out);
        }
    }

    fn encode(&self, image: &Image, out: &mut Vec<u8>) {
        for (stored, datum) in self.columns.iter().zip(image) {
            if let Some(datum) = datum {
                Datum::Int(stored.column.id).encode(out);
                datum.encode(out);
            }
        }
    }
}

/// Estimates the encoded size of an image, to preallocate its buffer. Growing the buffer would cost
/// more than the encoding.
fn estimated_len(image: &Image) -> usize {
    let len = |datum: &Option<Datum>| match datum {
        Some(Datum::Bytes(bytes)) => bytes.len(),
        Some(Datum::Json(json)) => json.body.len(),
        _ => 0,
    };
    16 * (image.len() + 1) + image.iter().map(len).sum::<usize>()
}

/// The value that TiDB reads if a stored row lacks the column.
fn absent_datum(column: &Column) -> Option<Datum> {
    let value = match &column.origin_default {
        Some(text) if column.time_default(text).is_some() => return None,
        Some(text) => value_of_text(text, &column.ty).ok()?,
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
                found = data;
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
