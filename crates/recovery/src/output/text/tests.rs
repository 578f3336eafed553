//! Binlog files of the original drainer, restored as text; and transactions that come in chunks.

use std::sync::Arc;

use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, Event, RowChange, TableBuilder, TableRef, Transaction, Value,
};
use binlog_range::{Bounds, ClusterAccess, RangeSettings, Source};
use binlog_sink::SqlDialect;
use binlog_types::{CommitTs, Gap, SchemaVersion, SourceGap, StartTs, TableId};

use super::{Format, TextWriter};
use crate::bookkeeping::action_log::ActionLog;
use crate::commands::restore::run::restore;
use crate::commands::restore::settings::{DestinationSettings, RestoreSettings};
use crate::context::Context;
use crate::error::Error;
use crate::output::masks::Masks;

fn print_files(dir: &std::path::Path, path: std::path::PathBuf) -> RestoreSettings {
    let source = Source::Files { dir: dir.to_owned(), decoding: Default::default() };
    let range = RangeSettings::new(source, ClusterAccess::default(), Bounds::default());
    RestoreSettings::new(range, DestinationSettings::Text { format: Format::Print, path })
}

/// What `reparo -data-dir` prints for a capture's binlog files.
async fn printed_files(name: &str) -> Vec<u8> {
    let dir = tempfile::tempdir().unwrap();
    binlog_testkit::fixtures::unpack_drainer_files(name, dir.path()).unwrap();
    let out = dir.path().join("printed.txt");
    restore(&print_files(dir.path(), out.clone()), &Context::default(), &mut ActionLog::new(None))
        .await
        .unwrap();
    std::fs::read(out).unwrap()
}

#[tokio::test]
async fn a_corrupt_record_is_skipped_only_with_allow_gaps() {
    let dir = tempfile::tempdir().unwrap();
    binlog_testkit::fixtures::unpack_drainer_files("txn", dir.path()).unwrap();
    let file = std::fs::read_dir(dir.path()).unwrap().map(|e| e.unwrap().path()).next().unwrap();
    let mut bytes = std::fs::read(&file).unwrap();
    let at = bytes.len() / 2;
    bytes[at] ^= 1;
    std::fs::write(&file, bytes).unwrap();
    let print = async |allow_gaps: bool| {
        let mut settings = print_files(dir.path(), dir.path().join(format!("{allow_gaps}.txt")));
        settings.range.allow_gaps = allow_gaps;
        restore(&settings, &Context::default(), &mut ActionLog::new(None)).await
    };
    let error = format!("{:#}", anyhow::Error::from(print(false).await.unwrap_err()));
    assert!(error.contains("is corrupt"), "{error}");
    let summary = print(true).await.unwrap();
    let [SourceGap { gap: Gap { range, .. }, .. }] = summary.gaps.as_slice() else {
        panic!("{summary}")
    };
    assert!(range.after < range.through && range.through < summary.range.through, "{range}");
    assert!(summary.to_string().contains("GAP: "), "{summary}");
    let whole = binlog_testkit::fixtures::reparo_print("txn").unwrap();
    let printed = std::fs::read(dir.path().join("true.txt")).unwrap();
    assert!(printed.len() < whole.len() && printed.len() > whole.len() / 2, "all but what was hit");
    assert_eq!(printed[printed.len() - 100..], whole[whole.len() - 100..]);
}

#[tokio::test]
async fn files_print_byte_for_byte_as_the_original_prints_them() {
    for name in ["seed", "types", "txn", "crash"] {
        let expected = binlog_testkit::fixtures::reparo_print(name).unwrap();
        let found = printed_files(name).await;
        let at = found.iter().zip(expected.iter()).position(|(a, b)| a != b);
        assert!(
            found == expected,
            "{name} differs at byte {at:?} of {} and {}",
            found.len(),
            expected.len()
        );
    }
}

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
