//! Upgrades a cluster whose TiDB sends binlogs, in the order of the manual and under writes. The
//! earlier release leaves an undo, a first copy and the copy of a table unfinished.

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::program;
use binlog_testkit::{BinlogServer, Process, SqlClient, wait_until};
use binlog_types::Ts;

use super::drainer::FROM_ZERO;
use super::release::Release::{self, Earlier, Today};
use super::shop::{LARGE_ROWS, LARGE_TABLES, PATIENCE, QUIET_TABLES};
use super::site::{Destination, PUMPS, Site};
use crate::released::mysql_binlog::groups;

#[test]
#[ignore = "needs the programs of the last release"]
fn all_nodes_are_upgraded_under_writes() -> Result<()> {
    Release::expect_two()?;
    let mut site = Site::start()?;
    let pumps = site.pumps_url();
    let earlier = site.check("all nodes are of the earlier release")?;

    finish_an_undo(&mut site)?;
    site.expect_restore(Today, &pumps, &earlier)?;

    finish_the_copy_of_a_table(&mut site)?;
    finish_a_first_copy(&mut site)?;
    site.follower.drainer.upgrade()?;
    site.check("the drainer of MySQL's binlog is upgraded")?;
    site.files.upgrade()?;
    site.check("the drainer of binlog files is upgraded")?;

    // The laggard and the earlier reparo read today's pumps, which the manual does not ask for.
    for pump in PUMPS {
        site.source.stop_pump(pump)?;
        site.application.wait_for_writes_to(&[1 - pump])?;
        site.source.start_pump(pump, &Today.program("pump"))?;
        let compared = site.check(&format!("pump {pump} is upgraded"))?;
        site.expect_restore(Earlier, &pumps, &compared)?;
        site.expect_restore(Today, &pumps, &compared)?;
        let listed = Earlier.run("binlogctl", &["pumps", "-from", &pumps])?;
        ensure!(listed.matches("online").count() == PUMPS.len(), "{listed}");
    }

    site.laggard.drainer.upgrade()?;
    let end = site.check("all nodes are upgraded")?;
    site.expect_restore(Today, &site.files_dir.path().display().to_string(), &end)?;
    site.replica.drainer.replica.ctl("compare", 0)?;
    site.application.stop()?;
    expect_each_commit_once_in_the_gtids(site)
}

fn number(server: &SqlClient, query: &str) -> Result<u64> {
    Ok(server.sql(query)?.trim().parse()?)
}

/// The earlier reparo is killed in an undo in the source. Today's gets the same command.
fn finish_an_undo(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let rows = "SELECT * FROM shop.customers ORDER BY id; SELECT * FROM shop.notes ORDER BY n";
    let before = source.sql(rows)?;
    let after = format!("-after-tso={}", site.source.last_commit());
    site.source.sql(
        "USE shop; DELETE FROM customers WHERE id > 100; DELETE FROM notes;
         UPDATE customers SET mail = CONCAT('x', id), points = 0",
    )?;
    let stop = format!("-stop-tso={}", site.source.last_commit());
    let from = format!("-from={}", site.pumps_url());
    let into = format!("-into={}", site.source.url());
    let tables = "-table=shop.customers,shop.notes";
    let undo = ["undo", &from, &into, &after, &stop, tables, "-batch=10", "-rate=50"];

    let count =
        |what: &str| number(&source, &format!("SELECT {what} FROM tidb_binlog_reparo.undo"));
    let mut reparo = Process::start(Earlier.program("reparo"), undo)?;
    reparo
        .wait_for(PATIENCE, "progress", |_| count("done_changes").is_ok_and(|done| done >= 50))?;
    reparo.kill9();
    site.source.commit_outside_writes("shop", &QUIET_TABLES)?;
    site.check("the earlier reparo is killed in an undo")?;
    let left = count("total_changes - done_changes")?;
    println!("the undo has {left} of {} changes left", count("total_changes")?);
    ensure!(left > 0 && source.sql(rows)? != before, "the undo has ended");

    println!("{}", Today.run("reparo", &undo)?);
    site.source.commit_outside_writes("shop", &QUIET_TABLES)?;
    ensure!(count("COUNT(*)")? == 1, "today's reparo has begun another undo");
    assert_eq!(count("total_changes - done_changes")?, 0);
    assert_eq!(source.sql(rows)?, before);
    site.check("today's reparo has finished the undo").map(drop)
}

/// A row of the replica is damaged, which shows that the check can fail. The earlier drainer is
/// stopped before the copy that an operator has asked for can replace the table. Today's drainer
/// may copy the table again, but must not forget the request or leave a copy behind.
fn finish_the_copy_of_a_table(site: &mut Site) -> Result<()> {
    let server = *site.replica.server;
    server.sql("UPDATE shop.articles SET body = 'damaged' WHERE n = 7")?;
    let failure = site.check("a row is damaged").err().context("the check overlooks damage")?;
    let failure = format!("{failure:#}");
    ensure!(failure.ends_with(r#"replica is wrong: these tables differ: {"articles"}"#), failure);
    site.application.start();

    let port = format!("--port={}", server.port());
    let read = "BEGIN; SELECT 1 FROM shop.articles LIMIT 1; SELECT SLEEP(3600)";
    let flags = ["--no-defaults", "--host=127.0.0.1", &port, "--user=root", "-e", read];
    let mut reader = Process::start("mariadb", flags)?;
    let sleeper = "SELECT id FROM information_schema.processlist WHERE state = 'User sleep'";
    reader.wait_for(PATIENCE, "its read", |_| number(&server, sleeper).is_ok())?;

    let drainer = &mut site.replica.drainer;
    drainer.replica.http("PUT", "/copy/shop.articles")?;
    drainer.replica.wait_for_status(|status| status.to_string().contains("waits for a reader"))?;
    drainer.stop()?;
    assert_eq!(number(&server, "SELECT COUNT(*) FROM shop.articles WHERE body = 'damaged'")?, 1);
    server.sql(&format!("KILL {}", number(&server, sleeper)?))?;
    // The table and its copy both lack these changes.
    site.source.sql("UPDATE shop.articles SET edits = edits + 1 WHERE n < 5")?;

    drainer.start(Today)?;
    drainer.replica.wait_for_repairs(site.source.last_commit())?;
    site.check("today's drainer has finished the copy of a table").map(drop)
}

/// The earlier drainer is stopped when it has copied a part of each large table.
fn finish_a_first_copy(site: &mut Site) -> Result<()> {
    let mut newcomer = Destination::mariadb(&site.source.pd_url(), &site.source.url(), "-copy")?;
    let Destination { drainer, server } = &mut newcomer;
    server.sql("CREATE DATABASE shop COLLATE utf8mb4_bin")?;
    for table in LARGE_TABLES {
        let shown = site.source.client().sql(&format!("SHOW CREATE TABLE shop.{table}"))?;
        let create = shown.split_once('\t').context("no definition")?.1.replace("\\n", " ");
        // The trigger holds the last batch back until the statistics are turned on.
        server.sql(&format!(
            "USE shop; {create};
             DELIMITER //
             CREATE TRIGGER hold_{table} BEFORE INSERT ON {table} FOR EACH ROW
             WHILE NEW.n = {LARGE_ROWS} AND NOT @@global.userstat DO DO SLEEP(0.05); END WHILE"
        ))?;
    }
    let copied = |table: &str| number(server, &format!("SELECT COUNT(*) FROM shop.{table}"));
    drainer.launch(Earlier)?;
    let has_begun = || LARGE_TABLES.iter().all(|table| copied(table).is_ok_and(|rows| rows > 0));
    ensure!(wait_until(PATIENCE, has_begun), "{}", drainer.replica.log());
    drainer.stop()?;
    server.sql("SET GLOBAL userstat = 1")?;
    for table in LARGE_TABLES {
        server.sql(&format!("DROP TRIGGER shop.hold_{table}"))?;
        let rows = copied(table)?;
        println!("the first copy has {rows} of the {LARGE_ROWS} rows of {table}");
        ensure!(rows < LARGE_ROWS, "the copy of {table} has ended");
    }
    site.check("the earlier drainer is stopped in its first copy")?;

    drainer.start(Today)?;
    drainer.replica.wait_for_repairs(site.source.last_commit())?;
    let log = drainer.replica.log();
    ensure!(log.contains("continuing the initial load") && !log.contains("begins again"), log);
    site.newcomer = Some(newcomer);
    site.check("today's drainer has finished the first copy").map(drop)
}

/// The files of both releases have the GTIDs from 1 on, one for each commit of the source. A
/// drainer that has only run today's release gives each commit the same GTID.
fn expect_each_commit_once_in_the_gtids(site: Site) -> Result<()> {
    let end = site.source.last_commit();
    site.follower.drainer.wait_for(end)?;
    let gtids = site.wait_for_follower()?;
    let commits = site.source.committed();
    let (uuid, _) = gtids.split_once(':').context("no GTIDs")?;
    let executed = site.follower.server.sql("SELECT @@gtid_executed")?;
    assert_eq!(executed.trim(), format!("{uuid}:1-{}", commits.len()));

    let commits = commits.iter().map(|txn| Ts::new(txn.binlog.commit_ts as u64));
    let expected: String = (1..).zip(commits).map(|(n, ts)| format!("{uuid}:{n} {ts}\n")).collect();
    let upgraded = BinlogServer { drainer: site.follower.drainer.replica, port: site.mysql_port };
    assert_eq!(groups(&upgraded, end)?, expected);

    let state = std::fs::read(upgraded.dir().join("tidb-bin.json"))?;
    let state: serde_json::Value = serde_json::from_slice(&state)?;
    let numbering = format!("-mysql-numbering={}", state["numbering"].as_u64().unwrap_or(1));
    let mut second = BinlogServer::new(&program("drainer"), &site.source.pd_url(), "")?;
    second.start(&[FROM_ZERO, &numbering])?;
    assert_eq!(groups(&second, end)?, expected);
    Ok(())
}
