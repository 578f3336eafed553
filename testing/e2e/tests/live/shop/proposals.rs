//! DDL accidents, for a user who pastes the command that each plan prints.

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::printed_command;

use super::case::Case;
use crate::site::Site;

const TABLE: &str = "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, v INT)";

fn after(site: &Site, tables: &str, accident: &str) -> Result<Case> {
    let mut case = Case::new(site, tables, accident)?;
    case.user.trusts_the_list = false;
    Ok(case)
}

/// Returns the plan of the newest incident, and the command that it prints.
fn plan(case: &mut Case) -> Result<(String, String)> {
    let command = case.newest("")?;
    let plan = case.user.run(&command)?.text;
    let command = printed_command(&plan, "reparo rescue", "-yes")?.to_owned();
    Ok((plan, command))
}

pub(super) fn rows_in_a_new_table(site: &mut Site) -> Result<()> {
    let tables = format!("{TABLE}; INSERT t $ROWS i, 0 FROM n");
    let accident = format!("DROP TABLE t; {TABLE}; INSERT t (v) VALUES (7), (8)");
    let mut case = after(site, &tables, &accident)?;
    let (plan, command) = plan(&mut case)?;
    case.run(&command, 1, "are undecided")?;
    case.expect("SELECT SUM(v) FROM t", "15")?;
    let group = plan.lines().find_map(|line| line.split_once("  ?  ")).context(plan.clone())?.0;
    case.run(&format!("{command} -also {}", group.trim()), 0, "partly by inference")?;
    let saved = "tidb_binlog_reparo.undo_rows_1 WHERE state = 'replaced' AND table_name = 'shop.t'";
    let is_new = "statement REGEXP '[(](1, ?7|2, ?8)[)]'";
    let sql = format!("SELECT COUNT(*), SUM(v) FROM t; SELECT COUNT(*) FROM {saved} AND {is_new}");
    case.expect(&sql, "100 0 2")
}

pub(super) fn insert_before_a_truncate(site: &mut Site) -> Result<()> {
    let tables = format!("{TABLE}; INSERT t $ROWS i, 0 FROM n");
    let accident = "INSERT t VALUES (2001, 1), (2002, 1); DO SLEEP(2); TRUNCATE t";
    let mut case = after(site, &tables, accident)?;
    let (plan, command) = plan(&mut case)?;
    ensure!(plan.contains("Total: 102 rows") && !plan.contains("Question"), plan);
    case.run(&command, 0, "is undone: 102 rows")
}

pub(super) fn newest_objects(site: &mut Site) -> Result<()> {
    let accident =
        "CREATE SEQUENCE s; CREATE TABLE t (id INT PRIMARY KEY DEFAULT NEXT VALUE FOR s);
        INSERT t VALUES (), (); CREATE VIEW v AS SELECT * FROM t; CREATE TABLE e (id INT);
        DROP DATABASE shop";
    let mut case = after(site, "DO 0", accident)?;
    let (plan, command) = plan(&mut case)?;
    ensure!(!plan.contains("leaves out"), plan);
    case.run(&command, 0, "is undone: 2 rows")?;
    case.expect("INSERT t VALUES (); SELECT COUNT(*) FROM v; SHOW TABLES", "3 e s t v")
}

pub(super) fn id_in_a_secondary_key(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (code INT PRIMARY KEY, id INT AUTO_INCREMENT UNIQUE);
        INSERT t $ROWS i, i FROM n";
    let mut case = Case::new(site, tables, "TRUNCATE t; INSERT t (code) VALUES (501), (502)")?;
    let command = case.newest("")?;
    case.run(&command, 1, "-new-ids shop.t")?;
    let command = command + " -new-ids shop.t";
    case.run(&command, 1, "-new-ids will restore up to 2.")?;
    for rows in ["100 rows", "0 rows"] {
        case.run(&format!("{command} -yes"), 0, &format!("is undone: {rows}"))?;
        case.expect("SELECT COUNT(*), SUM(id = code) FROM t", "102 98")?;
    }
    Ok(())
}

pub(super) fn composite_key(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (id BIGINT AUTO_INCREMENT, d DATE, PRIMARY KEY (id, d))
        PARTITION BY HASH (YEAR(d)) PARTITIONS 2; INSERT t $ROWS i, '2020-01-01' FROM n";
    let mut case = Case::new(site, tables, "TRUNCATE t; INSERT t (d) VALUES ('2027-01-01')")?;
    let command = case.newest("")?;
    case.run(&command, 1, "-new-ids shop.t")?;
    let command = command + " -yes";
    case.run(&command, 1, "-new-ids shop.t")?;
    case.run(&format!("{command} -new-ids shop.t"), 0, "have new ids")?;
    case.expect("SELECT COUNT(*), COUNT(DISTINCT id) FROM t", "101 101")
}
