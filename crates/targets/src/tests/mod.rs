//! Kept DDLs after which a target tells less than it seems to. The oracle of histories in
//! `testing/e2e` has all other cases.

use std::sync::Arc;

use binlog_catalog::{
    ChangeKind, Chunk, Column, ColumnType, Ddl, Event, Row, RowChange, SchemaChange, Table,
    TableRef, Transaction, Value,
};
use binlog_types::{CommitTs, Doubt, DoubtCause, JobId, RecordId, StartTs, TableId};

use crate::{Facts, History, Plan, Targets};

/// The table `d.NAME`. The only letter of a column's name is also its id.
fn table(id: i64, name: &str, columns: &str) -> TableRef {
    let columns = columns.chars().enumerate().map(|(offset, letter)| Column {
        id: letter as i64,
        name: letter.to_string(),
        offset,
        ty: ColumnType { flag: 0, ..ColumnType::bigint() },
        public: true,
        ..Column::default()
    });
    let table = Table {
        id: TableId(id),
        name: name.to_owned(),
        columns: columns.collect(),
        ..Table::default()
    };
    TableRef { schema: "d".into(), table: Arc::new(table) }
}

fn alter(before: &str, after: &str) -> SchemaChange {
    SchemaChange::AlterTable { before: table(1, "t", before), after: table(1, "t", after) }
}

fn row(values: [i64; 2]) -> Row {
    values.map(|value| Some(Value::Int(value))).into()
}

fn delete() -> ChangeKind {
    ChangeKind::Delete(row([1, 2]))
}

/// A mistake changes a row of `d.t (a, b)`, and these DDLs follow.
fn targets_after(kind: ChangeKind, ddls: Vec<SchemaChange>) -> Targets {
    Targets::of(history_of(kind, ddls), &Default::default()).unwrap()
}

/// The mistake commits at 10, and the DDLs at 20, 30 and so on.
fn history_of(kind: ChangeKind, ddls: Vec<SchemaChange>) -> History {
    let record = |ts| RecordId { commit_ts: CommitTs::new(ts), start_ts: StartTs::new(ts - 1) };
    let RecordId { commit_ts, start_ts } = record(10);
    let mut plan = Plan::new("mistake", commit_ts, None);
    plan.transactions.insert(record(10));
    let mut facts = Facts { plans: vec![plan], ..Facts::default() };
    facts.own.extend([0]);
    let mut history = History::new(facts);
    let mistake = Transaction {
        start_ts,
        commit_ts,
        schema_version: Default::default(),
        chunk: Chunk::WHOLE,
        changes: vec![RowChange { table: table(1, "t", "ab"), kind }],
    };
    history.add_event(&Event::Transaction(mistake)).unwrap();
    for (change, ts) in ddls.into_iter().zip((20..).step_by(10)) {
        let RecordId { commit_ts, start_ts } = record(ts);
        let ddl = Ddl {
            start_ts,
            commit_ts,
            job_id: JobId(ts.cast_signed()),
            job_type: 0,
            schema: "d".to_owned(),
            schema_version: Default::default(),
            query: String::new(),
            user_query: String::new(),
            zone: None,
            changes: vec![change],
            early_index_drop: false,
        };
        history.add_event(&Event::Ddl(ddl)).unwrap();
    }
    history
}

#[test]
fn a_mistake_whose_effect_during_a_ddl_is_unknown_is_reported() {
    let is_reported = |table, since| {
        let mut history = history_of(delete(), Vec::new());
        let cause = DoubtCause::DdlUnderWrites;
        history.add_doubt(&Doubt::new(("d", table), CommitTs::new(since), cause, "no partition"));
        let doubts = Targets::of(history, &Default::default()).unwrap().remarks.doubts;
        doubts.iter().any(|text| text.contains(&format!("not known exactly for d.{table}")))
    };
    assert!(is_reported("t", 5) && is_reported("t", 10));
    // The interpreter has discarded all rows that the mistake wrote to this table.
    assert!(is_reported("other", 10));
    assert!(!is_reported("t", 15) && !is_reported("other", 5));
}

#[test]
fn a_column_that_may_have_been_filled_from_a_dropped_one_is_a_doubt() {
    let doubts = |ddls| Vec::from_iter(targets_after(delete(), ddls).remarks.doubts);
    let replaced = doubts(vec![alter("ab", "abc"), alter("abc", "ac")]);
    assert!(matches!(&*replaced, [one] if one.contains("added c to d.t, and then dropped b")));
    let twice = [("ab", "abc"), ("abc", "ac"), ("ac", "acd"), ("acd", "ad")];
    assert_eq!(doubts(twice.map(|(before, after)| alter(before, after)).into()), replaced);

    let never_together = [
        vec![alter("ab", "abc")],
        vec![alter("ab", "ac")],
        vec![alter("ab", "a"), alter("a", "ac")],
    ];
    for ddls in never_together {
        assert_eq!(doubts(ddls), [""; 0]);
    }
}

#[test]
fn a_replaced_column_is_no_doubt_if_the_mistake_has_left_it_alone() {
    let doubts = [[1, 0], [0, 2]].map(|wrong| {
        let update = ChangeKind::Update { before: row([1, 2]), after: row(wrong) };
        targets_after(update, vec![alter("ab", "abc"), alter("abc", "ac")]).remarks.doubts.len()
    });
    assert_eq!(doubts, [1, 0]);
}

#[test]
fn a_truncate_settles_no_row_that_a_flashback_has_brought_back() {
    let reasons = |ddls| {
        let mut reasons = Vec::new();
        let mut targets = targets_after(delete(), ddls);
        targets
            .for_each(|target| {
                reasons.extend(target.why_left());
                Ok(())
            })
            .unwrap();
        reasons
    };
    let truncate =
        || SchemaChange::TruncateTable { before: table(1, "t", "ab"), after: table(2, "t", "ab") };
    let flashback = |id| SchemaChange::RecoverTable(table(id, "old", "ab"));
    assert_eq!(reasons(vec![truncate(), flashback(3)]), [""; 0]);
    let left = reasons(vec![truncate(), flashback(1)]);
    assert!(matches!(&*left, [one] if one.contains("FLASHBACK")), "{left:?}");
}
