//! CSV: one line per column of a changed row, so that tables with different columns can share one
//! file.

use std::io::{self, Write};

use binlog_catalog::{Column, Event, Row, Value};
use binlog_types::{CommitTs, StartTs, utc};

use crate::value::{hex, images, numbered, shown};

pub(crate) const HEADER: &str =
    "commit_ts,time,start_ts,sequence,type,database,table,column,column_type,old,new\n";

pub(crate) fn write(out: &mut dyn Write, event: &Event) -> io::Result<()> {
    write_with(out, event, field)
}

/// Writes an event as CSV that is safe to open in a spreadsheet: a text that looks like a formula
/// is prefixed with `'`. See <https://owasp.org/www-community/attacks/CSV_Injection>.
///
/// # Errors
/// When `out` fails.
pub fn write_for_spreadsheets(out: &mut dyn Write, event: &Event) -> io::Result<()> {
    write_with(out, event, |text| {
        let is_formula =
            text.trim_start().starts_with(['=', '+', '-', '@']) || text.starts_with(['\t', '\r']);
        let text = if is_formula { format!("'{text}") } else { text.to_owned() };
        // In some locales, spreadsheets treat these characters as field separators.
        if text.contains([';', '\t']) {
            format!("\"{}\"", text.replace('"', "\"\""))
        } else {
            field(&text)
        }
    })
}

fn write_with(out: &mut dyn Write, event: &Event, field: fn(&str) -> String) -> io::Result<()> {
    match event {
        Event::Ddl(ddl) => {
            let head = head(ddl.commit_ts, ddl.start_ts);
            writeln!(out, "{head},,ddl,{},,,,,{}", field(&ddl.schema), field(&ddl.query))
        }
        Event::Transaction(txn) => {
            let head = head(txn.commit_ts, txn.start_ts);
            for (sequence, change) in numbered(txn) {
                let (kind, old, new) = images(change);
                let schema = field(&change.table.schema);
                let table = field(&change.table.table.name);
                for (at, column) in change.table.table.columns.iter().enumerate() {
                    let value = |row: Option<&'_ Row>| row.and_then(|row| row.get(at)?.clone());
                    let old = value(old);
                    let new = value(new);
                    if old.is_none() && new.is_none() {
                        continue;
                    }
                    let text = |value: Option<Value>| {
                        value.map(|v| value_field(&v, column, field)).unwrap_or_default()
                    };
                    let old = text(old);
                    let new = text(new);
                    let ty = column.ty.name();
                    let name = field(&column.name);
                    writeln!(
                        out,
                        "{head},{sequence},{kind},{schema},{table},{name},{ty},{old},{new}"
                    )?;
                }
            }
            Ok(())
        }
    }
}

fn head(commit_ts: CommitTs, start_ts: StartTs) -> String {
    format!("{commit_ts},{},{start_ts}", utc(commit_ts.ts()))
}

fn value_field(value: &Value, column: &Column, field: fn(&str) -> String) -> String {
    match value {
        Value::Null => "\\N".to_owned(),
        // Numbers need no escaping: a leading minus does not make them formulas.
        Value::Int(_) | Value::Float(_) | Value::Double(_) | Value::Decimal(_) => {
            shown(value, column)
        }
        Value::Bytes(bytes) => format!("0x{}", hex(bytes)),
        _ => {
            let text = shown(value, column);
            // Quote strings that would otherwise look like a missing value (empty) or like NULL
            // (`\N`).
            if text.is_empty() || text == "\\N" { format!("\"{text}\"") } else { field(&text) }
        }
    }
}

/// Returns `text` as a CSV field, quoted if necessary.
///
/// # Examples
/// ```
/// assert_eq!(binlog_render::csv_field("plain"), "plain");
/// assert_eq!(binlog_render::csv_field("a, b"), r#""a, b""#);
/// ```
pub fn field(text: &str) -> String {
    if text.contains([',', '"', '\n', '\r']) {
        return format!("\"{}\"", text.replace('"', "\"\""));
    }
    text.to_owned()
}

#[cfg(test)]
mod tests {
    use binlog_catalog::ChangeKind;

    use super::*;
    use crate::samples::update;

    #[test]
    fn a_spreadsheet_gets_no_formula() {
        let Event::Transaction(mut transaction) = update() else { unreachable!() };
        let ChangeKind::Update { before, after } = &mut transaction.changes[0].kind else {
            unreachable!()
        };
        before[1] = Some(Value::Int(-7));
        after[2] = Some(Value::Text("=1+1".into()));
        let event = Event::Transaction(transaction);
        let mut plain = Vec::new();
        let mut safe = Vec::new();
        write(&mut plain, &event).unwrap();
        write_for_spreadsheets(&mut safe, &event).unwrap();
        let [plain, safe] = [plain, safe].map(|bytes| String::from_utf8(bytes).unwrap());
        assert!(plain.contains(",=1+1\n") && plain.contains(",-7,"), "{plain}");
        assert_eq!(safe, plain.replace("=1+1", "'=1+1"));
    }

    #[test]
    fn null_empty_text_and_no_value_differ() {
        let mut out = Vec::new();
        write(&mut out, &update()).unwrap();
        let text = String::from_utf8(out).unwrap();
        for line in [
            ",text,varchar,\"\",\"a,\"\"b\"\"\n\"\n",
            ",bytes,varbinary,0x00ff,\\N\n",
            ",state,enum,,y\n",
            ",bits,bit,5,5\n",
        ] {
            assert!(text.contains(line), "{line}: {text}");
        }
    }
}
