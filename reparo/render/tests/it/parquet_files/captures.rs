//! The changes of a real TiDB, with all column types and many DDLs.

use std::fs;
use std::path::Path;

use binlog_catalog::{ChangeKind, Column, Event, Transaction, Value, tp};
use binlog_formats::files::{Archive, Decoder};
use binlog_testkit::{Comparison, TableContents, assert_same, decoded, fixtures};
use binlog_types::{CommitTs, Range};
use jiff::tz::TimeZone;
use tempfile::TempDir;

use crate::parquet_files::reader::{Row, hex, history, rows, types, without_zero_fraction};
use crate::parquet_files::support::{run, settings};

/// The transactions of a capture, as reparo reads them from pumps.
fn from_pumps(capture: &str) -> Vec<Transaction> {
    let transaction = |event| match event {
        Event::Transaction(txn) => Some(txn),
        _ => None,
    };
    decoded::events(capture).into_iter().filter_map(transaction).collect()
}

/// The transactions in the binlog files that the Go drainer wrote for a capture.
fn from_files(capture: &str) -> Vec<Transaction> {
    let dir = tempfile::tempdir().unwrap();
    fixtures::unpack_drainer_files(capture, dir.path()).unwrap();
    let everything = Range { after: CommitTs::ZERO, through: CommitTs::MAX };
    let mut records = Archive::open(dir.path()).unwrap().records(everything);
    let mut decoder = Decoder::typed(TimeZone::UTC);
    let mut transactions = Vec::new();
    while let Some(part) = records.next().unwrap() {
        if let Some(Event::Transaction(txn)) = decoder.events(part).unwrap().pop() {
            transactions.push(txn);
        }
    }
    transactions
}

fn written(transactions: &[Transaction]) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    run(&settings(&dir, 0, CommitTs::MAX.raw()), transactions).unwrap();
    dir
}

/// Returns the values with this prefix, by the names of their columns in the table.
fn image(row: &Row, prefix: &str) -> Row {
    let name = |name: &str| Some(name.strip_prefix(prefix)?.split("__").next()?.to_owned());
    row.iter().filter_map(|(column, value)| Some((name(column)?, value.clone()))).collect()
}

fn plain_name(column: &str) -> String {
    column.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "_")
}

#[test]
fn the_history_of_all_types_leads_to_the_tables_of_tidb() {
    let dir = written(&from_pumps("types"));
    let mut expected = fixtures::contents("types", "end").unwrap().only(&["types", "types_v1"]);
    let mut found = expected.clone();
    for ((database, name), table) in &mut expected.tables {
        let folder = name.replace('`', "@0060").replace(' ', "@0020").replace('.', "@002e");
        let mut present: Vec<Row> = Vec::new();
        for row in history(&dir.path().join(database).join(folder)) {
            if row["operation"] != "insert" {
                let old = image(&row, "old_");
                present.swap_remove(present.iter().position(|row| *row == old).unwrap());
            }
            if row["operation"] != "delete" {
                present.push(image(&row, "new_"));
            }
        }
        let values = |row: &Row| {
            table
                .columns
                .iter()
                .map(|name| row.get(&plain_name(name)).cloned().map(String::into_bytes))
                .collect()
        };
        let rows = TableContents::new(table.columns.clone(), present.iter().map(values).collect());
        found.tables.insert((database.clone(), name.clone()), rows);
        for value in table.rows.iter_mut().flatten().flatten() {
            *value = without_zero_fraction(String::from_utf8(value.clone()).unwrap()).into_bytes();
        }
    }
    // Binlogs do not have virtual columns.
    let mut comparison =
        Comparison::with_mariadb().ignore("types", "gens", "c").ignore("types", "gens", "k");
    comparison = comparison.numeric("types", "pk_year_enum", "y");
    for database in ["types", "types_v1"] {
        for (table, column) in [("floats", "d"), ("floats", "ud"), ("times", "y")] {
            comparison = comparison.numeric(database, table, column);
        }
    }
    assert_same(&expected, &found, &comparison);
}

#[test]
fn columns_have_proper_types() {
    let dir = written(&from_pumps("types"));
    let decimal = |scale| format!("FIXED_LEN_BYTE_ARRAY (16) (DECIMAL(38,{scale}))");
    let text = "BYTE_ARRAY (STRING)";
    let timestamp = "INT64 (TIMESTAMP(MICROS,true))";
    for (table, column, expected) in [
        ("ints", "time", timestamp),
        ("ints", "commit_ts", "INT64"),
        ("ints", "old_a", "INT64"),
        ("ints", "new_ud", "INT64"),
        ("ints", "new_ue", &decimal(0)),
        ("fixed", "new_d1", &decimal(2)),
        ("fixed", "new_d6", &decimal(9)),
        ("fixed", "new_d2", text),
        ("floats", "new_f", "FLOAT"),
        ("floats", "new_d", "DOUBLE"),
        ("times", "new_dt", "INT32 (DATE)"),
        ("times", "new_dt3", "INT64 (TIMESTAMP(MICROS,false))"),
        ("times", "new_ts3", timestamp),
        ("times", "new_t3", text),
        ("bits", "new_b17", "INT64"),
        ("bits", "new_e", text),
        ("charsets", "new_bin_", "BYTE_ARRAY"),
        ("jsons", "new_j", text),
    ] {
        assert_eq!(
            types(&dir.path().join("types").join(table))[column],
            expected,
            "{table}.{column}"
        );
    }
    // Only zero dates need `other_values`.
    for row in rows(dir.path()) {
        let other_values: Row =
            row.get("other_values").map_or(Row::new(), |json| serde_json::from_str(json).unwrap());
        assert!(other_values.values().all(|value| value.contains("-00")), "{other_values:?}");
    }
}

/// Checks that the files have each change once, with all its values, and that no column has two
/// types.
fn assert_has_all_changes(dir: &Path, transactions: &[Transaction]) {
    let text = |value: &Value, column: &Column| match value {
        Value::Bytes(bytes) => Some(hex(bytes)),
        Value::Bit(number) => Some(number.to_string()),
        Value::Year(number) => Some(number.to_string()),
        Value::Float(number) => Some(number.to_string()),
        Value::Double(number) if column.ty.tp == tp::FLOAT => Some((*number as f32).to_string()),
        Value::Double(number) => Some(number.to_string()),
        _ => Some(without_zero_fraction(String::from_utf8(value.to_text(column)?).unwrap())),
    };
    let mut found = history(dir).into_iter();
    for (txn, change) in
        transactions.iter().flat_map(|txn| txn.changes.iter().map(move |change| (txn, change)))
    {
        let (operation, old, new) = match &change.kind {
            ChangeKind::Insert(row) => ("insert", &[][..], &row[..]),
            ChangeKind::Update { before, after } => ("update", &before[..], &after[..]),
            ChangeKind::Delete(row) => ("delete", &row[..], &[][..]),
        };
        let row = found.next().unwrap();
        assert_eq!(
            (&*row["operation"], &row["commit_ts"]),
            (operation, &txn.commit_ts.to_string())
        );
        for (prefix, values) in [("old_", old), ("new_", new)] {
            let columns =
                change.table.table.columns.iter().zip(values).filter(|(column, _)| !column.hidden);
            let expected: Row = columns
                .filter_map(|(column, value)| {
                    Some((plain_name(&column.name), text(value.as_ref()?, column)?))
                })
                .collect();
            assert_eq!(image(&row, prefix), expected, "{}", change.table.table.name);
        }
    }
    assert_eq!(found.next(), None);
    for database in fs::read_dir(dir).unwrap() {
        fs::read_dir(database.unwrap().path())
            .unwrap()
            .for_each(|table| drop(types(&table.unwrap().path())));
    }
}

#[test]
fn no_ddl_loses_a_value_or_gives_a_column_two_types() {
    let transactions = from_pumps("ddl");
    let dir = written(&transactions);
    assert_has_all_changes(dir.path(), &transactions);
    let has_new_type = |row: &Row| row.keys().any(|name| name.ends_with("__text"));
    assert!(rows(dir.path()).iter().any(has_new_type), "the capture changes a number to a text");
}

#[test]
fn binlog_files_lose_no_value() {
    for capture in ["types", "ddl"] {
        let transactions = from_files(capture);
        assert_has_all_changes(written(&transactions).path(), &transactions);
    }
}
