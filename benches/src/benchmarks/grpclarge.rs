//! Sends several very large transactions to a pump at once, over links with added latency.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use binlog_proto::binlog::Binlog;
use binlog_testkit::FarServer;
use futures::future::try_join_all;
use prost::Message as _;

use crate::payload::{Payloads, key};
use crate::process::Meter;
use crate::report::Report;
use crate::rpc::{self, Target, WallOracle, Writer};
use crate::session::Session;

const TRANSACTIONS: u64 = 6;
const TRANSACTION_BYTES: usize = 100_000_000;

pub(super) fn run(session: &mut Session) -> Result<Report> {
    let target = session.connect_pump()?;
    let options = &session.options;
    let prewrite = Payloads::new(options.payload, options.seed, TRANSACTION_BYTES).prewrite(1);
    let port = target.addr.rsplit(':').next().context("the pump's address has no port")?.parse()?;
    let meter = Meter::start(target.pid)?;
    let mut slowest = Vec::new();
    for round_trip in &options.round_trip {
        let link = FarServer::before_port(port, *round_trip)?;
        let far = Target { addr: format!("127.0.0.1:{}", link.client().port()), ..target.clone() };
        let latency = rpc::runtime()?.block_on(slowest_prewrite(&far, &prewrite))?;
        slowest.push((format!("slowest s at {} ms", round_trip.as_millis()), latency));
    }
    let count = TRANSACTIONS * slowest.len() as u64;
    let bytes = count * prewrite.encoded_len() as u64;
    let mut report = Report::new("grpclarge", count, bytes, &meter.usage()?);
    report.figures.extend(slowest.into_iter().map(|(name, time)| (name, time.as_secs_f64())));
    Ok(report.with_note("TiDB waits 15 s for a prewrite"))
}

/// Commits all transactions concurrently over one connection, as one TiDB server would.
async fn slowest_prewrite(target: &Target, prewrite: &Binlog) -> Result<Duration> {
    let channel = rpc::connect(&target.addr).await?;
    let oracle = Arc::new(WallOracle::new());
    let begun = Instant::now();
    let commit = async |_| {
        let mut writer = Writer::new(&channel, target, &oracle);
        let start_ts = oracle.next();
        let prewrite_key = Some(key(start_ts));
        let binlog = Binlog { start_ts: start_ts.cast_signed(), prewrite_key, ..prewrite.clone() };
        writer.send(&binlog).await?;
        let latency = begun.elapsed();
        writer.commit(binlog).await.map(|()| latency)
    };
    Ok(try_join_all((0..TRANSACTIONS).map(commit)).await?.into_iter().max().unwrap_or_default())
}
