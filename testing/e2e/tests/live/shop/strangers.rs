//! Since the mistake, a key or a name has come to mean another row or another table.

use anyhow::Result;
use binlog_e2e::printed_command;
use binlog_e2e::raw_client::RawClient;
use binlog_testkit::wait_until;

use super::case::Case;
use super::several::{FAMILY, TABLE};
use crate::site::{PATIENCE, Site};

/// Rescues `mistake` after `kept`, and expects this exit code and this text.
fn rescue(site: &Site, [tables, mistake, kept]: [&str; 3], code: i32, text: &str) -> Result<Case> {
    let mut case = Case::new(site, tables, mistake)?;
    let command = case.newest("")? + " -yes";
    case.sql(kept)?;
    case.run(&command, code, text)?;
    Ok(case)
}

pub(super) fn rotated_table(site: &mut Site) -> Result<()> {
    let kept = "CREATE TABLE next LIKE t; RENAME TABLE t TO past, next TO t";
    rescue(site, [TABLE, "DELETE FROM t", kept], 0, "shop.t is now called shop.past")?
        .expect("SELECT COUNT(*) FROM past; SELECT COUNT(*) FROM t", "100 0")
}

pub(super) fn shifted_keys(site: &mut Site) -> Result<()> {
    let tables = &format!("{TABLE}; ALTER TABLE t ADD w INT");
    let mistake = "UPDATE t SET id = id + 1 ORDER BY id DESC";
    rescue(site, [tables, mistake, "UPDATE t SET w = v WHERE v = 5"], 1, "one half of an update")?
        .expect("SELECT COUNT(DISTINCT v), SUM(w = v) FROM t", "100 1")
}

pub(super) fn newer_parent(site: &mut Site) -> Result<()> {
    let kept = "DELETE FROM p WHERE id = 1; INSERT p VALUES (1, 'newer')";
    rescue(site, [FAMILY, "DELETE FROM c", kept], 0, "60 rows of shop.c do NOT return")?
        .expect("SELECT COUNT(*), MIN(p) FROM c", "40 2")
}

pub(super) fn renamed_relatives(site: &mut Site) -> Result<()> {
    let kept = "DELETE FROM p WHERE id = 1; RENAME TABLE p TO p2; RENAME TABLE c TO c2";
    rescue(site, [FAMILY, "DELETE FROM c", kept], 0, "60 rows of shop.c2 do NOT return")?
        .expect("SELECT COUNT(*), MIN(p) FROM c2", "40 2")
}

pub(super) fn truncated_parent(site: &mut Site) -> Result<()> {
    let kept = "SET foreign_key_checks = 0; TRUNCATE p";
    let mut case = Case::new(site, FAMILY, "DELETE FROM c")?;
    let command = case.newest("")? + " -yes";
    case.sql(kept)?;
    case.run(&command, 1, "100 rows of shop.c have no parent")?;
    let verdict = case.user.run(&format!("{command} -v"))?.text;
    // Any sooner, a second bulk DELETE on this table would continue the incident.
    case.sql("DO SLEEP(31)")?;
    case.sql(printed_command(&verdict, "DELETE c FROM", "WHERE")?)?;
    case.run(&command, 0, "The incident is undone")?;
    case.expect("SELECT COUNT(*) FROM c", "0")
}

pub(super) fn truncate_meanwhile(site: &mut Site) -> Result<()> {
    let mut case = Case::new(site, TABLE, "DELETE FROM t")?;
    let command = case.newest("")? + " -yes -batch 10 -rate 10";
    let client = case.client;
    std::thread::scope(|scope| {
        let reparo = scope.spawn(|| case.run(&command, 0, "rows of shop.t do NOT return"));
        wait_until(PATIENCE, || client.sql("TABLE shop.t").is_ok_and(|rows| !rows.is_empty()));
        client.sql("TRUNCATE shop.t")?;
        reparo.join().expect("no panic")
    })?;
    case.expect("SELECT COUNT(*) FROM t", "0")
}

pub(super) fn reloaded_table(site: &mut Site) -> Result<()> {
    let kept = "CREATE TABLE b LIKE t; INSERT b TABLE t; TRUNCATE t; INSERT t TABLE b";
    rescue(site, [TABLE, "UPDATE t SET v = 0", kept], 0, "100 rows")?
        .expect("SELECT SUM(v = id) FROM t", "100")
}

/// The cascade finds no children, and commits when they are back.
pub(super) fn open_delete(site: &mut Site) -> Result<()> {
    let mut case = Case::new(site, FAMILY, "DELETE FROM c")?;
    let command = case.newest("")? + " -yes";
    let mut application = RawClient::connect(case.client.port(), "root", "")?;
    application.query("BEGIN")?;
    application.query("DELETE FROM shop.p WHERE id = 1")?;
    case.run(&command, 1, "has an open transaction on shop.p")?;
    application.query("COMMIT")?;
    case.run(&command, 0, "60 rows of shop.c do NOT return")?;
    case.expect("SELECT COUNT(*), MIN(p) FROM c", "40 2")
}
