//! Replicates a transaction that is many times as large as the memory budget, with the program,
//! which is killed in the middle.
//!
//! Set `BINLOG_LARGE_MB=1024` for a transaction of one gigabyte.

use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use binlog_catalog::encode::{Mutation, delete_row, insert_row, prewrite_value, update_row};
use binlog_catalog::{ColumnType, Row, Table, TableBuilder, Value};
use binlog_proto::PrewriteBody;
use binlog_testkit::{Client, SqlServer, schema_of};
use binlog_types::{SchemaVersion, TableId};
use bytes::Bytes;

use crate::site::Site;

const BUDGET_MIB: u64 = 16;
/// Memory that the program needs in addition to its budget: code, connections, buffers of
/// statements, and reserves of the allocator.
const BESIDE_MIB: u64 = 72;
pub(crate) fn table(id: i64, name: &str, version: i64, keyed: bool) -> Table {
    let table = TableBuilder::new(TableId(id), name, SchemaVersion(version))
        .column("id", ColumnType::bigint())
        .column("v", ColumnType::varchar(4000));
    if keyed { table.primary_key(&["id"]).build() } else { table.build() }
}

pub(crate) fn row(id: i64, text: &str) -> Row {
    vec![Some(Value::Int(id)), Some(Value::Text(Bytes::copy_from_slice(text.as_bytes())))]
}

/// Rows of `table` with about `bytes` bytes. Some of them are changed or deleted much later. Also
/// returns how many rows are left, how many of them were changed, and the sum of their ids.
fn changes(
    table: &Table,
    bytes: usize,
    width: usize,
    rarely: i64,
) -> (Vec<Mutation>, u64, u64, i64) {
    let text = "x".repeat(width);
    let rows = (bytes / (width + 20)) as i64;
    let mut changes = Vec::new();
    let mut left = 0;
    let mut changed = 0;
    let mut sum = 0;
    for id in 0..rows {
        changes.push(insert_row(table, id + 1, &row(id, &text)).unwrap());
        left += 1;
        sum += id;
        // These rows are mostly in an earlier chunk.
        let old = id - 3000;
        if old >= 0 && old % rarely == 0 {
            changes
                .push(update_row(table, old + 1, &row(old, &text), &row(old, "changed")).unwrap());
            changed += 1;
        }
        if old >= 0 && old % rarely == 25 {
            changes.push(delete_row(table, old + 1, &row(old, &text)).unwrap());
            left -= 1;
            sum -= old;
        }
    }
    (changes, left, changed, sum)
}

fn drainer(dir: &Path, port: u16, workers: u32) -> Child {
    let path = |name: &str| dir.join(name).to_str().unwrap().to_owned();
    let budget = format!("{BUDGET_MIB}MiB");
    Command::new(env!("CARGO_BIN_EXE_drainer"))
        .args(["-addr", "127.0.0.1:0", "-node-id", "drainer-1", "-initial-commit-ts", "1"])
        .args([
            "-cluster-dir",
            &path("cluster"),
            "-data-dir",
            &path("drainer"),
            "-log-file",
            &path("drainer.log"),
        ])
        .args(["-dest-db-type", "mysql", "-memory-budget", &budget, "-c", &workers.to_string()])
        .env("MYSQL_HOST", "127.0.0.1")
        .env("MYSQL_PORT", port.to_string())
        .spawn()
        .unwrap()
}

/// The highest memory use of a process so far, in MiB.
fn peak(child: &Child) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap();
    let line = status.lines().find(|line| line.starts_with("VmHWM:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() >> 10
}

fn count(server: &SqlServer, sql: &str) -> u64 {
    server.sql(sql).ok().and_then(|text| text.trim().parse().ok()).unwrap_or(0)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn a_transaction_far_beyond_the_budget_is_applied_once_within_it() {
    for server in SqlServer::both_if_long().unwrap() {
        is_applied_once_within_the_budget(&server, 16).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn one_connection_keeps_it_whole_within_the_budget() {
    for server in SqlServer::both_if_long().unwrap() {
        is_applied_once_within_the_budget(&server, 1).await;
    }
}

async fn is_applied_once_within_the_budget(server: &SqlServer, workers: u32) {
    let mib: usize = std::env::var("BINLOG_LARGE_MB").map_or(160, |text| text.parse().unwrap());
    let site = Site::new();
    let pump = site.pump("pump").await;

    let keyed = table(10, "k", 2, true);
    let bare = table(11, "b", 3, false);
    let schema = schema_of(&[&keyed, &bare]);
    server.sql("CREATE DATABASE d").unwrap();
    server.sql("CREATE TABLE d.k(id BIGINT PRIMARY KEY, v VARCHAR(4000))").unwrap();
    server.sql("CREATE TABLE d.b(id BIGINT, v VARCHAR(4000))").unwrap();

    // Changes to the table without a key scan it, so it does not grow with the transaction.
    let bare_mib = (mib / 2).min(80);
    let (k_changes, k_left, k_changed, k_sum) = changes(&keyed, (mib - bare_mib) << 20, 2000, 50);
    let (b_changes, b_left, b_changed, b_sum) = changes(&bare, bare_mib << 20, 500, 400);
    let value = prewrite_value(SchemaVersion(3), vec![(keyed.id, k_changes), (bare.id, b_changes)]);
    let size = value.len() >> 20;
    assert!(size >= mib * 9 / 10, "{size} MiB");
    let mut client = Client::connect(&pump.addr().to_string()).await;
    client.put_schema(schema, 3).await;
    let commit_ts = client
        .commit(PrewriteBody { prewrite_value: Some(value), ..PrewriteBody::default() })
        .await;
    let checkpoint = async || site.checkpoint().await.raw();
    let log = || std::fs::read_to_string(site.path("drainer.log")).unwrap_or_default();

    let begun = Instant::now();
    let limit = Duration::from_secs(120 + mib as u64);
    let mut child = drainer(&site.path(""), server.port(), workers);
    // Kill the program among the rows without a key. Only the saved progress shows which of them
    // are applied.
    let level = if workers == 1 { "UNCOMMITTED" } else { "COMMITTED" };
    let written = format!("SET TRANSACTION ISOLATION LEVEL READ {level}; SELECT COUNT(*) FROM d.b");
    while count(server, &written) < b_left / 3 {
        assert!(child.try_wait().unwrap().is_none() && begun.elapsed() < limit, "{}", log());
        assert!(checkpoint().await < commit_ts, "acknowledged before its end");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let first = peak(&child);
    assert_eq!(count(server, "SELECT 1 FROM d.k LIMIT 1"), u64::from(workers > 1));
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(checkpoint().await < commit_ts, "acknowledged before its end");

    let mut child = drainer(&site.path(""), server.port(), workers);
    while checkpoint().await < commit_ts {
        assert!(child.try_wait().unwrap().is_none() && begun.elapsed() < limit, "{}", log());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let second = peak(&child);
    child.kill().unwrap();
    child.wait().unwrap();
    let rows = |sql: &str| count(server, sql);
    for (name, left, changed, sum) in
        [("k", k_left, k_changed, k_sum), ("b", b_left, b_changed, b_sum)]
    {
        assert_eq!(rows(&format!("SELECT COUNT(*) FROM d.{name}")), left, "{name}");
        assert_eq!(rows(&format!("SELECT COUNT(DISTINCT id) FROM d.{name}")), left, "{name}");
        assert_eq!(
            rows(&format!("SELECT COUNT(*) FROM d.{name} WHERE v = 'changed'")),
            changed,
            "{name}"
        );
        assert_eq!(rows(&format!("SELECT SUM(id) FROM d.{name}")), sum as u64, "{name}");
    }
    assert!(
        first.max(second) <= BUDGET_MIB + BESIDE_MIB,
        "{first} MiB of memory until the kill, {second} MiB after it"
    );
    pump.run_until(async {}).await.unwrap();
}
