//! Tests for dropping a unique index before its DDL arrives.

use std::sync::Arc;

use binlog_types::TableId;
use prost::Message as _;

use super::large_tests::InMemory;
use super::tests::{DB, database, ddl, dml, event, interpret, job, row};
use super::*;
use crate::encode::insert_row;
use crate::meta::{enforced_indexes_object, job_type, table_json, table_object};
use crate::{ColumnType, SchemaChange, Table, TableBuilder};

const INITIAL: i64 = 2;

/// Table 10, with a primary key and a unique index.
fn table(version: i64) -> Table {
    TableBuilder::new(TableId(10), "t", SchemaVersion(version))
        .column("id", ColumnType::bigint())
        .column("v", ColumnType::varchar(20))
        .primary_key(&["id"])
        .unique("u", &["v"])
        .build()
}

fn without_index(version: i64) -> Table {
    let mut table = table(version);
    table.indexes.retain(|index| index.name != "u");
    table.json = table_json(&table).into();
    table
}

/// The enforced indexes of `table` at a schema version.
fn enforced_indexes(table: &Table, version: i64) -> SchemaObject {
    let key = crate::meta::table_key(DB, table.id);
    let object = table_object(&key, DB, &table.json, SchemaVersion(version)).unwrap().unwrap();
    enforced_indexes_object(&SchemaObject { finished_ts: version as u64 * 10, ..object }).unwrap()
}

/// Version 2 creates the table. Version 5 is the first step of an index drop that is still running.
fn interpreter_at(start: Start) -> Interpreter {
    let mut objects = vec![database()];
    objects.extend(job(100, job_type::CREATE_TABLE, 10, INITIAL, Some(&table(INITIAL))));
    objects.push(enforced_indexes(&without_index(5), 5));
    let mut interpreter = Interpreter::new(start);
    interpreter.add_schema_objects(objects, SchemaVersion(5)).unwrap();
    interpreter
}

fn insert(version: i64, id: i64) -> PrewriteBody {
    dml(version, 10, vec![insert_row(&table(INITIAL), 0, &row(id, "a")).unwrap()])
}

fn names(table: &TableRef) -> Vec<&str> {
    table.table.indexes.iter().map(|index| index.name.as_str()).collect()
}

fn early_drop(interpreter: &mut Interpreter, ts: u64, body: &PrewriteBody) -> Ddl {
    match interpret(interpreter, ts, body).unwrap() {
        Interpreted::EarlyIndexDrop(ddl) => ddl,
        other => panic!("{other:?}"),
    }
}

/// Number of indexes of the rows' table.
fn index_count(interpreter: &mut Interpreter, ts: u64, body: &PrewriteBody) -> usize {
    let Event::Transaction(txn) = event(interpreter, ts, body) else { panic!("no rows") };
    txn.changes[0].table.table.indexes.len()
}

#[test]
fn the_index_is_dropped_before_the_first_row_that_may_violate_it() {
    let mut interpreter = interpreter_at(Start::Version(SchemaVersion(1)));
    assert!(matches!(event(&mut interpreter, 20, &ddl(100)), Event::Ddl(d) if !d.early_index_drop));
    assert_eq!(index_count(&mut interpreter, 41, &insert(4, 1)), 2, "the index is still there");
    let drop = early_drop(&mut interpreter, 51, &insert(5, 2));
    assert!(drop.early_index_drop);
    assert_eq!((drop.commit_ts, drop.start_ts), (CommitTs::new(51), StartTs::new(49)));
    assert_eq!((drop.job_id, drop.schema_version), (JobId(0), SchemaVersion(5)));
    assert_eq!(drop.query, "ALTER TABLE `d`.`t` DROP INDEX `u`");
    let [SchemaChange::AlterTable { before, after }] = &drop.changes[..] else {
        panic!("{drop:?}")
    };
    assert_eq!((names(before), names(after)), (vec!["PRIMARY", "u"], vec!["PRIMARY"]));
    assert_eq!(
        interpreter.schema_version(),
        SchemaVersion(5),
        "a later start includes the early drop"
    );
    assert_eq!(index_count(&mut interpreter, 51, &insert(5, 2)), 1);
    // Written before the index drop began, and committed after it.
    assert_eq!(index_count(&mut interpreter, 52, &insert(4, 3)), 1);

    let mut done = without_index(7);
    done.comment = "and more".into();
    done.json = table_json(&done).into();
    interpreter
        .add_schema_objects(
            job(101, job_type::MULTI_SCHEMA_CHANGE, 10, 7, Some(&done)),
            SchemaVersion(7),
        )
        .unwrap();
    let Event::Ddl(end) = event(&mut interpreter, 70, &ddl(101)) else { panic!() };
    let [SchemaChange::AlterTable { before, after }] = &end.changes[..] else { panic!("{end:?}") };
    assert_eq!((names(before), names(after)), (vec!["PRIMARY"], vec!["PRIMARY"]));
    assert_eq!(after.table.comment, "and more");
    assert_eq!(index_count(&mut interpreter, 71, &insert(7, 4)), 1);
}

/// Kafka and binlog files leave out a DDL without changes.
#[test]
fn the_ddl_has_a_change_although_the_index_is_already_dropped() {
    let mut interpreter = interpreter_at(Start::Version(SchemaVersion(4)));
    let drop = early_drop(&mut interpreter, 51, &insert(5, 2));
    let [SchemaChange::AlterTable { after, .. }] = &drop.changes[..] else { panic!("{drop:?}") };
    let objects = job(101, job_type::DROP_INDEX, 10, 7, Some(&after.table));
    interpreter.add_schema_objects(objects, SchemaVersion(7)).unwrap();
    assert!(
        matches!(event(&mut interpreter, 70, &ddl(101)), Event::Ddl(end) if end.changes.len() == 1)
    );
}

#[test]
fn without_rows_in_between_the_ddl_drops_the_index() {
    let mut interpreter = interpreter_at(Start::Version(SchemaVersion(4)));
    interpreter
        .add_schema_objects(
            job(101, job_type::DROP_INDEX, 10, 7, Some(&without_index(7))),
            SchemaVersion(7),
        )
        .unwrap();
    let Event::Ddl(end) = event(&mut interpreter, 70, &ddl(101)) else { panic!() };
    let [SchemaChange::AlterTable { before, after }] = &end.changes[..] else { panic!("{end:?}") };
    assert_eq!((names(before), names(after)), (vec!["PRIMARY", "u"], vec!["PRIMARY"]));
    assert!(!end.early_index_drop);
}

#[test]
fn a_start_during_an_index_drop_repeats_it() {
    // The destination may not have dropped the index: DDLs of other tables may have led to this
    // version.
    for start in [Start::Version(SchemaVersion(5)), Start::At(CommitTs::new(55))] {
        let mut interpreter = interpreter_at(start);
        let drop = early_drop(&mut interpreter, 61, &insert(4, 1));
        assert_eq!(drop.changes.len(), 1);
        assert_eq!(index_count(&mut interpreter, 61, &insert(4, 1)), 1);
        assert_eq!(index_count(&mut interpreter, 62, &insert(5, 1)), 1);

        let mut interpreter = interpreter_at(start);
        interpreter
            .add_schema_objects(
                job(101, job_type::DROP_INDEX, 10, 7, Some(&without_index(7))),
                SchemaVersion(7),
            )
            .unwrap();
        assert_eq!(early_drop(&mut interpreter, 70, &ddl(101)).commit_ts, CommitTs::new(70));
        assert!(
            matches!(event(&mut interpreter, 70, &ddl(101)), Event::Ddl(d) if !d.early_index_drop)
        );
    }
    // Starts before the first step, and after the end of the DDL.
    let mut before = interpreter_at(Start::Version(SchemaVersion(4)));
    assert_eq!(index_count(&mut before, 61, &insert(4, 1)), 2);
    let mut behind = interpreter_at(Start::Version(SchemaVersion(7)));
    behind
        .add_schema_objects(
            job(101, job_type::DROP_INDEX, 10, 7, Some(&without_index(7))),
            SchemaVersion(7),
        )
        .unwrap();
    assert_eq!(index_count(&mut behind, 71, &insert(7, 1)), 1);
}

#[test]
fn a_later_step_without_a_time_waits_for_its_version() {
    let mut objects = vec![database()];
    objects.extend(job(100, job_type::CREATE_TABLE, 10, INITIAL, Some(&table(INITIAL))));
    objects.push(SchemaObject { finished_ts: 0, ..enforced_indexes(&without_index(5), 5) });
    let mut interpreter = Interpreter::new(Start::At(CommitTs::new(30)));
    interpreter.add_schema_objects(objects, SchemaVersion(5)).unwrap();
    assert_eq!(index_count(&mut interpreter, 41, &insert(4, 1)), 2, "the index is still there");
    assert!(early_drop(&mut interpreter, 51, &insert(5, 2)).early_index_drop);
}

#[test]
fn filtered_tables_keep_their_indexes() {
    let mut interpreter = interpreter_at(Start::Version(SchemaVersion(4)));
    interpreter.set_table_filter(|_, table| table != "t");
    let Event::Transaction(txn) = event(&mut interpreter, 51, &insert(5, 1)) else { panic!() };
    assert!(txn.changes.is_empty());
    assert_eq!(interpreter.schema_version(), SchemaVersion(4));
}

#[test]
fn each_step_drops_its_own_index() {
    let both = TableBuilder::new(TableId(10), "t", SchemaVersion(INITIAL))
        .column("id", ColumnType::bigint())
        .column("v", ColumnType::varchar(20))
        .unique("u", &["id"])
        .unique("w", &["v"])
        .build();
    let left_with = |names: &[&str], version: i64| {
        let mut table = Table { version: SchemaVersion(version), ..both.clone() };
        table.indexes.iter_mut().for_each(|i| i.public = names.contains(&i.name.as_str()));
        table.json = table_json(&table).into();
        enforced_indexes(&table, version)
    };
    let mut objects = vec![database()];
    objects.extend(job(100, job_type::CREATE_TABLE, 10, INITIAL, Some(&both)));
    // Two pumps read the table at different moments of the second step.
    objects.extend([
        left_with(&["u", "w"], 3),
        left_with(&["w"], 5),
        left_with(&["w"], 6),
        left_with(&["u"], 6),
    ]);
    let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(INITIAL)));
    interpreter.add_schema_objects(objects, SchemaVersion(6)).unwrap();
    assert_eq!(index_count(&mut interpreter, 31, &insert(4, 1)), 2);
    assert_eq!(
        early_drop(&mut interpreter, 51, &insert(5, 1)).query,
        "ALTER TABLE `d`.`t` DROP INDEX `u`"
    );
    assert_eq!(index_count(&mut interpreter, 51, &insert(5, 1)), 1);
    assert_eq!(
        early_drop(&mut interpreter, 61, &insert(6, 1)).query,
        "ALTER TABLE `d`.`t` DROP INDEX `w`"
    );
    assert_eq!(index_count(&mut interpreter, 61, &insert(6, 1)), 0);
}

#[test]
fn an_index_created_after_the_step_is_kept() {
    let mut interpreter = interpreter_at(Start::Version(SchemaVersion(4)));
    let mut later = without_index(6);
    let mut index = table(6).indexes[1].clone();
    index.id = 9;
    index.name = "later".into();
    later.indexes.push(index);
    later.json = table_json(&later).into();
    interpreter
        .add_schema_objects(job(101, job_type::ADD_INDEX, 10, 6, Some(&later)), SchemaVersion(6))
        .unwrap();
    event(&mut interpreter, 60, &ddl(101));
    assert_eq!(index_count(&mut interpreter, 61, &insert(6, 1)), 2);
}

#[test]
fn the_index_is_dropped_before_a_large_transaction() {
    let mut interpreter = interpreter_at(Start::Version(SchemaVersion(4)));
    let payload = Arc::new(InMemory(insert(5, 1).encode_to_vec()));
    let mut begin = || {
        interpreter.begin_large(
            StartTs::new(50),
            CommitTs::new(51),
            Arc::<InMemory>::clone(&payload) as _,
        )
    };
    assert!(matches!(begin(), Ok(InterpretedLarge::EarlyIndexDrop(ddl)) if ddl.early_index_drop));
    let Ok(InterpretedLarge::Rows(mut large)) = begin() else { panic!("no rows") };
    let (part, _) = interpreter.next_chunk(&mut large).unwrap().unwrap();
    assert_eq!(part.changes[0].table.table.indexes.len(), 1);
}
