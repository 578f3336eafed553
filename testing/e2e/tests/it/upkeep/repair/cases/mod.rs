//! What a repair of rows must do in every destination.

mod late_commit;
mod shop;

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use binlog_sql_client::DbKind;
use binlog_testkit::fixtures::testdata_dir;
use binlog_testkit::wait_until;

use self::late_commit::Stage;
use self::shop::PATIENCE;
pub(crate) use self::shop::Shop;

/// Leaves the replica different from the source.
pub(crate) fn rows(shop: &mut Shop<'_>) -> Result<()> {
    shop.sql("ALTER TABLE shop.orders ADD note VARCHAR(9); UPDATE shop.orders SET note = id")?;
    only_wrong_rows_are_written(shop)?;
    let saved = shop.saved_in("orders")?;
    rows_trade_unique_values(shop)?;
    if shop.kind() != DbKind::Sqlite {
        rows_of_a_distant_server_share_a_pause(shop)?;
    }
    only_refused_rows_stay_wrong(shop)?;
    saved_rows_come_back_and_expire(shop, &saved)
}

/// For servers. Leaves the replica equal.
pub(crate) fn faults(shop: &mut Shop<'_>) -> Result<()> {
    a_locked_row_stops_no_other_table(shop)?;
    a_missing_grant_is_named(shop)?;
    if shop.kind() != DbKind::TiDb {
        a_slow_row_gets_a_longer_pause(shop)?;
    }
    a_distant_row_in_the_way_is_repaired_too(shop)?;
    a_late_commit_brings_no_row_back(shop, 39, |shop| shop.replica.ctl("cancel", 0).map(drop))?;
    a_late_commit_brings_no_row_back(shop, 40, |shop| shop.replica.start(&[]))
}

fn only_wrong_rows_are_written(shop: &mut Shop<'_>) -> Result<()> {
    shop.sql(
        "DELETE FROM shop.orders WHERE id <= 3; UPDATE shop.orders SET total = -id WHERE id <= 8;
         INSERT INTO shop.orders VALUES (101, 1, '1%_other', 'ours'), (102, NULL, NULL, NULL);
         UPDATE shop.tags SET name = 'IT''S', size = 's', weight = 0.25 WHERE size = 'm';
         CREATE TABLE shop.audit (id INT);
         CREATE TABLE shop.child (id INT,
             FOREIGN KEY (id) REFERENCES shop.orders (id) ON DELETE CASCADE);
         INSERT INTO shop.child VALUES (4), (101)",
    )?;
    let has_triggers = shop.kind() != DbKind::TiDb;
    for event in ["INSERT", "UPDATE", "DELETE"].into_iter().filter(|_| has_triggers) {
        shop.sql(&format!(
            "CREATE TRIGGER shop.on_{event} AFTER {event} ON shop.orders FOR EACH ROW
             BEGIN INSERT INTO shop.audit VALUES (1); END"
        ))?;
    }
    shop.compare("10 rows repaired")?;
    shop.expect_equal_orders()?;
    ensure!(!has_triggers || shop.sql("SELECT COUNT(*) FROM shop.audit")? == "10");
    assert_eq!(shop.sql("SELECT id FROM shop.child ORDER BY id")?, "4 101");
    assert_eq!(shop.sql("SELECT id FROM shop.orders WHERE note IS NULL ORDER BY id")?, "1 2 3");
    let tag = "SELECT name, size, weight, HEX(data) FROM";
    assert_eq!(shop.sql(&format!("{tag} shop.tags WHERE weight < 1"))?, "it's,m,0.1,00FF");
    let saved = shop.saved_in("tags")?;
    assert_eq!(shop.sql(&format!("{tag} {saved}"))?, "IT'S,s,0.25,00FF");
    let action = if shop.kind() == DbKind::Sqlite { "deleted" } else { "updated" };
    assert_eq!(shop.sql(&format!("SELECT _binlog_action FROM {saved}"))?, action);
    Ok(())
}

/// Rows 10 and 11 form a circle, and rows 12 to 14 a chain.
fn rows_trade_unique_values(shop: &mut Shop<'_>) -> Result<()> {
    let mut damage = "UPDATE shop.orders SET code = NULL WHERE id BETWEEN 10 AND 14".to_owned();
    for (id, other) in [(10, 11), (11, 10), (13, 12), (14, 13)] {
        damage += &format!("; UPDATE shop.orders SET code = '{other}%_x' WHERE id = {id}");
    }
    shop.sql(&damage)?;
    shop.compare("5 rows repaired")?;
    let notes = shop.sql("SELECT note FROM shop.orders WHERE id BETWEEN 10 AND 14 ORDER BY id")?;
    assert_eq!(notes, "10 11 12 13 14");
    let saved = shop.saved_in("orders")?;
    assert_eq!(shop.sql(&format!("SELECT note FROM {saved} ORDER BY id"))?, notes);
    shop.expect_equal_orders()
}

fn rows_of_a_distant_server_share_a_pause(shop: &mut Shop<'_>) -> Result<()> {
    let stage = std::sync::Arc::clone(&shop.proxy.as_ref().context("no proxy")?.stage);
    (shop.source)("INSERT INTO shop.beats SELECT -id FROM shop.orders WHERE id <= 16")?;
    shop.wait_for_rows("SELECT COUNT(*) FROM shop.beats WHERE id < 0", "16")?;
    shop.sql("DELETE FROM shop.beats WHERE id < 0")?;
    let commits = || shop.replica.log().matches("rows are repaired").count();
    let before = commits();
    *stage.lock() = Stage::DelayingReads;
    shop.compare("16 rows repaired")?;
    *stage.lock() = Stage::Passing;
    ensure!(commits() - before < 15, "{}", shop.replica.log());
    Ok(())
}

fn only_refused_rows_stay_wrong(shop: &mut Shop<'_>) -> Result<()> {
    (shop.source)("UPDATE shop.orders SET total = 21 WHERE id = 20")?;
    shop.wait_for_rows("SELECT total FROM shop.orders WHERE id = 20", "21")?;
    shop.sql(
        "UPDATE shop.orders SET total = -id WHERE id IN (18, 19, 20, 22, 23);
         CREATE UNIQUE INDEX own_total ON shop.orders (total);
         UPDATE shop.tags SET weight = 7",
    )?;
    shop.sql(if shop.kind() == DbKind::Sqlite {
        "CREATE TRIGGER rounds AFTER UPDATE ON shop.tags BEGIN UPDATE shop.tags SET weight = 0; END"
    } else {
        "ALTER TABLE shop.tags MODIFY weight DOUBLE(5, 0)"
    })?;
    let contents = "SELECT * FROM shop.orders WHERE id NOT IN (18, 19, 22, 23) ORDER BY id;
        SELECT weight FROM shop.tags WHERE size = 'm'";
    let before = shop.sql(contents)?;
    shop.compare("the unique index `own_total`")?;
    shop.replica.wait_for_status(|status| status.to_string().contains("column `weight`"))?;
    assert_eq!(shop.sql(contents)?, before);
    assert_eq!(shop.sql("SELECT id FROM shop.orders WHERE total <> id")?, "20");
    let saved = shop.saved_in("orders")?;
    assert_eq!(shop.sql(&format!("SELECT id FROM {saved} ORDER BY id"))?, "18 19 22 23");
    shop.replica.wait_for_status(|status| status.to_string().contains("has repaired 4 of"))?;
    let table = if shop.kind() == DbKind::Sqlite { "" } else { "ON shop.orders" };
    shop.sql(&format!("DROP INDEX own_total {table}")).map(drop)
}

fn saved_rows_come_back_and_expire(shop: &mut Shop<'_>, saved: &str) -> Result<()> {
    let began = Instant::now();
    if shop.kind() != DbKind::Sqlite {
        shop.sql(&std::fs::read_to_string(testdata_dir().join("formats/saved-rows-1.sql"))?)?;
    }
    shop.replica.start(&["-repairs-per-day=0"])?;
    if shop.kind() != DbKind::Sqlite {
        shop.wait_for_rows("SHOW TABLES FROM tidb_binlog LIKE '%44000000000000000%'", "")?;
    }
    let page = std::fs::read_to_string(testdata_dir().join("../docs/replicate/saved-rows.md"))?;
    let block = page.split("```").find_map(|block| block.strip_prefix("sql")).context("no SQL")?;
    shop.sql(&block.trim().replace("tidb_binlog.saved1_TSO_orders", saved))?;
    let query = "SELECT total, note FROM shop.orders WHERE id IN (4, 8, 9, 101, 102) ORDER BY id";
    assert_eq!(shop.sql(query)?, "-4,4 -8,8 9,9 1,ours NULL,NULL");
    // The drainer checks at its start. The table takes rows for a second, and is kept for another.
    std::thread::sleep(Duration::from_millis(2100).saturating_sub(began.elapsed()));
    shop.replica.start(&["-repair-keep=1s"])?;
    let is_dropped = wait_until(PATIENCE, || shop.sql(&format!("SELECT 1 FROM {saved}")).is_err());
    ensure!(is_dropped, "{}", shop.replica.log());
    Ok(())
}

fn a_locked_row_stops_no_other_table(shop: &mut Shop<'_>) -> Result<()> {
    let server = shop.server.context("no server")?;
    shop.sql("UPDATE shop.orders SET total = 0 WHERE id = 30")?;
    shop.sql("BEGIN /*T! PESSIMISTIC */; SELECT 1 FROM shop.orders WHERE id = 30 FOR UPDATE")?;
    shop.replica.http("PUT", "/compare/shop.orders")?;
    shop.replica.wait_for("trying the repair again")?;
    (shop.source)("INSERT INTO shop.beats VALUES (1)")?;
    let has_arrived = || server.sql("SELECT * FROM shop.beats").is_ok_and(|rows| rows == "1\n");
    ensure!(wait_until(PATIENCE, has_arrived));
    let log = shop.replica.log();
    ensure!(log.contains("NOWAIT") || log.contains("Lock wait timeout"), "{log}");
    shop.sql("ROLLBACK")?;
    shop.replica.wait_for_repairs(binlog_types::Ts::ZERO)?;
    shop.expect_equal_orders()
}

fn a_missing_grant_is_named(shop: &mut Shop<'_>) -> Result<()> {
    shop.sql("REVOKE UPDATE ON `shop`.* FROM mender")?;
    shop.sql("UPDATE shop.orders SET total = 0 WHERE id = 31")?;
    let grant = "GRANT UPDATE ON `shop`.* TO 'mender'@'%';";
    shop.compare(grant)?;
    assert_eq!(shop.sql("SELECT total FROM shop.orders WHERE id = 31")?, "0");
    shop.sql(grant)?;
    shop.replica.http("PUT", "/compare/shop.orders")?;
    shop.replica.wait_for_repairs(binlog_types::Ts::ZERO)
}

fn a_slow_row_gets_a_longer_pause(shop: &mut Shop<'_>) -> Result<()> {
    shop.sql("UPDATE shop.orders SET total = 0 WHERE id = 32")?;
    shop.sql("CREATE TRIGGER shop.slow AFTER UPDATE ON shop.orders FOR EACH ROW DO SLEEP(1.5)")?;
    shop.compare("shop.orders: differed, 1 row")?;
    shop.sql("DROP TRIGGER shop.slow")?;
    shop.expect_equal_orders()
}

/// The extra rows in between put the row in the way into another batch.
fn a_distant_row_in_the_way_is_repaired_too(shop: &mut Shop<'_>) -> Result<()> {
    let extra: Vec<String> = (200..800).map(|id| format!("({id})")).collect();
    shop.sql(&format!(
        "DELETE FROM shop.orders WHERE id = 1; INSERT INTO shop.orders (id) VALUES {};
         INSERT INTO shop.orders VALUES (900, 0, '1%_other')",
        extra.join(", ")
    ))?;
    shop.compare("602 rows repaired")?;
    shop.expect_equal_orders()
}

/// The repair inserts a row, which the source deletes while the COMMIT is on its way.
fn a_late_commit_brings_no_row_back(
    shop: &mut Shop<'_>,
    id: u32,
    interrupt: impl Fn(&mut Shop<'_>) -> Result<()>,
) -> Result<()> {
    let stage = std::sync::Arc::clone(&shop.proxy.as_ref().context("no proxy")?.stage);
    shop.sql(&format!("UPDATE shop.orders SET id = -id WHERE id = {id}"))?;
    *stage.lock() = Stage::AwaitingCommit;
    shop.replica.http("PUT", "/compare/shop.orders")?;
    ensure!(wait_until(PATIENCE, || *stage.lock() == Stage::HoldingCommit));
    interrupt(shop)?;
    (shop.source)(&format!("DELETE FROM shop.orders WHERE id = {id}"))?;
    (shop.source)(&format!("INSERT INTO shop.beats VALUES ({id})"))?;
    ensure!(wait_until(PATIENCE, || *stage.lock() == Stage::Passing));
    shop.wait_for_rows("SELECT MAX(id) FROM shop.beats", &id.to_string())?;
    shop.wait_for_rows(&format!("SELECT id FROM shop.orders WHERE id = {id}"), "")?;
    shop.replica.start(&["-repair"])?;
    shop.replica.http("PUT", "/compare/shop.orders")?;
    shop.replica.wait_for_repairs(binlog_types::Ts::ZERO)?;
    shop.expect_equal_orders()
}
