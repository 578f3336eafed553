//! Tells accidents from usual work.

use std::sync::Arc;

use binlog_catalog::names::QualifiedName;
use binlog_catalog::undo_marks::REPARO_SCHEMA;
use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, RowChange, TableBuilder, TableRef, Transaction, Value,
};
use binlog_types::{CommitTs, RecordId, SchemaVersion, StartTs, TableId};

use super::*;

/// Changes the price of the rows in `ids`. `None`: the row does not exist.
fn change(
    detector: &mut Detector,
    ts: u64,
    ids: std::ops::Range<i64>,
    before: Option<i64>,
    after: Option<i64>,
) {
    let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
        .column("id", ColumnType::int())
        .column("price", ColumnType::int());
    let table =
        TableRef { schema: "d".into(), table: Arc::new(table.primary_key(&["id"]).build()) };
    let kinds = ids.map(|id| {
        match [before, after]
            .map(|price| Some(vec![Some(Value::Int(id)), Some(Value::Int(price?))]))
        {
            [Some(before), Some(after)] => ChangeKind::Update { before, after },
            [Some(before), None] => ChangeKind::Delete(before),
            [None, after] => ChangeKind::Insert(after.unwrap()),
        }
    });
    detector.add_transaction(&Transaction {
        start_ts: StartTs::new(ts - 1),
        commit_ts: CommitTs::new(ts),
        schema_version: SchemaVersion(1),
        chunk: Chunk::WHOLE,
        changes: kinds.map(|kind| RowChange { table: table.clone(), kind }).collect(),
    });
}

fn found(detector: &Detector) -> Vec<(AccidentKind, u64, Undone)> {
    detector
        .accidents()
        .iter()
        .map(|accident| (accident.kind, accident.rows, accident.undone))
        .collect()
}

#[test]
fn a_regular_job_is_no_accident_but_five_times_its_rows_are() {
    let mut detector = Detector::default();
    for night in 1..=5 {
        change(&mut detector, night, 0..100, Some(1), None);
    }
    change(&mut detector, 6, 0..49, Some(2), Some(3));
    change(&mut detector, 7, 0..9000, None, Some(2));
    detector.begin_period(CommitTs::new(8));
    change(&mut detector, 8, 0..499, Some(2), None);
    assert_eq!(found(&detector), []);
    change(&mut detector, 9, 500..1000, Some(2), None);
    assert_eq!(found(&detector), [(AccidentKind::Delete, 500, Undone::No)]);
    change(&mut detector, 10, 500..1000, None, Some(2));
    assert_eq!(found(&detector), [(AccidentKind::Delete, 500, Undone::Yes)]);
}

#[test]
fn an_undo_is_no_accident_but_a_second_mistake_is() {
    let mut detector = Detector::default();
    change(&mut detector, 1, 0..500, Some(9), Some(0));
    change(&mut detector, 2, 0..300, Some(0), Some(9));
    assert_eq!(found(&detector), [(AccidentKind::Update, 500, Undone::Partly)]);
    change(&mut detector, 3, 300..500, Some(0), Some(7));
    assert_eq!(found(&detector)[1], (AccidentKind::Update, 200, Undone::No));
}

#[test]
fn an_update_that_also_changes_other_rows_is_no_undo() {
    for (first, second) in
        [(50..200, 0..200), (50..200, 49..150), (1..9000, 0..9000), (500..9000, 0..8000)]
    {
        let mut detector = Detector::default();
        change(&mut detector, 1, first.clone(), Some(0), Some(1));
        change(&mut detector, 2, second.clone(), Some(1), Some(0));
        assert_eq!(detector.last_undo, None);
        // A search for the sampled rows shows the second one again. A later write keeps a price.
        change(&mut detector, 2, first.start..first.start + 1, Some(1), Some(0));
        change(&mut detector, 3, first.start..first.start + 1, Some(0), Some(0));
        let open =
            [first, second].map(|ids| (AccidentKind::Update, ids.count() as u64, Undone::No));
        assert_eq!(found(&detector), open);
    }
}

#[test]
fn one_transaction_may_undo_several_updates() {
    let mut detector = Detector::default();
    for (ts, ids) in (1..).zip([0..5000, 5000..5100, 5100..5120]) {
        change(&mut detector, ts, ids, Some(0), Some(1));
    }
    change(&mut detector, 4, 0..5120, Some(1), Some(0));
    assert_eq!(found(&detector), [5000, 100].map(|rows| (AccidentKind::Update, rows, Undone::Yes)));
}

#[test]
fn only_statements_that_delete_data_are_accidents() {
    for (query, expected) in [
        ("DROP TABLE IF EXISTS t, e.u", "drop d.t, drop e.u"),
        ("DROP TABLES t, e.u", "drop d.t, drop e.u"),
        ("TRUNCATE tables", "truncate d.tables"),
        ("ALTER IGNORE TABLE t DROP c", "drop_column d.t"),
        ("DROP DATABASE e", "drop e.*"),
        ("use `e`; TRUNCATE t;", "truncate e.t"),
        ("ALTER TABLE t ADD c INT, DROP `index`", "drop_column d.t"),
        ("ALTER TABLE e.t DROP COLUMN c", "drop_column e.t"),
        ("ALTER TABLE t DROP PARTITION p0, p1", "drop_partition d.t"),
        ("ALTER TABLE t TRUNCATE PARTITION p0", "truncate d.t"),
        (
            "ALTER TABLE t DROP INDEX i, ALTER c DROP DEFAULT, MODIFY `drop` INT COMMENT 'drop it'",
            "",
        ),
        ("DROP TABLE _reparo_7_t, _reparo_7.t", ""),
        ("DROP VIEW v", ""),
        ("DROP INDEX i ON t", ""),
        ("DROP TABLE tidb_binlog_reparo.restore", ""),
    ] {
        let mut detector = Detector::default();
        detector.add_statement(RecordId::default(), "d", query, &[]);
        let found: Vec<String> = detector
            .accidents()
            .iter()
            .map(|found| format!("{} {}", found.kind.name(), found.table))
            .collect();
        assert_eq!(found.join(", "), expected, "{query}");
    }
}

#[test]
fn the_last_mark_of_its_undo_ends_the_accident_of_a_ddl() {
    let mut detector = Detector::default();
    let record = RecordId { commit_ts: CommitTs::new(7), start_ts: StartTs::new(6) };
    detector.add_statement(record, "d", "TRUNCATE t", &[]);
    let table = TableBuilder::new(TableId(2), "undo", SchemaVersion(1)).build();
    let table = TableRef { schema: REPARO_SCHEMA.into(), table: table.into() };
    for (id, state, expected) in [
        ("ddl-7", "ddl", Undone::No),
        ("ddl-8", "ddl-finished", Undone::No),
        ("ddl-7", "ddl-finished", Undone::Yes),
    ] {
        let row = [id, state].map(|text| Some(Value::Text(text.into())));
        let kind = ChangeKind::Insert(row.to_vec());
        detector.add_transaction(&Transaction {
            start_ts: StartTs::new(8),
            commit_ts: CommitTs::new(9),
            schema_version: SchemaVersion(1),
            chunk: Chunk::WHOLE,
            changes: vec![RowChange { table: table.clone(), kind }],
        });
        assert_eq!(detector.accidents()[0].undone, expected, "{id} {state}");
    }
}

#[test]
fn each_job_of_a_drop_of_many_tables_is_one_accident() {
    let names: Vec<String> = (0..20).map(|number| format!("t{number}")).collect();
    let query = format!("DROP TABLE {}", names.join(", "));
    let mut detector = Detector::default();
    for (ts, name) in (1..).zip(&names) {
        let record = RecordId { commit_ts: CommitTs::new(ts), ..RecordId::default() };
        detector.add_statement(record, "d", &query, &[QualifiedName::new("d", name)]);
    }
    let found: Vec<String> =
        detector.accidents().into_iter().map(|one| one.table[2..].to_owned()).collect();
    assert_eq!(found, names);
}
