//! A comparison judges values by their types, and a repair restores them, in
//! each kind of destination.

use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use binlog_testkit::wait_until;

use super::Replicas;
use crate::site::{Site, Target};

const TABLES: &str = "CREATE DATABASE d; USE d; SET sql_mode = '';
    CREATE TABLE t (id INT PRIMARY KEY, e ENUM('', '1', 'dr'), s SET('', 'x'), j JSON,
        twice INT AS (id * 2) STORED);
    INSERT INTO t (id, e, s, j) WITH RECURSIVE r (i) AS
        (SELECT 0 UNION ALL SELECT i + 1 FROM r WHERE i < 899)
        SELECT i, i % 4, i % 4, JSON_OBJECT('far', EXP(i % 50)) FROM r;
    CREATE TABLE keyless (id INT, e ENUM('', '1', 'dr'), j JSON, twice INT AS (id * 2) STORED);
    INSERT INTO keyless (id, e, j) SELECT id, id % 4, j FROM t;
    CREATE TABLE parts (k VARCHAR(9) COLLATE utf8mb4_general_ci, n INT, v INT,
        PRIMARY KEY (k, n) CLUSTERED) PARTITION BY HASH (n) PARTITIONS 3;
    INSERT INTO parts SELECT IF(id % 2, 'a', 'B'), id, 0 FROM t";

/// Types with some of their edges. Each is a table's key, and a unique value.
const EDGES: [(&str, &[&str]); 13] = [
    ("BIGINT UNSIGNED", &["0", "9223372036854775808", "18446744073709551615"]),
    ("DECIMAL(40, 2)", &["-0.5", "12345678901234567890.01", "12345678901234567890.02"]),
    ("FLOAT", &["0.1", "3.4e38", "16777217"]),
    ("DOUBLE", &["0.1", "1e308", "5e-324"]),
    ("DATETIME(3)", &["'0000-00-00'", "'2020-02-31 1:2:3.5'", "'9999-12-31'"]),
    ("TIME(2)", &["'-838:59:59'", "0", "'-00:00:00.01'"]),
    ("YEAR", &["0", "2000", "2155"]),
    ("BIT(64)", &["0", "49", "18446744073709551615"]),
    ("ENUM('2', '1')", &["'none'", "1", "2"]),
    ("SET('2', '1')", &["0", "1", "3"]),
    ("BINARY(3)", &["''", "0xFF", "0x5C27"]),
    ("VARCHAR(9) CHARSET latin1", &["0xE9", "'ü'", "''"]),
    ("VARCHAR(9)", &["'😀'", "'a '", r"'A\0\\'"]),
];

pub(crate) fn by_type(site: &mut Site) -> Result<()> {
    site.source.client().sql(TABLES)?;
    for (index, (sql_type, values)) in EDGES.iter().enumerate() {
        let rows: Vec<_> = values.iter().map(|value| format!("({value}, {value}, 0)")).collect();
        site.source.client().sql(&format!(
            "SET NAMES utf8mb4, sql_mode = 'ALLOW_INVALID_DATES';
             CREATE TABLE d.edge{index} (k {sql_type} PRIMARY KEY, v {sql_type} UNIQUE, n INT);
             INSERT INTO d.edge{index} VALUES {}",
            rows.join(", ")
        ))?;
    }
    let mut replicas = Replicas::start(site, "")?;
    differences_are_named(site, &replicas)?;
    for replica in &mut replicas.all {
        replica.start(&["-repair"])?;
        replica.wait_for_repairs(site.source.now()?)?;
    }
    edges_are_repaired(site, &replicas, "UPDATE TABLE SET n = 1;")?;
    edges_are_repaired(site, &replicas, "DELETE FROM TABLE;")?;
    replicas.each(|replica| replica.ctl("compare", 0))?;
    an_added_partition_keeps_the_progress(site, &mut replicas)
}

fn an_added_partition_keeps_the_progress(site: &Site, replicas: &mut Replicas) -> Result<()> {
    let source = site.source.client();
    source.sql(
        "CREATE TABLE d.days (id INT PRIMARY KEY) PARTITION BY RANGE (id)
             (PARTITION p0 VALUES LESS THAN (20), PARTITION p1 VALUES LESS THAN (1000));
         INSERT INTO d.days SELECT id FROM d.t",
    )?;
    for replica in &mut replicas.all {
        replica.start(&["-compare-rate=5"])?;
        replica.http("PUT", "/compare/d.days")?;
        replica.wait_for_status(|status| {
            let text = status.to_string();
            text.contains("comparing d.days: ") && !text.contains("comparing d.days: 0 ")
        })?;
    }
    source.sql("ALTER TABLE d.days ADD PARTITION (PARTITION P2 VALUES LESS THAN (2000))")?;
    for replica in &mut replicas.all {
        replica.wait_for("a DDL has changed the table meanwhile")?;
        let has_resumed = wait_until(Duration::from_secs(60), || {
            let log = replica.log();
            log.rfind("the comparison resumes") > log.rfind("a DDL has changed the table")
        });
        ensure!(has_resumed && !replica.log().contains("begins again"), "{}", replica.log());
    }
    source.sql("ALTER TABLE d.days TRUNCATE PARTITION p0")?;
    replicas.all.iter_mut().try_for_each(|replica| replica.wait_for("the comparison begins again"))
}

fn damage(site: &Site, replicas: &Replicas, in_servers: &str, in_sqlite: &str) -> Result<()> {
    for server in [site.client(Target::Mysql), site.client(Target::Tidb), *replicas._mariadb] {
        server.sql(&format!("USE d; SET sql_mode = 'ALLOW_INVALID_DATES'; {in_servers}"))?;
    }
    let [.., sqlite] = &replicas.all[..] else { unreachable!() };
    let sql = format!("PRAGMA busy_timeout = 9000; {in_sqlite}");
    ensure!(Command::new("sqlite3").arg(sqlite.file()).arg(sql).output()?.status.success());
    Ok(())
}

fn edges_are_repaired(site: &Site, replicas: &Replicas, statement: &str) -> Result<()> {
    let for_all = |prefix: &str| -> String {
        let tables = (0..EDGES.len()).map(|index| format!("`{prefix}edge{index}`"));
        tables.map(|table| statement.replace("TABLE", &table)).collect()
    };
    damage(site, replicas, &for_all(""), &for_all("d."))?;
    replicas.each(|replica| {
        let output = replica.ctl("compare", 3)?;
        ensure!(output.matches(" 3 rows repaired").count() == EDGES.len(), "{output}");
        Ok(output)
    })
}

fn differences_are_named(site: &Site, replicas: &Replicas) -> Result<()> {
    let mysql = &replicas.all[0];
    for table in ["t", "keyless"] {
        let alter = format!("ALTER TABLE d.{table} MODIFY twice INT AS (id * 3) STORED");
        site.client(Target::Mysql).sql(&alter)?;
    }
    replicas.each(|replica| {
        let output = replica.ctl("compare", 0)?;
        let notes = output.matches("the generated column `twice` has other values").count();
        ensure!(notes == if std::ptr::eq(replica, mysql) { 2 } else { 0 }, "{output}");
        Ok(output)
    })?;

    // The error value and the first member have the same name.
    let in_servers = "DELETE FROM t WHERE id = 0;
        INSERT INTO t (id, e, s, j) VALUES (0, 1, 0, '{\"far\": 1}');
        DELETE FROM parts WHERE n = 899; INSERT INTO parts VALUES ('A', 899, 0)";
    let in_sqlite = "UPDATE `d.t` SET e = '0' WHERE id = 0;
        UPDATE `d.parts` SET k = 'A' WHERE n = 899";
    damage(site, replicas, in_servers, in_sqlite)?;
    replicas.each(|replica| {
        let output = replica.ctl("compare", 3)?;
        let keys: Vec<_> = output.lines().map(str::trim).filter(|l| l.contains(" = ")).collect();
        for line in ["missing: k = 'a', n = 899", "extra: k = 'A', n = 899", "changed: id = 0"] {
            ensure!(keys.len() == 3 && keys.contains(&line), "{output}");
        }
        Ok(output)
    })
}
