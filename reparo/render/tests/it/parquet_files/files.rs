//! Which rows go into which file.

use binlog_catalog::{ColumnType, Value};
use binlog_render::parquet::{Limits, Settings, Writer};
use binlog_types::Ts;
use parquet::file::reader::FileReader as _;

use crate::parquet_files::reader::{files, open, rows};
use crate::parquet_files::support::{column, insert, insert_id, run, settings};

#[test]
fn a_day_ends_at_midnight_in_utc() {
    let dir = tempfile::tempdir().unwrap();
    let midnight = Ts::compose(1_795_305_600_000, 0).raw();
    let transactions = [
        insert_id(midnight, "t", 1),
        insert_id(midnight - 1, "t", 2),
        insert_id(midnight + 1, "t", 3),
    ];
    let written = run(&settings(&dir, 0, midnight + 1), &transactions).unwrap();
    assert_eq!((written.files, written.rows), (2, 3));
    assert_eq!(column(&dir.path().join("d/t/day=2026-11-21"), "time"), ["2026-11-21 23:59:59.999"]);
    assert_eq!(column(&dir.path().join("d/t/day=2026-11-22"), "new_id"), ["1", "3"]);
}

#[test]
fn many_tables_get_one_file_each_with_little_memory() {
    let dir = tempfile::tempdir().unwrap();
    let limits = Limits { memory_bytes: 300, ..Limits::default() };
    let transactions: Vec<_> =
        (0..2000).map(|id| insert_id(id as u64 + 2, &format!("t{}", id % 100), id)).collect();
    let written = run(&Settings { limits, ..settings(&dir, 0, 3000) }, &transactions).unwrap();
    assert_eq!((written.files, written.rows), (100, 2000));
    for table in 0..100 {
        let folder = dir.path().join(format!("d/t{table}"));
        let ids: Vec<String> = (table..2000).step_by(100).map(|id| id.to_string()).collect();
        assert_eq!(column(&folder, "new_id"), ids);
        assert!(open(&files(&folder)[0]).num_row_groups() > 1, "a row group fits into memory, too");
    }
}

#[test]
fn rows_do_not_wait_beyond_the_limits() {
    let small_spool = Limits { memory_bytes: 100, spool_bytes: 400, ..Limits::default() };
    for limits in [small_spool, Limits { files: 5, ..Limits::default() }] {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = Writer::open(&Settings { limits, ..settings(&dir, 0, 100) }).unwrap();
        for id in 0..42 {
            writer.write(&insert_id(id as u64 + 2, &format!("t{}", id % 6), id)).unwrap();
        }
        assert!(rows(dir.path()).len() > 30, "{limits:?}");
        writer.finish().unwrap();
        assert_eq!(
            column(&dir.path().join("d/t5"), "new_id"),
            ["5", "11", "17", "23", "29", "35", "41"]
        );
    }
}

#[test]
fn values_that_their_type_cannot_hold_are_kept_as_text() {
    let dir = tempfile::tempdir().unwrap();
    let columns = [
        ("id", ColumnType::int(), Value::Int(1)),
        ("day", ColumnType::date(), Value::Text("2026-02-30".into())),
        ("name", ColumnType::text(), Value::Text(b"\xe9t\xe9"[..].into())),
        // The files of the original drainer do not say that a column is unsigned.
        ("big", ColumnType::bigint(), Value::UInt(u64::MAX)),
        ("price", ColumnType::decimal(5, 1), Value::Decimal("1.25".into())),
    ];
    run(&settings(&dir, 0, 9), &[insert(5, "t", &columns)]).unwrap();
    let row = &rows(dir.path())[0];
    assert_eq!(row.keys().filter(|name| name.starts_with("new_")).collect::<Vec<_>>(), ["new_id"]);
    let expected = r#"{"new_big":"18446744073709551615","new_day":"2026-02-30","new_name":"0xe974e9","new_price":"1.25"}"#;
    assert_eq!(row["other_values"], expected);
}
