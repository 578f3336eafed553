//! Transactions that come in chunks, and masked values.

use std::sync::Arc;

use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, Event, RowChange, TableBuilder, TableRef, Transaction, Value,
};
use binlog_error::Error;
use binlog_render::masks::Masks;
use binlog_sink::SqlDialect;
use binlog_types::{CommitTs, SchemaVersion, StartTs, TableId};

use super::{Format, TextWriter};
use crate::context::Context;

#[test]
fn sql_commits_only_whole_transactions() {
    let dir = tempfile::tempdir().unwrap();
    let chunk = |before, through| {
        Event::Transaction(Transaction {
            start_ts: StartTs::new(1),
            commit_ts: CommitTs::new(2),
            schema_version: SchemaVersion(1),
            chunk: Chunk { before, through },
            changes: Vec::new(),
        })
    };
    let sql = |name: &str, events: &[Event], end: fn(&mut TextWriter) -> Result<(), Error>| {
        let path = dir.path().join(name);
        let mut writer =
            TextWriter::open(Format::Sql(SqlDialect::MySql), &path, &Context::default()).unwrap();
        writer.write(events).unwrap();
        end(&mut writer).unwrap();
        std::fs::read_to_string(path).unwrap()
    };
    let whole = sql("whole.sql", &[chunk(0, Some(1)), chunk(1, None)], TextWriter::finish);
    assert_eq!(
        (whole.matches("BEGIN;").count(), whole.matches("COMMIT;").count()),
        (1, 1),
        "{whole}"
    );
    let interrupted = sql("interrupted.sql", &[chunk(0, Some(1))], TextWriter::abandon);
    assert!(
        interrupted.ends_with("ROLLBACK;\n") && !interrupted.contains("COMMIT;"),
        "{interrupted}"
    );
}

#[test]
fn two_contexts_in_one_process_have_different_masks() {
    let table = TableBuilder::new(TableId(1), "users", SchemaVersion(1))
        .column("email", ColumnType::text())
        .column("city", ColumnType::text());
    let table = TableRef { schema: "shop".into(), table: Arc::new(table.build()) };
    let row = vec![Some(Value::Text("anna@x".into())), Some(Value::Text("Oslo".into()))];
    let events = [Event::Transaction(Transaction {
        start_ts: StartTs::new(1),
        commit_ts: CommitTs::new(2),
        schema_version: SchemaVersion(1),
        chunk: Chunk::WHOLE,
        changes: vec![RowChange { table, kind: ChangeKind::Insert(row) }],
    })];
    let shown_values = |context: &Context| -> Vec<&'static str> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("rows.json");
        let mut writer = TextWriter::open(Format::Json, &path, context).unwrap();
        writer.write(&events).unwrap();
        writer.finish().unwrap();
        let text = std::fs::read_to_string(path).unwrap();
        ["anna@x", "Oslo"].into_iter().filter(|value| text.contains(*value)).collect()
    };
    let hiding = |mask: &str| Context::with_masks(Masks::parse(&[mask.to_owned()], &[]).unwrap());
    let without_email = hiding("shop.users.email");
    let without_city = hiding("*.*.city");
    assert_eq!(shown_values(&without_email), ["Oslo"]);
    assert_eq!(shown_values(&without_city), ["anna@x"]);
    assert_eq!(shown_values(&Context::default()), ["anna@x", "Oslo"]);
}
