//! Tests for the schema changes that no DDL record announces.

use binlog_proto::store::ObjectKind;
use binlog_types::{DoubtCause, Ts};

use super::tests::{DB, database, ddl, dml, event, job, job_with_json, row, spec, table};
use super::*;
use crate::encode::insert_row;
use crate::history::reload::{Reload, ReloadCause};
use crate::meta::{job_type, parse_table, table_json};
use crate::{ColumnType, Table, TableBuilder};

fn object(table: &Table) -> SchemaObject {
    SchemaObject {
        kind: ObjectKind::Table as i32,
        id: table.id.0,
        schema_version: table.version.0,
        parent_id: DB,
        json: table.json.clone(),
        ..SchemaObject::default()
    }
}

fn child_of(parent: &str, version: i64) -> Table {
    let mut json: serde_json::Value =
        serde_json::from_slice(&table_json(&table(12, "c", 0))).unwrap();
    json["fk_info"] = serde_json::json!([{
        "fk_name": {"O": "f"}, "ref_table": {"O": parent}, "on_delete": 2, "state": 5, "version": 1,
    }]);
    parse_table(&json.to_string().into(), SchemaVersion(version)).unwrap()
}

/// At version 5 and the timestamp 50, a reload finds another column in a, no b, and another parent
/// of c.
fn with_reload(start: Start) -> Interpreter {
    let mut stored = vec![database()];
    stored.extend([table(10, "a", 2), table(11, "b", 3), child_of("x", 4)].iter().map(object));
    let wider = TableBuilder::new(TableId(10), "a", SchemaVersion(0))
        .column("id", ColumnType::bigint())
        .column("v", ColumnType::varchar(20))
        .column("phone", ColumnType::int())
        .primary_key(&["id"]);
    let objects = [database(), object(&wider.build()), object(&child_of("y", 0))];
    let reload = Reload { objects: &objects, version: SchemaVersion(5), visible_at: Ts::new(50) };
    stored.extend(reload.corrections(&stored, &[], ReloadCause::UnknownChange));
    let mut interpreter = Interpreter::new(start);
    interpreter.add_schema_objects(stored, SchemaVersion(5)).unwrap();
    interpreter
}

fn insert(version: i64) -> PrewriteBody {
    dml(version, 12, vec![insert_row(&table(12, "c", 4), 0, &row(1, "a")).unwrap()])
}

fn flagged(interpreter: &mut Interpreter) -> Vec<(String, DoubtCause)> {
    let doubts = interpreter.take_remarks().doubts.into_iter();
    doubts.map(|doubt| (doubt.table, doubt.cause)).collect()
}

fn column_counts(interpreter: &Interpreter) -> Vec<(String, usize)> {
    let tables = interpreter.tables().into_iter();
    tables.map(|found| (found.table.name.clone(), found.table.columns.len())).collect()
}

#[test]
fn a_reload_changes_the_schema_and_flags_the_tables_whose_rows_it_affects() {
    for start in [Start::Version(SchemaVersion(4)), Start::At(CommitTs::new(45))] {
        let mut interpreter = with_reload(start);
        event(&mut interpreter, 48, &insert(4));
        assert_eq!((flagged(&mut interpreter), interpreter.tables().len()), (vec![], 3));
        event(&mut interpreter, 55, &insert(5));
        let expected = ["a", "b"].map(|name| (name.to_owned(), DoubtCause::Definition));
        assert_eq!(flagged(&mut interpreter), expected);
        assert_eq!(column_counts(&interpreter), [("a".to_owned(), 3), ("c".to_owned(), 2)]);
        event(&mut interpreter, 56, &insert(5));
        assert_eq!(flagged(&mut interpreter), []);
    }
}

#[test]
fn a_reader_that_starts_after_a_reload_flags_nothing() {
    for start in [Start::Version(SchemaVersion(5)), Start::At(CommitTs::new(50))] {
        let mut interpreter = with_reload(start);
        event(&mut interpreter, 55, &insert(5));
        assert_eq!(flagged(&mut interpreter), []);
        assert_eq!(column_counts(&interpreter), [("a".to_owned(), 3), ("c".to_owned(), 2)]);
    }
}

#[test]
fn a_job_of_an_unknown_type_flags_its_table() {
    let mut objects = vec![database(), object(&table(10, "a", 2))];
    objects.extend(job(100, 200, 10, 3, Some(&table(10, "a", 3))));
    let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(2)));
    interpreter.add_schema_objects(objects, SchemaVersion(3)).unwrap();
    event(&mut interpreter, 29, &ddl(100));
    assert_eq!(flagged(&mut interpreter), [("a".to_owned(), DoubtCause::Definition)]);
}

#[test]
fn a_rename_also_updates_the_foreign_keys_of_the_children() {
    let mut objects = vec![database(), object(&table(10, "x", 2)), object(&child_of("x", 3))];
    objects.push(object(&child_of("y", 5)));
    objects.extend(job_with_json(&spec(
        100,
        job_type::RENAME_TABLE,
        10,
        5,
        Some(&table(10, "y", 5)),
    )));
    let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(3)));
    interpreter.add_schema_objects(objects, SchemaVersion(5)).unwrap();
    let Event::Ddl(rename) = event(&mut interpreter, 49, &ddl(100)) else { panic!("no DDL") };
    assert_eq!(rename.changes.len(), 1);
    assert_eq!(interpreter.tables()[0].table.json, child_of("y", 5).json);
}

#[test]
fn system_tables_keep_their_database_before_the_reload_that_stores_it() {
    let mysql = crate::Database { id: 1, name: "mysql".into(), ..crate::Database::default() };
    let json = crate::meta::database_json(&mysql);
    let mysql = crate::meta::database_object(&json, SchemaVersion(0)).unwrap();
    let mut stored =
        vec![database(), SchemaObject { parent_id: 1, ..object(&table(10, "user", 2)) }];
    let objects = [&stored[..], &[mysql]].concat();
    let reload = Reload { objects: &objects, version: SchemaVersion(5), visible_at: Ts::new(50) };
    assert_eq!(reload.corrections(&stored, &[], ReloadCause::Start), []);
    // An earlier pump may have stored it all the same.
    stored.extend(reload.differences(&stored));
    let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(3)));
    interpreter.add_schema_objects(stored, SchemaVersion(5)).unwrap();
    let insert = insert_row(&table(10, "user", 2), 0, &row(1, "a")).unwrap();
    let Event::Transaction(txn) = event(&mut interpreter, 48, &dml(3, 10, vec![insert])) else {
        panic!("not a transaction")
    };
    assert_eq!(&*txn.changes[0].table.schema, "mysql");
}

#[test]
fn a_reload_during_a_rename_corrects_the_other_tables_of_its_database() {
    let stored = [database(), object(&table(10, "x", 2)), object(&child_of("x", 4))];
    let objects = [database(), object(&table(10, "y", 0)), object(&child_of("y", 0))];
    let rename =
        serde_json::json!({"id": 7, "type": 14, "table_id": 10, "state": 1, "raw_args": [DB]});
    let running = [crate::meta::JobStep::parse(rename.to_string().into()).unwrap()];
    let reload = Reload { objects: &objects, version: SchemaVersion(5), visible_at: Ts::new(50) };
    let corrections = reload.corrections(&stored, &running, ReloadCause::Start);
    let tables = corrections.iter().filter(|object| object.kind() == ObjectKind::Table);
    assert_eq!(Vec::from_iter(tables.map(|table| table.id)), [12]);
}

#[test]
fn a_reload_flags_a_column_whose_values_have_another_meaning() {
    let with = |ty, version| {
        let table = TableBuilder::new(TableId(10), "a", SchemaVersion(version));
        object(&table.column("id", ty).build())
    };
    let int = ColumnType::int;
    let binary = ColumnType { collate: "binary".into(), ..ColumnType::varchar(9) };
    for (old, new) in [(int(), int().not_null()), (ColumnType::varchar(9), binary)] {
        let mut stored = vec![database(), with(old, 2), object(&child_of("x", 4))];
        let objects = [database(), with(new, 0), object(&child_of("x", 0))];
        let reload =
            Reload { objects: &objects, version: SchemaVersion(5), visible_at: Ts::new(50) };
        stored.extend(reload.corrections(&stored, &[], ReloadCause::UnknownChange));
        let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(4)));
        interpreter.add_schema_objects(stored, SchemaVersion(5)).unwrap();
        event(&mut interpreter, 55, &insert(5));
        assert_eq!(flagged(&mut interpreter), [("a".to_owned(), DoubtCause::Definition)]);
    }
}

#[test]
fn a_reader_that_starts_between_the_steps_of_a_rename_has_the_old_name() {
    let renamed = table(10, "y", 5);
    let rename = crate::meta::job_json(&spec(100, job_type::RENAME_TABLE, 10, 5, Some(&renamed)));
    let mut rename: serde_json::Value = serde_json::from_slice(&rename).unwrap();
    rename["start_ts"] = 40.into();
    rename["binlog"]["TableInfo"]["update_timestamp"] = 41.into();
    let mut objects = vec![database(), object(&table(10, "x", 2))];
    objects.extend(crate::meta::objects_of_job(rename.to_string().as_bytes()).unwrap());
    let mut interpreter = Interpreter::new(Start::At(CommitTs::new(45)));
    interpreter.add_schema_objects(objects, SchemaVersion(5)).unwrap();
    let insert = insert_row(&renamed, 0, &row(1, "a")).unwrap();
    let Event::Transaction(txn) = event(&mut interpreter, 46, &dml(4, 10, vec![insert])) else {
        panic!("not a transaction")
    };
    assert_eq!(txn.changes[0].table.table.name, "x");
}
