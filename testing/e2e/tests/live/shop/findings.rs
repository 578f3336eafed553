//! Accidents that are easy to misjudge, and features of TiDB that mislead a rescue.

use anyhow::{Result, ensure};

use super::accidents::run_ttl_job;
use super::case::Case;
use crate::site::Site;

pub(super) fn child_in_another_database(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE users (id INT PRIMARY KEY AUTO_INCREMENT, v INT);
        INSERT users $ROWS i, i FROM n; CREATE DATABASE other;
        CREATE TABLE other.orders (u INT, FOREIGN KEY (u) REFERENCES shop.users (id));
        INSERT other.orders $ROWS i FROM n";
    let mut case = Case::new(site, tables, "DELETE FROM other.orders")?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 0, "The incident is undone: 100 rows")?;

    case.sql("SET foreign_key_checks = 0; TRUNCATE users; INSERT users VALUES (1, 0)")?;
    let command = case.newest("")? + " -yes -new-ids shop.users";
    case.run(&command, 1, "1 row of other.orders refers to")?;
    case.expect("SELECT COUNT(*) FROM users WHERE v = 1; DROP DATABASE other", "0")
}

pub(super) fn unenforced_key(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE p (id INT PRIMARY KEY); INSERT p $ROWS i FROM n;
        SET GLOBAL tidb_enable_foreign_key = 0;
        CREATE TABLE c (id INT PRIMARY KEY, CONSTRAINT f FOREIGN KEY (id) REFERENCES p (id));
        SET GLOBAL tidb_enable_foreign_key = 1; INSERT c $ROWS i + 1 FROM n";
    let mut case = Case::new(site, tables, "DROP TABLE c")?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 0, "the foreign key f of shop.c does not return")?;
    ensure!(case.user.list("")?.is_empty(), case.user.transcript);
    case.expect("SELECT COUNT(*) FROM c", "100")
}

pub(super) fn drop_and_narrowing(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE t (id INT PRIMARY KEY, a INT, v DECIMAL(8, 2));
        INSERT t $ROWS i, i, i + 0.25 FROM n";
    let accident = "ALTER TABLE t DROP a, MODIFY v DECIMAL(8, 0)";
    let mut case = Case::new(site, tables, accident)?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 0, "The incident is undone: 100 rows")?;
    case.expect("SELECT SUM(a = id), SUM(v = id + 0.25) FROM t", "100 100")
}

pub(super) fn smaller_range(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE t (id INT PRIMARY KEY, v DECIMAL(10, 0));
        INSERT t $ROWS i, 9999999000 + i FROM n";
    let accident = "SET sql_mode = ''; ALTER TABLE t MODIFY v INT";
    let mut case = Case::new(site, tables, accident)?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 0, "The incident is undone: 100 rows")?;
    case.expect("SELECT SUM(v = 9999999000 + id) FROM t", "100")
}

pub(super) fn wider_column(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR(20));
        INSERT t $ROWS i, i FROM n";
    let accident = "ALTER TABLE t DROP v; ALTER TABLE t ADD v VARCHAR(90)";
    let mut case = Case::new(site, tables, accident)?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 0, "keeps a wider column")?;
    case.expect("SELECT SUM(v = id) FROM t", "100")
}

pub(super) fn exchanged_partition(site: &mut Site) -> Result<()> {
    const EXCHANGE: &str = "ALTER TABLE `shop`.`t` EXCHANGE PARTITION `p0` WITH TABLE `shop`.`x`";
    let tables = "
        CREATE TABLE t (id INT PRIMARY KEY) PARTITION BY RANGE (id)
            (PARTITION p0 VALUES LESS THAN (61), PARTITION p1 VALUES LESS THAN (200));
        INSERT t $ROWS i FROM n";
    let accident = format!("CREATE TABLE x (id INT PRIMARY KEY); {EXCHANGE}; DROP TABLE x");
    let mut case = Case::new(site, tables, &accident)?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 0, EXCHANGE)?;
    case.expect(&format!("SELECT COUNT(*) FROM x; {EXCHANGE}; SELECT COUNT(*) FROM t"), "60 100")
}

pub(super) fn wider_update(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, v INT); INSERT t $ROWS i, i <= 25 FROM n";
    let mut case = Case::new(site, tables, "UPDATE t SET v = 1; DO SLEEP(35); UPDATE t SET v = 0")?;
    let commands = case.user.list("")?;
    ensure!(commands.len() == 2, case.user.transcript);
    for command in commands {
        case.run(&format!("{command} -yes"), 0, "The incident is undone")?;
    }
    case.expect("SELECT SUM(v), SUM(v = (id <= 25)) FROM t", "25 100")
}

pub(super) fn sessions_that_prefer_tiflash(site: &mut Site) -> Result<()> {
    // `init_connect` spares an account with SUPER.
    let tables = "
        CREATE TABLE t (id INT PRIMARY KEY, v INT); INSERT t $ROWS i, i FROM n;
        DROP USER IF EXISTS analyst; CREATE USER analyst;
        GRANT PROCESS, SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, ALTER, INDEX, REFERENCES,
            SHOW VIEW, CREATE VIEW ON *.* TO analyst";
    let mut case = Case::new(site, tables, "ALTER TABLE t DROP v")?;
    let command = case.newest("")?.replace("root@", "analyst@") + " -yes";
    case.sql("SET GLOBAL init_connect = 'SET tidb_isolation_read_engines = ''tiflash,tidb'';'")?;
    let result = case.run(&command, 0, "The incident is undone: 100 rows");
    case.sql("SET GLOBAL init_connect = ''")?;
    result
}

pub(super) fn placed_side_table(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE PLACEMENT POLICY IF NOT EXISTS near FOLLOWERS = 1;
        CREATE TABLE t (id INT PRIMARY KEY, v INT) PLACEMENT POLICY = near;
        INSERT t $ROWS i, i FROM n";
    let mut case = Case::new(site, tables, "TRUNCATE t; INSERT t VALUES (1, 0)")?;
    let undo = case.undo_command(site)?;
    case.run(&format!("{undo} -with-ddl"), 1, "99 rows came back")?;
    let policies = "SELECT tidb_placement_policy_name FROM information_schema.tables";
    case.expect(&format!("{policies} WHERE table_schema = 'shop'"), "near near")
}

/// A wrong TTL has deleted 40 rows, and the application one that has not expired.
fn after_a_ttl_job(site: &Site) -> Result<Case> {
    let tables = "
        CREATE TABLE t (id INT PRIMARY KEY, at DATE);
        INSERT t $ROWS i, IF(i > 40, '2100-01-01', '2020-01-01') FROM n";
    let case = Case::new(site, tables, "ALTER TABLE t TTL = at + INTERVAL 90 DAY")?;
    run_ttl_job(&case.client, "t")?;
    case.expect("DELETE FROM t WHERE id = 100; SELECT COUNT(*) FROM t", "59")?;
    Ok(case)
}

pub(super) fn cancelled_ttl_job(site: &mut Site) -> Result<()> {
    let mut case = after_a_ttl_job(site)?;
    // What `summarizeErr` records, with an end before the deletes:
    // <https://github.com/pingcap/tidb/blob/ad01574a71b3/ttl/ttlworker/job_manager.go>.
    case.sql(
        "UPDATE mysql.tidb_ttl_job_history SET deleted_rows = 0,
            finish_time = create_time - INTERVAL 1 SECOND,
            summary_text = JSON_OBJECT('scan_task_err', 'ttl job is disabled')",
    )?;
    let command = case.oldest()? + " -yes";
    case.run(&command, 0, "has deleted 40 expired rows")?;
    case.expect("SELECT COUNT(*), MAX(id) FROM t", "99 99")
}

pub(super) fn ttl_without_a_history(site: &mut Site) -> Result<()> {
    let mut case = after_a_ttl_job(site)?;
    let command = case.oldest()? + " -yes";
    case.sql("RENAME TABLE mysql.tidb_ttl_job_history TO mysql.hidden_history")?;
    let result = case.run(&command, 0, "has deleted 40 expired rows");
    case.sql("RENAME TABLE mysql.hidden_history TO mysql.tidb_ttl_job_history")?;
    result?;
    case.expect("SELECT COUNT(*), MAX(id) FROM t", "99 99")
}
