//! `PutSchema` and `Schema`: storing and reading the schema history.

use std::time::{Duration, Instant};

use binlog_catalog::meta::{
    JobSpec, database_json, database_key, diff_key, job_json, job_key, job_type, schema_version_key,
};
use binlog_catalog::{Database, Event, Interpreted, Interpreter, SchemaChange, Start};
use binlog_proto::PrewriteBody;
use binlog_proto::binlog::Binlog;
use binlog_proto::detail_of;
use binlog_proto::store::error_detail::Kind;
use binlog_proto::store::{
    ObjectKind, PutSchemaRequest, SchemaObject, SchemaRequest, SchemaResponse,
};
use binlog_testkit::FakeCluster;
use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs};

use crate::harness::{Client, TestPump, commit, prewrite};
use crate::replay;

fn object(kind: ObjectKind, id: i64, schema_version: i64) -> SchemaObject {
    SchemaObject {
        kind: kind as i32,
        id,
        schema_version,
        json: format!("{{\"id\":{id}}}").into(),
        ..Default::default()
    }
}

async fn put(client: &mut Client, objects: Vec<SchemaObject>, complete_version: i64) {
    let request =
        PutSchemaRequest { cluster_id: client.hello.cluster_id, objects, complete_version };
    client.store.put_schema(request).await.unwrap();
}

async fn schema(
    client: &mut Client,
    request: SchemaRequest,
) -> Result<Vec<SchemaResponse>, tonic::Status> {
    let mut stream = client.store.schema(request).await?.into_inner();
    let mut responses = Vec::new();
    while let Some(response) = stream.message().await? {
        responses.push(response);
    }
    Ok(responses)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_history_comes_in_order_and_survives_a_restart() {
    let mut pump = TestPump::start().await;
    let db = object(ObjectKind::Database, 1, 1);
    let job = object(ObjectKind::Job, 100, 2);
    let v2 = object(ObjectKind::Table, 10, 2);
    let v3 = object(ObjectKind::Table, 10, 3);
    put(&mut pump.client, vec![v3.clone(), db.clone(), v2.clone(), job.clone()], 3).await;
    let mut pump = pump.restart().await;
    let all = schema(&mut pump.client, SchemaRequest { after_version: -1, ..Default::default() })
        .await
        .unwrap();
    assert_eq!(all.len(), 1);
    assert_eq!(all[0].complete_version, 3);
    assert_eq!(all[0].objects, [db, v2, job.clone(), v3.clone()]);
    let later = SchemaRequest { after_version: 2, need_job: 100, ..Default::default() };
    assert_eq!(schema(&mut pump.client, later).await.unwrap()[0].objects, [job, v3]);
    pump.stop().await;
}

/// Readers that do not know these objects would refuse their kind.
#[tokio::test(flavor = "multi_thread")]
async fn steps_have_a_field_of_their_own() {
    let mut pump = TestPump::start().await;
    let table = object(ObjectKind::Table, 10, 2);
    let step = object(ObjectKind::EnforcedIndexes, 10, 3);
    put(&mut pump.client, vec![table.clone(), step.clone()], 3).await;
    let mut pump = pump.restart().await;
    let all = SchemaRequest { after_version: -1, ..Default::default() };
    let answers = schema(&mut pump.client, all).await.unwrap();
    assert_eq!(
        (answers.len(), &answers[0].objects, &answers[0].steps),
        (1, &vec![table], &vec![step.clone()])
    );
    let later = SchemaRequest { after_version: 2, ..Default::default() };
    let answers = schema(&mut pump.client, later).await.unwrap();
    assert_eq!((answers.len(), answers[0].objects.len(), &answers[0].steps), (1, 0, &vec![step]));
    pump.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_waits_for_the_version_it_needs() {
    let mut pump = TestPump::start().await;
    let request = |wait_millis| SchemaRequest {
        after_version: -1,
        need_version: 5,
        wait_millis,
        ..Default::default()
    };
    let status = schema(&mut pump.client, request(20)).await.unwrap_err();
    assert!(matches!(detail_of(&status), Some(Kind::SchemaNotYet(_))), "{status:?}");
    let mut other = pump.client.clone();
    let waiting = tokio::spawn(async move { schema(&mut other, request(10_000)).await });
    tokio::time::sleep(Duration::from_millis(50)).await;
    put(&mut pump.client, vec![object(ObjectKind::Table, 10, 5)], 5).await;
    assert_eq!(waiting.await.unwrap().unwrap()[0].complete_version, 5);
    pump.stop().await;
}

/// Job ids come from a counter that tables and partitions use, too. So a job that ran for long can
/// have a much lower id than its neighbours in the history.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_job_with_a_low_id_is_found() {
    let cluster = FakeCluster::start().unwrap();
    let finish_job = |id: i64| {
        let job = format!(
            r#"{{"id":{id},"type":61,"state":3,"schema_id":2,"start_ts":5,"query":"…","binlog":{{"SchemaVersion":0,"FinishedTS":9}}}}"#
        );
        cluster.put(job_key(JobId(id)), cluster.now(), Some(job.as_bytes()));
    };
    cluster.put(schema_version_key(), cluster.now(), Some(b"1"));
    finish_job(10_000);
    let mut pump = replay::start(&cluster, 0).await;
    let request = |id, wait_millis| SchemaRequest {
        after_version: i64::MAX,
        need_job: id,
        wait_millis,
        ..Default::default()
    };
    assert!(schema(&mut pump.client, request(10_000, 20_000)).await.is_ok());
    finish_job(5_000);
    finish_job(4_000);
    // A reader asks for one of the jobs.
    let found = schema(&mut pump.client, request(5_000, 20_000)).await.unwrap();
    assert_eq!(found[0].objects.iter().map(|o| o.id).collect::<Vec<_>>(), [5_000]);
    // The other job has a binlog at this pump.
    let ddl =
        |binlog: Binlog| Binlog { ddl_query: Some("…".into()), ddl_job_id: 4_000, ..binlog };
    let p = Binlog { prewrite_value: None, ..ddl(prewrite(cluster.now().as_i64(), 1, 10)) };
    pump.client.send(&p).await.unwrap();
    pump.client.send(&ddl(commit(&p, cluster.now().as_i64()))).await.unwrap();
    let started = Instant::now();
    loop {
        let all = SchemaRequest { after_version: -1, ..Default::default() };
        let all = schema(&mut pump.client, all).await.unwrap();
        if all.iter().flat_map(|part| &part.objects).any(|o| o.id == 4_000) {
            break;
        }
        assert!(started.elapsed() < Duration::from_secs(20), "nobody looked for the job");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    pump.stop().await;
}

/// A pump restarts while TiDB creates a database. TiKV has the database before its job is in the
/// history.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_create_that_runs_at_the_start_is_read_from_its_job() {
    let cluster = FakeCluster::start().unwrap();
    let database = |version: i64| Database {
        id: 10 + version,
        name: format!("d{version}"),
        version: SchemaVersion(version),
        ..Database::default()
    };
    let begin = |version: i64| {
        let new = database(version);
        let at = cluster.now();
        let diff =
            format!(r#"{{"version":{version},"type":1,"schema_id":{},"table_id":0}}"#, new.id);
        cluster.put(diff_key(SchemaVersion(version)), at, Some(diff.as_bytes()));
        cluster.put(schema_version_key(), at, Some(version.to_string().as_bytes()));
        cluster.put(database_key(new.id), at, Some(&database_json(&new)));
    };
    let finish = |version: i64| {
        let new = database(version);
        let job = JobSpec {
            id: 100 + version,
            job_type: job_type::CREATE_SCHEMA,
            schema_id: new.id,
            query: "create database …",
            schema_version: version,
            finished_ts: cluster.now().raw(),
            database: Some(&new),
            ..JobSpec::default()
        };
        cluster.put(job_key(JobId(job.id)), cluster.now(), Some(&job_json(&job)));
    };
    begin(1);
    let mut pump = replay::start(&cluster, 0).await;
    for version in 1..=2 {
        // The pump reads its first snapshot some scans after the jobs. Finish the job only when
        // both are read.
        let started = Instant::now();
        let scans = cluster.calls("KvScan");
        while cluster.calls("KvScan") < scans + 6 {
            assert!(started.elapsed() < Duration::from_secs(20), "nobody reads the schema");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        finish(version);
        let request = SchemaRequest {
            after_version: -1,
            need_version: version,
            need_job: 100 + version,
            wait_millis: 20_000,
            ..Default::default()
        };
        let answers = schema(&mut pump.client, request).await.unwrap();
        let objects: Vec<SchemaObject> =
            answers.into_iter().flat_map(|part| part.objects).collect();
        assert!(objects.iter().all(|o| o.schema_version > 0), "{objects:?}");
        let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(version - 1)));
        interpreter.add_schema_objects(objects, SchemaVersion(version)).unwrap();
        let body = PrewriteBody {
            ddl_job_id: 100 + version,
            ddl_schema_state: 5,
            ..PrewriteBody::default()
        };
        let step = interpreter.interpret(StartTs::new(5), CommitTs::new(6), &body).unwrap();
        let Interpreted::Event(Event::Ddl(ddl)) = step else { panic!("{step:?}") };
        assert!(matches!(&ddl.changes[..], [SchemaChange::CreateDatabase(_)]), "{:?}", ddl.changes);
        if version == 1 {
            let root = pump.stop().await;
            begin(2);
            pump = replay::start_in(&cluster, 0, root).await;
        }
    }
    pump.stop().await;
}
