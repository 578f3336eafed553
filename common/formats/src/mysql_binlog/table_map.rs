//! Encodes the TABLE_MAP event, which describes a table, and the row events that refer to it.

use std::collections::BTreeMap;

use binlog_catalog::{Column, ColumnType, Row, Table, TableRef, Value, tp};
use binlog_types::stable_hash;
use bytes::BufMut as _;

use super::column::ColumnFormat;
use super::event::{put_counted, put_length};

// The type codes of the optional metadata that MySQL writes with `binlog_row_metadata = FULL`.
const SIGNEDNESS: u8 = 1;
const CHARSETS: u8 = 3;
const NAMES: u8 = 4;
const SET_VALUES: u8 = 5;
const ENUM_VALUES: u8 = 6;
const PRIMARY_KEY: u8 = 8;
const PRIMARY_KEY_WITH_PREFIXES: u8 = 9;
/// A default collation, then (column, collation) for each column that differs. MySQL also allows a
/// plain list of collations, but Debezium 3.0 fails on it.
const ENUM_AND_SET_CHARSETS: u8 = 10;
const VISIBILITY: u8 = 12;

const ID_BYTES: usize = 6;

/// The TABLE_MAP event for one version of a table, and the encoder of its rows.
#[derive(Debug)]
pub struct TableMap {
    id: u64,
    /// The visible columns, each with its position in a row.
    columns: Vec<(usize, ColumnFormat)>,
    body: Vec<u8>,
}

/// Appends a bitmap, filling each byte from its lowest bit.
fn put_bits(out: &mut Vec<u8>, bits: impl IntoIterator<Item = bool>) {
    let start = out.len();
    for (index, bit) in bits.into_iter().enumerate() {
        if index % 8 == 0 {
            out.push(0);
        }
        out[start + index / 8] |= u8::from(bit) << (index % 8);
    }
}

/// Encodes the optional metadata fields, by their type codes. `stored` has the visible columns with
/// their MySQL types, and `formats` has their formats in the same order.
fn optional_metadata(
    table: &Table,
    stored: &[Column],
    formats: &[(usize, ColumnFormat)],
) -> BTreeMap<u8, Vec<u8>> {
    let mut fields = BTreeMap::<u8, Vec<u8>>::new();
    let mut unsigned_bits = Vec::new();
    let mut enum_and_set_collations = Vec::new();
    for (Column { name, ty, .. }, (_, format)) in stored.iter().zip(formats) {
        put_counted(fields.entry(NAMES).or_default(), name.as_bytes());
        if ty.is_integer() || matches!(ty.tp, tp::FLOAT | tp::DOUBLE | tp::NEW_DECIMAL | tp::YEAR) {
            unsigned_bits.push(ty.is_unsigned() || ty.tp == tp::YEAR);
        } else if matches!(ty.tp, tp::ENUM | tp::SET) {
            enum_and_set_collations.push(format.collation);
            let field = if ty.tp == tp::SET { SET_VALUES } else { ENUM_VALUES };
            let out = fields.entry(field).or_default();
            put_length(out, ty.elems.len());
            for value in &ty.elems {
                put_counted(out, &format.encode_text(value.as_bytes()).bytes);
            }
        } else if matches!(format.code, tp::VARCHAR | tp::STRING | tp::BLOB) {
            put_length(fields.entry(CHARSETS).or_default(), format.collation);
        }
    }

    if let Some(&default) = enum_and_set_collations.first() {
        let out = fields.entry(ENUM_AND_SET_CHARSETS).or_default();
        put_length(out, default);
        for (index, &collation) in enum_and_set_collations.iter().enumerate() {
            if collation != default {
                put_length(out, index);
                put_length(out, collation);
            }
        }
    }

    // Unlike the other bitmaps, these two begin with the highest bit of each byte.
    for (field, bits) in [(SIGNEDNESS, unsigned_bits), (VISIBILITY, vec![true; stored.len()])] {
        let out = fields.entry(field).or_default();
        put_bits(out, bits);
        for byte in out {
            *byte = byte.reverse_bits();
        }
    }

    let key = table.row_key().map(|key| key.columns.as_slice()).unwrap_or_default();
    let has_prefix = key.iter().any(|part| part.prefix.is_some());
    let key_field = if has_prefix { PRIMARY_KEY_WITH_PREFIXES } else { PRIMARY_KEY };
    for part in key {
        let out = fields.entry(key_field).or_default();
        let visible_index = stored.partition_point(|column| column.offset < part.offset);
        put_length(out, visible_index);
        if has_prefix {
            put_length(out, part.prefix.unwrap_or(0) as usize);
        }
    }
    fields
}

impl TableMap {
    /// Builds the table map. `stored_type` gives the type that a column has in MySQL.
    pub fn new(
        TableRef { schema, table }: &TableRef,
        stored_type: impl Fn(&Column) -> ColumnType,
    ) -> Self {
        let visible = table.columns.iter().enumerate().filter(|(_, column)| column.is_visible());
        let stored: Vec<Column> = visible
            .map(|(offset, column)| Column { offset, ty: stored_type(column), ..column.clone() })
            .collect();
        let columns: Vec<_> =
            stored.iter().map(|column| (column.offset, ColumnFormat::of(&column.ty))).collect();
        let mut body = vec![0; ID_BYTES];
        const EXACT_BIT_LENGTHS: u16 = 1;
        body.put_u16_le(EXACT_BIT_LENGTHS);
        for name in [schema, table.name.as_str()] {
            put_counted(&mut body, name.as_bytes());
            body.push(0);
        }
        let type_codes = Vec::from_iter(columns.iter().map(|(_, format)| format.code));
        put_counted(&mut body, &type_codes);
        let type_metadata =
            Vec::from_iter(columns.iter().flat_map(|(_, format)| format.metadata.clone()));
        put_counted(&mut body, &type_metadata);
        put_bits(&mut body, stored.iter().map(|column| !column.ty.is_not_null()));

        let fields = optional_metadata(table, &stored, &columns);
        for (field, bytes) in fields.iter().filter(|(_, bytes)| !bytes.is_empty()) {
            body.push(*field);
            put_counted(&mut body, bytes);
        }
        let numbers = [table.id.0, table.version.0, body.len() as i64].map(i64::to_le_bytes);
        let id = stable_hash(&[numbers.as_flattened(), &body]) >> (64 - 8 * ID_BYTES);
        body[..ID_BYTES].copy_from_slice(&id.to_le_bytes()[..ID_BYTES]);
        TableMap { id, columns, body }
    }

    /// The table ID, by which clients cache the definition. It is a hash of the definition rather
    /// than a counter, so it has the same meaning after a restart and on a second drainer.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// The body of the TABLE_MAP event.
    pub fn body(&self) -> &[u8] {
        &self.body
    }

    /// Appends the part of a row event that precedes the rows. For each of `images`, a bitmap says
    /// which columns are present. All rows of the event must have the same columns.
    pub fn put_rows_start<'a>(&self, out: &mut Vec<u8>, images: impl Iterator<Item = &'a Row>) {
        const ENDS_STATEMENT_WITHOUT_FOREIGN_KEY_CHECKS: u16 = 3;
        const NO_EXTRA_DATA: u16 = 2;
        out.put_uint_le(self.id, ID_BYTES);
        out.put_u16_le(ENDS_STATEMENT_WITHOUT_FOREIGN_KEY_CHECKS);
        out.put_u16_le(NO_EXTRA_DATA);
        put_length(out, self.columns.len());
        for image in images {
            put_bits(
                out,
                self.columns.iter().map(|(offset, _)| matches!(image.get(*offset), Some(Some(_)))),
            );
        }
    }

    /// Appends one row image: a NULL bitmap, then the values. With `replace_unstorable_chars`, a
    /// character outside its column's character set is replaced, and is not an error.
    ///
    /// # Errors
    /// The position of a column that cannot hold its value.
    pub fn put_row(
        &self,
        out: &mut Vec<u8>,
        row: &Row,
        replace_unstorable_chars: bool,
    ) -> Result<(), usize> {
        let values = || {
            self.columns
                .iter()
                .filter_map(|(offset, format)| Some((*offset, format, row.get(*offset)?.as_ref()?)))
        };
        put_bits(out, values().map(|(.., value)| matches!(value, Value::Null)));
        let mut values = values().filter(|(.., value)| !matches!(value, Value::Null));
        values.try_for_each(|(offset, format, value)| {
            format.put(out, value, replace_unstorable_chars).ok_or(offset)
        })
    }
}
