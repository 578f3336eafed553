//! A first copy that is slow, that fails, and that starts over.

use anyhow::{Result, ensure};
use binlog_e2e::StandIn;
use binlog_testkit::{Mariadb, Replica, SqlServer, wait_until};
use serde_json::Value;

use super::{PATIENCE, expect_all};

const COPY: [&str; 1] = ["-copy"];
const COPY_ANEW: [&str; 2] = ["-copy", "-copy-anew"];

/// A first copy that has finished all tables but `shop.words`, whose rows the destination refuses.
struct Failed {
    replica: Replica,
    server: SqlServer,
    source: StandIn,
}

impl Failed {
    fn start() -> Result<Self> {
        let source = StandIn::start()?;
        source.sql(
            "CREATE DATABASE shop; USE shop;
             CREATE TABLE keyless (n INT); INSERT INTO keyless SELECT seq % 9 FROM seq_1_to_600;
             CREATE TABLE altered (id INT PRIMARY KEY);
             INSERT INTO altered SELECT * FROM seq_1_to_9;
             CREATE TABLE words (word VARCHAR(9) PRIMARY KEY);
             INSERT INTO words VALUES ('a'), ('A')",
        )?;
        let server = Mariadb::start()?;
        // The trigger holds the failure back until the statistics are turned on.
        server.sql(
            "CREATE DATABASE shop;
             CREATE TABLE shop.words (word VARCHAR(9) COLLATE utf8mb4_general_ci PRIMARY KEY);
             DELIMITER //
             CREATE TRIGGER shop.late BEFORE INSERT ON shop.words FOR EACH ROW
             WHILE NOT @@global.userstat DO DO SLEEP(0.02); END WHILE",
        )?;
        let mut replica = source.replica(Some(*server))?;
        replica.launch(&COPY)?;
        let has_finished = || finished_tables(&server).is_ok_and(|count| count == "2\n");
        ensure!(wait_until(PATIENCE, has_finished), "{}", replica.log());
        server.sql("SET GLOBAL userstat = 1")?;
        replica.expect_refusal(&COPY, "-copy-anew")?;
        Ok(Failed { replica, server, source })
    }

    fn expect_success(&mut self, flags: &[&str]) -> Result<()> {
        self.replica.start(flags)?;
        assert_eq!(self.server.dump(&["shop"])?, self.source.client().dump(&["shop"])?);
        ensure!(wait_until(PATIENCE, || !self.source.holds_gc()), "GC is still held");
        Ok(())
    }

    fn let_gc_pass(&self) {
        let cluster = self.source.cluster();
        cluster.expire_service_safe_points();
        cluster.set_gc_safe_point(cluster.now());
    }
}

fn finished_tables(server: &SqlServer) -> Result<String> {
    let progress = server.sql("SHOW TABLES FROM tidb_binlog LIKE 'fill%'")?;
    server.sql(&format!("SELECT COUNT(*) FROM tidb_binlog.{progress} WHERE lane = -1"))
}

#[test]
fn a_failed_copy_starts_over_and_keeps_its_finished_tables() -> Result<()> {
    let mut copy = Failed::start()?;
    ensure!(copy.source.holds_gc());
    copy.source.cluster().expire_service_safe_points();
    copy.source.sql(
        "USE shop; DELETE FROM words WHERE word = 'A'; ALTER TABLE altered ADD n INT DEFAULT 5;
         DELETE FROM keyless LIMIT 1; INSERT INTO keyless VALUES (77); CREATE TABLE later (n INT)",
    )?;
    copy.replica.expect_refusal(&COPY, "Duplicate entry")?;
    ensure!(!copy.source.holds_gc(), "a start without progress has renewed the hold");

    copy.server.sql("FLUSH TABLE_STATISTICS")?;
    copy.expect_success(&COPY_ANEW)?;
    let written = copy.server.sql(
        "SELECT rows_changed FROM information_schema.table_statistics WHERE table_name = 'keyless'",
    )?;
    assert_eq!(written, "2\n", "{}", copy.replica.log());
    copy.expect_success(&COPY_ANEW)?;
    ensure!(!copy.replica.log().contains("no record of a first copy"));
    Ok(())
}

#[test]
fn starting_over_deletes_no_foreign_row_and_outlasts_a_dropped_database() -> Result<()> {
    let mut copy = Failed::start()?;
    copy.server.sql("INSERT INTO shop.words VALUES ('mine')")?;
    copy.let_gc_pass();
    copy.replica.expect_refusal(&COPY, "rows that the first copy has not written")?;
    assert_eq!(copy.server.sql("SELECT * FROM shop.words")?, "mine\n");
    copy.server.sql("DELETE FROM shop.words")?;
    copy.replica.expect_refusal(&COPY, "Duplicate entry")?;
    copy.server.sql("DROP DATABASE shop")?;
    copy.expect_success(&COPY)
}

#[test]
fn a_running_copy_claims_nothing_and_its_progress_renews_the_hold() -> Result<()> {
    let source = StandIn::start()?;
    source.sql(
        "CREATE DATABASE shop; USE shop; CREATE TABLE t (id INT PRIMARY KEY);
         INSERT INTO t SELECT * FROM seq_1_to_3000",
    )?;
    let mut replica = source.replica(None)?;
    replica.launch(&["-copy", "-copy-rate=40", "-copy-hold=5m", "-synced-check-time=0"])?;
    replica.wait_for("the first copy creates the tables")?;
    replica.wait_for_status(|status| status["FirstCopy"]["rows"].as_u64() > Some(0))?;
    let status: Value = serde_json::from_str(&replica.http("GET", "/status")?)?;
    ensure!(status["Synced"] == false && status["LastTS"] == 0, "{status}");
    replica.http("GET", "/health")?;
    let metrics = replica.http("GET", "/metrics")?;
    let running =
        metrics.lines().find(|line| line.starts_with("binlog_drainer_first_copy_running"));
    ensure!(running.is_some_and(|line| line.ends_with(" 1")), "{metrics}");

    source.cluster().expire_service_safe_points();
    ensure!(wait_until(PATIENCE, || source.holds_gc()), "progress has not renewed the hold");
    let service = source.service_safe_points().into_keys().find(|id| id.ends_with("first-copy"));
    assert_eq!(source.cluster().service_safe_point_ttl(&service.unwrap()), Some(300));

    replica.start(&["-copy", "-synced-check-time=0"])?;
    replica.wait_for_status(|now| now["FirstCopy"].is_null() && now["Synced"] == true)?;
    replica.ctl("compare", 0).map(drop)
}

#[test]
fn ignored_rows_stay_out_and_a_drainer_says_that_it_has_never_copied() -> Result<()> {
    let source = StandIn::start()?;
    source.sql(
        "CREATE DATABASE shop; USE shop; CREATE TABLE secrets (n INT); CREATE TABLE t (n INT);
         INSERT INTO secrets VALUES (1); INSERT INTO t VALUES (2)",
    )?;
    let server = Mariadb::start()?;
    let mut first = source.replica(Some(*server))?;
    first.syncer += "binlog-filter-rule.out.ignore-event = ['all dml']
        [[syncer.table-migrate-rule]]
        source = { schema = 'shop', table = 'secrets' }
        binlog-filter-rule = ['out']";
    first.start(&["-copy"])?;
    first.wait_for_repairs(source.last_commit())?;
    assert_eq!(server.sql("SELECT * FROM shop.secrets; SELECT * FROM shop.t")?, "2\n");
    drop(first);

    let mut second = source.replica(Some(*server))?;
    second.syncer = second.syncer.replace("'root'", "'root', checkpoint.table = 'second'");
    second.start(&["-copy"])?;
    expect_all(&second.log(), &["checkpoint.table is ignored", "no record of a first copy"])
}
