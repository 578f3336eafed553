//! A pump with TPC-C's binlogs, in a real cluster that has the tables.

use std::time::Duration;

use anyhow::{Result, ensure};
use binlog_proto::binlog::{Binlog, BinlogType};
use binlog_testkit::{Client, SqlServer, wait_until};
use binlog_types::Ts;
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _};
use rand::SeedableRng as _;
use rand::rngs::SmallRng;

use super::rows::Rows;
use super::warehouse::Warehouse;
use crate::benchmarks::lag::site::{Setup, Source, tidb_programs};
use crate::drain::durable_mariadb;
use crate::process::Meter;
use crate::{reparo, rpc};

/// The number of transactions that are open at a time.
const GROUP: u64 = 2000;
const CALLS_AT_ONCE: usize = 64;
const QUIET_TIME: Duration = Duration::from_secs(5);
const QUIET_CPU_SECONDS: f64 = 0.25;

pub(super) struct Backlog {
    pub(super) source: Source,
    pub(super) warehouse: Warehouse,
    /// Between these two, the tables were created and filled.
    before_load: Ts,
    pub(super) after_load: Ts,
}

impl Backlog {
    pub(super) fn load(setup: &Setup, seed: u64) -> Result<Self> {
        let programs = tidb_programs()?;
        ensure!(
            programs.has_binlogs(),
            "this TiDB sends no binlogs, which the Go implementation needs"
        );
        let source = Source::start(&programs, setup)?;
        let before_load = source.cluster.now()?;
        let rows = Rows::create(source.cluster.client(), SmallRng::seed_from_u64(seed))?;
        let mut load = Vec::new();
        let warehouse = Warehouse::new(rows, &mut load)?;
        commit(&source, &load)?;
        Ok(Backlog { after_load: source.cluster.now()?, source, warehouse, before_load })
    }

    /// A MariaDB with the rows before the first of TPC-C's transactions.
    pub(super) fn new_replica(&self) -> Result<SqlServer> {
        let replica = durable_mariadb()?;
        let mut restore = reparo::command("restore")?;
        restore.args([
            format!("-from=pd://{}", self.source.cluster.pd_address()),
            format!("-after-tso={}", self.before_load),
            format!("-stop={}", self.after_load),
            format!("-into={}", replica.url()),
        ]);
        rpc::runtime()?.block_on(reparo::measure(&mut restore))?;
        Ok(replica)
    }

    /// Returns when the pump has also indexed and compressed them.
    pub(super) fn write(&mut self, transactions: u64) -> Result<()> {
        for first in (0..transactions).step_by(GROUP as usize) {
            let group =
                (first..transactions.min(first + GROUP)).map(|_| self.warehouse.next_transaction());
            commit(&self.source, &group.collect::<Result<Vec<_>>>()?)?;
        }
        let cpu = || {
            let meter = Meter::start(Some(self.source.pumps[0].pid()))?;
            std::thread::sleep(QUIET_TIME);
            anyhow::Ok(meter.usage()?.cpu)
        };
        let is_quiet = || cpu().is_ok_and(|seconds| seconds < QUIET_CPU_SECONDS);
        ensure!(wait_until(120 * QUIET_TIME, is_quiet), "the pump stays busy");
        Ok(())
    }
}

/// Sends all prewrites, and then all commits. Their timestamps count on from two of PD's.
fn commit(source: &Source, transactions: &[Bytes]) -> Result<()> {
    let runtime = rpc::runtime()?;
    let pump = runtime.block_on(Client::connect(&source.pump_addresses[0]));
    let send =
        |binlogs: &[Binlog]| {
            let calls = futures::stream::iter(binlogs).map(Ok);
            runtime.block_on(calls.try_for_each_concurrent(CALLS_AT_ONCE, async |binlog| {
                pump.clone().send(binlog).await
            }))
        };
    let prewrite = |(start_ts, value): (i64, &Bytes)| Binlog {
        start_ts,
        prewrite_key: Some("t".into()),
        prewrite_value: Some(value.clone()),
        ..Binlog::default()
    };
    let mut binlogs =
        Vec::from_iter((unused_timestamps(source)?..).zip(transactions).map(prewrite));
    send(&binlogs)?;
    for (commit_ts, binlog) in (unused_timestamps(source)?..).zip(&mut binlogs) {
        binlog.tp = BinlogType::Commit as i32;
        binlog.commit_ts = commit_ts;
        binlog.prewrite_value = None;
    }
    Ok(send(&binlogs)?)
}

/// The first of many timestamps that PD has just skipped: an idle cluster takes only the lowest
/// ones of a millisecond.
fn unused_timestamps(source: &Source) -> Result<i64> {
    let millis = source.cluster.now()?.physical();
    while source.cluster.now()?.physical() == millis {}
    Ok(Ts::compose(millis, 100_000).raw() as i64)
}
