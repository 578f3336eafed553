//! Human-readable output: one block per transaction, and one line per changed row.

use std::io::{self, Write};

use binlog_catalog::{Column, Event, RowChange, Table, Value};
use binlog_types::{JobId, utc};

use crate::value::{hex, images, shown};

pub(crate) fn write(out: &mut dyn Write, event: &Event) -> io::Result<()> {
    let commit_ts = event.commit_ts();
    write!(out, "{}  commit_ts {commit_ts}  ", utc(commit_ts.ts()))?;
    match event {
        Event::Ddl(ddl) => {
            write!(
                out,
                "DDL in {}",
                if ddl.schema.is_empty() { "no database" } else { &ddl.schema }
            )?;
            // DDLs from binlog files have no job ID and no schema version.
            if ddl.job_id != JobId(0) {
                write!(out, ", job {}, schema version {}", ddl.job_id, ddl.schema_version)?;
            }
            writeln!(out)?;
            ddl.query.lines().try_for_each(|line| writeln!(out, "  {line}"))
        }
        Event::Transaction(txn) => {
            let rows = txn.changes.len();
            let plural = if rows == 1 { "" } else { "s" };
            writeln!(out, "start_ts {}, {rows} row{plural}", txn.start_ts)?;
            txn.changes.iter().try_for_each(|change| writeln!(out, "  {}", line(change)))
        }
    }
}

/// Writes a row change. Inserts and deletes show all columns, updates only the key and the changed
/// columns.
fn line(change: &RowChange) -> String {
    let table = &change.table.table;
    let (kind, old, new) = images(change);
    let mut columns = Vec::new();
    for (at, column) in table.columns.iter().enumerate() {
        let value = |row: Option<&Vec<Option<Value>>>| row.and_then(|row| row.get(at)?.clone());
        let old = value(old);
        let new = value(new);
        match (old, new) {
            (Some(old), Some(new)) if old != new => {
                columns.push(format!(
                    "{} = {} -> {}",
                    column.name,
                    literal(&old, column),
                    literal(&new, column)
                ));
            }
            (Some(_), Some(_)) if !is_key_column(table, at) => {}
            (Some(value), _) | (None, Some(value)) => {
                columns.push(format!("{} = {}", column.name, literal(&value, column)));
            }
            (None, None) => {}
        }
    }
    format!(
        "{}  {}.{}  {}",
        kind.to_uppercase(),
        change.table.schema,
        table.name,
        columns.join(", ")
    )
}

/// Whether the column is a part of the key. In a keyless table, all columns are.
fn is_key_column(table: &Table, at: usize) -> bool {
    table.row_key().is_none_or(|key| key.columns.iter().any(|column| column.offset == at))
}

/// Writes a value as a SQL literal. Escapes control characters, so that each row stays on one line.
fn literal(value: &Value, column: &Column) -> String {
    match value {
        Value::Null => "NULL".to_owned(),
        Value::Bytes(bytes) => format!("0x{}", hex(bytes)),
        Value::Int(_)
        | Value::UInt(_)
        | Value::Year(_)
        | Value::Float(_)
        | Value::Double(_)
        | Value::Bit(_)
        | Value::Decimal(_) => shown(value, column),
        _ => {
            let mut out = String::from("'");
            for c in shown(value, column).chars() {
                match c {
                    '\'' => out.push_str("\\'"),
                    '\\' => out.push_str("\\\\"),
                    c if c.is_control() => out.extend(c.escape_default()),
                    c => out.push(c),
                }
            }
            out.push('\'');
            out
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::{chunk, ddl, update};

    fn text(event: &Event) -> String {
        let mut out = Vec::new();
        write(&mut out, event).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn an_update_shows_the_key_and_what_changed() {
        let expected = "\
2018-05-09T15:15:06.250Z  commit_ts 400000000000000000  start_ts 5, 1 row
  UPDATE  d.t\"  id = 7 -> 18446744073709551615, text = '' -> 'a,\"b\"\\n', bytes = 0x00ff -> NULL, state = 'y'
";
        assert_eq!(text(&update()), expected);
    }

    #[test]
    fn inserts_and_ddl_show_everything() {
        let expected = "\
2018-05-09T15:15:06.250Z  commit_ts 400000000000000000  start_ts 5, 2 rows
  INSERT  d.n  id = 0
  INSERT  d.n  id = 1
";
        assert_eq!(text(&chunk(0, 2)), expected);
        let expected = "\
2018-05-09T15:15:06.250Z  commit_ts 400000000000000000  DDL in d, job 3, schema version 2
  CREATE TABLE t (
    id INT)
";
        assert_eq!(text(&ddl("CREATE TABLE t (\n  id INT)")), expected);
    }
}
