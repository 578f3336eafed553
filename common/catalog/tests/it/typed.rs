//! Compares every decoded value of the `types` capture with the value that TiDB printed.

use std::collections::BTreeMap;

use binlog_catalog::codec::{Duration, PackedTime};
use binlog_catalog::{Column, JsonBinary, TableKind, TimeKind, Value, tp};
use binlog_testkit::fixtures;

use crate::captures::points;
use crate::replay::{Memory, replay};

/// Tables that are not compared, and why.
const LEFT_OUT: [(&str, &str, &str); 1] = [(
    "types_tidb",
    "ttlt",
    "TiDB's TTL worker deleted its row without a binlog: the stream still has it",
)];

/// Parses a value that TiDB printed.
fn typed(raw: &[u8], column: &Column) -> Value {
    let ty = &column.ty;
    if ty.is_text() {
        return Value::Text(raw.to_vec().into());
    }
    let text = std::str::from_utf8(raw).unwrap();
    let name = |wanted: &str| ty.elems.iter().position(|e| e == wanted);
    match ty.tp {
        _ if ty.is_bytes() => Value::Bytes(unhex(text).into()),
        _ if ty.is_integer() && ty.is_unsigned() => Value::UInt(text.parse().unwrap()),
        _ if ty.is_integer() => Value::Int(text.parse().unwrap()),
        tp::YEAR => Value::Year(text.parse().unwrap()),
        tp::FLOAT => Value::Float(text.parse().unwrap()),
        tp::DOUBLE => Value::Double(text.parse().unwrap()),
        tp::NEW_DECIMAL => Value::Decimal(text.into()),
        tp::BIT => Value::Bit(text.parse().unwrap()),
        tp::DATE => time(text, TimeKind::Date, column),
        tp::DATETIME => time(text, TimeKind::DateTime, column),
        tp::TIMESTAMP => time(text, TimeKind::Timestamp, column),
        tp::DURATION => {
            assert_eq!(fraction(text), ty.fsp(), "{text} in {}", column.name);
            Value::Duration { nanos: Duration::parse(text).unwrap().nanos, fsp: ty.fsp() }
        }
        // An ENUM's invalid value is number 0 and prints as an empty string.
        tp::ENUM => Value::Enum(name(text).map_or(0, |at| at as u64 + 1)),
        tp::SET => Value::Set(
            text.split(',')
                .filter(|n| !n.is_empty())
                .map(|n| 1 << name(n).unwrap())
                .fold(0, |a, b| a | b),
        ),
        tp::JSON => {
            let json: serde_json::Value = serde_json::from_str(text).unwrap();
            Value::Json(JsonBinary::try_from(&json).unwrap())
        }
        other => panic!("{}: type {other}", column.name),
    }
}

fn time(text: &str, kind: TimeKind, column: &Column) -> Value {
    assert_eq!(fraction(text), column.ty.fsp(), "{text} in {}", column.name);
    Value::Time { kind, packed: PackedTime::parse(text).unwrap().pack(), fsp: column.ty.fsp() }
}

fn fraction(text: &str) -> u8 {
    text.split_once('.').map_or(0, |(_, digits)| digits.len() as u8)
}

fn unhex(text: &str) -> Vec<u8> {
    let digits = text.strip_prefix("0x").unwrap();
    let byte = |at: usize| u8::from_str_radix(&digits[at..at + 2], 16).unwrap();
    (0..digits.len()).step_by(2).map(byte).collect()
}

/// Removes differences that TiDB's text does not show:
///
/// - A FLOAT has only six digits.
/// - An ENUM's invalid value looks like an empty name.
/// - In JSON, a whole DOUBLE looks like an integer, and times and opaque values look like strings.
fn comparable(value: Value, column: &Column) -> Value {
    match value {
        Value::Enum(0) => Value::Enum(
            column.ty.elems.iter().position(String::is_empty).map_or(0, |at| at as u64 + 1),
        ),
        Value::Float(v) => Value::Float(format!("{v:.5e}").parse().unwrap()),
        Value::Json(json) => {
            let shown: serde_json::Value = serde_json::from_str(&json.text().unwrap()).unwrap();
            Value::Json(JsonBinary::try_from(&shown).unwrap())
        }
        other => other,
    }
}

/// Whether binlogs have the column's values: it is visible and not a virtual generated column.
fn carried(column: &Column) -> bool {
    column.is_visible() && (!column.is_generated() || column.generated_stored)
}

/// Compares all tables, and counts the values of each type.
fn check(point: &str, memory: &Memory, counts: &mut BTreeMap<u8, usize>) {
    let expected = fixtures::contents("types", point).unwrap();
    let mut left = expected.tables;
    for (table, rows) in memory.tables().filter(|(t, _)| t.table.kind == TableKind::Table) {
        let key = (table.schema.to_string(), table.table.name.clone());
        let Some(expected) = left.remove(&key) else {
            assert!(
                ["mysql", "sys"].contains(&key.0.as_str()),
                "{point}: {key:?} is not in the expected"
            );
            continue;
        };
        if LEFT_OUT.iter().any(|(schema, name, _)| (*schema, *name) == (&key.0, &key.1)) {
            continue;
        }
        let columns: Vec<&Column> = table.table.columns.iter().filter(|c| carried(c)).collect();
        let sorted = |mut rows: Vec<String>| {
            rows.sort();
            rows
        };
        let decoded = rows.iter().filter(|row| !row.is_empty()).map(|row| {
            let value = |c: &&Column| {
                comparable(
                    row[c.offset].clone().unwrap_or_else(|| panic!("{key:?}: no {}", c.name)),
                    c,
                )
            };
            format!("{:?}", columns.iter().map(value).collect::<Vec<_>>())
        });
        let decoded = sorted(decoded.collect());
        let shown = expected.rows.iter().map(|row| {
            let value = |c: &&Column| {
                let at = expected
                    .columns
                    .iter()
                    .position(|name| name == &c.name)
                    .expect("the expected has it");
                *counts.entry(c.ty.tp).or_default() += 1;
                row[at].as_ref().map_or(Value::Null, |raw| comparable(typed(raw, c), c))
            };
            format!("{:?}", columns.iter().map(value).collect::<Vec<_>>())
        });
        let shown: Vec<String> = sorted(shown.collect());
        for (decoded, shown) in decoded.iter().zip(&shown) {
            assert_eq!(decoded, shown, "{point}: {key:?}");
        }
        assert_eq!(decoded.len(), shown.len(), "{point}: rows of {key:?}");
    }
    assert!(left.is_empty(), "{point}: tables that were not decoded: {:?}", left.keys());
}

#[test]
fn every_value_of_every_type() {
    let mut counts = BTreeMap::new();
    replay("types", &points("types"), |point, memory| check(point, memory, &mut counts));
    println!("values compared, by type: {counts:?}");
    let all = [
        tp::TINY,
        tp::SHORT,
        tp::INT24,
        tp::LONG,
        tp::LONGLONG,
        tp::FLOAT,
        tp::DOUBLE,
        tp::NEW_DECIMAL,
        tp::YEAR,
        tp::DATE,
        tp::DATETIME,
        tp::TIMESTAMP,
        tp::DURATION,
        tp::VARCHAR,
        tp::STRING,
        tp::BLOB,
        tp::BIT,
        tp::ENUM,
        tp::SET,
        tp::JSON,
    ];
    let missing: Vec<u8> = all.into_iter().filter(|tp| !counts.contains_key(tp)).collect();
    assert!(missing.is_empty(), "types without a value: {missing:?}");
}
