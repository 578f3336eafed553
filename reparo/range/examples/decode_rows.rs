//! Decodes a range of binlogs into rows, and prints the before and after image of each change.
//!
//! ```console
//! $ ./dev playground --dir /tmp/play
//! $ cargo run -p binlog-range --example decode_rows -- 0 latest /tmp/play/pump-1 /tmp/play/pump-2
//! ```
//!
//! The arguments are the TSO after which the range starts, the time or TSO before which it ends,
//! and the data directories of all pumps, which must be stopped.

#![expect(clippy::print_stdout, reason = "an example shows what it reads")]

use std::path::PathBuf;

use anyhow::bail;
use binlog_catalog::{ChangeKind, Event, Row, RowChange, Table, TableFilter, Value};
use binlog_range::{Bounds, BoundsSettings, CheckedRange, ClusterAccess, RangeSettings, Source};
use jiff::tz::TimeZone;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [after, before, directories @ ..] = args.as_slice() else {
        bail!("usage: decode_rows AFTER_TSO BEFORE DATA_DIR...");
    };
    let bounds = BoundsSettings {
        after_tso: after.parse()?,
        before: before.clone(),
        ..BoundsSettings::default()
    };
    let bounds = Bounds::resolve(&bounds, &TimeZone::UTC)?;
    let source = Source::stores(directories.iter().map(PathBuf::from).collect());
    let mut settings = RangeSettings::new(source, ClusterAccess::default(), bounds);
    // Skip TiDB's system tables.
    settings.tables = TableFilter::user_tables(&[], &[], &[], &[])?;

    let range = CheckedRange::open(&settings).await?;
    let mut reader = range.open_reader().await?;
    loop {
        let batch = reader.next().await?;
        for event in &batch.events {
            match event {
                Event::Ddl(ddl) => println!("{} {}", ddl.commit_ts, ddl.query),
                // A large transaction arrives as several events with the same timestamps.
                Event::Transaction(transaction) => {
                    for change in &transaction.changes {
                        println!("{} {}", transaction.commit_ts, describe_change(change));
                    }
                }
            }
        }
        if batch.is_last {
            return Ok(());
        }
    }
}

fn describe_change(change: &RowChange) -> String {
    // Each change carries the definition that its table had at commit time.
    let table = &change.table.table;
    let name = format!("{}.{}", change.table.schema, table.name);
    match &change.kind {
        ChangeKind::Insert(row) => format!("INSERT {name} ({})", describe_row(table, row)),
        ChangeKind::Delete(row) => format!("DELETE {name} ({})", describe_row(table, row)),
        ChangeKind::Update { before, after } => {
            let (before, after) = (describe_row(table, before), describe_row(table, after));
            format!("UPDATE {name} ({before}) -> ({after})")
        }
    }
}

fn describe_row(table: &Table, row: &Row) -> String {
    let mut fields = Vec::new();
    for (column, value) in table.columns.iter().zip(row) {
        let text = match value {
            // The binlog has no value for this column, for example because it is virtual.
            None => continue,
            Some(Value::Null) => "NULL".to_owned(),
            Some(Value::Bytes(bytes)) => format!("0x{}", binlog_render::hex(bytes)),
            Some(value) => binlog_render::shown(value, column),
        };
        fields.push(format!("{}={text}", column.name));
    }
    fields.join(", ")
}
