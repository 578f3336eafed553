//! Tests for the records of DDLs: which are applied, which are skipped, and which are errors.

use binlog_proto::store::ObjectKind;
use bytes::Bytes;

use super::ddl_record::{DELETE_ONLY, FORGET_EVERY_DDLS, KEPT_OLD_VERSIONS};
use super::tests::{DB, database, ddl, dml, event, interpret, interpreter_at, job, table};
use super::*;
use crate::meta::{
    JobSpec, MAX_GLOBAL_ID, database_json, database_object, job_json, job_type, objects_of_job,
};
use crate::{Database, SchemaChange};

#[test]
fn records_without_effect_are_skipped() {
    let mut interpreter = interpreter_at(Start::Version(SchemaVersion(4)));
    let fake =
        interpreter.interpret(StartTs::new(5), CommitTs::new(5), &PrewriteBody::default()).unwrap();
    assert!(matches!(fake, Interpreted::Skipped(SkipReason::Fake)));
    let setval = PrewriteBody { ddl_query: Some("SELECT SETVAL(`d`.`s`, 1);".into()), ..ddl(999) };
    let early = PrewriteBody { ddl_schema_state: DELETE_ONLY, ..ddl(102) };
    let known = ddl(102);
    let mut rolled_back = JobSpec { id: 103, job_type: job_type::ADD_INDEX, ..JobSpec::default() };
    rolled_back.schema_version = 0;
    interpreter
        .add_schema_objects(objects_of_job(&job_json(&rolled_back)).unwrap(), SchemaVersion(4))
        .unwrap();
    let system = job(
        104,
        job_type::CREATE_TABLE,
        MAX_GLOBAL_ID + 1,
        5,
        Some(&table(MAX_GLOBAL_ID + 1, "s", 5)),
    );
    interpreter.add_schema_objects(system, SchemaVersion(5)).unwrap();
    for body in [setval, early, known, ddl(103), ddl(104)] {
        let result = interpret(&mut interpreter, 50, &body).unwrap();
        assert!(matches!(result, Interpreted::Skipped(SkipReason::NoEffect(_))), "{result:?}");
    }
}

/// A FLASHBACK CLUSTER makes no schema version.
#[test]
fn flashback_cluster_is_an_error_unless_it_was_cancelled() {
    let mut interpreter = interpreter_at(Start::Version(SchemaVersion(4)));
    for (id, state) in [(110, 6), (111, 5), (112, 3)] {
        let json = format!(
            r#"{{"id":{id},"type":62,"state":{state},"query":"flashback cluster …","binlog":{{"SchemaVersion":0,"FinishedTS":50}}}}"#
        );
        interpreter
            .add_schema_objects(objects_of_job(json.as_bytes()).unwrap(), SchemaVersion(4))
            .unwrap();
    }
    let error = interpret(&mut interpreter, 50, &ddl(110)).unwrap_err().to_string();
    assert!(error.contains("commit_ts 50") && error.contains("FLASHBACK CLUSTER"), "{error}");
    for id in [111, 112] {
        assert!(
            matches!(interpret(&mut interpreter, 51, &ddl(id)), Ok(Interpreted::Skipped(_))),
            "{id}"
        );
    }
}

/// A pump that starts during a CREATE TABLE has the table in its first snapshot, maybe incomplete.
/// The DDL must still create it.
#[test]
fn a_table_in_an_early_snapshot_is_still_created() {
    let mut early = table(30, "n", 0);
    early.indexes.iter_mut().for_each(|index| index.public = false);
    let snapshot = SchemaObject {
        kind: ObjectKind::Table as i32,
        id: 30,
        parent_id: DB,
        json: crate::meta::table_json(&early).into(),
        ..SchemaObject::default()
    };
    let mut interpreter = interpreter_at(Start::Version(SchemaVersion(4)));
    let mut objects = vec![snapshot];
    objects.extend(job(120, job_type::CREATE_TABLE, 30, 5, Some(&table(30, "n", 5))));
    interpreter.add_schema_objects(objects, SchemaVersion(5)).unwrap();
    let Event::Ddl(ddl) = event(&mut interpreter, 50, &ddl(120)) else { panic!() };
    assert!(
        matches!(&ddl.changes[..], [SchemaChange::CreateTable(t)] if t.table.id.0 == 30),
        "{:?}",
        ddl.changes
    );
}

/// The same for a CREATE DATABASE, also if the reader has already built its schema state.
#[test]
fn a_database_in_an_early_snapshot_is_still_created() {
    let new =
        Database { id: 40, name: "n".into(), version: SchemaVersion(5), ..Database::default() };
    let create = |database| {
        let spec = JobSpec {
            id: 121,
            job_type: job_type::CREATE_SCHEMA,
            schema_id: 40,
            schema_name: "n",
            query: "create database n",
            schema_version: 5,
            finished_ts: 50,
            database,
            ..JobSpec::default()
        };
        objects_of_job(&job_json(&spec)).unwrap()
    };
    let mut interpreter = interpreter_at(Start::Version(SchemaVersion(4)));
    let snapshot = database_object(&database_json(&new), SchemaVersion(0)).unwrap();
    interpreter.add_schema_objects(vec![snapshot], SchemaVersion(4)).unwrap();
    event(&mut interpreter, 45, &dml(4, 11, vec![]));
    interpreter.add_schema_objects(create(Some(&new)), SchemaVersion(5)).unwrap();
    let Event::Ddl(created) = event(&mut interpreter, 50, &ddl(121)) else { panic!() };
    let changes = &created.changes;
    assert!(
        matches!(&changes[..], [SchemaChange::CreateDatabase(d)] if d.name == "n"),
        "{changes:?}"
    );

    // A CREATE without a schema object must not be skipped silently.
    let mut interpreter = interpreter_at(Start::Version(SchemaVersion(4)));
    interpreter.add_schema_objects(create(None), SchemaVersion(5)).unwrap();
    let error = interpret(&mut interpreter, 50, &ddl(121)).unwrap_err().to_string();
    assert!(error.contains("commit_ts 50") && error.contains("create database n"), "{error}");
    assert_eq!(interpreter.schema_version(), SchemaVersion(4), "the state is as before");
}

/// No binlog has the exchanged rows, so the destination would silently differ.
#[test]
fn an_exchange_with_an_unknown_table_is_an_error() {
    let exchange = || job(130, job_type::EXCHANGE_TABLE_PARTITION, 99, 5, Some(&table(11, "u", 5)));
    let mut interpreter = interpreter_at(Start::Version(SchemaVersion(4)));
    interpreter.add_schema_objects(exchange(), SchemaVersion(5)).unwrap();
    let error = interpret(&mut interpreter, 50, &ddl(130)).unwrap_err().to_string();
    assert!(
        error.contains("commit_ts 50") && error.contains("job 130") && error.contains("d.u"),
        "{error}"
    );
    assert_eq!(interpreter.schema_version(), SchemaVersion(4), "the state is as before");

    let mut others = interpreter_at(Start::Version(SchemaVersion(4)));
    others.set_table_filter(|_, name| name != "u");
    others.add_schema_objects(exchange(), SchemaVersion(5)).unwrap();
    let Event::Ddl(ddl) = event(&mut others, 50, &ddl(130)) else { panic!() };
    assert_eq!((ddl.changes.len(), others.schema_version()), (0, SchemaVersion(5)));
}

/// Adds a job of an unknown kind, and one that cannot be parsed.
fn with_unknown_jobs(policy: UnknownDdlPolicy) -> Interpreter {
    let mut interpreter = interpreter_at(Start::Version(SchemaVersion(4)));
    interpreter.set_unknown_ddl(policy);
    let mut wider = table(11, "u", 5);
    wider.comment = "new".into();
    wider.json = crate::meta::table_json(&wider).into();
    interpreter.add_schema_objects(job(105, 200, 11, 5, Some(&wider)), SchemaVersion(5)).unwrap();
    let torn = SchemaObject {
        kind: ObjectKind::Job as i32,
        id: 106,
        json: Bytes::from_static(b"{\"id\":106}"),
        ..SchemaObject::default()
    };
    interpreter.add_schema_objects(vec![torn], SchemaVersion(5)).unwrap();
    interpreter
}

#[test]
fn ddls_of_unknown_kinds_follow_the_policy() {
    let mut stored = with_unknown_jobs(UnknownDdlPolicy::Store);
    let Event::Ddl(ddl) = event(&mut stored, 50, &ddl(105)) else { panic!() };
    assert!(matches!(&ddl.changes[..], [SchemaChange::AlterTable { .. }]));
    assert!(matches!(
        interpret(&mut stored, 51, &self::ddl(106)),
        Err(Error::UnreadableJob { .. })
    ));

    let mut skipped = with_unknown_jobs(UnknownDdlPolicy::Skip);
    let Event::Ddl(ddl) = event(&mut skipped, 50, &self::ddl(105)) else { panic!() };
    assert!(ddl.changes.is_empty());
    assert_eq!(skipped.tables()[0].table.comment, "new", "the schema follows all the same");
    assert!(matches!(interpret(&mut skipped, 51, &self::ddl(106)), Ok(Interpreted::Skipped(_))));

    let mut stopped = with_unknown_jobs(UnknownDdlPolicy::Stop);
    let error = interpret(&mut stopped, 50, &self::ddl(105)).unwrap_err();
    assert!(matches!(error, Error::UnknownDdl { kind: 200, .. }), "{error}");
}

/// Memory depends on the number of tables, not on the number of DDLs.
#[test]
fn many_ddls_need_no_more_memory_than_few() {
    let jobs: i64 = if cfg!(debug_assertions) { 5_000 } else { 100_000 };
    let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(1)));
    interpreter.add_schema_objects(vec![database()], SchemaVersion(1)).unwrap();
    let mut peak = 0;
    let mut version = 1;
    let mut page = Vec::new();
    let kinds = [
        job_type::CREATE_TABLE,
        job_type::RENAME_TABLE,
        job_type::TRUNCATE_TABLE,
        job_type::DROP_TABLE,
    ];
    for number in 0..jobs {
        let kind = kinds[(number % 4) as usize];
        let id = 1000 + number / 4 * 2;
        version += 1;
        // TRUNCATE gives the table the next id.
        let (old, new) = if number % 4 < 2 { (id, id) } else { (id + number % 4 - 2, id + 1) };
        let name = if number % 4 == 0 { "t" } else { "renamed" };
        let after = table(new, name, version);
        page.extend(job(number + 1, kind, old, version, Some(&after)));
        if page.len() < 500 && number + 1 < jobs {
            continue;
        }
        interpreter.add_schema_objects(std::mem::take(&mut page), SchemaVersion(version)).unwrap();
        let done = interpreter.schema_version().0;
        for version in done + 1..=version {
            let body = ddl(version - 1);
            assert!(matches!(
                event(&mut interpreter, version as u64 * 10, &body),
                Event::Ddl(d)
                    if d.changes.len() == 1
            ));
        }
        peak = peak.max(interpreter.history().size());
    }
    assert!(interpreter.tables().is_empty());
    // Each DDL adds a job and at most two table versions.
    let bound = 3 * (KEPT_OLD_VERSIONS as usize + FORGET_EVERY_DDLS + 250) + 2;
    println!("{jobs} DDLs: at most {peak} objects held at a time");
    assert!(peak <= bound, "{peak} objects, {bound} expected");
    // Every second DDL removes a table ID. Late rows can arrive only for the recent ones.
    let state = interpreter.state.as_ref().unwrap();
    let ids = 1000..1000 + jobs / 2;
    let removed = ids.clone().filter(|id| state.is_removed(TableId(*id))).count();
    assert!(removed <= KEPT_OLD_VERSIONS as usize / 2 + FORGET_EVERY_DDLS, "{removed} removed IDs");
    assert!(ids.rev().take(KEPT_OLD_VERSIONS as usize / 2).all(|id| state.is_removed(TableId(id))));
}
