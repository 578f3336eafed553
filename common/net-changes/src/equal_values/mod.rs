//! Encodes values so that their encodings are equal if and only if the database considers the
//! values equal.
//!
//! The encoding depends on the value, not on the width of its column, and integers sort
//! numerically. It must remain stable, because the order of an interrupted undo depends on it.

mod collation;
#[cfg(test)]
mod tests;

use binlog_catalog::codec::encode_bytes_key;
use binlog_catalog::{Column, ColumnType, Index, Table, Value, tp};

pub use self::collation::Collation;
use self::collation::without_padding;
use crate::codec::put_u64;

/// The first byte of an encoded value.
#[derive(Clone, Copy)]
enum Tag {
    Absent,
    Null,
    Negative,
    Natural,
    Decimal,
    Float,
    Time,
    String,
    Json,
}

/// The equality semantics of a column: which differences between its values are ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Equality {
    collation: Collation,
    /// Only this many characters count.
    prefix: Option<u32>,
    ignores_sign_of_zero: bool,
}

impl Equality {
    /// No difference is ignored.
    pub const EXACT: Equality =
        Equality { collation: Collation::Bytes, prefix: None, ignores_sign_of_zero: false };

    /// How an index compares the values of `column`.
    pub fn of_index(column: &Column, prefix: Option<u32>) -> Self {
        let ty = &column.ty;
        let collation = if ty.is_text() { Collation::named(&ty.collate) } else { Collation::Bytes };
        Equality { collation, prefix, ignores_sign_of_zero: true }
    }

    /// The same comparison for a cluster that ignores collations.
    pub fn without_collation(self) -> Self {
        Equality { collation: Collation::Bytes, ..self }
    }

    /// Whether the collation may fold or ignore part of this value.
    pub fn folds(self, value: Option<&Value>) -> bool {
        matches!(value, Some(Value::Text(text)) if self.collation.folds(text))
    }

    /// Appends the encoding of a value. The encoding is prefix-free.
    pub fn put(self, out: &mut Vec<u8>, ty: &ColumnType, value: Option<&Value>) {
        let Some(value) = value else { return out.push(Tag::Absent as u8) };
        match value {
            Value::Null => out.push(Tag::Null as u8),
            Value::Int(number) | Value::Year(number) | Value::Duration { nanos: number, .. } => {
                put_signed(out, *number)
            }
            Value::UInt(number) | Value::Bit(number) | Value::Set(number) => {
                put_number(out, Tag::Natural, *number)
            }
            Value::Enum(position) => put_member(out, ty, *position),
            Value::Float(number) => self.put_float(out, f64::from(*number)),
            Value::Double(number) => self.put_float(out, *number),
            Value::Decimal(text) => put_decimal(out, text),
            Value::Time { packed, .. } => put_number(out, Tag::Time, *packed),
            Value::Text(bytes) | Value::Bytes(bytes) => self.put_string(out, ty, bytes),
            Value::Json(json) => {
                put_bytes(out, Tag::Json, &json.body);
                out.push(json.type_code);
            }
        }
    }

    fn put_float(self, out: &mut Vec<u8>, number: f64) {
        let is_zero = self.ignores_sign_of_zero && number == 0.0;
        put_number(out, Tag::Float, if is_zero { 0 } else { number.to_bits() });
    }

    fn put_string(self, out: &mut Vec<u8>, ty: &ColumnType, mut bytes: &[u8]) {
        if let Some(prefix) = self.prefix {
            bytes = first_characters(bytes, ty, prefix as usize);
        }
        if ty.tp == tp::STRING && ty.is_bytes() {
            bytes = without_padding(bytes, 0);
        }
        out.push(Tag::String as u8);
        self.collation.put(out, bytes);
    }

    /// Whether a value keeps its encoding when an ALTER changes its type, provided that it fits.
    pub fn survives(self, old: &ColumnType, new: &ColumnType) -> bool {
        let was_fixed = old.tp == tp::STRING;
        let is_fixed = new.tp == tp::STRING;
        if old.is_text() && new.is_text() {
            return was_fixed || !is_fixed || self.collation.ignores_trailing_spaces();
        }
        if old.is_string() || new.is_string() {
            return old.is_bytes() && new.is_bytes() && was_fixed == is_fixed;
        }
        if let Some((old_scale, new_scale)) = exact_scale(old).zip(exact_scale(new)) {
            return new_scale >= old_scale;
        }
        match (old.tp, new.tp) {
            (tp::FLOAT, tp::DOUBLE) => new.decimal < 0,
            (tp::DATE, tp::DATETIME) => true,
            _ if old.tp != new.tp => false,
            (tp::FLOAT | tp::DOUBLE, _) => new.decimal < 0 || new.decimal == old.decimal,
            (tp::DATETIME | tp::TIMESTAMP | tp::DURATION, _) => new.fsp() >= old.fsp(),
            (tp::ENUM, _) => old.elems.iter().all(|name| keeps_spelling(name, new)),
            (tp::SET, _) => new.elems.starts_with(&old.elems),
            _ => true,
        }
    }
}

/// The index of [`Table::key_columns`].
pub fn key_index(table: &Table) -> Option<&Index> {
    let key = table.key_columns()?;
    let has_key = |index: &&Index| index.columns.iter().map(|part| &part.offset).eq(&key);
    let unique = table.indexes.iter().filter(|index| index.public && index.unique);
    unique.filter(has_key).min_by_key(|index| !index.primary)
}

/// Truncates a string as `TruncateIndexValue` does, in
/// <https://github.com/pingcap/tidb/blob/ad01574a71b3/tablecodec/tablecodec.go>.
pub fn first_characters<'a>(bytes: &'a [u8], ty: &ColumnType, count: usize) -> &'a [u8] {
    if bytes.len() <= count || matches!(ty.charset.as_str(), "binary" | "ascii") {
        return &bytes[..count.min(bytes.len())];
    }
    let widths = bytes.utf8_chunks().flat_map(|chunk| {
        let invalid = chunk.invalid().iter().map(|_| 1);
        chunk.valid().chars().map(char::len_utf8).chain(invalid)
    });
    &bytes[..widths.take(count).sum::<usize>()]
}

/// The digits after the point of an integer or a DECIMAL.
fn exact_scale(ty: &ColumnType) -> Option<i64> {
    if ty.tp == tp::NEW_DECIMAL { Some(ty.decimal) } else { ty.is_integer().then_some(0) }
}

/// Whether a member of an ENUM has the same name in `new`, or is gone.
fn keeps_spelling(name: &String, new: &ColumnType) -> bool {
    let is_alike = |other: &String| other.to_lowercase() == name.to_lowercase();
    new.elems.contains(name) || !new.elems.iter().any(is_alike)
}

/// Uses the member's name, because an ALTER may change its position.
fn put_member(out: &mut Vec<u8>, ty: &ColumnType, position: u64) {
    match position.checked_sub(1).and_then(|index| ty.elems.get(index as usize)) {
        Some(name) => put_bytes(out, Tag::String, name.as_bytes()),
        None => put_number(out, Tag::Natural, position),
    }
}

fn put_decimal(out: &mut Vec<u8>, text: &str) {
    let text =
        if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text };
    if let Ok(number) = text.parse() {
        put_signed(out, number);
    } else if let Ok(number) = text.parse() {
        put_number(out, Tag::Natural, number);
    } else {
        put_bytes(out, Tag::Decimal, text.as_bytes());
    }
}

fn put_signed(out: &mut Vec<u8>, number: i64) {
    let tag = if number < 0 { Tag::Negative } else { Tag::Natural };
    put_number(out, tag, number as u64);
}

fn put_number(out: &mut Vec<u8>, tag: Tag, bits: u64) {
    out.push(tag as u8);
    put_u64(out, bits);
}

fn put_bytes(out: &mut Vec<u8>, tag: Tag, bytes: &[u8]) {
    out.push(tag as u8);
    encode_bytes_key(out, bytes);
}
