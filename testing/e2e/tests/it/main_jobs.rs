//! Each main job once, with real pumps, etcd and MariaDB. Of the tests that start a server,
//! `./dev test` runs only these, so they may need no other one.

use std::time::Duration;

use anyhow::{Result, ensure};
use binlog_e2e::{Shell, StandIn, checkpoint, printed_command, program, pull_all};
use binlog_proto::binlog::Binlog;
use binlog_testkit::{Mariadb, SqlClient, http, wait_until};
use prost::Message as _;
use serde_json::Value;

const PATIENCE: Duration = Duration::from_secs(120);
/// Without a key, `visits` shows each change that is applied twice.
const SHOP: &str = "CREATE DATABASE shop; USE shop;
    CREATE TABLE orders (id INT PRIMARY KEY, total DECIMAL(8, 2));
    CREATE TABLE visits (page VARCHAR(20));
    INSERT INTO orders SELECT seq, seq / 4 FROM seq_1_to_1000";

fn open_shop(pumps: usize, flags: &[&str]) -> Result<StandIn> {
    let tidb = StandIn::with_pump_flags(pumps, flags)?;
    tidb.sql(SHOP)?;
    Ok(tidb)
}

/// Commits one transaction for each of these orders.
fn sell(tidb: &StandIn, ids: std::ops::Range<u32>) -> Result<()> {
    for id in ids {
        tidb.sql(&format!(
            "USE shop; BEGIN; UPDATE orders SET total = total + 1 WHERE id = {id};
             INSERT INTO visits VALUES ('checkout'); COMMIT"
        ))?;
    }
    Ok(())
}

fn rows(server: &SqlClient) -> Result<String> {
    server.sql("SELECT * FROM shop.orders ORDER BY id; SELECT * FROM shop.visits")
}

fn from(tidb: &StandIn) -> String {
    tidb.pd_url().replace("http://", "-from pd://")
}

#[test]
#[ignore = "needs a server: ./dev test"]
fn a_killed_pump_serves_all_acknowledged_binlogs_in_commit_order() -> Result<()> {
    let tidb = open_shop(1, &[])?;
    sell(&tidb, 1..10)?;
    tidb.kill_pump(0)?;
    tidb.start_pump(0, &program("pump"))?;

    let cluster = tidb.cluster().cluster_id().0;
    let pull = pull_all(tidb.pump_port(0), cluster, tidb.last_commit().as_i64(), PATIENCE);
    let pulled = tokio::runtime::Runtime::new()?.block_on(pull)?;
    let content = |binlog: Binlog| (binlog.commit_ts, binlog.prewrite_value, binlog.ddl_query);
    assert_eq!(
        Vec::from_iter(pulled.into_iter().map(|bytes| content(Binlog::decode(bytes).unwrap()))),
        Vec::from_iter(tidb.committed().into_iter().map(|committed| content(committed.binlog)))
    );
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test"]
fn gc_deletes_only_what_the_drainer_has_read() -> Result<()> {
    let tidb = open_shop(1, &["-gc=1s", "-gc-hard-cap=0"])?;
    let read = tidb.last_commit();
    let server = Mariadb::start()?;
    let mut replica = tidb.replica(Some(*server))?;
    replica.start(&["-initial-commit-ts=0"])?;
    ensure!(wait_until(PATIENCE, || checkpoint(&server) > Some(read.raw())), "{}", replica.log());
    replica.ctl("pause-drainer", 0)?;
    replica.kill9();
    sell(&tidb, 1..10)?;

    // Wait until the pump's watermark is more than the retention above all these transactions.
    let shell = Shell::new()?;
    let look = |ts| format!("reparo look {} -start {ts} -stop {ts}", from(&tidb));
    std::thread::sleep(Duration::from_secs(2));
    shell.run(&look(tidb.now()), 0)?;
    http::fetch(tidb.pump_port(0), "POST", "/debug/gc/trigger")?;
    let has_run = wait_until(PATIENCE, || tidb.pump_log(0).contains("GC has purged"));
    ensure!(has_run, "{}", tidb.pump_log(0));
    let old = shell.run(&look(read), 0)?;
    assert!(old.contains("purged by gc") && !old.contains("INSERT"), "{old}");

    replica.start(&[])?;
    let end = Some(tidb.last_commit().raw());
    ensure!(wait_until(PATIENCE, || checkpoint(&server) >= end), "{}", replica.log());
    assert_eq!(rows(&server)?, rows(&tidb.client())?);
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test"]
fn a_replica_gets_each_change_once_across_kill_9() -> Result<()> {
    let tidb = open_shop(2, &[])?;
    let server = Mariadb::start()?;
    let mut replica = tidb.replica(Some(*server))?;
    replica.start(&["-initial-commit-ts=0"])?;
    for pump in 0..2 {
        sell(&tidb, 1..10)?;
        tidb.kill_pump(pump)?;
        tidb.sql(&format!("ALTER TABLE shop.orders ADD COLUMN note_{pump} INT DEFAULT 7"))?;
        tidb.start_pump(pump, &program("pump"))?;
        sell(&tidb, 5..15)?;
        // The checkpoint follows the rows, so the next drainer usually reads some of them again.
        let written = rows(&tidb.client())?;
        let has_rows = || rows(&server).is_ok_and(|rows| rows == written);
        ensure!(wait_until(PATIENCE, has_rows), "{}", replica.log());
        replica.kill9();
        sell(&tidb, 10..20)?;
        replica.start(&["-initial-commit-ts=0"])?;
    }
    let end = Some(tidb.last_commit().raw());
    ensure!(wait_until(PATIENCE, || checkpoint(&server) >= end), "{}", replica.log());
    assert_eq!(rows(&server)?, rows(&tidb.client())?);
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test"]
fn a_range_of_two_pumps_is_restored_and_dumped() -> Result<()> {
    let tidb = open_shop(2, &[])?;
    let start = tidb.now();
    sell(&tidb, 1..5)?;
    let stop = tidb.last_commit();
    let at_stop = rows(&tidb.client())?;
    sell(&tidb, 5..7)?;
    tidb.sql("DROP DATABASE shop")?;

    let shell = Shell::new()?;
    let server = Mariadb::start()?;
    let (pd, into) = (tidb.pd_url(), server.url());
    shell.run(&format!("reparo -from-pump -pd-urls {pd} -stop-tso {stop} -into {into}"), 0)?;
    assert_eq!(rows(&server)?, at_stop);

    let range = format!("{} -start {start} -stop {stop}", from(&tidb));
    shell.run(&format!("binlog-tools dump-range {range} -table shop.orders -json > dump"), 0)?;
    let dump = std::fs::read_to_string(shell.path("dump"))?;
    let total = |line| serde_json::from_str::<Value>(line).unwrap()["new"]["total"].clone();
    assert_eq!(Vec::from_iter(dump.lines().map(total)), ["1.25", "1.50", "1.75", "2.00"], "{dump}");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test"]
fn undo_and_rescue_take_mistakes_back_and_keep_later_changes() -> Result<()> {
    let tidb = open_shop(1, &[])?;
    let sum = || tidb.client().sql("SELECT COUNT(*), SUM(total - id / 4) FROM shop.orders");
    tidb.sql("UPDATE shop.orders SET total = 0 WHERE id BETWEEN 11 AND 13")?;
    let update = tidb.last_commit();
    tidb.sql("DELETE FROM shop.orders WHERE id > 100")?;
    let delete = tidb.last_commit();
    sell(&tidb, 1..6)?;

    let shell = Shell::new()?;
    let (from, url) = (from(&tidb), tidb.url());
    let list = shell.run(&format!("reparo rescue {from} -live {url}"), 0)?;
    let rescue = printed_command(&list, "reparo rescue", &format!("-incident {delete}"))?;
    // The plan would ask about the other changes of the same second.
    shell.run(&format!("{rescue} -except others -yes"), 0)?;
    assert_eq!(sum()?, "1000\t-4.0000\n");
    shell.run(&format!("reparo undo {from} -txn {update} -into {url}"), 0)?;
    assert_eq!(sum()?, "1000\t5.0000\n");
    Ok(())
}
