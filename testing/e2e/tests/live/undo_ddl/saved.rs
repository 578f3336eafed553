//! The undo from a pump's saved copy. The tables are older than the pump.

use std::time::Duration;

use anyhow::{Result, ensure};
use binlog_e2e::{Shell, printed_command};
use binlog_testkit::{Client, TidbVersion};

use super::kinds::MANY_TYPES;
use super::late;
use super::shop::{PATIENCE, Shop, finish};
use crate::every_type::types::types_of;
use crate::saving_site::config;
use crate::site::{Mode, Site, expect_contents};

type Test = fn(&mut Site) -> Result<()>;

pub(crate) const TESTS: [(&str, Test); 6] = [
    ("saved_copies_before_a_gap", before_a_gap),
    ("saved_copies_of_a_paused_pump", without_a_running_pump),
    ("saved_copies_of_each_kind", each_kind),
    ("saved_copies_have_late_commits", late_commits),
    ("saved_copies_under_faults", faults),
    ("saved_copies_in_little_room", little_room),
];

const ROOM: &str = "save-dropped = '1GiB'";
const DEFINITIONS: &str = r"CREATE PLACEMENT POLICY near FOLLOWERS = 1; CREATE DATABASE old;
    CREATE SEQUENCE s START WITH 5 INCREMENT BY 2 NOCACHE COMMENT 'it''s';
    CREATE TABLE old.moved (id INT AUTO_INCREMENT PRIMARY KEY NONCLUSTERED, at DATETIME(3)
        DEFAULT NOW(3), u CHAR(36) DEFAULT (UUID()), KEY e ((LOWER(u))), KEY p (u(3)) INVISIBLE)
        SHARD_ROW_ID_BITS = 2 AUTO_ID_CACHE = 50 COMMENT 'a\nb'
        TTL = at + INTERVAL '9-1' YEAR_MONTH;
    INSERT old.moved () VALUES (), (), (); DELETE FROM old.moved WHERE id = 3;
    CREATE TABLE old.r (id BIGINT AUTO_RANDOM(4) PRIMARY KEY, n INT DEFAULT NEXTVAL(shop.s));
    RENAME TABLE old.moved TO moved; RENAME TABLE old.r TO r; INSERT r () VALUES ();
    ALTER TABLE r ADD later TIMESTAMP DEFAULT '2020-01-02 03:04:05';
    CREATE TABLE c (p BIGINT, w TEXT CHARSET gbk, FOREIGN KEY (p) REFERENCES r (id) ON DELETE SET
        NULL) PLACEMENT POLICY = near; INSERT c SELECT id, '汉字' FROM r;
    CREATE TABLE l (k CHAR(2)) PARTITION BY LIST COLUMNS (k) (PARTITION a VALUES IN ('a', NULL)
        COMMENT 'x');
    SET NAMES utf8mb4 COLLATE utf8mb4_bin; CREATE DEFINER = rescue VIEW v AS SELECT n FROM r";

/// Waits until the pump's copy number `count` has this state.
fn expect_copy(site: &Site, count: usize, state: &str) -> Result<()> {
    site.wait_for_copies(|list| {
        list.lines().nth(count - 1).is_some_and(|copy| copy.contains(state))
    })
}

fn wait_until_saved(site: &Site, count: usize) -> Result<()> {
    site.wait_for_copies(|list| list.lines().count() == count && list.ends_with(" rows\n"))
}

fn undo(site: &Site, ddl: &str, flags: &[&str], end: &str, part: &str) -> Result<()> {
    let shop = Shop(site);
    let report = shop.0.without_old_versions(|| finish(shop.start_undo("pd", ddl, flags)?, end))?;
    ensure!(report.contains(part) && !report.contains("ASSUMED: no transaction"), report);
    Ok(())
}

fn undo_from_copy(site: &Site, ddl: &str, count: usize) -> Result<()> {
    wait_until_saved(site, count)?;
    undo(site, ddl, &[], " 0 are left", "stays until")
}

/// Without the counters, which rise.
fn definitions(shop: Shop<'_>) -> Result<String> {
    let tables = shop.sql("SHOW TABLES")?;
    let shown = shop.sql(&String::from_iter(
        tables.split(',').map(|name| format!("SHOW CREATE TABLE {name};")),
    ))?;
    let is_counter =
        |word: &str| word.starts_with("AUTO_INCREMENT=") || word.starts_with("AUTO_RANDOM_BASE=");
    Ok(Vec::from_iter(shown.split(' ').filter(|word| !is_counter(word))).join(" "))
}

fn table_of_all_types(version: TidbVersion) -> String {
    let types = types_of(version);
    let columns = types.iter().enumerate().map(|(at, (ty, _))| format!("c{at} {ty}"));
    let row = |row: usize| {
        let values = types.iter().map(|(_, values)| *values.get(row).unwrap_or(&"NULL"));
        format!("INSERT types VALUES ({});", Vec::from_iter(values).join(", "))
    };
    let rows = String::from_iter((0..4).map(row));
    let columns = Vec::from_iter(columns).join(", ");
    format!("CREATE TABLE types ({columns}); {rows} SET tidb_row_format_version = 1; {rows}")
}

fn each_kind(site: &mut Site) -> Result<()> {
    Shop::open(
        site,
        &format!("{MANY_TYPES}; {DEFINITIONS}; {}", table_of_all_types(site.programs.version)),
    )?;
    site.begin_saving(ROOM)?;
    let shop = Shop(site);
    let before = definitions(shop)?;
    let contents = site.source.client().dump_all()?;
    for (count, accident) in (1..).zip([
        "ALTER TABLE t DROP COLUMN f, DROP COLUMN e, DROP COLUMN j, DROP COLUMN g",
        "ALTER TABLE t DROP PARTITION a, c",
        "DROP DATABASE shop",
    ]) {
        undo_from_copy(site, &shop.accident(accident)?, count)?;
        let after = definitions(shop)?;
        ensure!(after == before, "after {accident}:\n{after}\nbefore:\n{before}");
        expect_contents(&site.source.client(), &contents)?;
    }
    shop.expect("INSERT moved () VALUES (); SELECT LAST_INSERT_ID() > 3", "1")?;

    // Without its copy, a table returns from the binlogs since the last undo has created it.
    let ddl = shop.accident("DROP TABLE t")?;
    wait_until_saved(site, 4)?;
    let port = site.pumps[0].port();
    Shell::new()?.run(&format!("curl -fsS -X DELETE http://127.0.0.1:{port}/saved/{ddl}"), 0)?;
    expect_copy(site, 4, "shop.t was removed by an operator")?;
    undo(site, &ddl, &[], "3 rows came back, 0 are left", "rebuilt from the binlogs")?;
    ensure!(definitions(shop)? == before, "{}\nbefore:\n{before}", definitions(shop)?);
    Ok(())
}

fn late_commits(site: &mut Site) -> Result<()> {
    Shop::open(site, &format!("{} {}", late::TABLE, late::PARTITIONS))?;
    site.begin_saving(ROOM)?;
    let shop = Shop(site);
    for (count, ddl) in (1..).zip([
        "ALTER TABLE t DROP c",
        "ALTER TABLE t DROP c, DROP d",
        "ALTER TABLE t TRUNCATE PARTITION p",
        "ALTER TABLE t DROP PARTITION p",
        "TRUNCATE t",
    ]) {
        shop.sql(late::RESET)?;
        undo_from_copy(site, &late::accident(site, shop, ddl)?, count)?;
        shop.expect(late::ROWS, late::rows_after_undo(site, ddl))?;
    }
    shop.sql(late::RESET)?;
    let ddl = late::accident(site, shop, "DROP TABLE t")?;
    wait_until_saved(site, 6)?;
    site.pass_a_weekend()?;
    let shop = Shop(site);
    shop.undo(&ddl, "2 rows came back, 0 are left")?;
    shop.expect(late::ROWS, "1 11,3 30")
}

/// Each row has a kilobyte that does not compress.
fn fill(table: &str, rows: usize) -> String {
    format!(
        "CREATE TABLE IF NOT EXISTS {table} (id INT PRIMARY KEY, v BLOB); INSERT {table} WITH \
         RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {rows}) SELECT i, \
         RANDOM_BYTES(1000 + i % 2) FROM n;"
    )
}

fn expect_warning(site: &Site, text: &str) -> Result<()> {
    let report = Vec::from_iter(site.binlogctl("doctor")?.split_whitespace()).join(" ");
    ensure!(report.contains(text), report);
    let metrics = site.pumps[0].get("metrics")?;
    ensure!(metrics.contains("\nbinlog_pump_unsaved_timestamp_seconds 1"), "no alert would fire");
    Ok(())
}

fn faults(site: &mut Site) -> Result<()> {
    Shop::open(site, &["a", "b", "c"].map(|table| fill(table, 200)).concat())?;
    let slowly = format!("{ROOM}\nsave-dropped-rate = '1KB'");
    site.begin_saving(&slowly)?;
    let checksum = "SELECT COUNT(*), SUM(CRC32(v) * id) FROM a";
    let before = Shop(site).sql(checksum)?;

    let ddl = Shop(site).accident("DROP TABLE a")?;
    expect_copy(site, 1, "KiB")?;
    undo(site, &ddl, &[], "Nothing was changed", "is not complete yet")?;
    site.pumps[0].restart_with(&config(site.mode, ROOM))?;
    undo_from_copy(site, &ddl, 1)?;
    Shop(site).expect(checksum, &before)?;

    let briefly = format!("{slowly}\nsave-dropped-gc-ttl = '30s'");
    site.pumps[0].restart_with(&config(site.mode, &briefly))?;
    let ddl = Shop(site).accident("DROP TABLE b")?;
    expect_copy(site, 2, "KiB")?;
    site.pumps[0].process.kill9();
    std::thread::sleep(Duration::from_secs(32));
    ensure!(!site.saver_holds_gc()?, "a dead pump still holds GC");
    site.pumps[0].restart()?;
    expect_copy(site, 2, "the pump was down")?;
    undo(site, &ddl, &[], "Nothing was changed", "was given up")?;
    expect_warning(site, "Its copy of shop.b")?;

    site.pumps[0].restart_with(&config(site.mode, ROOM))?;
    let ddl = Shop(site).accident("DROP TABLE c")?;
    wait_until_saved(site, 3)?;
    ensure!(site.saver_holds_gc()?, "a running pump does not hold GC");
    from_a_stopped_pump(site, &ddl)
}

fn from_a_stopped_pump(site: &mut Site, ddl: &str) -> Result<()> {
    // The restart moves the pages from the log into a sorted file.
    site.pumps[0].restart()?;
    let old = site.begin_saving("")?.remove(0);
    let store = format!("-from={}", old.data_dir().display());
    let flip_bits = || -> Result<()> {
        for file in old.data_dir().join("dropped").read_dir()? {
            let path = file?.path();
            let mut bytes = std::fs::read(&path)?;
            if let Some(at) = bytes.len().checked_sub(150_000) {
                bytes[at] ^= 1;
                std::fs::write(&path, bytes)?;
            }
        }
        Ok(())
    };
    flip_bits()?;
    undo(site, ddl, &[&store], "Nothing was changed", "cannot be used")?;
    flip_bits()?;
    undo(site, ddl, &[&store], "200 rows came back, 0 are left", "the saved copy of shop.c")
}

fn without_a_running_pump(site: &mut Site) -> Result<()> {
    Shop::open(site, &["a", "b"].map(|table| fill(table, 9)).concat())?;
    site.begin_saving(ROOM)?;
    let before = site.source.client().dump_all()?;
    let ddls = ["DROP TABLE a", "ALTER TABLE b DROP v"].map(|ddl| Shop(site).accident(ddl));
    wait_until_saved(site, 2)?;
    let mut stopped = site.pumps.remove(0);
    stopped.process.stop(PATIENCE)?;
    // TiDB needs some pump for its binlogs.
    if site.mode == Mode::Binlogs {
        site.begin_saving("")?;
    }
    let store = format!("-from={}", stopped.data_dir().display());
    for ddl in ddls {
        undo(site, &ddl?, &[&store], "9 rows came back, 0 are left", "the saved copy of")?;
    }
    expect_contents(&site.source.client(), &before)
}

/// A capture takes no binlogs, so it gets no gap here.
fn before_a_gap(site: &mut Site) -> Result<()> {
    Shop::open(site, &fill("a", 9))?;
    site.begin_saving(ROOM)?;
    let shop = Shop(site);
    let rescue =
        format!("reparo rescue -live {} -start {}", site.source.client().url(), site.source.now()?);
    shop.sql("DROP TABLE a; DO SLEEP(1)")?;
    wait_until_saved(site, 1)?;
    let has_gap = site.mode == Mode::Binlogs;
    if has_gap {
        let host = format!("127.0.0.1:{}", site.pumps[0].port());
        let now = site.source.now()?.as_i64();
        let losing = async { Client::connect(&host).await.lose_a_prewrite(now).await };
        tokio::runtime::Runtime::new()?.block_on(losing);
    }
    let shell = Shell::new()?;
    let list = shell.run(&rescue, 0)?;
    let command = printed_command(&list, "reparo rescue", "-incident")?;
    let verdict = shop.0.without_old_versions(|| {
        shell.run(&format!("{command} -except others -yes"), has_gap.into())
    })?;
    ensure!(verdict.contains("ASSUMED: the missing binlogs") == has_gap, verdict);
    shop.expect("SELECT COUNT(*) FROM a", "9")
}

fn little_room(site: &mut Site) -> Result<()> {
    Shop::open(site, &fill("orders", 300))?;
    let selection = if site.mode == Mode::Capture { "except = ['shop.secret']" } else { "" };
    site.begin_saving(&format!("save-dropped = '1MiB'\n{selection}"))?;
    let shop = Shop(site);
    if site.mode == Mode::Capture {
        shop.sql(&format!("{} DROP TABLE secret", fill("secret", 9)))?;
    }
    shop.sql("DROP TABLE orders")?;
    let night = |rows| shop.sql(&format!("{} TRUNCATE log", fill("log", rows)));
    for (count, rows) in (2..).zip([300, 250, 260]) {
        night(rows)?;
        wait_until_saved(site, count)?;
    }
    site.binlogctl("hold -for 1h")?;
    night(270)?;
    expect_copy(site, 5, "are full")?;
    for (count, state) in (1..).zip(["orders has 300", "log has 300", "evicted", "log has 260"]) {
        expect_copy(site, count, state)?;
    }
    expect_warning(site, "was evicted")
}
