//! Kills the drainer and the source while transactions are half applied. The relay log must repair
//! the downstream.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use binlog_catalog::{ColumnType, Row, TableBuilder, Value};
use binlog_e2e::{Source, System, checkpoint, program};
use binlog_testkit::{
    Comparison, DatabaseContents, Launch, Mariadb, Process, Replayer, SqlServer, assert_same,
    fixtures, free_port, wait_until,
};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use sqlx::{AssertSqlSafe, Connection as _, MySqlConnection};

use crate::change_feed::LIMIT;
use crate::support::{
    Reparo, clear, dump, schemas, start_drainer, start_pumps, wait_for_checkpoint,
};

/// Enough for a transaction that arrives in chunks.
const LARGE_ROWS: i64 = 12_000;
/// More keyless rows than the sink writes in one transaction.
const HUGE_ROWS: i64 = 52_000;
const TEXT_BYTES: usize = 400;

fn to(server: &SqlServer) -> String {
    format!("host = \"127.0.0.1\"\nport = {}\nuser = \"root\"", server.port())
}

fn is_consistent(server: &SqlServer) -> bool {
    server
        .sql("SELECT checkPoint FROM tidb_binlog.checkpoint")
        .unwrap()
        .contains(r#""consistent":true"#)
}

/// Starts a drainer whose PD is gone. Returns the point that it names.
fn recover(server: &SqlServer, relay_dir: &Path, pd_url: &str) -> u64 {
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("drainer.toml");
    let text = format!(
        "[syncer.relay]\nlog-dir = \"{}\"\n[syncer.to]\n{}\n",
        relay_dir.display(),
        to(server)
    );
    fs::write(&config, text).unwrap();
    let drainer = Launch::with_pd(program("drainer"), pd_url, folder.path());
    let mut drainer = drainer.path("-config", &config).start(&[("TZ", "UTC")]).unwrap();
    drainer.wait_for_output("start drainer...", LIMIT).unwrap();
    let started = Instant::now();
    drainer.wait_for_output("the upstream cluster is gone", LIMIT).unwrap();
    assert!(started.elapsed() < Duration::from_secs(10), "{}", drainer.output());
    assert_eq!(drainer.wait(LIMIT).unwrap().code(), Some(3), "{}", drainer.output());
    let point = checkpoint(server).unwrap();
    let output = drainer.output();
    assert!(
        is_consistent(server)
            && output.contains(&format!("equals the upstream at commit_ts {point} (")),
        "{output}"
    );
    point
}

fn no_pd() -> String {
    format!("http://127.0.0.1:{}", free_port())
}

/// Runs statements that take locks. They block the drainer until the connection is closed.
async fn lock(server: &SqlServer, sql: String) -> MySqlConnection {
    let mut connection = MySqlConnection::connect(&server.url()).await.unwrap();
    sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut connection).await.unwrap();
    connection
}

fn wait_for_rows(server: &SqlServer, sql: &str) {
    assert!(wait_until(LIMIT, || !server.sql(sql).unwrap().is_empty()), "{sql}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn small_transactions_and_ddl_are_completed() {
    let mut system = System::start("txn", 2).unwrap();
    let relay_dir = tempfile::tempdir().unwrap();
    let server = Mariadb::start().unwrap();
    system.syncer = format!(
        "relay = {{ log-dir = \"{}\", max-file-size = 16384 }}",
        relay_dir.path().display()
    );
    system.start_drainer(&server).unwrap();
    let replayer = Replayer::fixture("txn", &system.hosts()).unwrap();
    replayer.run(0..380, Some(&system.cluster)).await.unwrap();
    let has_transfers =
        || server.sql("SELECT 1 FROM bank.transfers").is_ok_and(|rows| !rows.is_empty());
    assert!(wait_until(LIMIT, has_transfers));
    // The drainer can apply only some tables of the next transactions. Three DDLs are among them.
    let lock = lock(&server, "LOCK TABLES bank.transfers WRITE".to_owned()).await;
    replayer.run(380..1000, Some(&system.cluster)).await.unwrap();
    wait_for_rows(
        &server,
        "SELECT 1 FROM information_schema.processlist WHERE state LIKE 'Waiting for table%'",
    );
    system.kill_drainer();
    // With these writes, the pumps also store the watermarks that the drainer has seen.
    replayer.run(1000..1100, Some(&system.cluster)).await.unwrap();
    (0..2).for_each(|pump| system.kill_pump(pump));
    let pd_url = system.cluster.url();
    system.cluster.stop_member(&pd_url);
    lock.close().await.unwrap();

    let killed_at = checkpoint(&server).unwrap();
    let point = recover(&server, relay_dir.path(), &pd_url);
    assert!(point > killed_at);
    assert_eq!(server.sql("SELECT SUM(balance) FROM bank.accounts").unwrap(), "200000\n");
    let recovered = dump(&server, &schemas("txn"));
    // The disks of the pumps tell what the source had at that point.
    clear(&server, &schemas("txn"));
    let [first, second] =
        [0, 1].map(|pump| format!("-from-store={}", system.pump_dir(pump).display()));
    Reparo::into(&server).run(None, &[&first, &second, &format!("-stop-tso={point}")]).unwrap();
    assert_same(&dump(&server, &schemas("txn")), &recovered, &Comparison::exact());
}

fn rows(ids: std::ops::Range<i64>) -> BTreeMap<i64, Option<Row>> {
    let row = |id| vec![Some(Value::Int(id)), Some(Value::Text(vec![b'x'; TEXT_BYTES].into()))];
    ids.map(|id| (id, Some(row(id)))).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_large_transaction_is_completed_or_not_begun() {
    let folder = tempfile::tempdir().unwrap();
    let server = Mariadb::start().unwrap();
    let mut pumps = start_pumps(folder.path(), 1);
    let relay_dir = folder.path().join("relay");
    let mut source = Source::connect(&folder.path().join("cluster"), 1).await.unwrap();
    source
        .create(|id, version| {
            let table =
                TableBuilder::new(id, "keyless", version).column("id", ColumnType::bigint());
            table.column("d", ColumnType::text()).unique("u", &["id"]).build()
        })
        .await
        .unwrap();
    let table = format!("{}.keyless", source.contents().tables.keys().next().unwrap().0);
    let flag = format!("-relay-log-dir={}", relay_dir.display());
    let start = || start_drainer(folder.path(), "mysql", &to(&server), &[&flag]);
    let mut drainer = start();
    wait_for_checkpoint(&mut drainer, source.last_commit(), || checkpoint(&server));

    // The drainer is killed when it has applied the first rows, and waits for the lock on the last
    // one.
    let lock =
        lock(&server, format!("BEGIN; INSERT INTO {table} VALUES ({}, '')", HUGE_ROWS - 1)).await;
    source.put("keyless", rows(0..HUGE_ROWS)).await.unwrap();
    wait_for_rows(&server, &format!("SELECT id FROM {table} LIMIT 1"));
    drainer.kill9();
    lock.close().await.unwrap();
    assert_eq!(recover(&server, &relay_dir, &no_pd()), source.last_commit());
    let before = source.contents();
    assert_same(&before, &server.dump_all().unwrap(), &Comparison::exact());

    // The drainer is killed when the relay log has the first rows.
    let mut drainer = start();
    assert!(wait_until(LIMIT, || !is_consistent(&server)), "{}", drainer.output());
    let last_file =
        binlog_formats::files::framing::list_files(&relay_dir).unwrap().pop().unwrap().path;
    let size = || fs::metadata(&last_file).map_or(u64::MAX, |metadata| metadata.len());
    let old_size = size();
    source.put("keyless", rows(HUGE_ROWS..HUGE_ROWS + LARGE_ROWS)).await.unwrap();
    assert!(wait_until(LIMIT, || size() > old_size), "{}", drainer.output());
    drainer.kill9();
    pumps.iter_mut().for_each(Process::kill9);
    let is_applied = recover(&server, &relay_dir, &no_pd()) >= source.last_commit();
    println!("the second transaction is applied: {is_applied}");
    let expected = if is_applied { source.contents() } else { before };
    assert_same(&expected, &server.dump_all().unwrap(), &Comparison::exact());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: ./dev test --long"]
async fn random_rows_and_ddl_are_completed_after_each_kill() {
    let seed = crate::chaos::seed();
    let mut rng = SmallRng::seed_from_u64(seed);
    let folder = tempfile::tempdir().unwrap();
    let server = Mariadb::start().unwrap();
    let _pumps = start_pumps(folder.path(), 2);
    let relay_dir = folder.path().join("relay");
    let mut source = Source::connect(&folder.path().join("cluster"), seed).await.unwrap();
    let flags = [&format!("-relay-log-dir={}", relay_dir.display()), "-relay-max-file-size=50000"];
    let start = || start_drainer(folder.path(), "mysql", &to(&server), &flags);
    let restored = Mariadb::start().unwrap();
    for round in 0..6 {
        for _ in 0..2 {
            let mut drainer = start();
            drainer.wait_for_output("replicating", LIMIT).unwrap();
            for _ in 0..rng.random_range(10..40) {
                source.step().await.unwrap();
            }
            drainer.kill9();
        }
        let killed_at = checkpoint(&server);
        let point = recover(&server, &relay_dir, &no_pd());
        println!("recovered from {killed_at:?} to {point}");
        let cluster = format!("-cluster-dir={}", folder.path().join("cluster").display());
        let mode = if round == 0 { "-restart" } else { "-continue" };
        Reparo::into(&restored)
            .run(None, &["-from-pump", &cluster, mode, &format!("-stop-tso={point}")])
            .unwrap();
        assert_same(
            &restored.dump_all().unwrap(),
            &server.dump_all().unwrap(),
            &Comparison::exact(),
        );
    }
    wait_for_checkpoint(&mut start(), source.last_commit(), || checkpoint(&server));
    assert_same(&source.contents(), &server.dump_all().unwrap(), &Comparison::exact());
}

fn load(server: &SqlServer, contents: &DatabaseContents) {
    let literal = |value: &Option<Vec<u8>>| match value.as_deref().map(String::from_utf8_lossy) {
        None => "NULL".to_owned(),
        Some(hex) if hex.starts_with("0x") => format!("X'{}'", &hex[2..]),
        Some(text) => format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''")),
    };
    let mut sql = contents.schema_sql.replace("CREATE DATABASE", "CREATE DATABASE IF NOT EXISTS");
    for ((schema, name), table) in &contents.tables {
        let rows =
            table.rows.iter().map(|row| row.iter().map(literal).collect::<Vec<_>>().join(","));
        sql += &format!(
            "INSERT INTO {schema}.{name} VALUES ({});",
            rows.collect::<Vec<_>>().join("),(")
        );
    }
    server.sql(&sql).unwrap();
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_relay_log_of_the_original_gives_the_point_that_the_original_reached() {
    let server = Mariadb::start().unwrap();
    let relay_dir = tempfile::tempdir().unwrap();
    fixtures::unpack_drainer_files("relay/killed", relay_dir.path()).unwrap();
    load(&server, &fixtures::contents("relay/killed", "at-kill").unwrap());
    server
        .sql(
            r#"CREATE DATABASE tidb_binlog;
               CREATE TABLE tidb_binlog.checkpoint(
                 clusterID BIGINT UNSIGNED PRIMARY KEY, checkPoint MEDIUMTEXT);
               INSERT INTO tidb_binlog.checkpoint VALUES (7720206513836233260,
                 '{"consistent":false,"commitTS":471204020217446408,"ts-map":{},"schema-version":56}')"#,
        )
        .unwrap();
    assert_eq!(recover(&server, relay_dir.path(), &no_pd()), 471_204_021_452_668_935);
    let expected = fixtures::contents("relay/killed", "recovered").unwrap();
    assert_same(
        &expected,
        &dump(&server, &["bank".into(), "churn".into()]),
        &Comparison::with_mariadb(),
    );
}
