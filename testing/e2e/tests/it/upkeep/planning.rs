//! What the drainer does by itself, in which order, and what it leaves to the operator.

use anyhow::{Result, ensure};
use binlog_e2e::StandIn;
use binlog_testkit::{Mariadb, Replica, SqlServer, wait_until};
use serde_json::{Value, json};

use super::{PATIENCE, expect_all};

/// A replica of the database `shop` after its first copy. The filter leaves `crm` out.
struct Shop {
    replica: Replica,
    server: SqlServer,
    source: StandIn,
}

const FILTER: &str = "replicate-do-db = ['shop']\n";

impl Shop {
    /// Each of `tables` gets the ids from 1 to `rows`.
    fn start(tables: &[&str], rows: u32, flags: &[&str]) -> Result<Self> {
        let source = StandIn::start()?;
        source.sql("CREATE DATABASE shop; CREATE DATABASE crm")?;
        for table in tables {
            let key = if table.ends_with("keyless") { "" } else { "PRIMARY KEY" };
            source.sql(&format!(
                "USE shop; CREATE TABLE {table} (id INT {key}, v INT);
                 INSERT INTO {table} SELECT seq, 0 FROM seq_1_to_{rows}"
            ))?;
        }
        let server = Mariadb::start()?;
        let mut replica = source.replica(Some(*server))?;
        replica.syncer += FILTER;
        replica.start(&[&["-copy"], flags].concat())?;
        replica.wait_for_repairs(source.now())?;
        Ok(Shop { replica, server, source })
    }

    fn select_all(&mut self) {
        self.replica.syncer = self.replica.syncer.replace(FILTER, "");
    }

    fn count(&self, table: &str) -> Result<u32> {
        Ok(self.server.sql(&format!("SELECT COUNT(*) FROM {table}"))?.trim().parse()?)
    }

    fn wait_for_table(&self, name: &str, is_wanted: impl Fn(&Value) -> bool) -> Result<()> {
        self.replica.wait_for_status(|status| {
            let mut tables = status["Tables"].as_array().into_iter().flatten();
            tables.any(|table| table["table"] == name && is_wanted(table))
        })
    }

    /// The status shows a doubt a moment before the destination has it.
    fn wait_for_saved_doubt(&self, table: &str) -> Result<()> {
        let saved = || self.server.sql("SELECT doubts FROM tidb_binlog.checkpoint_doubts");
        let entry = format!(r#""table":"{table}""#);
        let is_saved = wait_until(PATIENCE, || saved().is_ok_and(|all| all.contains(&entry)));
        ensure!(is_saved, "{:?}", saved());
        Ok(())
    }

    fn expect_no_hold(&self) -> Result<()> {
        ensure!(wait_until(PATIENCE, || !self.source.holds_gc()), "GC is still held");
        Ok(())
    }
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn own_rows_stay_without_repair_even_if_the_table_states_are_lost() -> Result<()> {
    let mut shop = Shop::start(&["shop.archive", "crm.users", "crm.fresh"], 2, &[])?;
    shop.server.sql(
        "INSERT INTO shop.archive VALUES (9, 9); CREATE DATABASE crm;
         CREATE TABLE crm.users (id INT PRIMARY KEY, v INT); INSERT INTO crm.users VALUES (9, 9)",
    )?;
    shop.select_all();
    shop.replica.start(&[])?;
    expect_all(
        &shop.replica.ctl("compare -table shop.archive,crm.users", 3)?,
        &["had rows in the downstream before", "only with -repair", "-table crm.users`"],
    )?;

    shop.wait_for_saved_doubt("archive")?;
    shop.replica.kill9();
    std::fs::remove_file(shop.replica.file().with_file_name("data/tables.json"))?;
    shop.source.sql("ALTER TABLE shop.archive MODIFY v DECIMAL(12,2)")?;
    shop.replica.start(&[])?;
    expect_all(&shop.replica.ctl("compare", 3)?, &["shop.archive: differs", "crm.users: differs"])?;
    assert_eq!(shop.count("shop.archive")?, 3);
    assert_eq!(shop.count("crm.users")?, 1);
    assert_eq!(shop.count("crm.fresh")?, 2);

    shop.replica.start(&["-repair"])?;
    shop.replica.wait_for_repairs(shop.source.now())?;
    assert_eq!(shop.count("shop.archive")?, 2);
    assert_eq!(shop.count("crm.users")?, 2);
    shop.expect_no_hold()
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_later_skip_suspends_a_copy_and_cancel_ends_one() -> Result<()> {
    let mut shop = Shop::start(&["shop.a", "shop.b"], 500, &[])?;
    shop.replica.start(&["-copy-rate=10"])?;
    shop.replica.http("PUT", "/copy/shop.a")?;
    shop.replica.http("PUT", "/copy/shop.b")?;
    let tables = "information_schema.tables WHERE table_schema = 'shop'";
    ensure!(wait_until(PATIENCE, || shop.count(tables).unwrap() == 4), "{}", shop.replica.log());
    shop.replica.wait_for_status(|status| super::has_exception(status, "repair"))?;
    assert_eq!(shop.replica.ctl("cancel -table shop.b", 0)?, "shop.b: cancelled\n");
    assert_eq!(shop.count(tables)?, 3);
    expect_all(&shop.replica.ctl("cancel -table shop.b", 1)?, &["no copy or comparison"])?;

    shop.replica.kill9();
    shop.source.sql("DELETE FROM shop.a")?;
    shop.replica.syncer += &format!("ignore-txn-commit-ts = [{}]\n", shop.source.last_commit());
    shop.replica.start(&["-repair"])?;
    shop.wait_for_table("shop.a", |table| table["is_suspended"] == true)?;
    shop.replica.ctl("trust -table shop.a", 0)?;
    expect_all(&shop.replica.ctl("compare -table shop.a", 3)?, &["`binlogctl cancel "])?;
    assert_eq!(shop.count("shop.a")?, 500);
    assert_eq!(shop.count(tables)?, 2);

    shop.replica.ctl("copy-table -table shop.a", 0)?;
    assert_eq!(shop.count("shop.a")?, 0);
    shop.expect_no_hold()
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_repair_interrupts_comparisons_that_fill_all_slots() -> Result<()> {
    let large = ["shop.a", "shop.b", "shop.c", "shop.d"];
    let shop = Shop::start(&large, 2000, &["-compare-rate=40"])?;
    shop.replica.http("PUT", "/compare")?;
    for name in large {
        shop.wait_for_table(name, |table| table["activity"].is_string())?;
    }
    shop.source.sql("CREATE TABLE shop.log (v INT); INSERT INTO shop.log VALUES (1), (2)")?;
    ensure!(wait_until(PATIENCE, || shop.count("shop.log").is_ok_and(|rows| rows == 2)));
    shop.server.sql("DELETE FROM shop.log")?;
    shop.source.sql("DELETE FROM shop.log WHERE v = 1")?;
    shop.wait_for_table("shop.log", |table| {
        table["copied_as_of"].is_u64() && table["awaits_copy"] == false
    })?;
    assert_eq!(shop.replica.ctl("cancel", 0)?.matches(": cancelled").count(), large.len());
    shop.expect_no_hold()
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_daily_limit_counts_whole_copies_and_zero_forbids_all_repairs() -> Result<()> {
    let flags = ["-repair", "-repairs-per-day=1"];
    let mut shop = Shop::start(&["shop.keyed", "shop.keyless"], 3, &flags)?;
    let damage = "USE shop; DELETE FROM keyed WHERE id = 1; DELETE FROM keyless WHERE id = 1";
    let repaired = "shop.keyed: differed, 1 row repaired as of";
    shop.server.sql(damage)?;
    expect_all(&shop.replica.ctl("compare", 3)?, &[repaired])?;
    shop.replica.wait_for_repairs(shop.source.last_commit())?;
    assert_eq!(shop.count("shop.keyless")?, 3);

    shop.server.sql(damage)?;
    let named = [repaired, "as -repairs-per-day allows", "-table shop.keyless`"];
    expect_all(&shop.replica.ctl("compare", 3)?, &named)?;

    shop.replica.start(&["-repair", "-repairs-per-day=0"])?;
    shop.server.sql(damage)?;
    expect_all(&shop.replica.ctl("compare", 3)?, &["-repairs-per-day 0 forbids"])?;
    assert_eq!(shop.count("shop.keyed")?, 2);
    assert_eq!(shop.count("shop.keyless")?, 2);
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_new_table_is_filled_although_the_list_of_doubts_is_full() -> Result<()> {
    let mut shop = Shop::start(&["shop.t", "crm.t"], 2, &[])?;
    shop.server.sql("INSERT INTO shop.t VALUES (9, 9)")?;
    shop.replica.ctl("compare", 3)?;
    shop.wait_for_saved_doubt("t")?;
    shop.replica.kill9();
    // Dropped tables keep their entries for a month.
    let now = shop.source.now().raw();
    let dropped = json!({
        "database": "d", "table": "t", "since": now, "cause": "gap", "reason": "",
        "followed_through": now, "dropped_table": 1,
    });
    shop.server.sql(&format!(
        "UPDATE tidb_binlog.checkpoint_doubts
         SET doubts = REPLACE(doubts, '[', CONCAT('[', REPEAT('{dropped},', 5000)))"
    ))?;
    shop.select_all();
    shop.replica.start(&[])?;
    shop.replica.wait_for("in doubt: *.*")?;
    shop.wait_for_table("crm.t", |table| table["repaired_rows"] == 2)?;
    shop.replica.wait_for_status(|status| status["TablesInDoubt"][1].is_null())?;
    assert_eq!(shop.count("shop.t")?, 3);
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn an_order_follows_its_table_and_a_stop_releases_gc() -> Result<()> {
    let mut shop = Shop::start(&["shop.a", "shop.b", "shop.c", "shop.d"], 2000, &[])?;
    shop.replica.ctl("compare", 0)?;
    shop.replica.start(&["-copy-rate=10", "-compare-rate=10"])?;
    let replica = &shop.replica;
    std::thread::scope(|scope| {
        let orders = ["copy-table -table shop.a", "compare -table shop.b"]
            .map(|words| scope.spawn(move || replica.ctl(words, 1)));
        for name in ["shop.a", "shop.b"] {
            shop.wait_for_table(name, |table| table["activity"].is_string())?;
        }
        shop.source.sql("USE shop; RENAME TABLE a TO x, c TO a, b TO y, d TO b")?;
        for order in orders {
            expect_all(&order.join().unwrap()?, &["dropped or renamed meanwhile"])?;
        }
        anyhow::Ok(())
    })?;
    shop.wait_for_table("shop.y", |table| table["activity"].is_string())?;
    assert_eq!(replica.ctl("cancel -table shop.x", 0)?, "shop.x: cancelled\n");

    // The comparison needs no old snapshot to resume.
    ensure!(wait_until(PATIENCE, || shop.source.holds_gc()));
    replica.ctl("pause-drainer", 0)?;
    shop.replica.wait_for("drainer has stopped")?;
    shop.expect_no_hold()
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn an_interrupted_copy_table_says_that_the_order_stands() -> Result<()> {
    let mut shop = Shop::start(&["shop.a", "shop.b"], 2000, &[])?;
    shop.replica.start(&["-copy-rate=10"])?;
    let mut ended = shop.replica.launch_ctl("copy-table -table shop.a")?;
    let mut waiting = shop.replica.launch_ctl("copy-table -table shop.b")?;
    for name in ["shop.a", "shop.b"] {
        shop.wait_for_table(name, |table| table["activity"].is_string())?;
    }
    ended.stop(PATIENCE)?;
    ended.wait_for_output("the order stands", PATIENCE)?;
    shop.replica.ctl("pause-drainer", 0)?;
    waiting.wait_for_output("the order stands", PATIENCE)
}
