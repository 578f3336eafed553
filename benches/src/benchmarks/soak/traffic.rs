//! The transactions of a run: inserts and updates of real rows in 100 tables.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::Result;
use binlog_catalog::encode::{insert_row, prewrite_value, update_row};
use binlog_catalog::{Table, Value};
use binlog_proto::binlog::{Binlog, BinlogType};
use bytes::Bytes;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::task::JoinSet;
use tonic::transport::Channel;

use super::phases::{MINUTES, RunClock, stalls};
use crate::benchmarks::index::{VERSION, row, table};
use crate::latency::Latencies;
use crate::options::Options;
use crate::payload::key;
use crate::rpc::{self, Target, WallOracle, Writer};
use crate::schedule::Schedule;

/// One in [`DISTINCT_VALUES`] transactions has this text.
pub(super) const RARE_TEXT: &str = "alice@example.com";
/// Values repeat only at a distance far beyond any compression window.
const DISTINCT_VALUES: usize = 10_000;
/// About 5 MB.
const LARGE_ROWS: i64 = 43_000;
const LARGE_PER_MINUTE: u32 = 12;
const TIDB_SERVERS: usize = 2;

pub(super) fn tables() -> Vec<Table> {
    (100..200).map(table).collect()
}

pub(super) struct Traffic {
    target: Target,
    channels: Vec<Channel>,
    sessions: usize,
    pub(super) oracle: Arc<WallOracle>,
    values: Vec<Bytes>,
    large_value: Bytes,
    pub(super) transactions: AtomicU64,
    pub(super) bytes: AtomicU64,
}

/// Every third row of a small transaction is an update.
fn value(
    table: &Table,
    rows: i64,
    text: Option<&'static str>,
    rng: &mut SmallRng,
) -> Result<Bytes> {
    let first = rng.random_range(0..1 << 40);
    let changes = (first..first + rows).map(|id| {
        let mut new = row(id, rng);
        if let Some(text) = text.filter(|_| id == first) {
            new[2] = Some(Value::Text(text.into()));
        }
        match id % 3 {
            0 if rows < LARGE_ROWS => update_row(table, id, &row(id, rng), &new),
            _ => insert_row(table, id, &new),
        }
    });
    Ok(prewrite_value(VERSION, vec![(table.id, changes.collect::<Result<_, _>>()?)]))
}

impl Traffic {
    pub(super) async fn connect(options: &Options, target: &Target) -> Result<Arc<Self>> {
        let rng = &mut SmallRng::seed_from_u64(options.seed);
        let tables = tables();
        let values = (0..DISTINCT_VALUES).map(|number| {
            let rows = match rng.random_range(0..100) {
                0 => 300,
                1..10 => 30,
                _ => 3,
            };
            value(&tables[number % tables.len()], rows, (number == 0).then_some(RARE_TEXT), rng)
        });
        let values = values.collect::<Result<_>>()?;
        let mut channels = Vec::new();
        for _ in 0..if options.connections == 0 { TIDB_SERVERS } else { options.connections } {
            channels.push(rpc::connect(&target.addr).await?);
        }
        Ok(Arc::new(Traffic {
            target: target.clone(),
            channels,
            sessions: options.writers(),
            oracle: Arc::new(WallOracle::new()),
            values,
            large_value: value(&tables[0], LARGE_ROWS, None, rng)?,
            transactions: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
        }))
    }

    fn session(&self, number: usize) -> Writer {
        Writer::new(&self.channels[number % self.channels.len()], &self.target, &self.oracle)
    }

    fn prewrite(&self, is_large: bool) -> Binlog {
        let number = self.transactions.fetch_add(1, Ordering::Relaxed) as usize;
        let value =
            if is_large { &self.large_value } else { &self.values[number % DISTINCT_VALUES] };
        self.bytes.fetch_add(value.len() as u64, Ordering::Relaxed);
        let start_ts = self.oracle.next();
        Binlog {
            tp: BinlogType::Prewrite as i32,
            start_ts: start_ts.cast_signed(),
            prewrite_key: Some(key(start_ts)),
            prewrite_value: Some(value.clone()),
            ..Binlog::default()
        }
    }

    /// Writes all small transactions that are due before `end`. Without a rate, it never pauses.
    pub(super) async fn write_small(
        self: &Arc<Self>,
        rate: Option<u64>,
        end: Instant,
        latencies: &Arc<Latencies>,
    ) -> Result<()> {
        let schedule = rate.map(Schedule::start).map(Arc::new);
        let mut sessions = JoinSet::new();
        for number in 0..self.sessions {
            let traffic = Arc::clone(self);
            let latencies = Arc::clone(latencies);
            let schedule = schedule.clone();
            sessions.spawn(async move {
                let mut session = traffic.session(number);
                let mut recorder = latencies.recorder();
                while let due = Schedule::next(schedule.as_deref()).await
                    && due < end
                {
                    session.transaction(traffic.prewrite(false), due, &mut recorder).await?;
                }
                Ok(())
            });
        }
        sessions.join_all().await.into_iter().collect()
    }

    /// Returns the minute and the latency of each prewrite. One comes just after each stall.
    pub(super) async fn write_large(&self, clock: RunClock) -> Result<Vec<(f64, Duration)>> {
        let mut session = self.session(0);
        let mut latencies = Vec::new();
        // A short run sends as many per second as a full run, but at least two per (scaled) minute.
        let per_minute = 2 * (LARGE_PER_MINUTE * clock.minute.as_secs() as u32 / 120).max(1);
        for number in 0..MINUTES as u32 * per_minute {
            let minute = f64::from(number) / f64::from(per_minute) + 0.002;
            clock.sleep_until(minute).await;
            let prewrite = self.prewrite(true);
            session.send(&prewrite).await?;
            latencies.push((minute, clock.at(minute).elapsed()));
            session.commit(prewrite).await?;
        }
        Ok(latencies)
    }

    /// Leaves a prewrite unresolved, like a TiDB that crashes during COMMIT.
    pub(super) async fn stall(&self, clock: RunClock) -> Result<()> {
        let mut session = self.session(0);
        for phase in stalls() {
            clock.sleep_until(phase.minutes.start).await;
            let prewrite = self.prewrite(false);
            session.send(&prewrite).await?;
            clock.sleep_until(phase.minutes.end).await;
            session.commit(prewrite).await?;
        }
        Ok(())
    }
}
