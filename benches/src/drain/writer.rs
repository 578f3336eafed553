//! A simulated application that updates the stock of random products, and measures its latency.
//!
//! The undo benchmark runs it concurrently with reparo, to show how much an undo slows down the
//! application on the same database.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use binlog_testkit::SqlServer;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use sqlx::{AssertSqlSafe, Connection as _, MySqlConnection};

use super::site::PHASE_LIMIT;
use crate::latency::Latencies;

/// The writer waits this long after each update.
const PAUSE: Duration = Duration::from_millis(2);
const PURGE_POLL: Duration = Duration::from_millis(50);

pub(super) struct Written {
    pub(super) updates: u64,
    /// In microseconds.
    pub(super) p99: u64,
}

/// Runs `work` while the writer updates the products with the ids from 1 to `rows`.
pub(super) async fn beside_writer<T>(
    server: &SqlServer,
    rows: u64,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<(T, Written)> {
    wait_for_purge(server).await?;
    let url = server.url();
    let has_ended = Arc::new(AtomicBool::new(false));
    let must_stop = Arc::clone(&has_ended);
    // With the caller's runtime, the writer's answers would wait behind the tasks of the pump.
    let writer = tokio::task::spawn_blocking(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(write(&url, rows, &must_stop))
    });
    let result = work.await;
    has_ended.store(true, Ordering::Relaxed);
    Ok((result?, writer.await??))
}

/// Waits until InnoDB has deleted the old versions of rows. Otherwise, each measurement would pay
/// for the updates before it.
async fn wait_for_purge(server: &SqlServer) -> anyhow::Result<()> {
    let begun = Instant::now();
    loop {
        let status = server.sql("SHOW GLOBAL STATUS LIKE 'Innodb_history_list_length'")?;
        if status.split_whitespace().last().context("no counter")? == "0" {
            return Ok(());
        }
        ensure!(begun.elapsed() < PHASE_LIMIT, "InnoDB does not finish its purge: {status}");
        tokio::time::sleep(PURGE_POLL).await;
    }
}

async fn write(url: &str, rows: u64, must_stop: &AtomicBool) -> anyhow::Result<Written> {
    let mut connection = MySqlConnection::connect(url).await?;
    let latencies = Latencies::new();
    let mut recorder = latencies.recorder();
    let mut rng = SmallRng::seed_from_u64(rows);
    let mut updates = 0;
    while !must_stop.load(Ordering::Relaxed) {
        let id = rng.random_range(1..=rows);
        let sql = format!("UPDATE sb.products SET stock = stock + 1 WHERE id = {id}");
        let begun = Instant::now();
        let result = sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut connection).await?;
        recorder.record_since(begun);
        updates += result.rows_affected();
        tokio::time::sleep(PAUSE).await;
    }
    drop(recorder);
    Ok(Written { updates, p99: latencies.summary().0.p99.max(1) })
}
