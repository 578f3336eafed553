//! Clients that take more than their share must not disturb the others.

use std::fs;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use binlog_catalog::meta::{
    JobSpec, database_key, diff_key, job_json, job_key, job_type, schema_version_key, table_json,
    table_key,
};
use binlog_catalog::{ColumnType, TableBuilder};
use binlog_proto::binlog::{Pos, PullBinlogReq};
use binlog_testkit::{FakeCluster, Process};
use binlog_types::{JobId, SchemaVersion, TableId};
use tokio::time::timeout;

use crate::harness::{Client, Root, text};

const PATIENCE: Duration = Duration::from_secs(60);

/// 1100 idle connections, while the pump may open only 1024 files. The store, TiDB and drainers
/// still get what they need.
#[tokio::test(flavor = "multi_thread")]
async fn idle_connections_do_not_block_new_clients() {
    const FILES: usize = 1024;
    binlog_server::raise_open_files();
    let root = Root::new();
    let port = binlog_testkit::free_port();
    let addr = format!("127.0.0.1:{port}");
    let cluster = text(&root.cluster_dir());
    let data = text(&root.data_dir());
    let command = format!(
        "ulimit -n {FILES}; exec {} -addr {addr} -cluster-dir {cluster} -data-dir {data}",
        env!("CARGO_BIN_EXE_pump")
    );
    let mut pump = Process::start("sh", ["-c", &command]).unwrap();
    pump.wait_for_output("pump is online", PATIENCE).unwrap();
    let mut tidb = Client::connect(&addr).await;
    let (first, _) = tidb.transaction(1, 10).await;
    let mut drainer = Client::connect(&addr).await;
    let start_from = Some(Pos { suffix: 0, offset: first });
    let request = PullBinlogReq { cluster_id: drainer.hello.cluster_id, start_from };
    let mut stream = drainer.pump.pull_binlogs(request).await.unwrap().into_inner();

    let connect = || TcpStream::connect(&addr).unwrap();
    let silent: Vec<TcpStream> = (0..1100).map(|_| connect()).collect();
    let newcomer = timeout(PATIENCE, Client::connect(&addr)).await;
    let mut newcomer = newcomer.expect("nobody is taken any more");
    let open = || fs::read_dir(format!("/proc/{}/fd", pump.pid())).unwrap().count();
    assert!(open() <= FILES - 512, "{} files are open", open());
    for client in [&mut tidb, &mut newcomer] {
        let (commit_ts, expected) = client.transaction(1, 10).await;
        loop {
            let entity =
                timeout(PATIENCE, stream.message()).await.expect("the stream stands still");
            let entity = entity.unwrap().unwrap().entity.unwrap();
            if entity.meta.unwrap().commit_ts == commit_ts {
                assert_eq!(entity.payload, expected);
                break;
            }
        }
    }
    drop(silent);
    assert!(pump.stop(PATIENCE).unwrap().success());
}

/// A pump that joins a cluster with a long schema history has to read all its versions. It accepts
/// connections meanwhile.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_long_schema_history_keeps_nobody_waiting() {
    const TABLES: i64 = 1_000;
    const VERSIONS: i64 = 9_999;
    let cluster = FakeCluster::start().unwrap();
    let at = cluster.now();
    let put = |key: bytes::Bytes, value: &[u8]| cluster.put(key, at, Some(value));
    put(database_key(1), br#"{"id":1,"db_name":{"O":"d","L":"d"},"state":5}"#);
    let mut newest = Vec::new();
    for version in 1..=VERSIONS {
        let id = 10 + version % TABLES;
        // Dropping an index takes three versions, and the last one is the job's own.
        let (kind, done) = match version / TABLES {
            0 => (job_type::CREATE_TABLE, true),
            step => (job_type::DROP_INDEX, step % 3 == 0),
        };
        let diff =
            format!(r#"{{"version":{version},"type":{kind},"schema_id":1,"table_id":{id}}}"#);
        put(diff_key(SchemaVersion(version)), diff.as_bytes());
        if done {
            let table = TableBuilder::new(TableId(id), "t", SchemaVersion(version))
                .column("a", ColumnType::bigint())
                .primary_key(&["a"])
                .build();
            let job = JobSpec {
                id: 1000 + version,
                job_type: kind,
                schema_id: 1,
                table_id: id,
                schema_version: version,
                finished_ts: at.raw(),
                table: Some(&table),
                ..JobSpec::default()
            };
            put(job_key(JobId(job.id)), &job_json(&job));
            newest.push(table);
        }
    }
    for table in newest.iter().rev().take(TABLES as usize) {
        put(table_key(1, table.id), &table_json(table));
    }
    put(schema_version_key(), VERSIONS.to_string().as_bytes());

    let root = Root::new();
    let addr = format!("127.0.0.1:{}", binlog_testkit::free_port());
    let pd = cluster.url();
    let data = text(&root.data_dir());
    let args = ["-addr", &addr, "-pd-urls", &pd, "-data-dir", &data];
    let mut pump = Process::start(env!("CARGO_BIN_EXE_pump"), args).unwrap();
    pump.wait_for_output("pump is online", PATIENCE).unwrap();
    let begun = Instant::now();
    let mut slowest = Duration::ZERO;
    loop {
        let asked = Instant::now();
        let mut client =
            timeout(PATIENCE, Client::connect(&addr)).await.expect("no connection is taken");
        slowest = slowest.max(asked.elapsed());
        let request = binlog_proto::store::SchemaRequest {
            after_version: VERSIONS,
            need_version: VERSIONS,
            wait_millis: 20,
            ..Default::default()
        };
        if client.store.schema(request).await.is_ok() {
            break;
        }
        assert!(begun.elapsed() < 2 * PATIENCE, "the history is not there yet");
    }
    println!(
        "{VERSIONS} versions after {:?}; the slowest connection took {slowest:?}",
        begun.elapsed()
    );
    assert!(slowest < Duration::from_secs(2), "a connection took {slowest:?}");
    assert!(pump.stop(PATIENCE).unwrap().success());
}
