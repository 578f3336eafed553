//! Follows docs/reference/finding.md: `reparo activity` finds a mistake and its author, and its
//! last line brings the data back.

use anyhow::{Context as _, ensure};
use binlog_e2e::Manual;
use binlog_testkit::SqlClient;

use crate::site::Site;

const PAGE: &str = "finding";
const PRODUCTS: &str = "-table=shop.products";

fn create_products(client: SqlClient) -> anyhow::Result<()> {
    let rows: Vec<String> = (1..=330).map(|id| format!("({id}, {id})")).collect();
    client.sql(&format!(
        "CREATE DATABASE shop; CREATE TABLE shop.products (id INT PRIMARY KEY, price INT, currency \
         CHAR(4) DEFAULT 'EUR', stock INT DEFAULT 9, at TIMESTAMP DEFAULT NOW() ON UPDATE NOW()); \
         INSERT INTO shop.products (id, price) VALUES {}",
        rows.join(",")
    ))?;
    Ok(())
}

/// 300 sales and 30 new prices. After the first 30 of them, each comes with a wrong update.
fn bad_release() -> String {
    let update = |set: &str, id: u32| format!("UPDATE shop.products SET {set} WHERE id = {id};");
    let mut sql = String::new();
    for step in 0..330 {
        sql += &match step % 11 {
            0 => update("price = price + 1", 301 + step / 11),
            _ => update("stock = stock - 1", 330 - step),
        };
        if step >= 30 {
            sql += &update("price = price * 100, currency = 'CENT'", step - 29);
        }
    }
    sql
}

/// Runs `sql` while the slow log takes the statements of at least `millis`.
fn with_threshold(client: SqlClient, millis: u32, sql: &str) -> anyhow::Result<()> {
    client.sql(&format!("SET GLOBAL tidb_slow_log_threshold = {millis}"))?;
    let result = client.sql(sql);
    client.sql("SET GLOBAL tidb_slow_log_threshold = 300")?;
    result.map(drop)
}

/// Runs `activity` up to the present, for which it waits.
fn activity(site: &Site, flags: &[&str]) -> anyhow::Result<String> {
    let stop = format!("-stop={}", site.source.now()?);
    site.reparo("activity", &[flags, &[PRODUCTS, &stop]].concat())
}

fn lines_with<'a>(report: &'a str, start: &str) -> Vec<&'a str> {
    report.lines().map(str::trim).filter(|line| line.starts_with(start)).collect()
}

/// Pastes the last line of `report`, which must be its only command, into a shell.
fn paste(report: &str, expected: &str) -> anyhow::Result<()> {
    let command = report.lines().last().context("no report")?.trim();
    ensure!(lines_with(report, "reparo ") == [command], "{report}");
    let output = Manual::read()?.paste(command)?;
    ensure!(output.contains(expected), "{output}");
    Ok(())
}

/// Runs the printed queries in another time zone. Returns the answer to each.
fn ask(client: SqlClient, report: &str) -> anyhow::Result<[String; 2]> {
    let [slow_log, summary] = lines_with(report, "SELECT ")[..] else { anyhow::bail!("{report}") };
    let run = |query| client.sql(&format!("SET time_zone = '+08:00'; {query}"));
    Ok([run(slow_log)?, run(summary)?])
}

fn follow_page(site: &Site, start: &str) -> anyhow::Result<()> {
    let mut manual = Manual::read()?;
    manual.replace("10.0.0.1:2379", site.source.pd_address());
    manual.replace("10.0.0.1:4000", format!("127.0.0.1:{}", site.source.client().port()));
    manual.replace("-start '2026-11-22 12:00 UTC'", start);
    manual.run(PAGE, "reparo activity", "NEW shop.products  currency,price: 300 rows")?;
    let changes = manual.run(PAGE, "reparo look", "")?;
    ensure!(changes.matches("UPDATE  shop.products").count() == 300, "{changes}");
    manual.run(PAGE, "reparo diff", "300 rows differ")?;
    manual.run(PAGE, "reparo undo", "300 rows")?;
    manual.run(PAGE, "-live", "price = price * 100, currency = 'CENT'")?;
    manual.expect_done(&[PAGE])
}

pub(crate) fn wrong_updates_among_good_ones(site: &mut Site) -> anyhow::Result<()> {
    let client = site.source.client();
    create_products(client)?;
    let start = format!("-start={}", site.source.now()?);
    let live = format!("-live={}", client.url());
    with_threshold(client, 0, &bad_release())?;

    let report = activity(site, &[&start])?;
    ensure!(lines_with(&report, "NEW ").len() == 1 && !report.contains("root@"), "{report}");
    let [slow_log, summary] = ask(client, &report)?;
    ensure!(slow_log.contains("'CENT'") && !slow_log.contains("stock"), "{slow_log}");
    ensure!(summary.contains("`currency` = ?"), "{summary}");
    follow_page(site, &start)?;

    let masked = activity(site, &[&start, &live, "-mask=shop.products.currency"])?;
    ensure!(masked.contains("currency = ******") && !masked.contains("CENT"), "{masked}");

    let report = activity(site, &[&start, &live])?;
    ensure!(!lines_with(&report, "root@127.0.0.1 ").is_empty(), "{report}");
    paste(&report, "300 rows came back, 0 are left")?;
    let state = client.sql(
        "SELECT SUM(price = id + (id > 300) AND currency = 'EUR'), SUM(9 - stock) FROM \
         shop.products",
    )?;
    ensure!(state == "330\t300\n", "right prices and sales: {state}");

    let report = activity(site, &[&start, &live])?;
    ensure!(report.contains("300 rows in 300 transactions (undone)"), "{report}");
    ensure!(report.contains("No open accident") && !report.contains("UPDATE of"), "{report}");
    Ok(())
}

/// The DELETE is not in the slow log, but somebody's slow read of its snapshot is.
pub(crate) fn cascade_of_an_unknown_author(site: &mut Site) -> anyhow::Result<()> {
    let client = site.source.client();
    create_products(client)?;
    client.sql(
        "CREATE TABLE shop.offers (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES shop.products \
         (id) ON DELETE CASCADE); INSERT INTO shop.offers SELECT id FROM shop.products",
    )?;
    let start = format!("-start={}", site.source.now()?);
    let live = format!("-live={}", client.url());
    let delete_and_read = "BEGIN; DELETE FROM shop.products WHERE id <= 100; \
        SET @ts = CAST(@@tidb_current_ts AS CHAR); COMMIT; SET GLOBAL tidb_slow_log_threshold = 0; \
        SET tidb_snapshot = @ts; SELECT SUM(price) FROM shop.products";
    with_threshold(client, 600_000, delete_and_read)?;

    let report = activity(site, &[&start, &live])?;
    ensure!(report.contains("not known: the slow log has no entry"), "{report}");
    let [_, summary] = ask(client, &report)?;
    ensure!(summary.contains("delete from `shop` . `products`"), "{summary}");
    paste(&report, "200 rows came back, 0 are left")?;
    let offers = client.sql("SELECT COUNT(*) FROM shop.offers JOIN shop.products USING (id)")?;
    ensure!(offers == "330\n", "{offers}");
    Ok(())
}
