//! Tests for rows and the schema that they need, and the helpers of all tests of the interpreter.

use binlog_proto::store::ObjectKind;
use binlog_types::TableId;

use super::*;
use crate::encode::{Mutation, delete_row, insert_row, prewrite_value};
use crate::meta::{JobSpec, database_json, database_object, job_json, job_type, objects_of_job};
use crate::{ChangeKind, ColumnType, Database, Row, SchemaChange, Table, TableBuilder, Value};

pub(super) const DB: i64 = 2;

pub(super) fn table(id: i64, name: &str, version: i64) -> Table {
    TableBuilder::new(TableId(id), name, SchemaVersion(version))
        .column("id", ColumnType::bigint())
        .column("v", ColumnType::varchar(20))
        .primary_key(&["id"])
        .build()
}

pub(super) fn job(
    id: i64,
    kind: u8,
    table_id: i64,
    version: i64,
    table: Option<&Table>,
) -> Vec<SchemaObject> {
    objects_of_job(&job_json(&spec(id, kind, table_id, version, table))).unwrap()
}

/// The objects of a job with the JSON of its table as it is. [`job_json`] writes only columns and
/// indexes.
pub(super) fn job_with_json(spec: &JobSpec<'_>) -> Vec<SchemaObject> {
    let mut job: serde_json::Value = serde_json::from_slice(&job_json(spec)).unwrap();
    job["binlog"]["TableInfo"] = serde_json::from_slice(&spec.table.unwrap().json).unwrap();
    objects_of_job(job.to_string().as_bytes()).unwrap()
}

pub(super) fn spec(
    id: i64,
    kind: u8,
    table_id: i64,
    version: i64,
    table: Option<&Table>,
) -> JobSpec<'_> {
    JobSpec {
        id,
        job_type: kind,
        schema_id: DB,
        schema_name: "d",
        table_id,
        query: "…",
        schema_version: version,
        finished_ts: version as u64 * 10,
        table,
        ..JobSpec::default()
    }
}

pub(super) fn database() -> SchemaObject {
    let database =
        Database { id: DB, name: "d".into(), version: SchemaVersion(1), ..Database::default() };
    database_object(&database_json(&database), SchemaVersion(1)).unwrap()
}

pub(super) fn row(id: i64, v: &str) -> Row {
    vec![Some(Value::Int(id)), Some(Value::Text(v.to_owned().into()))]
}

pub(super) fn dml(version: i64, id: i64, mutations: Vec<Mutation>) -> PrewriteBody {
    let value = prewrite_value(SchemaVersion(version), vec![(TableId(id), mutations)]);
    PrewriteBody { prewrite_value: Some(value), ..PrewriteBody::default() }
}

pub(super) fn ddl(job: i64) -> PrewriteBody {
    PrewriteBody {
        ddl_query: Some("alter …".into()),
        ddl_job_id: job,
        ddl_schema_state: 5,
        ..PrewriteBody::default()
    }
}

pub(super) fn interpret(
    interpreter: &mut Interpreter,
    ts: u64,
    body: &PrewriteBody,
) -> Result<Interpreted, Error> {
    interpreter.interpret(StartTs::new(ts - 1), CommitTs::new(ts), body)
}

pub(super) fn event(interpreter: &mut Interpreter, ts: u64, body: &PrewriteBody) -> Event {
    match interpret(interpreter, ts, body).unwrap() {
        Interpreted::Event(event) => event,
        other => panic!("{other:?}"),
    }
}

/// Version 2 creates the table t (id 10), version 3 truncates it (new id 11), version 4 renames it
/// to u.
pub(super) fn interpreter_at(start: Start) -> Interpreter {
    let mut objects = vec![database()];
    objects.extend(job(100, job_type::CREATE_TABLE, 10, 2, Some(&table(10, "t", 2))));
    objects.extend(job(101, job_type::TRUNCATE_TABLE, 10, 3, Some(&table(11, "t", 3))));
    objects.extend(job(102, job_type::RENAME_TABLE, 11, 4, Some(&table(11, "u", 4))));
    let mut interpreter = Interpreter::new(start);
    interpreter.add_schema_objects(objects, SchemaVersion(4)).unwrap();
    interpreter
}

#[test]
fn the_schema_follows_the_ddls_of_the_stream() {
    let mut interpreter = interpreter_at(Start::Version(SchemaVersion(1)));
    let insert = |id, v: &str| insert_row(&table(id, "t", 2), 0, &row(1, v)).unwrap();
    let Event::Ddl(create) = event(&mut interpreter, 20, &ddl(100)) else { panic!() };
    assert!(matches!(
        &create.changes[..],
        [SchemaChange::CreateTable(t)]
            if &*t.schema == "d" && t.table.name == "t"
    ));
    // Rows get the table's name at this position, whatever their writer knew.
    let Event::Transaction(rows) = event(&mut interpreter, 21, &dml(2, 10, vec![insert(10, "a")]))
    else {
        panic!()
    };
    assert_eq!(
        (rows.changes[0].table.table.name.as_str(), &rows.changes[0].kind),
        ("t", &ChangeKind::Insert(row(1, "a")))
    );
    let Event::Ddl(truncate) = event(&mut interpreter, 30, &ddl(101)) else { panic!() };
    assert!(matches!(
        &truncate.changes[..],
        [SchemaChange::TruncateTable { before, after }]
            if before.table.id.0 == 10 && after.table.id.0 == 11
    ));
    // Rows of the truncated table are skipped and counted.
    let Event::Transaction(rows) = event(&mut interpreter, 31, &dml(2, 10, vec![insert(10, "b")]))
    else {
        panic!()
    };
    assert_eq!((rows.changes.len(), interpreter.skipped_rows()), (0, 1));
    let Event::Ddl(rename) = event(&mut interpreter, 40, &ddl(102)) else { panic!() };
    assert!(matches!(
        &rename.changes[..],
        [SchemaChange::RenameTable { before, after }]
            if before.table.name == "t" && after.table.name == "u"
    ));
    assert_eq!(interpreter.schema_version(), SchemaVersion(4));
    assert_eq!(
        interpreter.tables().iter().map(|t| t.table.name.as_str()).collect::<Vec<_>>(),
        ["u"]
    );
}

#[test]
fn missing_versions_and_jobs_are_requested() {
    let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(1)));
    let body = dml(2, 10, vec![]);
    assert!(matches!(
        interpret(&mut interpreter, 20, &body),
        Ok(Interpreted::NeedVersion(SchemaVersion(1)))
    ));
    interpreter.add_schema_objects(vec![database()], SchemaVersion(1)).unwrap();
    assert!(matches!(
        interpret(&mut interpreter, 20, &body),
        Ok(Interpreted::NeedVersion(SchemaVersion(2)))
    ));
    assert!(matches!(
        interpret(&mut interpreter, 20, &ddl(100)),
        Ok(Interpreted::NeedJob(JobId(100)))
    ));
    interpreter
        .add_schema_objects(
            job(100, job_type::CREATE_TABLE, 10, 2, Some(&table(10, "t", 2))),
            SchemaVersion(1),
        )
        .unwrap();
    assert!(matches!(
        interpret(&mut interpreter, 20, &ddl(100)),
        Ok(Interpreted::NeedVersion(SchemaVersion(2)))
    ));
    interpreter.add_schema_objects(vec![], SchemaVersion(2)).unwrap();
    assert!(matches!(
        interpret(&mut interpreter, 20, &ddl(100)),
        Ok(Interpreted::Event(Event::Ddl(_)))
    ));
}

/// The filter applies to the table's current name.
#[test]
fn filtered_rows_are_not_decoded() {
    let mut interpreter = interpreter_at(Start::Version(SchemaVersion(3)));
    interpreter.set_table_filter(|schema, name| schema == "d" && name != "t");
    let torn = || dml(3, 11, vec![Mutation::Insert(vec![8].into())]);
    let Event::Transaction(rows) = event(&mut interpreter, 35, &torn()) else { panic!() };
    assert_eq!((rows.changes.len(), interpreter.skipped_rows()), (0, 0));
    assert!(
        matches!(event(&mut interpreter, 40, &ddl(102)), Event::Ddl(d) if d.changes.len() == 1)
    );
    let error = interpret(&mut interpreter, 50, &torn()).unwrap_err();
    assert!(matches!(error, Error::Record { .. }), "renamed to a name that is wanted: {error}");
}

#[test]
fn errors_name_the_record_and_its_table() {
    let mut interpreter = interpreter_at(Start::Version(SchemaVersion(4)));
    let unknown = interpret(&mut interpreter, 50, &dml(4, 99, vec![])).unwrap_err();
    assert!(matches!(unknown, Error::UnknownTable { table: TableId(99), .. }), "{unknown}");
    let torn = dml(4, 11, vec![Mutation::Insert(vec![8].into())]);
    let torn = interpret(&mut interpreter, 50, &torn).unwrap_err().to_string();
    assert!(torn.contains("commit_ts 50") && torn.contains("11 (d.u)"), "{torn}");
    let garbage = PrewriteBody {
        prewrite_value: Some(vec![0x08, 4, 0xff].into()),
        ..PrewriteBody::default()
    };
    assert!(matches!(interpret(&mut interpreter, 50, &garbage), Err(Error::Undecodable { .. })));
}

#[test]
fn the_sequence_must_list_each_row_once() {
    use binlog_proto::binlog::{PrewriteValue, TableMutation};
    use prost::Message;
    let mut interpreter = interpreter_at(Start::Version(SchemaVersion(4)));
    let t = table(11, "u", 4);
    let Mutation::Insert(inserted) = insert_row(&t, 0, &row(1, "a")).unwrap() else { panic!() };
    let Mutation::Delete(deleted) = delete_row(&t, 0, &row(1, "a")).unwrap() else { panic!() };
    for (sequence, valid) in [
        (vec![4, 0], true),
        (vec![0], false),
        (vec![0, 0], false),
        (vec![0, 4, 4], false),
        (vec![0, 4, 2], false),
        (vec![0, 4, 77], false),
    ] {
        let mutation = TableMutation {
            table_id: 11,
            inserted_rows: vec![inserted.clone()],
            deleted_rows: vec![deleted.clone()],
            sequence: sequence.clone(),
            ..TableMutation::default()
        };
        let value = PrewriteValue { schema_version: 4, mutations: vec![mutation] }.encode_to_vec();
        let body = PrewriteBody { prewrite_value: Some(value.into()), ..PrewriteBody::default() };
        assert_eq!(interpret(&mut interpreter, 50, &body).is_ok(), valid, "{sequence:?}");
    }
}

#[test]
fn a_start_between_a_ddl_and_its_binlog_still_returns_the_change() {
    // By `finished_ts`, the TRUNCATE happened at 30. Its binlog comes at 36.
    for (start, ids) in [(25, [10]), (35, [11])] {
        let mut interpreter = interpreter_at(Start::At(CommitTs::new(start)));
        let _ = interpret(&mut interpreter, 36, &PrewriteBody::default()).unwrap();
        assert_eq!(interpreter.tables().iter().map(|t| t.table.id.0).collect::<Vec<_>>(), ids);
        let Event::Ddl(truncate) = event(&mut interpreter, 36, &ddl(101)) else { panic!() };
        assert!(matches!(
            &truncate.changes[..],
            [SchemaChange::TruncateTable { before, after }]
                if before.table.id.0 == 10 && after.table.id.0 == 11
        ));
    }
}

#[test]
fn a_table_without_a_create_ddl_comes_from_the_history() {
    let mut interpreter = interpreter_at(Start::Version(SchemaVersion(4)));
    let json = crate::meta::table_json(&table(20, "restored", 5));
    let object = SchemaObject {
        kind: ObjectKind::Table as i32,
        id: 20,
        schema_version: 5,
        parent_id: DB,
        json: json.into(),
        ..SchemaObject::default()
    };
    interpreter.add_schema_objects(vec![object], SchemaVersion(5)).unwrap();
    let insert = insert_row(&table(20, "restored", 5), 0, &row(1, "a")).unwrap();
    let Event::Transaction(rows) = event(&mut interpreter, 60, &dml(5, 20, vec![insert])) else {
        panic!()
    };
    assert_eq!(rows.changes[0].table.table.name, "restored");
}
