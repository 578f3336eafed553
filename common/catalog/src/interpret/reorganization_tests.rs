//! Tests for rows that are written while partitions are reorganized.

use std::sync::Arc;

use binlog_types::{DoubtCause, Ts};
use prost::Message as _;
use serde_json::Value;

use super::large_tests::InMemory;
use super::tests::{database, ddl, dml, event, interpret, job, row, spec};
use super::*;
use crate::encode::{delete_row, insert_row, update_row};
use crate::meta::marker::SchemaMarker;
use crate::meta::{JobSpec, job_json, job_type, objects_of_job};
use crate::{ChangeKind, ColumnType, Table, TableBuilder};

/// A table with hidden row ids, and with or without a unique key.
fn table(id: i64, version: i64, has_key: bool) -> Table {
    let table = TableBuilder::new(TableId(id), "t", SchemaVersion(version))
        .column("id", ColumnType::bigint().not_null())
        .column("v", ColumnType::varchar(20));
    if has_key { table.unique("id", &["id"]) } else { table }.build()
}

fn with_table(has_key: bool, start: Start) -> Interpreter {
    let mut objects = vec![database()];
    objects.extend(job(100, job_type::CREATE_TABLE, 10, 2, Some(&table(10, 2, has_key))));
    let mut interpreter = Interpreter::new(start);
    interpreter.add_schema_objects(objects, SchemaVersion(2)).unwrap();
    interpreter
}

/// Parses `+a` (insert), `-a` (delete) and `ab` (update). Rows a and b have the same key.
fn changes(text: &str) -> Vec<ChangeKind> {
    let image = |name: char| row(if name == 'c' { 2 } else { 1 }, &name.to_string());
    let change = |word: &str| match Vec::from_iter(word.chars())[..] {
        ['+', new] => ChangeKind::Insert(image(new)),
        ['-', old] => ChangeKind::Delete(image(old)),
        [old, new] => ChangeKind::Update { before: image(old), after: image(new) },
        _ => panic!("{word}"),
    };
    text.split_whitespace().map(change).collect()
}

fn binlog(changes: &[ChangeKind]) -> PrewriteBody {
    let table = table(10, 2, true);
    let encode = |change: &ChangeKind| match change {
        ChangeKind::Insert(row) => insert_row(&table, 1, row).unwrap(),
        ChangeKind::Update { before, after } => update_row(&table, 1, before, after).unwrap(),
        ChangeKind::Delete(row) => delete_row(&table, 1, row).unwrap(),
    };
    dml(2, 10, changes.iter().map(encode).collect())
}

fn decoded(interpreter: &mut Interpreter, ts: u64, written: &[ChangeKind]) -> Vec<ChangeKind> {
    let Event::Transaction(rows) = event(interpreter, ts, &binlog(written)) else { panic!() };
    rows.changes.into_iter().map(|change| change.kind).collect()
}

#[test]
fn mirrors_are_left_out_and_real_repetitions_stay() {
    let mirrored = [
        ("+a +a", "+a"),
        ("-a -a", "-a"),
        ("ab -a", "ab"),
        ("ab ab", "ab"),
        ("ab +b -a", "ab"),
        ("+c -a ac", "+c -a"),
        ("+c -a +c -a", "+c -a"),
        ("+c -a -a", "+c -a"),
        ("-a -a +c +c", "-a +c"),
        ("ab -a ba -b -a -a", "ab ba -a"),
    ];
    let real = ["ab ba ab", "+a -a +a", "-a +a -a", "ab -b +a", "aa -a", "+c -a -c +c", "+a +c"];
    for (written, expected) in mirrored.into_iter().chain(real.map(|text| (text, text))) {
        let mut keyed = with_table(true, Start::Version(SchemaVersion(2)));
        assert_eq!(decoded(&mut keyed, 25, &changes(written)), changes(expected), "{written}");
    }
}

#[test]
fn a_keyless_table_loses_mirrored_removals_and_keeps_all_new_images() {
    let mut interpreter = with_table(false, Start::Version(SchemaVersion(2)));
    for (written, expected) in [
        ("+a +a", "+a +a"),
        ("-a -a", "-a"),
        ("ab -a", "ab"),
        ("ab ab", "ab"),
        ("ab +b -a", "ab +b"),
        ("+c -a ac", "+c -a +c"),
        ("+c -a +c -a", "+c -a +c"),
        ("ab ba ab -b", "ab ba ab -b"),
        ("-a +a -a", "-a +a -a"),
    ] {
        assert_eq!(
            decoded(&mut interpreter, 25, &changes(written)),
            changes(expected),
            "{written}"
        );
    }
    let equal_rows =
        [1, 2].map(|row_id| delete_row(&table(10, 2, false), row_id, &row(1, "a")).unwrap());
    let Event::Transaction(rows) = event(&mut interpreter, 26, &dml(2, 10, equal_rows.into()))
    else {
        panic!("no rows")
    };
    assert_eq!(rows.changes.len(), 2);
}

#[test]
fn a_mirror_is_recognized_across_the_chunks_of_a_large_transaction() {
    // The two offsets put the end of a chunk after each of the two real changes.
    for first in ["", "+b"] {
        let moves = |text: &str| changes(&format!("{first} {}", text.repeat(4500)));
        let payload = binlog(&moves("+c -a +c -a +a -c ca ")).encode_to_vec();
        let mut interpreter = with_table(true, Start::Version(SchemaVersion(2)));
        let begun = interpreter.begin_large(
            StartTs::new(24),
            CommitTs::new(25),
            Arc::new(InMemory(payload)),
        );
        let Ok(InterpretedLarge::Rows(mut large)) = begun else { panic!("{begun:?}") };
        let mut found = Vec::new();
        while let Some((chunk, _)) = interpreter.next_chunk(&mut large).unwrap() {
            found.extend(chunk.changes.into_iter().map(|change| change.kind));
        }
        assert!(found == moves("+c -a +a -c "), "{} changes", found.len());
    }
}

/// The job gives the table the id 11 with version 6, and ends at 60.
fn partition_by() -> Vec<SchemaObject> {
    job(101, job_type::ALTER_TABLE_PARTITIONING, 10, 6, Some(&table(11, 6, true)))
}

#[test]
fn a_reader_that_starts_after_partition_by_waits_for_the_job_and_keeps_rows_with_the_old_id() {
    let mut interpreter = with_table(true, Start::Version(SchemaVersion(6)));
    let mut tables = partition_by();
    let job = tables.pop().unwrap();
    let marker = SchemaMarker::UnfinishedJob { job: 101, tables: vec![11, 10] };
    tables.push(marker.into_object(SchemaVersion(6), Ts::new(55)));
    interpreter.add_schema_objects(tables, SchemaVersion(6)).unwrap();
    let waiting = interpret(&mut interpreter, 58, &binlog(&changes("+a +a"))).unwrap();
    assert!(matches!(waiting, Interpreted::NeedJob(JobId(101))), "{waiting:?}");

    interpreter.add_schema_objects(vec![job], SchemaVersion(6)).unwrap();
    assert_eq!(decoded(&mut interpreter, 58, &changes("+a +a")), changes("+a"));
    assert_eq!((interpreter.skipped_rows(), interpreter.take_remarks().doubts), (0, vec![]));
}

/// A REORGANIZE PARTITION that starts at 30, and ends at 60.
fn reorganization(state: u8, format: u8) -> Vec<SchemaObject> {
    let table = table(10, 6, false);
    let spec = spec(101, job_type::REORGANIZE_PARTITION, 10, 6, Some(&table));
    let mut job: Value =
        serde_json::from_slice(&job_json(&JobSpec { start_ts: 30, ..spec })).unwrap();
    job["state"] = state.into();
    job["version"] = format.into();
    objects_of_job(job.to_string().as_bytes()).unwrap()
}

#[test]
fn a_keyless_table_is_flagged_for_a_write_during_the_job_even_if_that_is_rolled_back() {
    const ROLLED_BACK: u8 = 3;
    const SYNCED: u8 = 6;
    for (state, format) in [(SYNCED, 1), (ROLLED_BACK, 1), (SYNCED, 2)] {
        for (write_ts, is_during_job) in [(25, false), (40, true), (58, true), (61, false)] {
            let mut interpreter = with_table(false, Start::Version(SchemaVersion(2)));
            interpreter
                .add_schema_objects(reorganization(state, format), SchemaVersion(6))
                .unwrap();
            let mut records = [(write_ts, binlog(&changes("+a +a"))), (56, ddl(101))];
            records.sort_by_key(|(commit_ts, _)| *commit_ts);
            for (commit_ts, record) in records {
                interpret(&mut interpreter, commit_ts, &record).unwrap();
            }
            let doubts = interpreter.take_remarks().doubts;
            let is_flagged = doubts.iter().any(|doubt| doubt.cause == DoubtCause::DdlUnderWrites);
            assert_eq!(is_flagged, is_during_job && format == 1, "{state} {format} {write_ts}");
        }
    }
}

#[test]
fn a_rollback_flags_a_keyless_table_for_a_reader_that_has_applied_no_ddl() {
    let mut interpreter = with_table(false, Start::At(CommitTs::new(25)));
    event(&mut interpreter, 40, &binlog(&changes("+a +a")));
    assert_eq!(interpreter.take_remarks().doubts, []);
    interpreter.add_schema_objects(reorganization(3, 1), SchemaVersion(6)).unwrap();
    interpret(&mut interpreter, 56, &ddl(101)).unwrap();
    assert_eq!(interpreter.take_remarks().doubts.len(), 1);
}

#[test]
fn a_keyless_table_is_flagged_while_the_job_still_runs() {
    for (has_key, write_ts, flags) in [(false, 40, 1), (false, 25, 0), (true, 40, 0)] {
        let mut interpreter = with_table(has_key, Start::Version(SchemaVersion(2)));
        let marker = SchemaMarker::Reorganization { job: 101, table: 10 };
        let marker = marker.into_object(SchemaVersion(3), Ts::new(30));
        interpreter.add_schema_objects(vec![marker], SchemaVersion(3)).unwrap();
        event(&mut interpreter, write_ts, &binlog(&changes("+a +a")));
        assert_eq!(interpreter.take_remarks().doubts.len(), flags, "{has_key} {write_ts}");
    }
}

#[test]
fn equal_rows_are_real_once_the_key_is_no_longer_enforced() {
    let mut interpreter = with_table(true, Start::Version(SchemaVersion(2)));
    let keyless = job(101, job_type::DROP_INDEX, 10, 4, Some(&table(10, 4, false))).remove(0);
    let step = crate::meta::enforced_indexes_object(&SchemaObject { finished_ts: 40, ..keyless });
    interpreter.add_schema_objects(vec![step.unwrap()], SchemaVersion(4)).unwrap();
    assert_eq!(decoded(&mut interpreter, 35, &changes("+a +a")), changes("+a"));
    assert_eq!(decoded(&mut interpreter, 45, &changes("+a +a")), changes("+a +a"));
}
