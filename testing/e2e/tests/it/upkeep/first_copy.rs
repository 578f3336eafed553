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
        // The load flags `words`, whose collation differs. A repair would add its own state tables.
        self.replica.start(&[flags, &["-repairs-per-day=0"]].concat())?;
        assert_eq!(self.server.dump(&["shop"])?, self.source.client().dump(&["shop"])?);
        ensure!(wait_until(PATIENCE, || !self.source.holds_gc()), "GC is still held");
        let own = self.server.sql("SHOW TABLES FROM tidb_binlog")?;
        ensure!(!own.contains("fill2_") && !own.contains("catch_up_"), "{own}");
        Ok(())
    }

    /// Starts the copy over, and returns when it saves its journal while `condition` holds. That
    /// statement waits for [`Failed::let_journal_pass`].
    fn start_over_until(&mut self, condition: &str) -> Result<()> {
        self.source
            .sql("USE shop; DELETE FROM words WHERE word = 'A'; DELETE FROM keyless LIMIT 1")?;
        self.server.sql(&format!(
            "USE tidb_binlog; DROP TRIGGER shop.late;
             DELIMITER //
             CREATE TRIGGER held BEFORE INSERT ON checkpoint_copy FOR EACH ROW
             WHILE @@global.userstat AND {condition}
             DO DO GET_LOCK('held', 0), SLEEP(0.02); END WHILE"
        ))?;
        self.replica.launch(&["-copy", "-copy-anew", "-synced-check-time=0"])?;
        self.wait_until_true("IS_USED_LOCK('held') IS NOT NULL")
    }

    fn let_journal_pass(&self) -> Result<()> {
        self.server.sql("SET GLOBAL userstat = 0").map(drop)
    }

    fn wait_until_true(&self, condition: &str) -> Result<()> {
        let is_true =
            || self.server.sql(&format!("SELECT {condition}")).is_ok_and(|is| is == "1\n");
        ensure!(wait_until(PATIENCE, is_true), "{}\n{condition}", self.replica.log());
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
#[ignore = "needs a server: ./dev test --all"]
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
    ensure!(!copy.replica.log().contains("no record of an initial load"));
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn starting_over_deletes_no_foreign_row_and_outlasts_a_dropped_database() -> Result<()> {
    let mut copy = Failed::start()?;
    copy.server.sql("INSERT INTO shop.words VALUES ('mine')")?;
    copy.let_gc_pass();
    copy.replica.expect_refusal(&COPY, "rows that the initial load has not written")?;
    assert_eq!(copy.server.sql("SELECT * FROM shop.words")?, "mine\n");
    copy.server.sql("DELETE FROM shop.words")?;
    copy.replica.expect_refusal(&COPY, "Duplicate entry")?;
    copy.server.sql("DROP DATABASE shop")?;
    copy.expect_success(&COPY)
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_running_copy_claims_nothing_and_its_progress_renews_the_hold() -> Result<()> {
    let source = StandIn::start()?;
    source.sql(
        "CREATE DATABASE shop; USE shop; CREATE TABLE t (id INT PRIMARY KEY);
         INSERT INTO t SELECT * FROM seq_1_to_3000",
    )?;
    let mut replica = source.replica(None)?;
    replica.launch(&["-copy", "-copy-rate=40", "-copy-hold=5m", "-synced-check-time=0"])?;
    replica.wait_for("the initial load creates the tables")?;
    replica.wait_for_status(|status| status["FirstCopy"]["rows"].as_u64() > Some(0))?;
    let status: Value = serde_json::from_str(&replica.http("GET", "/status")?)?;
    ensure!(status["Synced"] == false && status["LastTS"] == 0, "{status}");
    ensure!(super::has_exception(&status, "first-copy"), "{status}");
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
#[ignore = "needs a server: ./dev test --all"]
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
    expect_all(&second.log(), &["checkpoint.table is ignored", "no record of an initial load"])
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_status_shows_a_copy_until_it_has_cleaned_up() -> Result<()> {
    let mut copy = Failed::start()?;
    copy.start_over_until("NEW.journal NOT LIKE '%has_tables%'")?;
    let status: Value = serde_json::from_str(&copy.replica.http("GET", "/status")?)?;
    ensure!(status["FirstCopy"].is_object() && status["Synced"] == false, "{status}");
    copy.let_journal_pass()?;
    copy.replica.wait_for_status(|now| now["FirstCopy"].is_null() && now["Synced"] == true)
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_kill_at_the_end_of_a_catch_up_leaves_no_checkpoint_behind() -> Result<()> {
    let mut copy = Failed::start()?;
    copy.start_over_until(
        "EXISTS (SELECT 1 FROM information_schema.tables WHERE table_name LIKE 'catch_up%')",
    )?;
    copy.replica.kill9();
    copy.let_journal_pass()?;
    copy.wait_until_true(r#"journal LIKE '%"rows":599%' FROM tidb_binlog.checkpoint_copy"#)?;
    copy.expect_success(&COPY)
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_unique_value_that_sqlite_cannot_tell_from_another_is_named() -> Result<()> {
    let source = StandIn::start()?;
    source.sql(
        "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY, tags SET('', 'a') UNIQUE);
         INSERT INTO d.t VALUES (1, 0), (2, 1), (3, 2), (4, 3)",
    )?;
    let mut replica = source.replica(None)?;
    replica.expect_refusal(&COPY, "the value 0 from the member '' in the column `tags` of d.t")?;
    source.sql("DELETE FROM d.t WHERE id = 1")?;
    replica.start(&COPY_ANEW)?;
    replica.ctl("compare", 0).map(drop)
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_pre_existing_table_that_rounds_values_is_flagged() -> Result<()> {
    let source = StandIn::start()?;
    let tables = "CREATE DATABASE shop; CREATE TABLE shop.same (id INT PRIMARY KEY);
                  CREATE TABLE shop.visit (id INT PRIMARY KEY, at DATETIME(3))";
    source.sql(&format!("{tables}; INSERT INTO shop.visit VALUES (1, '2026-01-01 0:0:0.125')"))?;
    let server = Mariadb::start()?;
    server.sql(&tables.replace("(3)", ""))?;
    let mut replica = source.replica(Some(*server))?;
    replica.start(&["-copy", "-repairs-per-day=0"])?;
    let status: Value = serde_json::from_str(&replica.http("GET", "/status")?)?;
    let flagged = status["TablesInDoubt"].to_string();
    ensure!(flagged.contains("may change the values of the column `at`"), "{status}");
    ensure!(!flagged.contains("same"), "{status}");
    Ok(())
}
