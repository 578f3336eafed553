//! The main job on real input. Under sysbench and two partition reorganizations: an initial load
//! into MySQL, kill -9 of pumps and drainer, a comparison, a restore and a dump of the range.

use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use binlog_e2e::program;
use binlog_testkit::{Process, Replica, SqlClient, wait_until};

use crate::schema_oracle::expect_history;
use crate::site::{PATIENCE, Site, Target, drop_databases, expect_contents, reparo};

/// Few enough for a TiKV that was built without optimisation.
const ROWS: u32 = 500;
const REORGANIZATIONS: [&str; 2] = [
    "ALTER TABLE sbtest.sbtest1 PARTITION BY RANGE (id) \
     (PARTITION low VALUES LESS THAN (400), PARTITION high VALUES LESS THAN MAXVALUE)",
    "ALTER TABLE sbtest.sbtest1 REORGANIZE PARTITION low INTO \
     (PARTITION a VALUES LESS THAN (250), PARTITION b VALUES LESS THAN (400))",
];

fn sysbench(source: SqlClient, command: &str) -> Result<Process> {
    let flags = format!(
        "oltp_write_only --mysql-host=127.0.0.1 --mysql-port={} --mysql-user=root --tables=2 \
         --table-size={ROWS} --auto_inc=off --threads=4 --rate=10 --time=3600 --report-interval=1 \
         --rand-type=uniform --mysql-ignore-errors=all {command}",
        source.port()
    );
    Process::start("sysbench", flags.split_whitespace())
}

/// Waits until sysbench has committed transactions in three more of its seconds.
fn work(load: &Process) -> Result<()> {
    let is_busy = |line: &&str| line.contains(" tps: ") && !line.contains(" tps: 0.00");
    let busy_seconds = || load.output().lines().filter(is_busy).count();
    let goal = busy_seconds() + 3;
    ensure!(wait_until(PATIENCE, || busy_seconds() >= goal), "{}", load.output());
    Ok(())
}

/// Runs the job without async commit and one-phase commit. With them, a rollback of the DDL's
/// backfill can make a captured TiKV 8.5.0 panic: <https://github.com/tikv/tikv/issues/18498>.
pub(crate) fn under_sysbench(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let before = source.sql(
        "SELECT CONCAT('SET GLOBAL tidb_enable_async_commit = ', @@global.tidb_enable_async_commit, \
         ', GLOBAL tidb_enable_1pc = ', @@global.tidb_enable_1pc, \
         ', GLOBAL tidb_ddl_reorg_batch_size = ', @@global.tidb_ddl_reorg_batch_size)",
    )?;
    source.sql("SET GLOBAL tidb_enable_async_commit = 0, GLOBAL tidb_enable_1pc = 0")?;
    // A larger batch of the backfill conflicts with sysbench's writes again and again.
    source.sql("SET GLOBAL tidb_ddl_reorg_batch_size = 32")?;
    let result = run(site);
    let restored = source.sql(&before);
    result.and(restored.map(drop))
}

fn run(site: &mut Site) -> Result<()> {
    let (source, mysql) = (site.source.client(), site.client(Target::Mysql));
    let start = site.source.now()?;
    source.sql("CREATE DATABASE sbtest")?;
    let mut prepare = sysbench(source, "prepare")?;
    ensure!(prepare.wait(PATIENCE)?.success(), "{}", prepare.output());
    let mut load = sysbench(source, "run")?;
    work(&load)?;

    let mut replica =
        Replica::new(&program("drainer"), &site.source.pd_url(), &source.url(), Some(mysql))?;
    replica.start(&["-copy"])?;
    source.sql(REORGANIZATIONS[0])?;
    work(&load)?;
    let second = std::thread::spawn(move || source.sql(REORGANIZATIONS[1]));
    replica.kill9();
    // TiDB exits if it finds no pump for its binlogs, so it needs time to reconnect to each one.
    for pump in &mut site.pumps {
        pump.restart()?;
        work(&load)?;
        work(&load)?;
    }
    replica.start(&["-copy"])?;
    ensure!(second.join().is_ok_and(|answer| answer.is_ok()), "the reorganization has failed");
    work(&load)?;
    load.kill9();
    // A COMMIT that TiDB has received may still succeed.
    let is_idle = || {
        source.sql("SELECT 1 FROM information_schema.tidb_trx").is_ok_and(|rows| rows.is_empty())
    };
    ensure!(wait_until(Duration::from_secs(60), is_idle), "sysbench has left a transaction");

    let end = site.source.now()?;
    replica.wait_for_repairs(end)?;
    ensure!(!replica.log().contains("in doubt"), "{}", replica.log());
    eprintln!("{}", replica.ctl("compare", 0)?);
    let expected = site.truth(end)?;
    expect_contents(&mysql, &expected)?;
    expect_history(site, &[end])?;
    drop(replica);

    drop_databases(&mysql)?;
    let pumps = Vec::from_iter(site.pumps.iter().map(|pump| format!("127.0.0.1:{}", pump.port())));
    let pumps = pumps.join(",");
    let (after, stop) = (format!("-after-tso={start}"), format!("-stop={end}"));
    eprintln!("{}", reparo(&["--from-pump", &pumps, &after, &stop, "-into", &mysql.url()])?);
    expect_contents(&mysql, &expected)?;

    let start = format!("-start={start}");
    let words = ["dump-range", "-from", &pumps, &start, &stop, "-table=sbtest.sbtest1", "-json"];
    let dump = Command::new(program("tools")).args(words).output()?;
    ensure!(dump.status.success(), "{}", String::from_utf8_lossy(&dump.stderr));
    let mut rows = 0;
    for line in String::from_utf8(dump.stdout)?.lines() {
        let change: serde_json::Value = serde_json::from_str(line)?;
        rows += i64::from(change["new"].is_object()) - i64::from(change["old"].is_object());
    }
    let count = source.sql("SELECT COUNT(*) FROM sbtest.sbtest1")?;
    ensure!(count.trim() == rows.to_string(), "the dump adds up to {rows} rows, and not {count}");
    Ok(())
}
