//! The formats over captured traffic of a real TiDB.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

#[cfg(feature = "parquet")]
mod parquet_files;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use binlog_catalog::Event;
use binlog_formats::files::{Archive, Decoder};
use binlog_render::Format;
use binlog_testkit::decoded::events;
use binlog_testkit::fixtures;
use binlog_types::{CommitTs, Range};

fn written(format: Format, events: &[Event]) -> String {
    let mut out = format.header().as_bytes().to_vec();
    events.iter().for_each(|event| format.write(&mut out, event).unwrap());
    String::from_utf8(out).unwrap()
}

/// Compares with a file in `tests/golden`. With `UPDATE_GOLDEN=1` in the environment, writes it.
fn check_golden(name: &str, found: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(name);
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        fs::write(&path, found).unwrap();
    }
    let expected = fs::read_to_string(&path).unwrap_or_default();
    let differs = expected.lines().zip(found.lines()).position(|(a, b)| a != b);
    assert!(
        expected == found,
        "{name} differs from line {:?} on. If the new output is right, run this test with \
         UPDATE_GOLDEN=1",
        differs.map(|at| at + 1)
    );
}

#[test]
fn each_type_has_a_stable_form() {
    let all = events("types");
    // The first rows of each table.
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    let few: Vec<Event> = all
        .into_iter()
        .filter_map(|event| match event {
            Event::Transaction(mut txn) => {
                txn.changes.retain(|change| {
                    let count = seen.entry(change.table.table.name.clone()).or_default();
                    *count += 1;
                    *count <= 3 && &*change.table.schema == "types"
                });
                (!txn.changes.is_empty()).then_some(Event::Transaction(txn))
            }
            Event::Ddl(_) => None,
        })
        .collect();
    check_golden("types.jsonl", &written(Format::Json, &few));
    check_golden("types.csv", &written(Format::Csv, &few));
    check_golden("types.txt", &written(Format::Text, &few));
}

#[test]
fn the_accident_of_the_documentation_has_a_stable_form() {
    let events = events("seed");
    check_golden("seed.jsonl", &written(Format::Json, &events));
    check_golden("seed.txt", &written(Format::Text, &events));
}

#[test]
fn every_line_of_json_is_an_object() {
    for capture in ["ddl", "txn"] {
        for line in written(Format::Json, &events(capture)).lines() {
            let object: serde_json::Value = serde_json::from_str(line).unwrap();
            assert!(object["commit_ts"].is_string(), "{line}");
        }
    }
}

#[test]
fn binlog_files_print_as_the_original_printed_them() {
    for capture in ["seed", "types", "txn", "crash"] {
        let dir = tempfile::tempdir().unwrap();
        fixtures::unpack_drainer_files(capture, dir.path()).unwrap();
        let everything = Range { after: CommitTs::ZERO, through: CommitTs::MAX };
        let mut records = Archive::open(dir.path()).unwrap().records(everything);
        let mut decoder = Decoder::as_written();
        let mut found = Vec::new();
        while let Some(part) = records.next().unwrap() {
            let event = decoder.events(part).unwrap().remove(0);
            Format::Print.write(&mut found, &event).unwrap();
        }
        let expected = fixtures::reparo_print(capture).unwrap();
        let differs = found.iter().zip(expected.iter()).position(|(a, b)| a != b);
        assert!(found == expected, "{capture} differs at byte {differs:?}");
    }
}
