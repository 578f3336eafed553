//! Comparisons by ranges: what they find, when they resume, and to whom they give way.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::StandIn;
use binlog_testkit::{Mariadb, Replica, SqlServer, wait_until};
use serde_json::Value;

use super::{PATIENCE, expect_all};

fn source_with(tables: &str) -> Result<StandIn> {
    let source = StandIn::start()?;
    source.sql(&format!("CREATE DATABASE d; USE d; {tables}"))?;
    Ok(source)
}

fn table_t(status: &Value) -> &Value {
    let mut tables = status["Tables"].as_array().into_iter().flatten();
    tables.find(|table| table["table"] == "d.t").unwrap_or(&Value::Null)
}

/// Waits until the status shows that `rows` rows of `d.t` are compared.
fn wait_for_rows(replica: &Replica, rows: u64) -> Result<()> {
    replica.wait_for_status(|status| {
        let activity = table_t(status)["activity"].as_str().unwrap_or_default();
        activity.split(' ').find_map(|word| word.parse().ok()) >= Some(rows)
    })
}

/// Waits until `d.t` is compared. Checks that the status has the field `result`.
fn expect_result(replica: &Replica, result: &str) -> Result<()> {
    replica.wait_for_status(|status| table_t(status)["awaits_comparison"].is_null())?;
    let status: Value = serde_json::from_str(&replica.http("GET", "/status")?)?;
    let table = table_t(&status);
    ensure!(table["problem"].is_null() && !table[result].is_null(), "{table}\n{}", replica.log());
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn each_wrong_row_is_found_whatever_the_order_of_the_keys() -> Result<()> {
    let source = source_with(
        "CREATE TABLE ints (id INT PRIMARY KEY, v INT);
         INSERT INTO ints SELECT seq, 0 FROM seq_1_to_600;
         CREATE TABLE crowded (id INT PRIMARY KEY, v INT);
         INSERT INTO crowded SELECT seq * 10000, 0 FROM seq_1_to_600;
         CREATE TABLE texts (k VARCHAR(9) COLLATE utf8mb4_bin, n INT, v INT, PRIMARY KEY (k, n));
         INSERT INTO texts SELECT IF(seq % 2, 'a', 'B'), seq, 0 FROM seq_1_to_600;
         CREATE TABLE twice (id INT PRIMARY KEY); INSERT INTO twice VALUES (1);
         CREATE TABLE members (id INT PRIMARY KEY, e ENUM('x', 'y'));
         INSERT INTO members VALUES (1, 'x')",
    )?;
    for server in SqlServer::both_if_long()? {
        let mut replica = source.replica(Some(*server))?;
        replica.start(&["-copy"])?;
        server.sql(
            "USE d; DELETE FROM ints WHERE id = 256; UPDATE ints SET v = NULL WHERE id = 257;
             INSERT INTO ints VALUES (-1, 0), (601, 0);
             INSERT INTO crowded SELECT 3000000 + 600 * a.id + b.id / 10000, 0
                 FROM ints a, crowded b WHERE a.id BETWEEN 1 AND 10;
             DELETE FROM crowded WHERE id IN (10000, 6000000); INSERT INTO crowded VALUES (5, 0);
             ALTER TABLE texts MODIFY k VARCHAR(9) COLLATE utf8mb4_general_ci NOT NULL;
             UPDATE texts SET k = 'A' WHERE n = 599; UPDATE texts SET v = 1 WHERE n = 2;
             ALTER TABLE twice DROP PRIMARY KEY; INSERT INTO twice VALUES (1);
             ALTER TABLE members MODIFY e ENUM('y', 'x'); UPDATE members SET e = 'y'",
        )?;
        let output = replica.ctl("compare", 3)?;
        let lines: Vec<&str> = output.lines().map(str::trim).collect();
        let expected = [
            "downstream 601|extra: id = -1|missing: id = 256|changed: id = 257|extra: id = 601|",
            "downstream 6599|extra: id = 5|missing: id = 10000|missing: id = 6000000|extra: ",
            "downstream 600|changed: k = 'B', n = 2|missing: k = 'a', n = 599|extra: k = 'A', ",
            "downstream 2|extra: id = 1|",
            "column `e` has other members",
        ];
        expect_all(&lines.join("|"), &expected)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn saved_ranges_survive_a_kill_but_not_a_new_column() -> Result<()> {
    let source = source_with(
        "CREATE TABLE t (id INT PRIMARY KEY, v INT); INSERT INTO t SELECT seq, 0 FROM seq_1_to_999",
    )?;
    let server = Mariadb::start()?;
    let mut replica = source.replica(Some(*server))?;
    replica.start(&["-copy", "-compare-rate=40"])?;
    replica.http("PUT", "/compare/d.t")?;
    wait_for_rows(&replica, 10)?;
    source.sql("CREATE TABLE d.other (id INT)")?;
    // Only a comparison that begins again sees this.
    server.sql("UPDATE d.t SET v = 1 WHERE id = 1")?;
    wait_for_rows(&replica, 90)?;
    ensure!(!replica.log().contains("comparison again"), "{}", replica.log());
    replica.start(&["-compare-rate=700"])?;
    expect_result(&replica, "equal_as_of")?;
    expect_all(&replica.log(), &["the comparison resumes"])?;

    replica.start(&["-compare-rate=40"])?;
    replica.http("PUT", "/compare/d.t")?;
    wait_for_rows(&replica, 10)?;
    source.sql("ALTER TABLE d.t ADD w INT")?;
    replica.wait_for("a DDL has changed the table's rows, columns or key")
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_killed_repair_forgets_no_wrong_row_and_needs_no_earlier_saved_table() -> Result<()> {
    let source = source_with(
        "CREATE TABLE t (id INT PRIMARY KEY, v INT); INSERT INTO t SELECT seq, 0 FROM seq_1_to_999",
    )?;
    let server = Mariadb::start()?;
    let mut replica = source.replica(Some(*server))?;
    replica.start(&["-copy", "-repair", "-compare-rate=20"])?;
    server.sql("UPDATE d.t SET v = 1 WHERE id % 5 = 0")?;
    replica.http("PUT", "/compare/d.t")?;
    replica.wait_for("rows are repaired")?;
    let saved_tables = || server.sql("SHOW TABLES FROM tidb_binlog LIKE 'saved1%'");
    server.sql(&format!("RENAME TABLE tidb_binlog.{} TO d.kept", saved_tables()?.trim()))?;
    let has_another = wait_until(PATIENCE, || saved_tables().is_ok_and(|names| !names.is_empty()));
    ensure!(has_another, "{}", replica.log());

    replica.start(&["-repair"])?;
    expect_result(&replica, "equal_as_of")?;
    expect_all(&replica.log(), &["the comparison resumes"])?;
    assert_eq!(server.sql("SELECT COUNT(*), SUM(v) FROM d.t")?, "999\t0\n");
    let mut saved = "SELECT id, v FROM d.kept".to_owned();
    for name in saved_tables()?.lines() {
        saved += &format!(" UNION ALL SELECT id, v FROM tidb_binlog.{name}");
    }
    let counts = server.sql(&format!("SELECT COUNT(DISTINCT id), SUM(v) FROM ({saved}) saved"))?;
    assert_eq!(counts, "199\t199\n");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_table_that_rows_cannot_mend_is_copied() -> Result<()> {
    let source = source_with(
        "CREATE TABLE most (id INT PRIMARY KEY, v INT);
         INSERT INTO most SELECT seq, 0 FROM seq_1_to_1500;
         CREATE TABLE keyless (v INT); INSERT INTO keyless VALUES (0), (0);
         CREATE TABLE myisam (id INT PRIMARY KEY, v INT); INSERT INTO myisam VALUES (1, 0)",
    )?;
    let server = Mariadb::start()?;
    let mut replica = source.replica(Some(*server))?;
    replica.start(&["-copy", "-repair"])?;
    server.sql(
        "USE d; ALTER TABLE myisam ENGINE MyISAM;
         UPDATE most SET v = 1; UPDATE keyless SET v = 1; UPDATE myisam SET v = 1",
    )?;
    replica.ctl("compare", 3)?;
    replica.wait_for_repairs(source.last_commit())?;
    for table in ["most", "keyless", "myisam"] {
        assert_eq!(server.sql(&format!("SELECT SUM(v) FROM d.{table}"))?, "0\n");
        let old = server.sql(&format!("SHOW TABLES FROM tidb_binlog LIKE 'replaced%{table}'"))?;
        assert_eq!(server.sql(&format!("SELECT MAX(v) FROM tidb_binlog.{old}"))?, "1\n");
    }
    Ok(())
}

#[test]
#[ignore = "compares slowly, to outlast several snapshots"]
fn a_comparison_gives_way_to_a_backup_and_keeps_its_snapshots_short() -> Result<()> {
    for (server, key) in SqlServer::both()?.iter().flat_map(|s| [(s, "PRIMARY KEY"), (s, "")]) {
        // The rows must not fit into a socket's buffers.
        let source = source_with(&format!(
            "CREATE TABLE t (id INT {key}, v TEXT); CREATE TABLE other (id INT PRIMARY KEY);
             INSERT INTO t SELECT seq, REPEAT('x', 20000) FROM seq_1_to_1000"
        ))?;
        server.sql("DROP DATABASE IF EXISTS d; DROP DATABASE IF EXISTS tidb_binlog")?;
        let mut replica = source.replica(Some(**server))?;
        // The comparison would take far longer than the backup waits.
        replica.start(&["-copy", "-compare-rate=2"])?;
        replica.http("PUT", "/compare/d.t")?;
        wait_for_rows(&replica, 2)?;
        std::thread::scope(|threads| {
            let lock = "SET lock_wait_timeout = 60; FLUSH TABLES WITH READ LOCK; DO SLEEP(1)";
            let backup = threads.spawn(|| server.sql(lock));
            for id in (0..).take_while(|_| !backup.is_finished()) {
                source.sql(&format!("INSERT INTO d.other VALUES ({id})"))?;
                std::thread::sleep(Duration::from_millis(100));
            }
            backup.join().unwrap().with_context(|| replica.log())
        })?;
        if key.is_empty() {
            replica.wait_for("the drainer waits for a lock in the downstream")?;
        } else {
            wait_for_rows(&replica, 30)?;
            let old = "SELECT COUNT(*) FROM information_schema.innodb_trx \
                WHERE trx_started < NOW() - INTERVAL 12 SECOND";
            ensure!(server.sql(old)? == "0\n", "a snapshot is old");
        }
        replica.start(&[])?;
        expect_result(&replica, "equal_as_of")?;
        ensure!(wait_until(PATIENCE, || !source.holds_gc()));
    }
    Ok(())
}
