//! What an undo decides without a server.

use binlog_anomaly::damage::damaged_tables;
use binlog_catalog::meta::job_type;
use binlog_catalog::{Column, ColumnType, Ddl, SchemaChange, TableBuilder, TableFilter, TableRef};
use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs, TableId};

use crate::columns::is_only_wider;
use crate::journal::Entry;
use crate::run::TableUndo;
use crate::steps::column_plan;

/// The undo of `ALTER TABLE t DROP a, MODIFY v INT`, where `v` was a BIGINT.
fn drop_and_narrowing(key: &str) -> TableUndo {
    let with = |ty| {
        TableBuilder::new(TableId(1), "t", SchemaVersion(1))
            .column("id", ColumnType::int())
            .column("v", ty)
            .primary_key(&[key])
    };
    let [before, after] =
        [with(ColumnType::bigint()).column("a", ColumnType::int()), with(ColumnType::int())]
            .map(|table| TableRef { schema: "d".into(), table: table.build().into() });
    let ddl = Ddl {
        start_ts: StartTs::new(1),
        commit_ts: CommitTs::new(2),
        job_id: JobId(1),
        job_type: job_type::MULTI_SCHEMA_CHANGE,
        schema: "d".into(),
        schema_version: SchemaVersion(2),
        query: String::new(),
        user_query: String::new(),
        zone: None,
        changes: vec![SchemaChange::AlterTable { before, after }],
        early_index_drop: false,
    };
    TableUndo::new(damaged_tables(&ddl, &TableFilter::default()).remove(0), &ddl, Entry::default())
}

#[test]
fn the_dropped_and_the_narrowed_column_of_one_alter_return() {
    let table = drop_and_narrowing("id");
    assert_eq!(table.saved_columns().len(), 3);
    let plan = column_plan(&table);
    assert!(plan[0].contains("add the columns a, their"), "{plan:?}");
    assert!(plan[1].contains("give v the old type and the old values"), "{plan:?}");
}

#[test]
fn a_narrowed_column_that_cannot_return_keeps_no_dropped_one_away() {
    let mut uncopied = drop_and_narrowing("id");
    uncopied.leave_narrow(|_| true);
    for table in [uncopied, drop_and_narrowing("v")] {
        assert!(!table.widens());
        assert_eq!((table.dropped_columns().len(), table.lineage.key.len()), (1, 1));
    }
}

#[test]
fn a_wider_column_is_harmless_only_with_its_old_attributes() {
    let of =
        |length| Column { name: "c".into(), ty: ColumnType::varchar(length), ..Column::default() };
    assert!(is_only_wider(&of(90), &of(20)));
    assert!(!is_only_wider(&of(10), &of(20)));
    assert!(!is_only_wider(&Column { default: Some("x".into()), ..of(90) }, &of(20)));
}
