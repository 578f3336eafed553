//! Schema histories that list a new database as older than its own CREATE DATABASE.

use std::path::Path;

use binlog_catalog::Database;
use binlog_catalog::meta::{
    JobSpec, database_json, database_object, job_json, job_type, objects_of_job,
};
use binlog_proto::PrewriteBody;
use binlog_proto::store::SchemaObject;
use binlog_storage::{Commit, Options, Prewrite, SchemaEntry, Store, Write};
use binlog_types::{ClusterId, CommitTs, NodeId, SchemaVersion, StartTs, SystemClock};
use prost::Message as _;

use crate::{sibling, succeed, text, tools};

const QUERY: &str = "create database churn";
/// A TSO of 2019. The programs take smaller numbers for seconds since 1970.
const BEGIN: u64 = 405_367_742_791_680_000;

/// Writes CREATE DATABASE, by a job that made schema version 5, and closes the store.
fn fill(dir: &Path) {
    let mut options =
        Options::new(ClusterId(7), NodeId::new("pump-1").unwrap(), SystemClock::handle());
    options.oracle_ts = CommitTs::MAX;
    let store = Store::open(dir, options).unwrap();
    let database =
        Database { id: 40, name: "churn".into(), version: SchemaVersion(5), ..Database::default() };
    let job = JobSpec {
        id: 100,
        job_type: job_type::CREATE_SCHEMA,
        schema_id: 40,
        schema_name: "churn",
        query: QUERY,
        schema_version: 5,
        start_ts: BEGIN + 1,
        finished_ts: BEGIN + 20,
        database: Some(&database),
        ..JobSpec::default()
    };
    let mut objects = vec![database_object(&database_json(&database), SchemaVersion(0)).unwrap()];
    objects.extend(objects_of_job(&job_json(&job)).unwrap());
    let entry = |object: &SchemaObject| SchemaEntry {
        kind: object.kind as u8,
        id: object.id,
        schema_version: SchemaVersion(object.schema_version),
        value: object.encode_to_vec().into(),
    };
    store.put_schema(objects.iter().map(entry).collect(), SchemaVersion(5)).unwrap();
    let body = PrewriteBody {
        ddl_query: Some(QUERY.into()),
        ddl_job_id: 100,
        ddl_schema_state: 5,
        ..PrewriteBody::default()
    };
    let prewrite = Prewrite {
        start_ts: StartTs::new(BEGIN + 10),
        schema_version: SchemaVersion(0),
        ddl: true,
        key: "key".into(),
        payload: body.encode_to_vec().into(),
    };
    store.write(Write::Prewrite(prewrite)).unwrap();
    let start_ts = StartTs::new(BEGIN + 10);
    let commit_ts = CommitTs::new(BEGIN + 20);
    store.write(Write::Commit(Commit { start_ts, commit_ts, extra: Default::default() })).unwrap();
    store.close().unwrap();
}

#[test]
fn a_create_is_shown_and_restored_all_the_same() {
    let dir = tempfile::tempdir().unwrap();
    fill(dir.path());
    let start = BEGIN.to_string();
    let dumped =
        succeed(tools().args(["dump-range", "--start", &start, "--store"]).arg(dir.path()));
    assert!(text(&dumped.stdout).contains(QUERY), "{}", text(&dumped.stdout));
    let mut reparo = std::process::Command::new(sibling("reparo"));
    let restored = succeed(
        reparo.args(["-start-tso", &start, "-dest-type", "sql", "-from-store"]).arg(dir.path()),
    );
    let restored = text(&restored.stdout);
    assert!(restored.contains("CREATE DATABASE") && restored.contains("churn"), "{restored}");
}
