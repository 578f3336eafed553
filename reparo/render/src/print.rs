//! Prints events exactly as the Go implementation's reparo does, byte for byte.
//!
//! Prints one line per DDL, per changed row, and per column of that row. Omits generated and hidden
//! columns, which have no value. TEXT and BLOB are printed as lists of bytes, ENUM and SET as
//! numbers.

use std::io::{self, Write};

use binlog_catalog::sql::backtick;
use binlog_catalog::{ChangeKind, Column, Ddl, Event, Row, RowChange, Value, tp};

/// TiDB's job type for CREATE DATABASE, which needs no USE because it has no default database.
const CREATE_SCHEMA: u8 = 1;

pub(crate) fn write(out: &mut dyn Write, event: &Event) -> io::Result<()> {
    match event {
        Event::Ddl(ddl) => write_ddl(out, ddl),
        Event::Transaction(txn) => {
            txn.changes.iter().try_for_each(|change| write_change(out, change))
        }
    }
}

fn write_ddl(out: &mut dyn Write, ddl: &Ddl) -> io::Result<()> {
    // The Go drainer writes DDLs to its files in this form, and the Go reparo prints them
    // unchanged.
    if ddl.schema.is_empty() {
        writeln!(out, "DDL query: {}", ddl.query)
    } else if ddl.job_type == CREATE_SCHEMA {
        writeln!(out, "DDL query: {};", ddl.query)
    } else {
        writeln!(out, "DDL query: use {}; {};", backtick(&ddl.schema), ddl.query)
    }
}

fn write_change(out: &mut dyn Write, change: &RowChange) -> io::Result<()> {
    let table = &change.table.table;
    let kind = match &change.kind {
        ChangeKind::Insert(_) => "Insert",
        ChangeKind::Update { .. } => "Update",
        ChangeKind::Delete(_) => "Delete",
    };
    writeln!(out, "schema: {}; table: {}; type: {kind}", change.table.schema, table.name)?;
    let (row, after): (&Row, Option<&Row>) = match &change.kind {
        ChangeKind::Insert(row) | ChangeKind::Delete(row) => (row, None),
        ChangeKind::Update { before, after } => (before, Some(after)),
    };
    for (at, (column, value)) in table.columns.iter().zip(row).enumerate() {
        let Some(value) = value else { continue };
        write!(out, "{}({}): ", column.name, column.ty.name())?;
        write_value(out, column, value)?;
        if let Some(after) = after.and_then(|row| row.get(at)) {
            out.write_all(b" => ")?;
            write_value(out, column, after.as_ref().unwrap_or(&Value::Null))?;
        }
        out.write_all(b"\n")?;
    }
    Ok(())
}

fn write_value(out: &mut dyn Write, column: &Column, value: &Value) -> io::Result<()> {
    match value {
        Value::Null => out.write_all(b"<nil>"),
        Value::Enum(number) | Value::Set(number) | Value::Bit(number) => write!(out, "{number}"),
        Value::Float(number) => out.write_all(go_float(f64::from(*number)).as_bytes()),
        Value::Double(number) => out.write_all(go_float(*number).as_bytes()),
        Value::Int(number) | Value::Year(number) => write!(out, "{number}"),
        // In binlog files, a numeric column can also hold a string: its default value.
        Value::Text(bytes) | Value::Bytes(bytes) if !is_shown_as_text(column.ty.tp) => {
            out.write_all(b"[")?;
            for (at, byte) in bytes.iter().enumerate() {
                if at > 0 {
                    out.write_all(b" ")?;
                }
                write!(out, "{byte}")?;
            }
            out.write_all(b"]")
        }
        Value::Text(bytes) | Value::Bytes(bytes) => out.write_all(bytes),
        other => out.write_all(&other.to_text(column).unwrap_or_default()),
    }
}

/// Whether the Go reparo prints values of this type as text. It does not for TEXT and BLOB.
fn is_shown_as_text(tp: u8) -> bool {
    matches!(
        tp,
        tp::NEW_DECIMAL
            | tp::DATE
            | tp::NEW_DATE
            | tp::DATETIME
            | tp::TIMESTAMP
            | tp::DURATION
            | tp::JSON
            | tp::VARCHAR
            | tp::VAR_STRING
            | tp::STRING
    )
}

/// Prints a float as Go's `%v` does: with the fewest digits possible. Uses an exponent if the
/// magnitude is below 1e-4 or at least 1e6.
fn go_float(number: f64) -> String {
    if !number.is_finite() {
        return match number {
            n if n.is_nan() => "NaN",
            n if n > 0.0 => "+Inf",
            _ => "-Inf",
        }
        .to_owned();
    }
    let magnitude = number.abs();
    if magnitude != 0.0 && !(1e-4..1e6).contains(&magnitude) {
        let text = format!("{number:e}");
        let Some((mantissa, exponent)) = text.split_once('e') else { return text };
        let (sign, digits) =
            exponent.strip_prefix('-').map_or(('+', exponent), |digits| ('-', digits));
        return format!("{mantissa}e{sign}{digits:0>2}");
    }
    format!("{number}")
}

#[cfg(test)]
#[path = "print_tests.rs"]
mod tests;
