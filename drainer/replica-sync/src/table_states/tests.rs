//! Tests of the table states and their file.

use std::fs;

use binlog_catalog::{SchemaChange, Table, TableRef};
use binlog_types::CommitTs;

use super::*;

fn fixture(name: &str) -> Vec<u8> {
    fs::read(binlog_testkit::fixtures::testdata_dir().join("formats").join(name)).unwrap()
}

fn opened(content: &[u8]) -> Result<TableStates, Failure> {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("tables.json"), content).unwrap();
    let states = TableStates::new(dir.path());
    states.load().map(|()| states)
}

fn names(states: &TableStates) -> Vec<String> {
    states.lock().all().map(|state| state.name.table.clone()).collect()
}

#[test]
fn a_new_table_is_due_once_under_its_last_name() {
    let table = |name: &str| TableRef {
        schema: "shop".into(),
        table: Table { name: name.into(), ..Table::default() }.into(),
    };
    let mut states = States::default();
    states.follow(&binlog_snapshot::ddl_of(
        CommitTs::new(10),
        vec![SchemaChange::CreateTable(table("a"))],
    ));
    let rename = SchemaChange::RenameTable { before: table("a"), after: table("b") };
    states.follow(&binlog_snapshot::ddl_of(CommitTs::new(20), vec![rename]));
    assert_eq!(states.take_created(|at| at < CommitTs::new(10)), []);
    assert_eq!(
        states.take_created(|at| at == CommitTs::new(10)),
        [QualifiedName::new("shop", "b")]
    );
    assert_eq!(states.take_created(|_| true), []);
}

#[test]
fn version_1_opens_and_an_order_follows_its_table_once() {
    let states = opened(&fixture("tables-1.json")).unwrap();
    let table = |name: &str| TableRef {
        schema: "shop".into(),
        table: Table { name: name.into(), ..Table::default() }.into(),
    };
    let rename = |from, to| SchemaChange::RenameTable { before: table(from), after: table(to) };
    let swap = binlog_snapshot::ddl_of(
        CommitTs::new(100),
        vec![rename("orders", "log"), rename("log", "orders")],
    );
    assert!(states.lock().follow(&swap));
    assert!(!states.lock().follow(&swap));
    let [log, orders] = &states.reports(Detail::WithKeys)[..] else { panic!("{states:?}") };
    assert!(log.awaits_copy && log.differences == ["missing: id = 1"], "{log:?}");
    assert!(
        orders.awaits_comparison.is_some() && orders.equal_as_of == Some(CommitTs::new(30)),
        "{orders:?}"
    );
    assert!(states.reports(Detail::Summary)[0].differences.is_empty());
    assert!(opened(br#"{"version": 3}"#).unwrap_err().to_string().contains("a later version"));
}

#[test]
fn version_2_opens_whole() {
    let content = String::from_utf8(fixture("tables-2.jsonl")).unwrap();
    for line in content.lines() {
        let record: file::Record = parse_versioned(line, 2).unwrap();
        assert_eq!(serde_json::to_string(&record).unwrap(), line);
    }
    assert_eq!(names(&opened(content.as_bytes()).unwrap()), ["Bücher"]);
}

#[test]
fn only_the_last_line_may_be_torn() {
    let content = fixture("tables-2.jsonl");
    let second_line = content.iter().position(|byte| *byte == b'\n').unwrap() + 1;
    for end in second_line..content.len() - 1 {
        assert_eq!(names(&opened(&content[..end]).unwrap()), ["log"]);
    }
    assert!(opened(&content[..second_line - 2]).is_err());
    let damaged = [&content[..second_line], b"{\n", &content[second_line..]].concat();
    assert!(opened(&damaged).is_err());
}

#[test]
fn a_save_writes_what_has_changed_and_the_file_stays_small() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("tables.json");
    let states = TableStates::new(dir.path());
    let save_tables = |count: u32, at: u64| {
        for number in 0..count {
            states.lock().entry(&QualifiedName::new("d", &number.to_string())).tried_at =
                CommitTs::new(at);
        }
        states.save().unwrap();
        fs::read(&path).unwrap()
    };
    let first = save_tables(1000, 1);
    let second = save_tables(1, 2);
    assert!(second.starts_with(&first) && second.len() < first.len() + 1000);
    for at in 3..9 {
        assert!(save_tables(500, at).len() < 3 * first.len());
    }
    fs::remove_file(&path).unwrap();
    save_tables(1, 9);
    states.lock().remove(&QualifiedName::new("d", "7"));
    let reopened = opened(&save_tables(1, 10)).unwrap();
    assert!(reopened.lock().all().eq(states.lock().all()));
}
