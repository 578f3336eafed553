//! Measures reparo undoing `UPDATE products SET price = 0`, while a concurrent writer updates the
//! stock of random rows. As a baseline, a raw loader then writes the same rows under the same load,
//! with one connection and transactions of the same size.

use std::time::{Duration, Instant};

use anyhow::ensure;
use binlog_testkit::SqlServer;
use binlog_types::CommitTs;
use sqlx::{AssertSqlSafe, Connection as _, MySqlConnection};

use super::binlogs::Work;
use super::destination::Destination;
use super::net::reparo;
use super::site::Site;
use super::writer::beside_writer;
use crate::report::Report;

/// The rows of a transaction.
const BATCH: usize = 1000;

pub(crate) fn undo_beside_writer(work: Work, destination: &Destination) -> anyhow::Result<Report> {
    let Destination::Server(server) = destination else {
        anyhow::bail!("this benchmark needs a server")
    };
    tokio::runtime::Builder::new_multi_thread().enable_all().build()?.block_on(async {
        let site = Site::start().await?;
        let size = work.size();
        let (ends, phases) = site.split_phases(work).await?;
        for phase in phases {
            site.write_phase(phase).await?;
        }
        site.wait_for_watermark(ends.end).await?;
        reparo("restore", &site, server, (CommitTs::ZERO, ends.small), &[]).await?;
        let prices = || server.sql("SELECT SUM(CRC32(CONCAT(id, '/', price))) FROM sb.products");
        let right_prices = prices()?;
        let statements = raw_statements(server)?;
        let mistake = "UPDATE sb.products SET price = 0";
        let rows = size.bulk_rows;

        server.sql(mistake)?;
        let flags = ["-by-column", "-leave-conflicts", &format!("-batch={BATCH}")];
        let (usage, beside_undo) = beside_writer(
            server,
            rows,
            reparo("undo", &site, server, (ends.small, ends.end), &flags),
        )
        .await?;
        ensure!(prices()? == right_prices, "the undo has not brought all prices back");
        let stock = server.sql("SELECT SUM(stock) FROM sb.products")?;
        ensure!(
            stock.trim() == beside_undo.updates.to_string(),
            "the undo has lost updates of the writer"
        );

        let wait = async {
            tokio::time::sleep(usage.elapsed).await;
            Ok(())
        };
        let ((), alone) = beside_writer(server, rows, wait).await?;

        // Planning uses no database, so it slows the writer only because they share the cores.
        let mut plan = site.reparo_command("undo", (ends.small, ends.end))?;
        plan.args(["-by-column", "-dry-run"]);
        let (_, beside_plan) =
            beside_writer(server, rows, crate::reparo::measure(&mut plan)).await?;

        server.sql(mistake)?;
        let (raw_time, beside_raw) = beside_writer(server, rows, load(server, statements)).await?;
        ensure!(prices()? == right_prices, "the raw loader has written other prices");
        Ok(Report::new("undo", rows, size.bulk_bytes, &usage)
            .with("raw loader rows/s", rows as f64 / raw_time.as_secs_f64())
            .with("speed/raw loader", raw_time.as_secs_f64() / usage.elapsed.as_secs_f64())
            .with("writer p99 us alone", alone.p99 as f64)
            .with("writer p99/alone", beside_undo.p99 as f64 / alone.p99 as f64)
            .with("writer p99/alone beside raw loader", beside_raw.p99 as f64 / alone.p99 as f64)
            .with("writer p99/alone beside planning", beside_plan.p99 as f64 / alone.p99 as f64)
            .with_note(
                "an op is a row; cpu and peak of reparo, which also reads the binlogs in this time",
            ))
    })
}

/// Statements that write all rows as they are now.
fn raw_statements(server: &SqlServer) -> anyhow::Result<Vec<String>> {
    let rows = server.sql(
        "SELECT CONCAT_WS(',', id, price, stock, maker, weight, shelf, QUOTE(code), QUOTE(title), \
         QUOTE(color), QUOTE(note)) FROM sb.products ORDER BY id",
    )?;
    let statement =
        |rows: &[&str]| format!("REPLACE INTO sb.products VALUES ({})", rows.join("),("));
    Ok(rows.lines().collect::<Vec<_>>().chunks(BATCH).map(statement).collect())
}

async fn load(server: &SqlServer, statements: Vec<String>) -> anyhow::Result<Duration> {
    let mut connection = MySqlConnection::connect(&server.url()).await?;
    let begun = Instant::now();
    for sql in statements {
        sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut connection).await?;
    }
    Ok(begun.elapsed())
}
