//! Takes mistakes back in a real TiDB: as a script, in one transaction, and in parts.

use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context as _, ensure};
use binlog_testkit::{SqlClient, wait_until};

use crate::site::{PATIENCE, Site, expect_contents};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    Script,
    OneTransaction,
    Parts,
}

pub(crate) const WAYS: [Way; 3] = [Way::Script, Way::OneTransaction, Way::Parts];

/// Runs `statements` in one transaction. Returns the flags that select it.
pub(crate) fn mistake(site: &Site, statements: &str) -> anyhow::Result<Vec<String>> {
    let start_ts = site
        .source
        .client()
        .sql(&format!("BEGIN; {statements}; SELECT @@tidb_current_ts; COMMIT"))?;
    let start_ts: u64 = start_ts.trim().parse()?;
    // With async commit, the transaction before it may have committed at its start_ts.
    let start = start_ts + 1;
    let stop = site.source.now()?;
    Ok(vec![format!("-txn={start_ts}"), format!("-start={start}"), format!("-stop={stop}")])
}

/// Returns the last line of the report.
pub(crate) fn undo(
    site: &Site,
    client: SqlClient,
    way: Way,
    mistake: &[String],
    flags: &[&str],
) -> anyhow::Result<String> {
    let into = format!("-into={}", client.url());
    let way_flags = [into.as_str(), "-batch=150"].into_iter().take(way as usize);
    let flags: Vec<&str> =
        mistake.iter().map(String::as_str).chain(way_flags).chain(flags.iter().copied()).collect();
    let output = site.reparo_output("undo", &flags)?;
    let report = String::from_utf8(output.stderr)?;
    ensure!(report.ends_with(" are left\n"), "{flags:?}: {report}");
    client.run_script(&String::from_utf8(output.stdout)?).with_context(|| format!("{flags:?}"))?;
    Ok(report.lines().last().unwrap_or_default().to_owned())
}

/// Creates the database `shop`, and in it the table `n` with the ids from 1 to `count`.
fn numbers(client: SqlClient, count: u32) -> anyhow::Result<()> {
    let rows: Vec<String> = (1..=count).map(|id| format!("({id})")).collect();
    client
        .sql(&format!(
            "CREATE DATABASE shop; CREATE TABLE shop.n (id INT PRIMARY KEY); INSERT INTO shop.n \
             VALUES {}",
            rows.join(",")
        ))
        .map(drop)
}

/// Orders change the stock without a pause. All prices must come back at the first attempt, and no
/// order may be lost.
pub(crate) fn under_writes(site: &mut Site) -> anyhow::Result<()> {
    let client = site.source.client();
    numbers(client, 500)?;
    client.sql(
        "CREATE TABLE shop.products (id INT PRIMARY KEY, price INT, sold INT, at TIMESTAMP(6) \
         DEFAULT NOW(6) ON UPDATE NOW(6)); INSERT INTO shop.products (id, price, sold) SELECT id, \
         id, 0 FROM shop.n",
    )?;
    let has_ended = AtomicBool::new(false);
    let sell = || {
        let mut sold = 0;
        while !has_ended.load(Ordering::Relaxed) {
            let orders = (sold..sold + 5).map(|order| {
                format!(
                    "UPDATE shop.products SET sold = sold + 1 WHERE id = {};",
                    order * 7 % 250 + 1
                )
            });
            client.sql(&orders.collect::<String>())?;
            sold += 5;
        }
        anyhow::Ok(sold)
    };
    let wrong_prices = || client.sql("SELECT COUNT(*) FROM shop.products WHERE price <> id");
    let total_sold = || client.sql("SELECT SUM(sold) FROM shop.products");
    // TiDB starts a statement again whenever one of its rows has changed, 256 times at most. So
    // lock them singly.
    let locks: String = (1..=250)
        .map(|id| format!("UPDATE shop.products SET price = 0 WHERE id = {id};"))
        .collect();
    let lose_prices = || mistake(site, &format!("{locks} UPDATE shop.products SET price = 0"));
    let undo_in = |way: Way| {
        let prices = lose_prices()?;
        let outcome = undo(site, client, way, &prices, &["-by-column"])?;
        ensure!(outcome.starts_with("500 rows") && wrong_prices()? == "0\n", "{way:?}: {outcome}");

        // An undo of whole rows leaves those that were sold. The same undo by column then does the
        // rest.
        let prices = lose_prices()?;
        // The seller has met the locks of the mistake, and may still be backing off.
        let sold_before = total_sold()?;
        let has_sold = || total_sold().is_ok_and(|sold| sold != sold_before);
        ensure!(wait_until(PATIENCE, has_sold), "the seller has stopped");
        undo(site, client, way, &prices, &["-leave-conflicts"])?;
        let left: u32 = wrong_prices()?.trim().parse()?;
        ensure!((1..=250).contains(&left), "{way:?} has left {left} rows");
        let outcome = undo(site, client, way, &prices, &["-leave-conflicts", "-by-column"])?;
        ensure!(
            way == Way::Script || outcome == format!("{left} rows came back, 0 are left"),
            "{way:?}: {outcome}"
        );
        ensure!(wrong_prices()? == "0\n", "{way:?}: {outcome}");
        Ok(())
    };
    let (undone, sold) = std::thread::scope(|threads| {
        let seller = threads.spawn(sell);
        let undone = WAYS.into_iter().try_for_each(undo_in);
        has_ended.store(true, Ordering::Relaxed);
        (undone, seller.join())
    });
    let sold = sold.ok().context("the seller panicked")??;
    let found = total_sold()?;
    ensure!(found.trim() == sold.to_string(), "{found} of {sold} orders are left: {undone:?}");
    undone
}

/// TiDB keeps the output of EXPLAIN for each statement that it has run.
pub(crate) fn scans_no_table(site: &mut Site) -> anyhow::Result<()> {
    let client = site.source.client();
    numbers(client, 20_000)?;
    let keys = [
        ("by_number", ", PRIMARY KEY (id), UNIQUE (code)"),
        ("by_text", ", PRIMARY KEY (code)"),
        ("by_pair", ", PRIMARY KEY (id, code)"),
        ("by_unique", ", UNIQUE (code)"),
        ("keyless", ""),
    ];
    for (name, key) in keys {
        client.sql(&format!(
            "CREATE TABLE shop.{name} (id INT, code VARCHAR(20) NOT NULL, v INT{key}); INSERT INTO \
             shop.{name} SELECT id, CONCAT('c', id), id FROM shop.n; ANALYZE TABLE shop.{name}"
        ))?;
    }
    let scans = |tables: &str| {
        client.sql(&format!(
            "SELECT exec_count, LEFT(query_sample_text, 200) FROM \
             information_schema.statements_summary_history WHERE table_names LIKE \
             '%shop.{tables}%' AND plan LIKE '%FullScan%'"
        ))
    };
    let before = client.dump(&["shop"])?;
    // 311 rows are five full statements, and one for a single row.
    let statements = keys.map(|(name, _)| {
        format!(
            "UPDATE shop.{name} SET v = 0 WHERE id <= 311; UPDATE shop.{name} SET id = -id, code = \
             id WHERE id > 20000 - 311"
        )
    });
    for way in WAYS {
        let changes = mistake(site, &statements.join(";"))?;
        client.sql(
            "SET GLOBAL tidb_enable_stmt_summary = 0; SET GLOBAL tidb_enable_stmt_summary = 1",
        )?;
        site.reparo(
            "check",
            &[&changes[1], &changes[2], "-table=shop.by_*", &format!("-into={}", client.url())],
        )?;
        undo(site, client, way, &changes, &[])?;
        let keyed = scans("by_")?;
        let keyless = scans("keyless")?;
        ensure!(keyed.is_empty(), "{way:?} scans a table with a key:\n{keyed}");
        let count: u32 =
            keyless.lines().filter_map(|line| line.split('\t').next()?.parse::<u32>().ok()).sum();
        ensure!(
            (1..=2).contains(&count),
            "{way:?} scans the keyless table {count} times:\n{keyless}"
        );
        expect_contents(&client, &before)?;
    }
    Ok(())
}

/// A generated column over a TIMESTAMP depends on the zone of the session that writes the row.
pub(crate) fn server_zone(site: &mut Site) -> anyhow::Result<()> {
    let client = site.source.client();
    client.sql(
        "SET GLOBAL time_zone = '+08:00'; SET time_zone = '+08:00'; CREATE DATABASE shop; CREATE \
         TABLE shop.visits (id INT PRIMARY KEY, at TIMESTAMP NULL, day DATE AS (DATE(at)) STORED); \
         INSERT INTO shop.visits (id, at) VALUES (1, '2026-03-02 01:00:00')",
    )?;
    let before = client.dump(&["shop"])?;
    let result = WAYS.into_iter().try_for_each(|way| {
        let outcome = undo(site, client, way, &mistake(site, "DELETE FROM shop.visits")?, &[])?;
        expect_contents(&client, &before).with_context(|| format!("{way:?}: {outcome}"))
    });
    client.sql("SET GLOBAL time_zone = 'SYSTEM'")?;
    result
}

/// An undo of only the parent table is incomplete if the mistake has cascaded.
pub(crate) fn left_out_children(site: &mut Site) -> anyhow::Result<()> {
    let client = site.source.client();
    numbers(client, 2)?;
    client.sql(
        "CREATE TABLE shop.child (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES shop.n (id) ON \
         DELETE CASCADE); INSERT INTO shop.child VALUES (1), (2)",
    )?;
    let mut flags = mistake(site, "DELETE FROM shop.n")?;
    flags.extend(["-table=shop.n".to_owned(), format!("-into={}", client.url())]);
    let output = site.reparo_output("undo", &flags)?;
    let report = String::from_utf8(output.stderr)?;
    ensure!(output.status.code() == Some(1) && report.contains("shop.child"), "{report}");
    Ok(())
}
