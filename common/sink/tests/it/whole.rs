//! With `keep_transactions_whole`, readers see only states that the source had.

use std::time::Duration;

use binlog_catalog::{ColumnType, Event, RowChange, TableRef};
use binlog_sink::{Checkpoint, Error, Sink, SinkOptions};
use binlog_sql_client::{Destination, MySqlDestination};
use binlog_testkit::fixtures::testdata_dir;
use binlog_testkit::{FarServer, Mariadb, SqlClient, SqlServer};
use binlog_types::{CommitTs, StartTs};

use crate::chunks::{checkpoint, parts};
use crate::proxy::Proxy;
use crate::support::{builder, in_db, insert, int, options, txn, update};

const TABLES: &str = "
    CREATE DATABASE d; CREATE TABLE d.log (v INT);
    CREATE TABLE d.counter (id INT PRIMARY KEY, v INT); INSERT d.counter VALUES (1, 0)";
const NOW: CommitTs = CommitTs::new(100);

fn table(name: &str) -> TableRef {
    let table = builder(name.len() as i64, name);
    in_db(match name {
        "log" => table.column("v", ColumnType::int()).build(),
        _ => table
            .column("id", ColumnType::int())
            .column("v", ColumnType::int())
            .primary_key(&["id"])
            .build(),
    })
}

/// Sets the counter, and adds a row to the keyless log.
fn step(value: i64) -> Vec<RowChange> {
    vec![
        update(&table("counter"), vec![int(1), int(value - 1)], vec![int(1), int(value)]),
        insert(&table("log"), vec![int(value)]),
    ]
}

/// The counter, and the rows of the log.
fn state(server: &SqlServer) -> String {
    let query = "SELECT CONCAT(v, '/', (SELECT COUNT(*) FROM d.log)) FROM d.counter";
    server.sql(query).unwrap().trim().to_owned()
}

async fn open(server: SqlClient, keep_transactions_whole: bool) -> Sink {
    let destination = MySqlDestination {
        host: "127.0.0.1".into(),
        port: server.port(),
        user: "root".into(),
        ..MySqlDestination::default()
    };
    let options = SinkOptions { keep_transactions_whole, opened_at: NOW, ..options() };
    Sink::open(&Destination::MySql(destination), options).await.unwrap()
}

async fn start(server: SqlClient) -> Sink {
    server.sql(TABLES).unwrap();
    let mut sink = open(server, true).await;
    sink.save_checkpoint(checkpoint(10)).await.unwrap();
    sink
}

async fn apply(sink: &mut Sink, events: &[Event], complete_through: u64) -> Result<(), Error> {
    let ticket = sink.submit_through(events.to_vec(), CommitTs::new(complete_through)).await?;
    while sink.wait_for_progress().await? < ticket {}
    Ok(())
}

fn kill_sessions(server: &SqlServer) {
    let others = "SELECT CONCAT('KILL ', ID, ';') FROM information_schema.PROCESSLIST \
                  WHERE ID <> CONNECTION_ID() AND USER = 'root'";
    for kill in server.sql(others).unwrap().lines() {
        // The session may have ended by itself.
        let _ = server.sql(kill);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn a_restart_shows_no_earlier_state() {
    let server = Mariadb::start().unwrap();
    let events = [txn(20, step(1)), txn(30, step(2)), txn(40, step(3))];
    apply(&mut start(*server).await, &events[..2], 30).await.unwrap();
    let progress = || server.sql("SELECT * FROM tidb_binlog.progress").unwrap();
    let written = progress();
    let frozen =
        std::fs::read_to_string(testdata_dir().join("formats/exact-progress-1.sql")).unwrap();
    server.sql(&format!("DROP DATABASE tidb_binlog;\n{frozen}")).unwrap();
    assert_eq!(written, progress());

    let mut sink = open(*server, true).await;
    assert_eq!(sink.consistent_from(), CommitTs::ZERO);
    for (event, expected) in events.into_iter().zip(["2/2", "2/2", "3/3"]) {
        sink.apply(vec![event]).await.unwrap();
        assert_eq!(state(&server), expected);
    }
    sink.save_checkpoint(Checkpoint { consistent: true, ..checkpoint(40) }).await.unwrap();
    sink.close().await.unwrap();
    assert_eq!(open(*server, true).await.consistent_from(), CommitTs::ZERO);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn the_rows_of_a_killed_parallel_run_are_applied_again() {
    let server = Mariadb::start().unwrap();
    drop(start(*server).await);
    let events = [txn(20, step(1)), txn(30, step(2)), txn(110, step(3))];
    apply(&mut open(*server, false).await, &events[..2], 30).await.unwrap();
    // The keyless table was ahead.
    server.sql("UPDATE d.counter SET v = 0").unwrap();
    for (count, expected) in (1..).zip(["1/2", "2/2", "3/3"]) {
        let mut sink = open(*server, true).await;
        assert_eq!(sink.consistent_from(), NOW);
        sink.apply(events[..count].to_vec()).await.unwrap();
        assert_eq!(state(&server), expected);
    }
    assert_eq!(open(*server, true).await.consistent_from(), CommitTs::ZERO);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn a_checkpoint_that_is_set_back_counts() {
    let server = Mariadb::start().unwrap();
    let mut sink = start(*server).await;
    sink.save_checkpoint(checkpoint(15)).await.unwrap();
    sink.apply(vec![txn(20, step(1))]).await.unwrap();
    drop(sink);
    server
        .sql("UPDATE tidb_binlog.checkpoint SET checkPoint = REPLACE(checkPoint, ':15', ':10')")
        .unwrap();
    server.sql("UPDATE d.counter SET v = 0; DELETE FROM d.log").unwrap();
    // The old progress must not pass for the result of a COMMIT that fails.
    let proxy = Proxy::before(&server).await;
    let options = SinkOptions { keep_transactions_whole: true, opened_at: NOW, ..options() };
    let mut sink = Sink::open(&proxy.destination(Duration::from_secs(60)), options).await.unwrap();
    proxy.find_a_duplicate_at_the_next_commits(1);
    sink.apply(vec![txn(20, step(1))]).await.unwrap();
    assert!(proxy.found());
    assert_eq!(state(&server), "1/1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn all_rows_of_a_commit_ts_appear_at_once() {
    for server in SqlServer::both().unwrap() {
        let mut sink = start(*server).await;
        let Event::Transaction(mut first) = txn(20, step(1)) else { unreachable!() };
        first.start_ts = StartTs::new(11);
        apply(&mut sink, &[Event::Transaction(first)], 19).await.unwrap();
        assert_eq!(state(&server), "0/0");
        let chunks = parts(30, &[step(3), step(4), step(5)].concat(), &[1, 4]);
        apply(&mut sink, &[txn(20, step(2)), chunks[0].clone()], 29).await.unwrap();
        assert_eq!(state(&server), "2/2");

        kill_sessions(&server);
        let error = apply(&mut sink, &chunks[1..], 30).await.unwrap_err();
        assert!(error.may_have_lost_rows(), "{error}");
        sink = open(*server, true).await;
        apply(&mut sink, &chunks[..2], 29).await.unwrap();
        assert_eq!(state(&server), "2/2");
        // A filter has removed the last chunk.
        assert!(sink.holds_events());
        apply(&mut sink, &[], 30).await.unwrap();
        assert_eq!(state(&server), "4/4");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn a_batch_takes_two_round_trips_and_survives_lost_sessions() {
    let server = Mariadb::start().unwrap();
    let far = FarServer::before(*server, Duration::from_millis(4)).unwrap();
    let mut sink = start(far.client()).await;
    let opened = far.round_trips();
    sink.apply(vec![txn(20, step(1))]).await.unwrap();
    let before = far.round_trips();
    assert!(before - opened < 25, "a new session takes {} round trips", before - opened);
    sink.apply(vec![txn(21, step(2)), txn(22, step(3))]).await.unwrap();
    assert_eq!(far.round_trips() - before, 2);

    let writing = tokio::spawn(async move {
        for value in 4..=1000 {
            sink.submit(vec![txn(20 + value, step(value as i64))]).await.unwrap();
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        sink.apply(Vec::new()).await.unwrap();
    });
    for _ in 0..4 {
        tokio::time::sleep(Duration::from_millis(500)).await;
        kill_sessions(&server);
        let seen = state(&server);
        assert!(seen.split_once('/').is_some_and(|(counter, log)| counter == log), "{seen}");
    }
    writing.await.unwrap();
    assert_eq!(state(&server), "1000/1000");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn a_missing_row_is_named_and_commits_nothing() {
    let server = Mariadb::start().unwrap();
    let missing = update(&table("log"), vec![int(77)], vec![int(78)]);
    let events = vec![txn(20, [step(1), vec![missing]].concat())];
    let error = start(*server).await.apply(events).await.unwrap_err().to_string();
    assert!(error.contains("`d`.`log`, commit_ts 20"), "{error}");
    assert_eq!(state(&server), "0/0");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn the_doubt_about_a_skipped_row_survives_a_crash() {
    let server = Mariadb::start().unwrap();
    let mut sink = start(*server).await;
    server.sql("ALTER TABLE d.counter MODIFY v TINYINT").unwrap();
    sink.apply(vec![txn(20, step(1000))]).await.unwrap();
    drop(sink);
    assert_eq!(open(*server, true).await.doubts().about("d", "counter").len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn a_transaction_beyond_a_limit_says_what_to_raise() {
    let limits = [
        "--log-bin=log",
        "--binlog-format=row",
        "--binlog-cache-size=4096",
        "--max-binlog-cache-size=8192",
    ];
    let server = Mariadb::start_with(&limits).unwrap();
    let rows = vec![insert(&table("log"), vec![int(1_000_000)]); 9000];
    drop(start(*server).await);
    for events in [parts(20, &rows, &[10]), vec![txn(20, rows)]] {
        let error = open(*server, true).await.apply(events).await.unwrap_err();
        assert!(error.to_string().contains("Raise max_binlog_cache_size"), "{error}");
        assert!(!error.may_have_lost_rows() && !error.is_retryable());
        assert_eq!(state(&server), "0/0");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn a_wider_filter_gets_the_rows_after_the_checkpoint() {
    let server = Mariadb::start().unwrap();
    let only_log = txn(20, step(1).split_off(1));
    start(*server).await.apply(vec![only_log]).await.unwrap();
    let mut sink = open(*server, true).await;
    sink.repeat_after_checkpoint().await.unwrap();
    assert_eq!(sink.consistent_from(), CommitTs::new(20));
    sink.apply(vec![txn(20, step(1))]).await.unwrap();
    assert_eq!(state(&server), "1/1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn the_limits_of_tidb_7_and_of_a_group_are_named_but_a_failover_is_none() {
    let server = Mariadb::start().unwrap();
    let events = || parts(20, &vec![insert(&table("log"), vec![int(1)]); 20], &[10]);
    drop(start(*server).await);
    let of_group = "group_replication_transaction_size_limit";
    for (code, text, setting) in [
        (1105, "increase the tidb_mem_quota_query limit and try again", "tidb_mem_quota_query"),
        (1105, "increase the tidb_server_memory_limit and try again", "tidb_server_memory_limit"),
        (3231, "The size of writeset data exceeds a limit", of_group),
        (3100, "Error on observer while running replication hook", of_group),
    ] {
        let trigger = format!(
            "CREATE OR REPLACE TRIGGER d.refusal BEFORE INSERT ON d.log FOR EACH ROW
             SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = {code}, MESSAGE_TEXT = '{text}'"
        );
        server.sql(&trigger).unwrap();
        let error = open(*server, true).await.apply(events()).await.unwrap_err();
        assert!(error.to_string().contains(&format!("Raise {setting}")), "{error}");
        assert!(!error.may_have_lost_rows() && !error.is_retryable());
    }
    let mut sink = open(*server, true).await;
    server.sql("SET GLOBAL read_only = 1").unwrap();
    let error = sink.apply(events()).await.unwrap_err();
    assert!(error.may_have_lost_rows() && error.to_string().contains("observer"), "{error}");
}
