//! Commits single rows, and records when each appears downstream.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use binlog_testkit::SqlClient;
use binlog_types::CommitTs;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use sqlx::{AssertSqlSafe, Connection as _, MySqlConnection, Row as _};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until};

use crate::latency::Percentiles;
use crate::report::Report;
use crate::session::Session;

const DEFAULT_DURATION: Duration = Duration::from_secs(10);
pub(super) const TABLE: &str = "sb.t";
/// How often the downstream is polled while a row is missing. This is the resolution of the lag.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// A row that takes longer counts as lost.
pub(super) const MAX_LAG: Duration = Duration::from_secs(120);

/// The work of the one writer. It writes less if the cluster is too slow.
#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    pub(super) per_second: u32,
    pub(super) duration: Duration,
    pub(super) seed: u64,
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "aiming at {}/s", self.per_second)
    }
}

pub(super) fn duration(session: &Session) -> Duration {
    session.options.duration.unwrap_or(DEFAULT_DURATION)
}

/// A busy and a quiet cluster. The quiet one gets more time, because it gives few samples.
pub(super) fn loads(session: &Session) -> [Load; 2] {
    let busy = Load { per_second: 130, duration: duration(session), seed: session.options.seed };
    [busy, Load { per_second: 1, duration: 3 * busy.duration, ..busy }]
}

/// Adds the median and the p95 of `times`.
pub(super) fn with_millis(
    report: Report,
    what: &str,
    times: impl IntoIterator<Item = Duration>,
) -> Report {
    let Percentiles { p50, p95, .. } = Percentiles::of(times);
    report
        .with(format!("{what} p50 ms"), p50 as f64 / 1000.0)
        .with(format!("{what} p95 ms"), p95 as f64 / 1000.0)
}

/// The COMMIT of a row.
#[derive(Clone, Copy, Debug)]
pub(super) struct Commit {
    id: i64,
    pub(super) ts: CommitTs,
    pub(super) took: Duration,
    pub(super) returned_at: Instant,
}

/// A row that has arrived.
#[derive(Clone, Copy, Debug)]
pub(super) struct Row {
    pub(super) commit: Commit,
    pub(super) seen_at: Instant,
}

/// Creates the table, with a first row.
pub(super) fn create_table(source: SqlClient) -> anyhow::Result<()> {
    source.sql(&format!(
        "CREATE DATABASE sb;
         CREATE TABLE {TABLE} (id BIGINT PRIMARY KEY, c CHAR(128));
         INSERT INTO {TABLE} VALUES (0, '')"
    ))?;
    Ok(())
}

pub(super) async fn write_only(source: SqlClient, load: Load) -> anyhow::Result<Vec<Commit>> {
    write(source, load, |_| {}).await
}

/// Returns the rows in the order of their commits, once all have arrived.
pub(super) async fn write_and_watch(
    source: SqlClient,
    destination: SqlClient,
    load: Load,
) -> anyhow::Result<Vec<Row>> {
    let destination = MySqlConnection::connect(&destination.url()).await?;
    let (sender, committed) = unbounded_channel();
    let announce = move |id| {
        // This fails only if the watcher has failed, which ends the writer, too.
        let _ = sender.send(id);
    };
    let (commits, seen_at) =
        tokio::try_join!(write(source, load, announce), watch(destination, committed))?;
    Ok(commits.into_iter().map(|commit| Row { commit, seen_at: seen_at[&commit.id] }).collect())
}

async fn write(
    source: SqlClient,
    load: Load,
    on_commit: impl Fn(i64),
) -> anyhow::Result<Vec<Commit>> {
    let mut source = MySqlConnection::connect(&source.url()).await?;
    let mut run = async |sql: &str| sqlx::raw_sql(AssertSqlSafe(sql)).fetch_all(&mut source).await;
    let mut id: i64 = run(&format!("SELECT MAX(id) FROM {TABLE}")).await?[0].try_get(0)?;
    let mut random = SmallRng::seed_from_u64(load.seed);
    let mut commits = Vec::new();
    let mut due = Instant::now();
    let end = due + load.duration;
    while due.max(Instant::now()) < end {
        sleep_until(due).await;
        // Add jitter, or all rows would hit the same phase of a pump's or TiKV's tick.
        due += Duration::from_secs_f64(random.random_range(0.5..1.5)) / load.per_second;
        id += 1;
        run("BEGIN OPTIMISTIC").await?;
        run(&format!("INSERT INTO {TABLE} VALUES ({id}, SHA2({id}, 512))")).await?;
        let sent_at = Instant::now();
        run("COMMIT").await?;
        let returned_at = Instant::now();
        on_commit(id);
        let info = run("SELECT @@tidb_last_txn_info").await?;
        let info: serde_json::Value = serde_json::from_str(info[0].try_get(0)?)?;
        let ts = CommitTs::new(info["commit_ts"].as_u64().context("TiDB names no commit_ts")?);
        commits.push(Commit { id, ts, took: returned_at - sent_at, returned_at });
    }
    Ok(commits)
}

/// Returns when each id was first seen. Rows may arrive out of order.
async fn watch(
    mut destination: MySqlConnection,
    mut committed: UnboundedReceiver<i64>,
) -> anyhow::Result<BTreeMap<i64, Instant>> {
    let mut seen_at = BTreeMap::new();
    let mut polls = interval(POLL_INTERVAL);
    polls.set_missed_tick_behavior(MissedTickBehavior::Skip);
    while let Some(id) = committed.recv().await {
        let deadline = Instant::now() + MAX_LAG;
        while !seen_at.contains_key(&id) {
            ensure!(Instant::now() < deadline, "the row {id} does not arrive");
            polls.tick().await;
            let query = AssertSqlSafe(format!("SELECT id FROM {TABLE} WHERE id >= ?"));
            for id in sqlx::query_scalar(query).bind(id).fetch_all(&mut destination).await? {
                seen_at.entry(id).or_insert_with(Instant::now);
            }
        }
    }
    Ok(seen_at)
}
