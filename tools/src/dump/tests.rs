//! What a dump shows.

use std::sync::Arc;

use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, RowChange, TableBuilder, TableRef, Transaction, Value,
};
use binlog_proto::PrewriteBody;
use binlog_proto::binlog::{PrewriteValue, TableMutation};
use binlog_types::{CommitTs, SchemaVersion, StartTs, TableId};
use prost::Message;

use super::*;

const COMMIT: CommitTs = CommitTs::new(405_367_742_791_680_000);

/// A transaction with one row, which comes in two events.
fn events() -> [Event; 2] {
    let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
        .column("id", ColumnType::int())
        .build();
    let table = TableRef { schema: "a".into(), table: Arc::new(table) };
    let event = |chunk| {
        let kind = ChangeKind::Insert(vec![Some(Value::Int(1))]);
        Event::Transaction(Transaction {
            start_ts: StartTs::new(5),
            commit_ts: COMMIT,
            schema_version: SchemaVersion(2),
            chunk,
            changes: vec![RowChange { table: table.clone(), kind }],
        })
    };
    [event(Chunk { before: 0, through: Some(1) }), event(Chunk { before: 1, through: None })]
}

fn printed(json: bool, limit: Option<u64>) -> String {
    let mut printer = Printer::new(Vec::new(), Style::Decoded { json }, limit);
    for event in events().iter().chain(&events()) {
        if printer.print_event(event).unwrap().is_done() {
            break;
        }
    }
    String::from_utf8(printer.out).unwrap()
}

#[test]
fn the_limit_counts_whole_transactions() {
    assert_eq!(printed(true, Some(1)).lines().count(), 2);
    assert_eq!(printed(true, None).lines().count(), 4);
    assert!(printed(false, Some(1)).ends_with("  INSERT  a.t  id = 1\n"));
}

#[test]
fn the_limit_counts_a_transaction_whose_last_rows_are_filtered_out() {
    let [first, mut next] = events();
    if let Event::Transaction(txn) = &mut next {
        txn.start_ts = StartTs::new(6);
    }
    let mut printer = Printer::new(Vec::new(), Style::Decoded { json: true }, Some(1));
    assert_eq!(printer.print_event(&first).unwrap(), Flow::More);
    assert_eq!(printer.print_event(&next).unwrap(), Flow::Done);
    assert_eq!(String::from_utf8(printer.out).unwrap().lines().count(), 1);
}

#[test]
fn raw_records_need_no_schema() {
    let value = PrewriteValue {
        schema_version: 2,
        mutations: vec![TableMutation {
            table_id: 7,
            inserted_rows: vec![vec![8, 2].into()],
            sequence: vec![0],
            ..TableMutation::default()
        }],
    };
    let body = PrewriteBody {
        prewrite_value: Some(value.encode_to_vec().into()),
        ..PrewriteBody::default()
    };
    let record = Record {
        start_ts: StartTs::new(5),
        commit_ts: COMMIT,
        schema_version: SchemaVersion(2),
        extra: b"key".as_slice().into(),
        payload: body.encode_to_vec().into(),
    };
    let mut out = Vec::new();
    raw::write_text(&mut out, &record).unwrap();
    let text = String::from_utf8(out).unwrap();
    assert!(text.contains("table_id: 7") && text.contains("inserted_rows: 0802"), "{text}");
    let mut out = Vec::new();
    raw::write_json(&mut out, &record).unwrap();
    let line: serde_json::Value = serde_json::from_slice(&out).unwrap();
    assert_eq!(line["mutations"][0]["inserted_rows"][0], "0802");
    let torn = Record { payload: vec![0x2a, 9].into(), ..record };
    let error = raw::write_json(&mut Vec::new(), &torn).unwrap_err();
    assert!(error.is::<prost::DecodeError>(), "{error:#}");
}
