//! Computes conflict keys. Rows that share a conflict key must be written in stream order.
//!
//! A conflict key is a hash of the values in a unique key. Equality is decided by the downstream's
//! collations, padding and index prefixes, so two values must have the same hash if *any* server
//! might treat them as equal. A collision between different values is harmless: it only prevents
//! their rows from being written in parallel.
//!
//! Some rows have no conflict key, and wait for all earlier changes of their table:
//!
//! - rows with a string that the collation may treat as equal to a different string (é = e, ß = ss)
//! - rows without a value for a column of a unique key

use std::hash::{DefaultHasher, Hash as _, Hasher};

use binlog_catalog::equal_keys::fold_for_collation;
use binlog_catalog::{Column, IndexColumn, Row, Table, Value};

/// The unique keys of a table.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct UniqueKeys {
    keys: Vec<UniqueKey>,
}

#[derive(Clone, Debug, PartialEq)]
struct UniqueKey {
    columns: Vec<IndexColumn>,
    /// The sink finds rows by this key.
    is_row_key: bool,
}

impl UniqueKeys {
    /// Collects the public unique indexes. `row_key`: offsets of the columns by which the sink
    /// finds rows.
    pub(crate) fn new(table: &Table, row_key: Option<&[usize]>) -> Self {
        let mut keys: Vec<UniqueKey> = Vec::new();
        // Partial unique indexes count, too: a TiDB destination enforces them for the rows that
        // they cover.
        let partial = binlog_catalog::meta::partial_unique_indexes(&table.json);
        for index in table
            .indexes
            .iter()
            .filter(|i| i.public && (i.unique || i.primary || partial.contains(&i.id)))
        {
            let offsets = index.columns.iter().map(|column| &column.offset);
            let is_row_key = row_key.is_some_and(|key| key.iter().eq(offsets))
                && !keys.iter().any(|k| k.is_row_key);
            keys.push(UniqueKey { columns: index.columns.clone(), is_row_key });
        }
        UniqueKeys { keys }
    }

    /// Whether there are unique keys besides the one by which the sink finds rows.
    pub(crate) fn has_more_than_row_key(&self) -> bool {
        self.keys.iter().any(|key| !key.is_row_key)
    }

    /// Returns the columns of each key.
    pub(crate) fn key_columns(&self) -> impl Iterator<Item = &[IndexColumn]> {
        self.keys.iter().map(|key| key.columns.as_slice())
    }

    /// Appends the conflict keys of a row. A written row has one for each unique key. A deleted row
    /// has only one, for the key by which the sink finds it. Returns false if the keys cannot be
    /// computed. The row must then wait for all earlier changes of its table.
    pub(crate) fn push_conflict_keys(
        &self,
        table: &Table,
        row: &Row,
        is_written: bool,
        conflict_keys: &mut Vec<u64>,
    ) -> bool {
        for (key_number, key) in self.keys.iter().enumerate() {
            if !is_written && !key.is_row_key {
                continue;
            }
            let mut hash = DefaultHasher::new();
            key_number.hash(&mut hash);
            let mut result = HashResult::Hashed;
            for IndexColumn { offset, prefix, .. } in &key.columns {
                let (Some(Some(value)), Some(column)) =
                    (row.get(*offset), table.columns.get(*offset))
                else {
                    return false;
                };
                match hash_value(&mut hash, value, column, *prefix) {
                    HashResult::Hashed => {}
                    HashResult::Null => result = HashResult::Null,
                    HashResult::Unhashable => return false,
                }
            }
            // Unique keys allow any number of NULLs.
            if matches!(result, HashResult::Hashed) {
                conflict_keys.push(hash.finish());
            }
        }
        true
    }
}

enum HashResult {
    Hashed,
    Null,
    /// The server may treat a different value as equal, in a way that the hash cannot capture.
    Unhashable,
}

fn hash_value(
    hash: &mut DefaultHasher,
    value: &Value,
    column: &Column,
    prefix: Option<u32>,
) -> HashResult {
    match value {
        Value::Null => return HashResult::Null,
        Value::Int(v) | Value::Year(v) => i128::from(*v).hash(hash),
        Value::UInt(v) | Value::Enum(v) | Value::Set(v) | Value::Bit(v) => {
            i128::from(*v).hash(hash)
        }
        Value::Float(v) => hash_double(hash, f64::from(*v)),
        Value::Double(v) => hash_double(hash, *v),
        Value::Decimal(text) => {
            let is_zero = text.bytes().all(|b| matches!(b, b'-' | b'0' | b'.'));
            if is_zero { "0".hash(hash) } else { text.hash(hash) }
        }
        Value::Time { packed, .. } => packed.hash(hash),
        Value::Duration { nanos, .. } => nanos.hash(hash),
        Value::Json(_) => return HashResult::Unhashable,
        Value::Bytes(bytes) => {
            let end = prefix.map_or(bytes.len(), |p| bytes.len().min(p as usize));
            let bytes = bytes.get(..end).unwrap_or_default();
            // Some servers pad BINARY(n) with zeros.
            let end = bytes.iter().rposition(|b| *b != 0).map_or(0, |last| last + 1);
            bytes.get(..end).hash(hash);
        }
        Value::Text(bytes) => return hash_text(hash, bytes, &column.ty.collate, prefix),
    }
    HashResult::Hashed
}

fn hash_double(hash: &mut DefaultHasher, value: f64) {
    // −0 equals 0.
    (value + 0.0).to_bits().hash(hash);
}

fn hash_text(
    hash: &mut DefaultHasher,
    bytes: &[u8],
    collate: &str,
    prefix: Option<u32>,
) -> HashResult {
    let Ok(text) = std::str::from_utf8(bytes) else { return HashResult::Unhashable };
    let text = match prefix.and_then(|p| text.char_indices().nth(p as usize)) {
        Some((end, _)) => text.get(..end).unwrap_or(text),
        None => text,
    };
    let Some(folded) = fold_for_collation(text, collate) else { return HashResult::Unhashable };
    hash.write(&folded);
    hash.write_u8(0xff);
    HashResult::Hashed
}

#[cfg(test)]
mod tests {
    use binlog_catalog::{ColumnType, TableBuilder};
    use binlog_types::{SchemaVersion, TableId};
    use bytes::Bytes;

    use super::*;

    fn table(collate: &str, prefix: Option<u32>) -> Table {
        let mut ty = ColumnType::varchar(20);
        ty.collate = collate.into();
        let mut table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
            .column("id", ColumnType::bigint())
            .column("u", ty)
            .primary_key(&["id"])
            .unique("u", &["u"])
            .build();
        table.indexes[1].columns[0].prefix = prefix;
        table
    }

    /// Returns the conflict keys of a row. `None`: it has none.
    fn keys(table: &Table, id: i64, text: Option<&str>) -> Option<Vec<u64>> {
        let value = text.map_or(Value::Null, |t| Value::Text(Bytes::copy_from_slice(t.as_bytes())));
        let mut out = Vec::new();
        let uniques = UniqueKeys::new(table, Some(&[0]));
        uniques
            .push_conflict_keys(table, &vec![Some(Value::Int(id)), Some(value)], true, &mut out)
            .then_some(out)
    }

    fn conflict(table: &Table, a: &str, b: &str) -> bool {
        match (keys(table, 1, Some(a)), keys(table, 2, Some(b))) {
            (Some(a), Some(b)) => a.iter().any(|key| b.contains(key)),
            _ => true,
        }
    }

    #[test]
    fn texts_that_a_collation_may_treat_as_equal_conflict() {
        let ci = table("utf8mb4_general_ci", None);
        let bin = table("utf8mb4_bin", None);
        assert!(conflict(&ci, "Abc", "aBC  "));
        assert!(conflict(&ci, "é", "e"));
        assert!(conflict(&table("utf8mb4_unicode_ci", None), "a \u{1}", "a"));
        assert!(!conflict(&ci, "abc", "abd"));
        assert!(conflict(&bin, "abc", "abc "));
        assert!(!conflict(&bin, "é", "e"));
        assert!(conflict(&table("utf8mb4_lithuanian_ci", None), "y", "i"));
    }

    #[test]
    fn a_partial_unique_index_orders_rows_but_identifies_none() {
        let json = String::from_utf8(binlog_catalog::meta::table_json(&table("utf8mb4_bin", None)))
            .unwrap();
        let json = json.replace(
            r#""is_primary":false"#,
            r#""is_primary":false,"condition_expr_string":"`id` > 0""#,
        );
        let partial =
            binlog_catalog::meta::parse_table(&Bytes::from(json), SchemaVersion(1)).unwrap();
        assert!(partial.indexes.iter().any(|index| index.name == "u" && !index.unique));
        assert!(conflict(&partial, "a", "a") && !conflict(&partial, "a", "b"));
    }

    #[test]
    fn conflict_keys_respect_prefixes_and_nulls() {
        let prefix = table("utf8mb4_bin", Some(3));
        assert!(conflict(&prefix, "abcd", "abce"));
        assert!(!conflict(&prefix, "abd", "abc"));
        assert_eq!(keys(&prefix, 1, None).map(|k| k.len()), Some(1));
        let mut out = Vec::new();
        let row = vec![Some(Value::Int(1)), None];
        assert!(
            !UniqueKeys::new(&prefix, Some(&[0])).push_conflict_keys(&prefix, &row, true, &mut out)
        );
        out.clear();
        assert!(
            UniqueKeys::new(&prefix, Some(&[0])).push_conflict_keys(&prefix, &row, false, &mut out)
        );
        assert_eq!(out.len(), 1);
    }

    #[test]
    fn minus_zero_is_zero() {
        let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
            .column("f", ColumnType::double())
            .primary_key(&["f"])
            .build();
        let keys = |v: f64| {
            let mut out = Vec::new();
            assert!(UniqueKeys::new(&table, Some(&[0])).push_conflict_keys(
                &table,
                &vec![Some(Value::Double(v))],
                true,
                &mut out
            ));
            out
        };
        assert_eq!(keys(0.0), keys(-0.0));
        assert_ne!(keys(1.0), keys(-1.0));
    }
}
