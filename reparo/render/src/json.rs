//! JSON Lines output: one object per changed row or DDL.
//!
//! The JSON type of a value depends only on the column's type, so it is the same in all rows.
//! 64-bit integers are written as strings, because many parsers (JavaScript, jq 1.6) round numbers
//! above 2^53, which every commit_ts exceeds.

use std::fmt::Write as _;
use std::io::{self, Write};

use binlog_catalog::{Column, Event, Row, Table, Value, tp};
use binlog_types::{CommitTs, StartTs, utc};

use crate::value::{hex, images, numbered, shown};

pub(crate) fn write(out: &mut dyn Write, event: &Event) -> io::Result<()> {
    match event {
        Event::Ddl(ddl) => {
            let head = head(ddl.commit_ts, ddl.start_ts);
            let schema = quoted(&ddl.schema);
            let query = quoted(&ddl.query);
            writeln!(out, r#"{head},"type":"ddl","database":{schema},"query":{query}}}"#)
        }
        Event::Transaction(txn) => {
            let head = head(txn.commit_ts, txn.start_ts);
            for (sequence, change) in numbered(txn) {
                let (kind, old, new) = images(change);
                let table = &change.table;
                let schema = quoted(&table.schema);
                let name = quoted(&table.table.name);
                let mut line = format!(r#"{head},"sequence":{sequence},"type":"{kind}""#);
                let _ = write!(line, r#","database":{schema},"table":{name}"#);
                for (name, row) in [("old", old), ("new", new)] {
                    if let Some(row) = row {
                        let _ = write!(line, r#","{name}":"#);
                        push_row(&mut line, &table.table, row);
                    }
                }
                writeln!(out, "{line}}}")?;
            }
            Ok(())
        }
    }
}

fn head(commit_ts: CommitTs, start_ts: StartTs) -> String {
    format!(
        r#"{{"commit_ts":"{commit_ts}","time":"{}","start_ts":"{start_ts}""#,
        utc(commit_ts.ts())
    )
}

fn push_row(out: &mut String, table: &Table, row: &Row) {
    out.push('{');
    let with_values =
        table.columns.iter().zip(row).filter_map(|(column, value)| Some((column, value.as_ref()?)));
    for (at, (column, value)) in with_values.enumerate() {
        if at > 0 {
            out.push(',');
        }
        out.push_str(&quoted(&column.name));
        out.push(':');
        push_value(out, value, column);
    }
    out.push('}');
}

fn push_value(out: &mut String, value: &Value, column: &Column) {
    let _ = match value {
        Value::Null => write!(out, "null"),
        Value::Int(number) if column.ty.tp != tp::LONGLONG => write!(out, "{number}"),
        Value::UInt(number) if column.ty.tp != tp::LONGLONG => write!(out, "{number}"),
        Value::Year(number) => write!(out, "{number}"),
        Value::Float(number) if number.is_finite() => write!(out, "{number:?}"),
        Value::Double(number) if number.is_finite() => write!(out, "{number:?}"),
        Value::Bytes(bytes) => write!(out, r#"{{"hex":"{}"}}"#, hex(bytes)),
        Value::Text(bytes) => match std::str::from_utf8(bytes) {
            Ok(text) => write!(out, "{}", quoted(text)),
            Err(_) => write!(out, r#"{{"hex":"{}"}}"#, hex(bytes)),
        },
        Value::Json(json) => match json.text() {
            Ok(text) => write!(out, "{text}"),
            Err(error) => write!(out, "{}", quoted(&error.to_string())),
        },
        Value::Int(_)
        | Value::UInt(_)
        | Value::Bit(_)
        | Value::Float(_)
        | Value::Double(_)
        | Value::Decimal(_)
        | Value::Time { .. }
        | Value::Duration { .. }
        | Value::Enum(_)
        | Value::Set(_) => write!(out, "{}", quoted(&shown(value, column))),
    };
}

/// A JSON string.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value as Json, json};

    use super::*;
    use crate::samples::{ROW_COMMIT, chunk, update};

    fn lines(event: &Event) -> Vec<Json> {
        let mut out = Vec::new();
        write(&mut out, event).unwrap();
        out.split(|byte| *byte == b'\n')
            .filter(|line| !line.is_empty())
            .map(|line| serde_json::from_slice(line).unwrap())
            .collect()
    }

    #[test]
    fn values_have_the_type_of_their_column() {
        let line = &lines(&update())[0];
        assert_eq!(line["commit_ts"], ROW_COMMIT.to_string());
        assert_eq!((&line["type"], &line["table"]), (&json!("update"), &json!("t\"")));
        let old = json!({
            "id": "7",
            "small": 7,
            "text": "",
            "bytes": {"hex": "00ff"},
            "price": "1.50",
            "bits": "5",
        });
        let new = json!({
            "id": u64::MAX.to_string(),
            "small": 7,
            "text": "a,\"b\"\n",
            "bytes": null,
            "price": "1.50",
            "state": "y",
            "bits": "5",
        });
        assert_eq!((&line["old"], &line["new"]), (&old, &new));
    }

    #[test]
    fn the_rows_of_a_large_transaction_are_numbered_through() {
        let numbers: Vec<u64> =
            lines(&chunk(1000, 3)).iter().map(|line| line["sequence"].as_u64().unwrap()).collect();
        assert_eq!(numbers, [1001, 1002, 1003]);
    }
}
