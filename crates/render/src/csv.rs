//! CSV: one line per column of a changed row, so that tables with different columns can share one file.

use std::io::{self, Write};

use binlog_catalog::{Column, Event, Row, Value};
use binlog_types::{CommitTs, StartTs, utc};

use crate::value::{hex, images, numbered, shown};

pub(crate) const HEADER: &str =
    "commit_ts,time,start_ts,sequence,type,database,table,column,column_type,old,new\n";

pub(crate) fn write(out: &mut dyn Write, event: &Event) -> io::Result<()> {
    match event {
        Event::Ddl(ddl) => {
            let head = head(ddl.commit_ts, ddl.start_ts);
            writeln!(out, "{head},,ddl,{},,,,,{}", field(&ddl.schema), field(&ddl.query))
        }
        Event::Transaction(txn) => {
            let head = head(txn.commit_ts, txn.start_ts);
            for (sequence, change) in numbered(txn) {
                let (kind, old, new) = images(change);
                let (schema, table) = (field(&change.table.schema), field(&change.table.table.name));
                for (at, column) in change.table.table.columns.iter().enumerate() {
                    let value = |row: Option<&'_ Row>| row.and_then(|row| row.get(at)?.clone());
                    let (old, new) = (value(old), value(new));
                    if old.is_none() && new.is_none() {
                        continue;
                    }
                    let text = |value: Option<Value>| value.map(|v| of(&v, column)).unwrap_or_default();
                    let (old, new, ty) = (text(old), text(new), column.ty.name());
                    let name = field(&column.name);
                    writeln!(out, "{head},{sequence},{kind},{schema},{table},{name},{ty},{old},{new}")?;
                }
            }
            Ok(())
        }
    }
}

fn head(commit_ts: CommitTs, start_ts: StartTs) -> String {
    format!("{commit_ts},{},{start_ts}", utc(commit_ts.ts()))
}

fn of(value: &Value, column: &Column) -> String {
    match value {
        Value::Null => "\\N".to_owned(),
        Value::Bytes(bytes) => format!("0x{}", hex(bytes)),
        _ => {
            let text = shown(value, column);
            // Quote texts that would otherwise look like a missing value (empty) or like NULL (`\N`).
            if text.is_empty() || text == "\\N" { format!("\"{text}\"") } else { field(&text) }
        }
    }
}

/// Returns `text` as a CSV field, quoted if necessary.
pub fn field(text: &str) -> String {
    if text.contains([',', '"', '\n', '\r']) {
        return format!("\"{}\"", text.replace('"', "\"\""));
    }
    text.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::update;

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
