//! Whole copies of one table: what a swap keeps, whom it delays, and how it resumes.

mod copies;
mod slow_link;

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use binlog_e2e::StandIn;
use binlog_testkit::{Mariadb, Mysql, SqlClient};

use self::copies::Copies;
use super::expect_all;

const WAITS: &str = "its copy waits for a reader";
/// The user has made `maker` by hand. The drainer's account cannot see the database `hidden`.
const OWN_OBJECTS: &str = "USE shop; DROP TABLE maker; CREATE TABLE country (id INT PRIMARY KEY);
    CREATE TABLE maker (A VARCHAR(9), n INT, ID INT PRIMARY KEY, UNIQUE KEY own (A), KEY by_n (n),
        CONSTRAINT positive CHECK (ID > 0), CHECK (ID < 99),
        FOREIGN KEY (n) REFERENCES country (id), CONSTRAINT boss FOREIGN KEY (n)
        REFERENCES maker (ID)) CHARSET utf8mb4 COLLATE utf8mb4_bin COMMENT 'ours';
    CREATE TABLE model (maker INT, CONSTRAINT made_by FOREIGN KEY (maker) REFERENCES maker (ID));
    CREATE TABLE plant (maker INT, FOREIGN KEY (maker) REFERENCES maker (ID));
    CREATE DATABASE hidden;
    CREATE TABLE hidden.part (maker INT, FOREIGN KEY (maker) REFERENCES shop.maker (ID));
    CREATE DEFINER = copier@'127.0.0.1' TRIGGER noted AFTER INSERT ON maker FOR EACH ROW
        INSERT INTO country VALUES (NEW.ID)";
const NEIGHBOURS: &str = "SHOW CREATE TABLE shop.model; SHOW CREATE TABLE hidden.part;
    SHOW CREATE TABLE shop.plant; SELECT * FROM shop.country;
    SELECT trigger_name, event_object_table, definer, sql_mode
    FROM information_schema.triggers WHERE trigger_schema = 'shop';
    SELECT constraint_name FROM information_schema.table_constraints WHERE table_name = 'maker'
    ORDER BY 1";

fn with_copies(
    server: Option<SqlClient>,
    test: impl FnOnce(&mut Copies<'_>, &StandIn) -> Result<()>,
) -> Result<()> {
    let source = StandIn::start()?;
    let sql = |sql: &str| source.sql(sql);
    let mut copies = Copies::start(&sql, source.replica(server)?, server)?;
    test(&mut copies, &source)
}

fn keeps_all_or_refuses(copies: &mut Copies<'_>, _: &StandIn) -> Result<()> {
    copies.expect_end()?;
    copies.sql(OWN_OBJECTS)?;
    copies.sql("SET GLOBAL sql_quote_show_create = 0")?;
    let neighbours = copies.sql(NEIGHBOURS)?;
    let definition = copies.sql("SHOW CREATE TABLE maker")?;
    copies.sql("CREATE TRIGGER of_root AFTER DELETE ON maker FOR EACH ROW SET @gone = 1")?;
    copies.expect_refusal("shop.maker", "would lose the trigger `shop`.`of_root`")?;
    copies.sql("DROP TRIGGER of_root")?;
    copies.replica.ctl("copy-table -table shop.maker", 0)?;
    assert_eq!(copies.sql("SHOW CREATE TABLE maker")?, definition);
    assert_eq!(copies.sql(NEIGHBOURS)?, neighbours);

    copies.sql(
        "UPDATE maker SET A = ID; ALTER TABLE maker MODIFY A VARCHAR(5), ADD note INT DEFAULT 7",
    )?;
    expect_all(&copies.replica.ctl("copy-table -table shop.maker", 0)?, &["has the column note"])?;
    expect_all(&copies.sql("SHOW CREATE TABLE maker")?, &["varchar(9)", "by_n", "'ours'"])?;
    // The column has the source's spelling now, which MySQL also shows in the children.
    assert_eq!(copies.sql(NEIGHBOURS)?.replace("`id`", "`ID`"), neighbours);
    let kept = copies.sql("SHOW TABLES FROM tidb_binlog LIKE 'replaced%'")?;
    assert_eq!(copies.sql(&format!("SELECT A, note FROM tidb_binlog.{kept}"))?, "1 7 2 7");
    copies.sql("SET foreign_key_checks = 1; INSERT INTO hidden.part VALUES (2)")?;
    ensure!(copies.sql("DELETE FROM maker WHERE id = 2").is_err());

    copies.sql("INSERT INTO log VALUES (5, 'ours')")?;
    let kept = copies.repair("shop.log")?;
    assert_eq!(copies.sql(&format!("SELECT n FROM {kept}; SELECT a FROM log"))?, "1 1 5 a a");

    copies.sql("ALTER TABLE beat MODIFY id BIGINT PARTITION BY HASH (id) PARTITIONS 2")?;
    copies.replica.ctl("copy-table -table shop.beat", 0)?;
    expect_all(&copies.sql("SHOW CREATE TABLE beat")?, &["`id` int", "PARTITIONS 2"])
}

/// The table has a visible key, too, and a name that its file spells otherwise.
fn refuses_a_hidden_misfit(copies: &mut Copies<'_>, source: &StandIn) -> Result<()> {
    source.sql("CREATE TABLE shop.`Café-1` (id INT PRIMARY KEY, n INT)")?;
    copies.replica.wait_for_repairs(source.last_commit())?;
    copies.sql(
        "ALTER TABLE `Café-1` MODIFY id BIGINT, ADD FOREIGN KEY (n) REFERENCES country (id);
         CREATE TABLE hidden.cup (id BIGINT, FOREIGN KEY (id) REFERENCES shop.`Café-1` (id))",
    )?;
    if copies.sql("SELECT VERSION()")?.contains("MariaDB") {
        copies.expect_refusal("shop.Café-1", "Grant it PROCESS")?;
    }
    copies.sql("GRANT PROCESS ON *.* TO copier@'127.0.0.1'")?;
    copies.expect_refusal("shop.Café-1", "that the drainer's account may not alter")?;
    copies.sql("DROP TABLE hidden.cup")?;
    copies.replica.ctl("copy-table -table shop.Café-1", 0)?;
    expect_all(&copies.sql("SHOW CREATE TABLE `Café-1`")?, &["`id` int", "REFERENCES `country`"])
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_swap_keeps_all_or_refuses_in_mariadb() -> Result<()> {
    let server = Mariadb::start()?;
    with_copies(Some(*server), |copies, source| {
        keeps_all_or_refuses(copies, source)?;
        refuses_a_hidden_misfit(copies, source)?;
        copies.sql("ALTER TABLE log ADD SYSTEM VERSIONING")?;
        copies.expect_refusal("shop.log", "would lose the history of its rows")
    })
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_mysql_without_the_engine_memory_gets_a_copy_and_an_exact_comparison() -> Result<()> {
    let server = Mysql::start_with(&["--disabled-storage-engines=MyISAM,MEMORY"])?;
    let source = StandIn::start()?;
    source.sql("CREATE DATABASE shop")?;
    source.sql("CREATE TABLE shop.trip (id INT PRIMARY KEY, km DOUBLE(6,1))")?;
    source.sql("INSERT INTO shop.trip VALUES (1, 1.3)")?;
    let mut replica = source.replica(Some(*server))?;
    replica.start(&["-copy"])?;
    replica.wait_for_repairs(source.last_commit())?;
    // MySQL keeps the second digit, and no longer prints it.
    server.sql(
        "USE shop; ALTER TABLE trip MODIFY km DOUBLE(6,2); UPDATE trip SET km = 1.26;
         ALTER TABLE trip MODIFY km DOUBLE(6,1)",
    )?;
    replica.ctl("compare", 3)?;
    server.sql("ALTER TABLE shop.trip MODIFY id BIGINT")?;
    replica.ctl("copy-table -table shop.trip", 0)?;
    replica.ctl("compare", 0).map(drop)
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_swap_keeps_all_or_refuses_in_mysql() -> Result<()> {
    let server = Mysql::start()?;
    with_copies(Some(*server), |copies, source| {
        keeps_all_or_refuses(copies, source)?;
        refuses_a_hidden_misfit(copies, source)?;
        a_refusal_shows_no_value(copies)
    })
}

fn a_refusal_shows_no_value(copies: &mut Copies<'_>) -> Result<()> {
    for (change, name) in [
        ("ADD CONSTRAINT large CHECK (n > 1)", "constraint 'large'"),
        ("DROP CHECK large, ADD UNIQUE KEY once (a(1))", "once'"),
    ] {
        copies.sql(&format!("DELETE FROM log; ALTER TABLE log {change}"))?;
        expect_all(&copies.replica.ctl("copy-table -table shop.log", 1)?, &[name])?;
        let status = copies.replica.http("GET", "/status")?;
        ensure!(!status.contains("'a'") && !status.contains("INSERT"), "{status}");
    }
    expect_all(&copies.replica.log(), &["Duplicate entry 'a'"])
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn an_automatic_copy_keeps_the_old_table_and_counts_its_bytes() -> Result<()> {
    with_copies(None, |copies, source| {
        copies.expect_end()?;
        copies.sql(
            "INSERT INTO `shop.log` VALUES (5, 'ours'); CREATE INDEX own_index ON `shop.log` (n);
             CREATE TRIGGER own_trigger AFTER INSERT ON `shop.log` BEGIN SELECT 1; END;
             CREATE TABLE own_child (n INT REFERENCES `shop.log` (n));
             CREATE VIEW own_view AS SELECT a FROM `shop.log`",
        )?;
        let own = "SELECT tbl_name, sql FROM sqlite_master WHERE name LIKE 'own%' ORDER BY name";
        let before = copies.sql(own)?;
        let kept = copies.repair("shop.log")?;
        assert_eq!(copies.sql(own)?, before);
        assert_eq!(
            copies.sql(&format!("SELECT n FROM {kept}; SELECT a FROM own_view"))?,
            "1 1 5 a a"
        );

        copies.replica.start(&["-repair", "-repair-max-size=1MiB"])?;
        // As in TiDB, the statistics then take the new table for empty.
        source
            .client()
            .sql("SET GLOBAL innodb_stats_persistent = 1, innodb_stats_auto_recalc = 0")?;
        source.sql(
            "CREATE DATABASE other; USE other; CREATE TABLE fresh (a TEXT);
             INSERT INTO fresh SELECT REPEAT('x', 60000) FROM seq_1_to_20;
             RENAME TABLE fresh TO shop.fresh",
        )?;
        copies.replica.wait_for("it has more than")?;
        assert_eq!(copies.sql("SELECT COUNT(*) FROM `shop.fresh`")?, "0");
        Ok(())
    })
}

/// The table has no key, so a change that is applied twice would show.
#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_copy_that_waits_for_a_reader_can_be_cancelled_and_survives_a_kill() -> Result<()> {
    let server = Mariadb::start()?;
    with_copies(Some(*server), |copies, source| {
        copies.read("BEGIN; SELECT * FROM shop.log")?;
        copies.copy_until("shop.log", WAITS)?;
        copies.replica.ctl("cancel -table shop.log", 0)?;
        copies.expect_end()?;

        copies.copy_until("shop.log", WAITS)?;
        let copy = copies.sql("SHOW TABLES FROM shop LIKE '_binlog_copy%'")?;
        source.sql(
            "INSERT INTO shop.log VALUES (2, 'b'); DELETE FROM shop.log WHERE n = 1 LIMIT 1",
        )?;
        copies.wait_for(&format!("SELECT n FROM shop.{copy} ORDER BY n"), "1 2")?;
        copies.replica.kill9();
        source.sql("INSERT INTO shop.log VALUES (2, 'b')")?;
        copies.replica.start(&[])?;
        copies.read("COMMIT")?;
        copies.expect_end()?;
        let log = copies.replica.log();
        ensure!(
            log.contains("has replaced the table") && !log.contains("copying a table"),
            "{log}"
        );
        assert_eq!(copies.sql("SELECT n FROM shop.log ORDER BY n")?, "1 2 2");
        Ok(())
    })
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_killed_swap_keeps_what_the_table_gets_before_the_next_start() -> Result<()> {
    let server = Mariadb::start()?;
    with_copies(Some(*server), |copies, _| {
        copies.expect_end()?;
        // The journal then stays at the stage before the refused rename.
        copies.sql(
            "USE tidb_binlog; CREATE TRIGGER stuck BEFORE DELETE ON checkpoint_copy FOR EACH ROW
             IF OLD.journal LIKE '%swapping%' THEN SIGNAL SQLSTATE '45000'; END IF",
        )?;
        copies.read("BEGIN; SELECT * FROM shop.log")?;
        copies.replica.http("PUT", "/copy/shop.log")?;
        copies.replica.wait_for("cannot finish a swap")?;
        copies.replica.kill9();
        copies.read("COMMIT")?;
        let copy = copies.sql("DROP TRIGGER stuck; USE shop; SHOW TABLES LIKE '_binlog_copy%'")?;
        // The RENAME stands for one that has failed halfway.
        copies.sql(&format!(
            "CREATE DEFINER = copier@'127.0.0.1' TRIGGER late AFTER DELETE ON log FOR EACH ROW
             SET @gone = 1; DELETE FROM log; RENAME TABLE log TO {copy}_old"
        ))?;
        copies.replica.start(&[])?;
        copies.expect_end()?;
        expect_all(&copies.sql("SELECT n FROM log; SHOW TRIGGERS")?, &["1 1 late DELETE log"])
    })
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_copy_waits_for_a_slow_ddl_and_for_a_slow_destination() -> Result<()> {
    let server = Mariadb::start()?;
    with_copies(Some(*server), |copies, source| {
        copies.expect_end()?;
        copies.read("BEGIN; SELECT * FROM shop.maker")?;
        copies.copy_until("shop.maker", WAITS)?;
        source.sql("ALTER TABLE shop.maker ADD later INT")?;
        copies.replica.wait_for("trying the copy again")?;
        copies.read("SELECT SLEEP(1); COMMIT")?;
        copies.expect_end()?;
        let log = copies.replica.log();
        assert_eq!(log.matches("a DDL has changed the table").count(), 1, "{log}");
        expect_all(&log, &["has replaced the table"])?;

        copies.replica.syncer = copies.replica.syncer.replace(
            &format!("port = {}", server.port()),
            &format!("port = {}", slow_link::to(server.port(), "information_schema.triggers")?),
        );
        copies.replica.start(&[])?;
        copies.expect_end()?;
        copies.replica.ctl("copy-table -table shop.maker", 0)?;
        expect_all(&copies.replica.log(), &["fast enough for a pause"])
    })
}

/// The table has no key, so a change that is applied twice would show.
#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_copy_catches_up_in_sqlite() -> Result<()> {
    with_copies(None, |copies, source| {
        source.sql("USE shop; INSERT INTO log SELECT 7, seq FROM seq_1_to_900")?;
        copies.replica.start(&["-copy-rate=5"])?;
        copies.replica.http("PUT", "/copy/shop.log")?;
        copies.replica.wait_for("copying a table")?;
        source.sql(
            "USE shop; DELETE FROM log WHERE n = 7; INSERT INTO log VALUES (2, 'b'), (2, 'b');
             UPDATE log SET n = 3 WHERE n = 1 LIMIT 1",
        )?;
        let rows = "SELECT n FROM `shop.log` ORDER BY n";
        copies.wait_for(rows, "1 2 2 3")?;
        copies.replica.kill9();
        copies.sql("DELETE FROM `shop.log`")?;
        copies.replica.start(&[])?;
        copies.expect_end()?;
        let log = copies.replica.log();
        ensure!(log.contains("resumed=true") && !log.contains("resumed=false"), "{log}");
        assert_eq!(copies.sql(rows)?, "1 2 2 3");
        Ok(())
    })
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_view_is_created_again_but_replaces_no_table() -> Result<()> {
    let source = StandIn::start()?;
    source.sql("CREATE DATABASE d; CREATE TABLE d.t (n INT); INSERT INTO d.t VALUES (1), (2)")?;
    source.create_view("d", "v", "SELECT n FROM d.t WHERE n > 1")?;
    let server = Mariadb::start()?;
    let mut replica = source.replica(Some(*server))?;
    replica.start(&["-copy", "-repair"])?;
    assert_eq!(server.sql("SELECT n FROM d.v")?, "2\n");

    server.sql("ALTER VIEW d.v AS SELECT 9 n")?;
    replica.ctl("copy-table -table d.v", 0)?;
    assert_eq!(server.sql("SELECT n FROM d.v")?, "2\n");

    server.sql("DROP VIEW d.v")?;
    replica.ctl("compare -table d.v", 3)?;
    replica.wait_for_repairs(source.last_commit())?;
    assert_eq!(server.sql("SELECT n FROM d.v")?, "2\n");

    server.sql("DROP VIEW d.v; CREATE TABLE d.v SELECT 9 n")?;
    replica.ctl("copy-table -table d.v", 1)?;
    assert_eq!(server.sql("SELECT n FROM d.v")?, "9\n");
    Ok(())
}

#[test]
#[ignore = "measures delays"]
fn readers_of_a_table_or_of_its_child_delay_no_other_table() -> Result<()> {
    for server in [Mariadb::start()?, Mysql::start()?] {
        with_copies(Some(*server), |copies, _| {
            copies.expect_end()?;
            copies.sql(OWN_OBJECTS)?;
            let neighbours = copies.sql(NEIGHBOURS)?;
            for table in ["maker", "model"] {
                copies.read(&format!("BEGIN; SELECT * FROM shop.{table}"))?;
                copies.copy_until("shop.maker", WAITS)?;
                let delay = copies.longest_delay()?;
                ensure!(delay < Duration::from_secs(1), "{delay:?} beside a reader of {table}");
                copies.read("COMMIT")?;
                copies.expect_end()?;
                assert_eq!(copies.sql(NEIGHBOURS)?, neighbours);
            }
            Ok(())
        })?;
    }
    Ok(())
}

#[test]
#[ignore = "measures the time of many copies"]
fn small_tables_share_a_heartbeat() -> Result<()> {
    let server = Mariadb::start()?;
    with_copies(Some(*server), |copies, source| {
        let tables = Vec::from_iter((0..60).map(|number| format!("shop.t{number}")));
        for table in &tables {
            source.sql(&format!("CREATE TABLE {table} (n INT); INSERT INTO {table} VALUES (1)"))?;
        }
        copies.replica.wait_for_repairs(source.last_commit())?;
        let started_at = Instant::now();
        copies.replica.ctl(&format!("copy-table -table {}", tables.join(",")), 0)?;
        ensure!(started_at.elapsed() < Duration::from_secs(20), "{:?}", started_at.elapsed());
        copies.expect_end()
    })
}
