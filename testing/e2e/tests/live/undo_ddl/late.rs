//! A transaction that began before the DDL commits after TiDB has hidden the data.

use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Result, ensure};
use binlog_testkit::{TidbVersion, wait_until};

use super::shop::{PATIENCE, Shop, finish};
use crate::site::{Mode, Site, reparo};

pub(super) const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, c INT DEFAULT 7, d INT)";
pub(super) const PARTITIONS: &str = "PARTITION BY RANGE (id) (PARTITION p VALUES LESS THAN (10), \
    PARTITION q VALUES LESS THAN (20))";
pub(super) const RESET: &str = "DELETE FROM t; INSERT t (id, c) VALUES (1, 10), (2, 20)";
pub(super) const ROWS: &str = "SELECT id, c FROM t ORDER BY id";

/// Runs `ddl` while a transaction is open. A newer one inserts the row 4 before that one commits.
pub(super) fn accident(site: &Site, shop: Shop<'_>, ddl: &str) -> Result<String> {
    let client = site.source.client();
    let late = std::thread::spawn(move || {
        client.sql(
            "USE shop; BEGIN; UPDATE t SET c = 11 WHERE id = 1; INSERT t VALUES (3, 30, 0); DELETE \
             FROM t WHERE id = 2; DO SLEEP(4); COMMIT",
        )
    });
    wait_until(PATIENCE, || shop.sql("SHOW PROCESSLIST").is_ok_and(|all| all.contains("SLEEP(")));
    let newer = accepts_newer_row(site, ddl).then(|| {
        std::thread::spawn(move || client.sql("DO SLEEP(2.5); INSERT shop.t (id) VALUES (4)"))
    });
    let commit_ts = shop.accident(ddl)?;
    for writer in newer.into_iter().chain([late]) {
        writer.join().expect("the transaction does not panic")?;
    }
    Ok(commit_ts)
}

fn accepts_newer_row(site: &Site, ddl: &str) -> bool {
    ddl != "DROP TABLE t" && !(ddl.contains("DROP PARTITION") && has_preparing_step(site))
}

/// The result of [`ROWS`] after the undo of an [`accident`].
pub(super) fn rows_after_undo(site: &Site, ddl: &str) -> &'static str {
    if accepts_newer_row(site, ddl) { "1 11,3 30,4 7" } else { "1 11,3 30" }
}

/// In TiDB 8.5, the first step of a TRUNCATE PARTITION leaves the old partition in use, and that of
/// a DROP PARTITION refuses its rows: see `onTruncateTablePartition` and `onDropTablePartition` in
/// <https://github.com/pingcap/tidb/blob/v8.5.3/pkg/ddl/partition.go>.
fn has_preparing_step(site: &Site) -> bool {
    site.programs.version >= TidbVersion(8, 5)
}

pub(super) fn into_a_table(site: &mut Site) -> Result<()> {
    let shop = Shop::open(site, TABLE)?;
    for (ddl, count, rows) in [
        ("ALTER TABLE t DROP c", 2, "1 11,3 30,4 7"),
        // The first undo has added `c`, so TiDB now stores its default in the row 4.
        ("ALTER TABLE t DROP c, DROP d", 3, "1 11,3 30,4 7"),
        ("TRUNCATE t", 2, "1 11,3 30,4 7"),
        ("DROP TABLE t", 2, "1 11,3 30"),
    ] {
        shop.sql(RESET)?;
        let end = format!("\n{count} rows came back, 0 are left");
        let report = shop.undo(&accident(site, shop, ddl)?, &end)?;
        ensure!(!report.contains("ASSUMED"), "{report}");
        shop.expect(ROWS, rows)?;
    }
    Ok(())
}

pub(super) fn into_a_partition(site: &mut Site) -> Result<()> {
    let shop = Shop::open(site, &format!("{TABLE} {PARTITIONS}"))?;
    let truncated = if has_preparing_step(site) { 3 } else { 2 };
    for (ddl, count) in
        [("ALTER TABLE t TRUNCATE PARTITION p", truncated), ("ALTER TABLE t DROP PARTITION p", 2)]
    {
        shop.sql(RESET)?;
        shop.undo(&accident(site, shop, ddl)?, &format!("\n{count} rows came back, 0 are left"))?;
        shop.expect(ROWS, rows_after_undo(site, ddl))?;
    }
    Ok(())
}

/// Makes a backup, causes an accident, and undoes it without TiKV's old versions.
fn undo_from_backup(
    site: &Site,
    shop: Shop<'_>,
    accident: impl FnOnce() -> Result<String>,
    end: &str,
) -> Result<String> {
    let directory = tempfile::tempdir()?;
    let backup = directory.path().join("backup").display().to_string();
    reparo(&["backup", "-live", &site.source.client().url(), "-out", &backup])?;
    let ddl = accident()?;
    shop.0.without_old_versions(|| {
        finish(shop.start_undo("pd", &ddl, &["-full-backup", &backup])?, end)
    })
}

pub(super) fn with_a_backup(site: &mut Site) -> Result<()> {
    const COMPLETE: &str = "\n2 rows came back, 0 are left";
    let shop = Shop::open(site, &format!("{TABLE} {PARTITIONS}"))?;
    let undo = |ddl: &str, end: &str| {
        shop.sql(RESET)?;
        undo_from_backup(site, shop, || accident(site, shop, ddl), end)
    };
    let report = undo("ALTER TABLE t DROP c, DROP d", " 0 are left")?;
    if site.mode == Mode::Capture {
        ensure!(report.contains("ASSUMED: no transaction"), "{report}");
        shop.expect("SELECT id, c FROM t WHERE id > 1 ORDER BY id", "3 30,4 7")?;
        let report = undo("TRUNCATE t", "a part of the DDL is not undone")?;
        ensure!(report.contains("NOT UNDONE: shop.t: the transaction at"), "{report}");
        return Ok(());
    }
    shop.expect("SELECT id, c FROM t WHERE id < 4 ORDER BY id", "1 11,3 30")?;
    undo("TRUNCATE t", COMPLETE)?;
    shop.expect(ROWS, "1 11,3 30,4 7")?;
    undo("ALTER TABLE t TRUNCATE PARTITION p", " 0 rows came back, 4 are left")?;
    shop.expect(ROWS, "4 7")
}

/// Runs DROP COLUMN under overlapping transactions, which hold each of its steps for a while.
/// Meanwhile the row 1 is updated, and other jobs make schema versions.
fn drop_among_other_ddls(site: &Site, shop: Shop<'_>) -> Result<String> {
    let client = site.source.client();
    let has_ended = AtomicBool::new(false);
    let repeat = |statement: fn(u32) -> String| {
        let mut rounds = (0..).take_while(|_| !has_ended.load(Ordering::Relaxed));
        rounds.try_for_each(|round| client.sql(&statement(round)).map(drop))
    };
    let statements: [fn(u32) -> String; 4] = [
        |_| "BEGIN; SELECT id FROM shop.t; DO SLEEP(2); COMMIT".to_owned(),
        |_| "BEGIN; SELECT id FROM shop.t; DO SLEEP(3); COMMIT".to_owned(),
        |round| format!("UPDATE shop.t SET d = {round} WHERE id = 1; DO SLEEP(0.1)"),
        |round| format!("ALTER TABLE shop.other COMMENT '{round}'; DO SLEEP(0.2)"),
    ];
    std::thread::scope(|scope| {
        let writers = statements.map(|statement| scope.spawn(move || repeat(statement)));
        let ddl = shop.accident("DO SLEEP(1); ALTER TABLE t DROP c");
        has_ended.store(true, Ordering::Relaxed);
        for writer in writers {
            writer.join().expect("the writer does not panic")?;
        }
        ddl
    })
}

pub(super) fn among_other_ddls(site: &mut Site) -> Result<()> {
    let shop = Shop::open(site, &format!("{TABLE}; {RESET}; CREATE TABLE other (id INT)"))?;
    shop.undo(&drop_among_other_ddls(site, shop)?, "\n2 rows came back, 0 are left")?;
    shop.expect(ROWS, "1 10,2 20")?;
    let (end, rows) = match site.mode {
        Mode::Binlogs => ("\n2 rows came back, 0 are left", "1 10,2 20"),
        Mode::Capture => (" 1 rows came back, 2 are left", "1 7,2 20"),
    };
    undo_from_backup(site, shop, || drop_among_other_ddls(site, shop), end)?;
    shop.expect(ROWS, rows)
}
