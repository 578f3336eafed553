use std::sync::Arc;

use binlog_catalog::{ColumnType, Row, TableBuilder, TableRef, Value};
use binlog_types::TableId;

use super::*;

fn table(keyed: bool) -> TableRef {
    let builder = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
        .column("id", ColumnType::int())
        .column("v", ColumnType::int());
    let builder = if keyed { builder.primary_key(&["id"]) } else { builder };
    TableRef { schema: "d".into(), table: Arc::new(builder.build()) }
}

fn row(id: i64, v: i64) -> Row {
    vec![Some(Value::Int(id)), Some(Value::Int(v))]
}

/// The differences after these changes, as text, and the report.
fn compare(keyed: bool, changes: Vec<ChangeKind>) -> (Vec<String>, DiffReport) {
    let mut tables = FollowedTables::default();
    let mut builder = NetChangeBuilder::new(MemoryLimits::default());
    for (commit_ts, kind) in (1u64..).zip(changes) {
        let change = RowChange { table: table(keyed), kind };
        tables.add_change(&change, true);
        builder.add_change(CommitTs::new(commit_ts), &change, true).unwrap();
    }
    let mut lines = Vec::new();
    let mut report = DiffReport::default();
    builder
        .finish()
        .unwrap()
        .for_each::<Error>(|versions, net| {
            let difference = compare_images(versions, &tables, net);
            report.add(&difference);
            if let Some(difference) = difference.unwrap() {
                let text = difference.text(net, &Masks::default());
                let (first, values) = text.split_once("\n    ").unwrap();
                lines.push(format!("{} | {values}", first.split("  changed").next().unwrap()));
            }
            Ok(())
        })
        .unwrap();
    lines.sort();
    (lines, report)
}

#[test]
fn only_the_first_and_the_last_image_count() {
    let update = |before, after| ChangeKind::Update { before, after };
    let (lines, report) = compare(
        true,
        vec![
            ChangeKind::Insert(row(1, 1)),
            update(row(1, 1), row(1, 2)),
            update(row(2, 1), row(2, 5)),
            update(row(2, 5), row(2, 7)),
            ChangeKind::Delete(row(3, 1)),
            ChangeKind::Insert(row(4, 1)),
            ChangeKind::Delete(row(4, 1)),
            update(row(5, 1), row(5, 2)),
            update(row(5, 2), row(5, 1)),
        ],
    );
    assert_eq!(
        lines,
        [
            "DELETE  d.t (id = 3) | id: '3', v: '1'",
            "INSERT  d.t (id = 1) | id: '1', v: '2'",
            "UPDATE  d.t (id = 2) | v: '1' => '7'",
        ]
    );
    assert_eq!(report.tables["d.t"], RowCounts { inserted: 1, updated: 1, deleted: 1 });
    assert_eq!(report.equal_rows, 2);
}

#[test]
fn copies_of_keyless_rows_are_counted() {
    let (lines, report) = compare(
        false,
        vec![
            ChangeKind::Insert(row(1, 1)),
            ChangeKind::Insert(row(1, 1)),
            ChangeKind::Delete(row(2, 2)),
            ChangeKind::Insert(row(3, 3)),
            ChangeKind::Delete(row(3, 3)),
        ],
    );
    assert_eq!(
        lines,
        [
            "DELETE  d.t (id = 2, v = 2) | id: '2', v: '2'",
            "INSERT  d.t (id = 1, v = 1)  2 copies | id: '1', v: '1'"
        ]
    );
    assert_eq!(report.tables["d.t"], RowCounts { inserted: 2, updated: 0, deleted: 1 });
}

#[test]
fn a_value_in_an_added_column_is_a_difference() {
    let columns = |version| {
        TableBuilder::new(TableId(1), "t", SchemaVersion(version))
            .column("id", ColumnType::int())
            .column("v", ColumnType::int())
    };
    let table = |builder: TableBuilder| TableRef {
        schema: "d".into(),
        table: Arc::new(builder.primary_key(&["id"]).build()),
    };
    let old = table(columns(1));
    let new = table(columns(2).column("c", ColumnType::int().not_null()));
    let with_c = |v, c| [row(1, v), vec![Some(Value::Int(c))]].concat();
    let mut tables = FollowedTables::default();
    let mut builder = NetChangeBuilder::new(MemoryLimits::default());
    for (ts, table, before, after) in
        [(1, old, row(1, 1), row(1, 2)), (2, new, with_c(2, 0), with_c(1, 9))]
    {
        let change = RowChange { table, kind: ChangeKind::Update { before, after } };
        tables.add_change(&change, true);
        builder.add_change(CommitTs::new(ts), &change, true).unwrap();
    }
    let mut report = DiffReport::default();
    let compare = |versions: &_, net: &_| {
        report.add(&compare_images(versions, &tables, net));
        Ok::<_, Error>(())
    };
    builder.finish().unwrap().for_each(compare).unwrap();
    assert_eq!((report.equal_rows, report.tables["d.t"].updated), (0, 1));
}
