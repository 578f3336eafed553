//! Names, sources and servers that make the usual way fail.

use anyhow::{Result, ensure};
use binlog_e2e::printed_command;
use binlog_testkit::TidbPart;

use super::accidents::run_ttl_job;
use super::case::Case;
use crate::site::{Mode, Site, reparo};

pub(super) fn comma(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE `a,b` (id INT PRIMARY KEY AUTO_INCREMENT, n INT);
        INSERT `a,b` $ROWS i, i FROM n";
    let mut case = Case::new(site, tables, "TRUNCATE `a,b`; INSERT `a,b` VALUES (1, 0)")?;
    let command = case.newest("")?;
    let plan = case.user.run(&command)?.text;
    let verdict = case.user.run(&format!("{command} -yes"))?.text;
    let answer = printed_command(&verdict, "reparo rescue", "-new-ids")?;
    ensure!(printed_command(&plan, "reparo rescue", "-new-ids")? == answer, plan);
    case.run(&format!("{answer} -yes"), 0, "The incident is undone")?;
    case.expect("SELECT COUNT(*), SUM(n) FROM `a,b`", "101 5050")
}

/// The old rows come from the binlogs, and then from a backup. Both are restored into the live
/// cluster, which also has the plan and the saved rows of an earlier rescue.
pub(super) fn after_the_gc(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT t $ROWS i, i FROM n;
        CREATE TABLE a LIKE t; INSERT a SELECT * FROM t; CREATE TABLE b LIKE t";
    let mut case = Case::new(site, tables, "UPDATE t SET n = 0; UPDATE t SET n = 7 WHERE id = 1")?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 1, "99 rows came back in this run, and 1 is left")?;
    let folder = tempfile::tempdir()?;
    let backup = folder.path().join("backup").display().to_string();
    case.sql("INSERT b SELECT * FROM a")?;
    reparo(&["backup", "-live", &case.client.url(), "-out", &backup])?;

    for (table, flags) in [("a", String::new()), ("b", format!("-full-backup {backup}"))] {
        case.sql(&format!("TRUNCATE {table}"))?;
        site.without_old_versions(|| {
            let command = case.newest(&format!("-table shop.{table}"))?;
            case.run(&format!("{command} {flags} -yes"), 0, "is undone: 100 rows")
        })?;
        case.expect(&format!("SELECT SUM(n) FROM {table}"), "5050")?;
    }
    case.expect("SELECT COUNT(*) FROM tidb_binlog_reparo.rescue_rows_1", "1")?;
    case.expect("SELECT COUNT(*) FROM tidb_binlog_reparo.rescue_plans_1", "3")
}

pub(super) fn keyless_revert(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (n INT); INSERT t $ROWS i FROM n";
    let mut case = Case::new(site, tables, "UPDATE t SET n = -n")?;
    let command = case.newest("")? + " -yes -v";
    let verdict = case.user.run(&command)?.text;
    case.sql("UPDATE t SET n = 500 WHERE n = 5")?;
    case.run(printed_command(&verdict, "reparo undo", "-of-undo")?, 1, "the -revert command")?;
    case.user.run(&format!("{} -yes", printed_command(&verdict, "reparo rescue", "-revert")?))?;
    case.expect("SELECT COUNT(*), SUM(n < 0), MAX(n) FROM t", "100 99 500")
}

pub(super) fn replaced_column(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, c INT); INSERT t $ROWS i, i FROM n";
    let mut case = Case::new(site, tables, "DELETE FROM t WHERE id > 10")?;
    let command = case.newest("")? + " -yes";
    case.sql("ALTER TABLE t ADD cents INT; UPDATE t SET cents = 100 * c; ALTER TABLE t DROP c")?;
    case.run(&command, 1, "has added cents to shop.t, and then dropped c")?;
    case.expect("SELECT COUNT(*), COUNT(cents) FROM t", "100 10")?;
    case.sql("UPDATE t SET cents = 100 * id WHERE id > 11")?;
    case.run(&command, 1, "1 row may have a wrong shop.t.cents")?;
    case.sql("UPDATE t SET cents = 1100 WHERE id = 11")?;
    case.run(&command, 0, "The incident is undone")
}

pub(super) fn flashback(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, c INT); INSERT t $ROWS i, i FROM n";
    let mut case = Case::new(site, tables, "UPDATE t SET c = 0")?;
    let command = case.newest("")? + " -yes";
    case.sql("TRUNCATE t; FLASHBACK TABLE t TO t2; RENAME TABLE t TO old, t2 TO t")?;
    case.run(&command, 0, "The incident is undone: 100 rows")?;
    case.expect("SELECT SUM(c = id) FROM t; SELECT COUNT(*) FROM old", "100 0")
}

pub(super) fn narrowed_key(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (id BIGINT NOT NULL UNIQUE, a INT); INSERT t $ROWS i, i FROM n";
    let mut case = Case::new(site, tables, "ALTER TABLE t DROP a, MODIFY id INT NOT NULL")?;
    let command = case.newest("")? + " -yes";
    let verdict = case.user.run(&command)?.text;
    case.sql(printed_command(&verdict, "ALTER TABLE `shop`", "MODIFY")?)?;
    let verdict = case.user.run(&command)?.text;
    let dismiss = printed_command(&verdict, "reparo rescue", "-dismiss")?;
    case.run(&format!("{dismiss} -yes"), 0, "is closed")?;
    let columns =
        "FROM information_schema.columns WHERE (table_schema, table_name) = ('shop', 't')";
    case.expect(&format!("SELECT data_type {columns} ORDER BY ordinal_position"), "bigint int")?;
    case.expect("INSERT t VALUES (1e12, 0); SELECT SUM(a = id) FROM t", "100")
}

const FOLLOWERS: &str = "
    CREATE TABLE p (id INT PRIMARY KEY, code INT UNIQUE);
    CREATE TABLE c (id INT PRIMARY KEY, p INT,
        FOREIGN KEY (p) REFERENCES p (id) ON DELETE SET NULL ON UPDATE CASCADE);
    INSERT p $ROWS i, i FROM n; INSERT c $ROWS i, i FROM n";

pub(super) fn actions_that_missed_children(site: &mut Site) -> Result<()> {
    let mut case = Case::new(site, FOLLOWERS, "DELETE FROM c")?;
    let command = case.newest("")? + " -yes";
    case.sql("DELETE FROM p WHERE id = 1; UPDATE p SET id = 1002 WHERE id = 2")?;
    for rows in [100, 0] {
        case.run(&command, 0, &format!("is undone: {rows} rows"))?;
    }
    case.expect("SELECT p FROM c WHERE id < 4 ORDER BY id", "NULL 1002 3")
}

pub(super) fn actions_after_a_truncate(site: &mut Site) -> Result<()> {
    let mut case = Case::new(site, FOLLOWERS, "TRUNCATE c")?;
    let command = case.newest("")? + " -yes";
    case.sql("DELETE FROM p WHERE id = 1; UPDATE p SET id = 1002 WHERE id = 2")?;
    case.run(&command, 0, "is undone: 100 rows")?;
    case.expect("SELECT p FROM c WHERE id < 4 ORDER BY id", "NULL 1002 3")
}

pub(super) fn children_of_mistaken_keys(site: &mut Site) -> Result<()> {
    let mut case = Case::new(site, FOLLOWERS, "UPDATE p SET id = id + 1000")?;
    let command = case.newest("")? + " -yes";
    case.sql("INSERT c VALUES (101, 1005)")?;
    let children = "SELECT SUM(p = id), MAX(IF(id = 101, p, 0)) FROM c";
    let verdict = case.user.run(&command)?.text;
    case.run(&command, 0, "is undone: 0 rows")?;
    case.expect(children, "100 5")?;
    let revert = printed_command(&verdict, "reparo rescue", "-revert")?;
    case.run(&format!("{revert} -yes"), 0, "The rescue is undone")?;
    case.expect(children, "0 1005")
}

pub(super) fn later_shift_of_keys(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, v INT, w INT); INSERT t $ROWS i, i, i FROM n";
    let mut case = Case::new(site, tables, "UPDATE t SET v = 0")?;
    let command = case.newest("")? + " -yes";
    case.sql("UPDATE t SET id = id + 1 ORDER BY id DESC")?;
    case.run(&command, 1, "skipped 100 rows in all columns")?;
    case.expect("SELECT SUM(v NOT IN (0, w)) FROM t", "0")
}

/// Binlogs lack the deletes of a TTL, and a capture has them.
pub(super) fn write_without_a_binlog(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, v INT, at DATE);
        INSERT t $ROWS i, i, IF(i = 7, '2020-01-01', '2100-01-01') FROM n";
    let mut case = Case::new(site, tables, "UPDATE t SET v = 0")?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 0, "is undone: 100 rows")?;
    case.sql("ALTER TABLE t TTL = at + INTERVAL 1 DAY")?;
    run_ttl_job(&case.client, "t")?;
    if site.mode != Mode::Binlogs {
        return case.run(&command, 0, "is undone: 0 rows");
    }
    case.run(&command, 1, "in 1 row of the incident, such as (id = 7)")
}

/// The pump captures only the table, so the revert cannot tell which rows the rescue has restored.
pub(crate) fn revert_without_a_side_table(site: &mut Site) -> Result<()> {
    site.begin_saving("table = ['shop.t']")?;
    let tables = "CREATE TABLE t (id INT PRIMARY KEY); INSERT t $ROWS i FROM n";
    let mut case = Case::new(site, tables, "TRUNCATE t; INSERT t VALUES (500)")?;
    let command = case.newest("-table shop.t")? + " -yes";
    let verdict = case.user.run(&command)?.text;
    case.expect("SELECT COUNT(*) FROM t", "101")?;
    let revert = printed_command(&verdict, "reparo rescue", "-revert")?;
    let verdict = case.user.run(&format!("{revert} -yes -v"))?.text;
    case.run(printed_command(&verdict, "reparo undo", "-txn")?, 0, "100 rows")?;
    case.expect("SELECT id FROM t", "500")
}

pub(super) fn one_database_from_tikv(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE t (id INT PRIMARY KEY); INSERT t $ROWS i FROM n;
        CREATE DATABASE far; CREATE TABLE far.u LIKE t; INSERT far.u SELECT * FROM t";
    let mut case = Case::new(site, tables, "BEGIN; DELETE FROM t; DELETE FROM far.u; COMMIT")?;
    let source = format!("-from tikv://{}", site.source.pd_address());
    let part = case.newest(&format!("{source} -table shop.t"))? + " -yes";
    ensure!(!case.user.transcript.contains("far.u"), case.user.transcript);
    case.run(&part, 0, "The selected part of the incident is undone: 100 rows")?;
    let whole = case.newest(&source)? + " -yes";
    case.run(&whole, 0, "The incident is undone: 100 rows")
}

/// After a restart, TiDB has only the newest schema, and that of the early snapshot.
pub(super) fn stale_old_rows(site: &mut Site) -> Result<()> {
    let mut case = Case::new(site, "CREATE TABLE t (id INT PRIMARY KEY, price INT)", "DO 0")?;
    let early = site.source.now()?;
    case.sql("ALTER TABLE t MODIFY price DECIMAL(12, 2); INSERT t VALUES (1, 1.49)")?;
    let wanted = site.source.now()?;
    case.sql("DROP TABLE t")?;
    let undo = case.undo_command(site)?;
    site.source.kill9(TidbPart::Tidb);
    site.source.start(TidbPart::Tidb)?;
    case.client.at(early).sql("SELECT * FROM shop.t")?;
    let is_stale = case.client.at(wanted).sql("SELECT price FROM shop.t")?.trim() != "1.49";
    eprintln!("this TiDB takes a stale schema: {is_stale}");
    let text = if is_stale { "with an older schema" } else { "" };

    let backup = format!("reparo backup -live {} -db shop", case.client.url());
    case.run(&format!("{backup} -stop {wanted} -out stale"), i32::from(is_stale), text)?;
    case.run(&format!("{undo} -with-ddl"), 0, text)?;
    case.expect("SELECT price FROM t", "1.49")?;
    case.run(&format!("{backup} -out present"), 0, "")?;
    ensure!(!case.user.transcript.contains("cannot check the schema"), case.user.transcript);
    Ok(())
}
