//! Each kind of DDL, and each source of the old rows.

use anyhow::{Result, ensure};
use binlog_e2e::{Manual, checkpoint};
use binlog_testkit::wait_until;

use super::shop::{PATIENCE, Shop, finish};
use crate::node::Node;
use crate::site::{Mode, Site, Target, expect_contents, reparo};

pub(super) const MANY_TYPES: &str = r#"CREATE TABLE t (id INT,
    name VARCHAR(9) COLLATE utf8mb4_general_ci,
    f FLOAT DEFAULT 1.5 COMMENT 'a,b', e ENUM('x', 'it''s') NOT NULL, j JSON, b BIT(9), raw BLOB,
    s SET('a', 'b'), d DECIMAL(30, 9), g INT AS (id + 1), y YEAR, span TIME(2),
    at TIMESTAMP(3) NULL ON UPDATE CURRENT_TIMESTAMP(3), PRIMARY KEY (id, name), KEY k (f))
    PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (10), PARTITION b VALUES LESS THAN (20),
    PARTITION c VALUES LESS THAN (30));
    INSERT INTO t VALUES (1, 'É''\\', 16777217, 2, '{"a": [1.5, "é"]}', 257, X'00FF', 3,
    0.000000001, DEFAULT, 0, '-800:00:00.01', '2020-01-01 00:00:00.123');
    INSERT INTO t (id, name, f, e) VALUES (11, '', 0.1, 1), (21, 'c', NULL, 1)"#;

/// A replica that takes only this table must follow.
pub(super) fn each_kind(site: &mut Site) -> Result<()> {
    let start = site.source.now()?;
    let replica = site.client(Target::Mysql);
    let config = format!(
        "initial-commit-ts = {start}\n[syncer]\ndb-type = 'mysql'\nreplicate-do-table = [{{db-name \
         = 'shop', tbl-name = 't'}}]\n[syncer.to]\nhost = '127.0.0.1'\nport = {}\nuser = 'root'",
        replica.port()
    );
    let drainer = Node::start("drainer", &site.source.pd_url(), &config)?;
    let shop = Shop::open(site, MANY_TYPES)?;
    let definitions = "SHOW TABLES; SHOW CREATE TABLE t; ADMIN CHECK TABLE t";
    let before = shop.sql(definitions)?;
    let contents = site.source.client().dump_all()?;
    for (accident, rows) in [
        ("ALTER TABLE t DROP COLUMN f, DROP COLUMN e, DROP COLUMN j, DROP COLUMN g", 3),
        ("TRUNCATE t", 3),
        ("ALTER TABLE t DROP PARTITION a, c", 2),
        ("ALTER TABLE t TRUNCATE PARTITION b", 1),
        ("DROP TABLE t", 3),
    ] {
        shop.undo(&shop.accident(accident)?, &format!("\n{rows} rows came back, 0 are left"))?;
        shop.expect(definitions, &before)?;
        expect_contents(&site.source.client(), &contents)?;
        let now = site.source.now()?.raw();
        let has_arrived = wait_until(PATIENCE, || checkpoint(&replica) >= Some(now));
        ensure!(has_arrived && drainer.tables_in_doubt()?.is_empty(), drainer.process.output());
        expect_contents(&replica, &contents)?;
    }
    let activity = site.reparo("activity", &[format!("-after-tso={start}")])?;
    ensure!(!activity.contains("-with-ddl"), "an undo is still offered:\n{activity}");
    Ok(())
}

pub(super) fn database(site: &mut Site) -> Result<()> {
    let shop = Shop::open(
        site,
        "CREATE SEQUENCE s; CREATE TABLE t (id BIGINT AUTO_RANDOM PRIMARY KEY, n INT DEFAULT \
         NEXTVAL(s)); CREATE TABLE c (p BIGINT, FOREIGN KEY (p) REFERENCES t (id)); CREATE DEFINER \
         = rescue VIEW z AS SELECT n FROM t; CREATE DEFINER = rescue VIEW a AS SELECT n FROM z; \
         INSERT INTO t VALUES (), (); INSERT INTO c SELECT id FROM t",
    )?;
    let contents = "SHOW TABLES; SHOW CREATE TABLE c; SELECT * FROM a, c, t ORDER BY 1, 2, 3";
    let before = shop.sql(contents)?;
    shop.undo(&shop.accident("DROP DATABASE shop")?, "\n4 rows came back, 0 are left")?;
    shop.expect(contents, &before)?;
    shop.sql("INSERT INTO t VALUES ()")?;
    shop.expect("SELECT COUNT(DISTINCT n), COUNT(DISTINCT id & 0xFFFFFF) FROM t", "3 3")
}

/// The undos run from the last accident to the first.
pub(super) fn several_accidents(site: &mut Site) -> Result<()> {
    let shop = Shop::open(
        site,
        "CREATE TABLE t (id INT PRIMARY KEY, c INT, v INT); INSERT t VALUES (1, 10, 1), (2, 20, 2)",
    )?;
    let first_column = shop.accident("ALTER TABLE t DROP COLUMN c")?;
    let delete = shop.sql("BEGIN; DELETE FROM t WHERE id = 1; SELECT @@tidb_current_ts; COMMIT")?;
    let stop = format!("-stop={}", site.source.now()?);
    site.reparo("undo", &["-txn", &delete, &stop, "-into", &site.source.client().url()])?;
    let truncate = shop.accident("TRUNCATE t")?;
    shop.undo(&shop.accident("ALTER TABLE t DROP COLUMN v")?, " 0 are left")?;
    for ddl in [truncate, first_column] {
        shop.undo(&ddl, "\n2 rows came back, 0 are left")?;
    }
    shop.expect("SELECT * FROM t", "1 10 1,2 20 2")
}

/// To the undo of an earlier mistake, a DDL that was taken back has never happened.
pub(super) fn before_an_undo_of_rows(site: &mut Site) -> Result<()> {
    let shop = Shop::open(
        site,
        "CREATE TABLE t (id INT PRIMARY KEY, c INT, v INT); INSERT t VALUES (1, 10, 1), (2, 20, 2)",
    )?;
    let into = site.source.client().url();
    for accident in ["ALTER TABLE t DROP COLUMN c", "TRUNCATE t", "DROP TABLE t"] {
        let mistake = shop.sql(
            "BEGIN; DELETE FROM t WHERE id = 1; UPDATE t SET c = 0; SELECT @@tidb_current_ts; \
             COMMIT",
        )?;
        shop.undo(&shop.accident(accident)?, " 0 are left")?;
        let stop = format!("-stop={}", site.source.now()?);
        site.reparo("undo", &["-txn", &mistake, &stop, "-table=shop.t", "-into", &into])?;
        shop.expect("SELECT * FROM t", "1 10 1,2 20 2")?;
    }
    Ok(())
}

pub(super) fn after_a_flashback(site: &mut Site) -> Result<()> {
    let shop = Shop::open(site, "CREATE TABLE t (v INT); INSERT t VALUES (1)")?;
    let ddl = shop.accident("TRUNCATE t")?;
    shop.sql("FLASHBACK TABLE t TO old; INSERT INTO t SELECT * FROM old")?;
    shop.undo(&ddl, "0 rows came back, 1 are left")?;
    let ddl = shop.accident("DROP TABLE t")?;
    shop.sql("FLASHBACK TABLE t TO u")?;
    shop.undo(&ddl, "0 rows came back, 0 are left")?;
    shop.sql("DROP TABLE u")?;
    shop.undo(&ddl, "0 rows came back, 1 are left").map(drop)
}

/// With capture, the undo reads TiKV itself.
pub(super) fn shifted_ids(site: &mut Site) -> Result<()> {
    let shop = Shop::open(
        site,
        "CREATE TABLE t (id INT PRIMARY KEY, c INT, v INT); INSERT t VALUES (1, 10, 1), (2, 20, 2)",
    )?;
    let ddl = shop.accident("ALTER TABLE t DROP COLUMN c")?;
    shop.sql("RENAME TABLE t TO u; UPDATE u SET id = id - 1; INSERT INTO u VALUES (2, 3)")?;
    let scheme = if site.mode == Mode::Capture { "tikv" } else { "pd" };
    finish(shop.start_undo(scheme, &ddl, &["-table=shop.t"])?, "\n2 rows came back, 0 are left")?;
    shop.expect("SELECT * FROM u", "0 10 1,1 20 2,2 NULL 3")
}

/// The guide's commands, with and without TiKV's old versions. A replica of all tables follows.
pub(super) fn by_the_guide(site: &mut Site) -> Result<()> {
    site.start_drainers(&[Target::Mysql], site.source.now()?)?;
    let shop = Shop::open(
        site,
        "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, v INT); CREATE TABLE c (p INT, FOREIGN \
         KEY (p) REFERENCES t (id)); INSERT t (v) VALUES (10), (20); INSERT c VALUES (1)",
    )?;
    let client = site.source.client();
    let mut manual = Manual::read()?;
    manual.replace("10.0.0.1:2379", site.source.pd_address());
    manual.replace("10.0.0.5:4000", format!("127.0.0.1:{}", client.port()));
    let backup = manual.path("backups/monday");
    std::fs::create_dir(manual.path("backups"))?;
    reparo(&["backup", "-live", &client.url(), "-out", &backup.to_string_lossy()])?;
    let contents = "SHOW CREATE TABLE c; SELECT * FROM c, t ORDER BY 1, 2";
    let before = shop.sql(&format!("INSERT c VALUES (2); {contents}"))?;
    let ddl = shop.accident("DROP TABLE c")?;
    manual.replace("470641433747128323", &ddl);
    manual.run("undo-ddl", "-dry-run", "would copy 2 old rows")?;
    shop.0.without_old_versions(|| {
        let mut plan = shop.start_undo("pd", &ddl, &["-dry-run"])?;
        plan.wait(PATIENCE)?;
        ensure!(plan.output().contains("rebuilt from the binlogs"), plan.output());

        shop.expect("SHOW TABLES", "t")?;
        manual.run("undo-ddl", "-full-backup", "2 rows came back, 0 are left")
    })?;
    manual.run("undo-ddl", "-with-ddl", "0 rows came back, 0 are left")?;
    shop.expect(contents, &before)?;

    let ddl = shop.accident("SET foreign_key_checks = 0; TRUNCATE t")?;
    shop.sql("INSERT t (v) VALUES (11)")?;
    let report = shop.undo(&ddl, "1 rows came back, 1 are left")?;
    ensure!(report.contains("1 row of shop.c refers to ids that both"), "{report}");
    shop.expect("INSERT t (v) VALUES (30); SELECT v FROM t ORDER BY id", "11,20,30")?;
    site.expect_replicas()
}

pub(super) fn server_zone(site: &mut Site) -> Result<()> {
    let shop = Shop::open(
        site,
        "SET GLOBAL time_zone = '+08:00'; SET time_zone = '+08:00'; CREATE TABLE t (id INT PRIMARY \
         KEY, v INT, at TIMESTAMP NULL, day DATE AS (DATE(at)) STORED); INSERT t (id, v, at) \
         VALUES (1, 7, '2026-03-02 01:00:00')",
    )?;
    let result = ["TRUNCATE t", "ALTER TABLE t DROP v"].into_iter().try_for_each(|ddl| {
        let ddl = shop.accident(ddl)?;
        shop.undo(&ddl, "-app-zone utc. Nothing was changed")?;
        let undo = shop.start_undo("pd", &ddl, &["-app-zone=server"])?;
        finish(undo, "\n1 rows came back, 0 are left")?;
        shop.expect("SELECT v, day FROM t", "7 2026-03-02")
    });
    shop.sql("SET GLOBAL time_zone = 'SYSTEM'")?;
    result
}
