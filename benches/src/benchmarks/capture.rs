//! Replays a change feed from a local server into a pump in capture mode.

use std::time::{Duration, Instant};

use anyhow::Context as _;
use binlog_proto::cdcpb::change_data_client::ChangeDataClient;
use binlog_proto::cdcpb::{ChangeDataRequest, Header};
use binlog_proto::store::store_client::StoreClient;
use binlog_proto::store::{HelloRequest, ScanRequest};
use binlog_types::Ts;
use futures::StreamExt as _;

use crate::change_feed::{Feed, Message};
use crate::child::Pump;
use crate::latency::Latencies;
use crate::process::{Meter, Usage};
use crate::report::Report;
use crate::rpc::{self, Target};
use crate::session::Session;

pub(super) const ROWS_PER_TRANSACTION: u64 = 10;
/// The size of a row of sysbench.
pub(super) const ROW_BYTES: usize = 190;
/// Transactions between two resolved timestamps, at full speed.
pub(super) const ROUND: u64 = 10_000;
/// How often TiKV sends a resolved timestamp by default.
const RESOLVED_INTERVAL: Duration = Duration::from_secs(1);
/// The rate in txn/s while latency is measured.
const PACED_RATE: u32 = 1000;
const PACED_SECONDS: u64 = 10;
const POLL: Duration = Duration::from_millis(5);

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let transactions = session.options.num;
    let mut feed = Feed::start(ROW_BYTES, session.options.seed)?;
    let updates = |feed: &mut Feed| {
        let rounds = (0..transactions).step_by(ROUND as usize);
        let round = |first| feed.updates(ROUND.min(transactions - first), ROWS_PER_TRANSACTION);
        rounds.flat_map(round).collect::<Vec<_>>()
    };
    let messages = updates(&mut feed);
    let baseline = only_receive(&feed, messages)?;

    let pump = start_pump(session, &feed)?;
    let messages = updates(&mut feed);
    let usage = play(&feed, &pump.target(), messages)?;
    let seconds = PACED_SECONDS.min(transactions.div_ceil(PACED_RATE.into()));
    let (since_commit, since_resolved) = measure_latency(&mut feed, &pump.target(), seconds)?;
    pump.stop()?;

    let rows = transactions * ROWS_PER_TRANSACTION;
    Ok(Report::new("capture", rows, rows * 2 * ROW_BYTES as u64, &usage)
        .with_latency(since_commit.summary())
        .with("speed/receiver", baseline.as_secs_f64() / usage.elapsed.as_secs_f64())
        .with("resolved to readable p99 us", since_resolved.summary().0.p99 as f64)
        .with_note(
            "an op is an updated row; cpu and peak of the pump; latencies are from commit to \
             readable",
        ))
}

pub(super) fn large(session: &mut Session) -> anyhow::Result<Report> {
    let rows = session.options.num * ROWS_PER_TRANSACTION;
    let row_bytes = session.options.value_size;
    let mut feed = Feed::start(row_bytes, session.options.seed)?;
    let pump = start_pump(session, &feed)?;
    let after = feed.last_ts();
    let messages = feed.large_insert(rows);
    let usage = play(&feed, &pump.target(), messages)?;
    let stored = stored_bytes(&pump.target(), after, feed.last_ts())?;
    anyhow::ensure!(stored >= rows * row_bytes as u64, "the pump has stored only {stored} bytes");
    pump.stop()?;
    Ok(Report::new("capture-large", rows, stored, &usage)
        .with_note("an op is a row; cpu and peak of the pump"))
}

fn start_pump(session: &Session, feed: &Feed) -> anyhow::Result<Pump> {
    let dir = session.create_dir(&format!("capture-{}", feed.last_ts()))?;
    feed.wait_for_subscribers(0)?;
    let pump = Pump::start_capturing(&session.program("pump")?, &dir, &feed.pd_url())?;
    feed.wait_for_subscribers(1)?;
    Ok(pump)
}

/// Sends the messages, and waits until the pump's watermark has passed them.
fn play(feed: &Feed, pump: &Target, messages: Vec<Message>) -> anyhow::Result<Usage> {
    let runtime = rpc::runtime()?;
    let meter = Meter::start(pump.pid)?;
    feed.send(messages);
    runtime.block_on(wait_for_watermark(pump, feed.last_ts()))?;
    meter.usage()
}

pub(super) async fn wait_for_watermark(pump: &Target, ts: Ts) -> anyhow::Result<()> {
    let mut client = StoreClient::new(rpc::connect(&pump.addr).await?);
    let hello = HelloRequest { cluster_id: pump.cluster_id };
    while client.hello(hello).await?.into_inner().watermark < ts.raw() {
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

/// The baseline: how long a client takes that decodes the messages and drops them.
fn only_receive(feed: &Feed, messages: Vec<Message>) -> anyhow::Result<Duration> {
    rpc::runtime()?.block_on(async {
        let mut client = ChangeDataClient::new(rpc::connect(&feed.store_addr()).await?);
        let header = Some(Header { cluster_id: feed.cluster_id().0, ..Header::default() });
        let request = ChangeDataRequest {
            header,
            region_id: 1,
            request_id: 1,
            ..ChangeDataRequest::default()
        };
        let requests = futures::stream::iter([request]).chain(futures::stream::pending());
        let mut events = client.event_feed_v2(requests).await?.into_inner();
        // The first message ends the scan.
        events.message().await?;
        let begun = Instant::now();
        feed.send(messages);
        loop {
            let event = events.message().await?.context("the change feed has ended")?;
            if event.resolved_ts.is_some_and(|resolved| resolved.ts >= feed.last_ts().raw()) {
                return Ok(begun.elapsed());
            }
        }
    })
}

/// Commits at a steady rate while a reader follows the pump. Returns the times until a transaction
/// is readable: from its commit, and from its resolved timestamp.
fn measure_latency(
    feed: &mut Feed,
    pump: &Target,
    seconds: u64,
) -> anyhow::Result<(Latencies, Latencies)> {
    let since_commit = Latencies::new();
    let since_resolved = Latencies::new();
    rpc::runtime()?.block_on(async {
        let mut client =
            StoreClient::new(rpc::connect(&pump.addr).await?).max_decoding_message_size(usize::MAX);
        let cluster_id = pump.cluster_id;
        let after = feed.last_ts().raw();
        let request = ScanRequest { cluster_id, after, follow: true, ..ScanRequest::default() };
        let mut responses = client.scan(request).await?.into_inner();
        let mut commit_recorder = since_commit.recorder();
        let mut resolved_recorder = since_resolved.recorder();
        for _ in 0..seconds {
            let mut ticks = tokio::time::interval(RESOLVED_INTERVAL / PACED_RATE);
            let mut committed = Vec::new();
            for _ in 0..PACED_RATE {
                ticks.tick().await;
                let mut messages = feed.updates(1, ROWS_PER_TRANSACTION);
                messages.retain(|message| matches!(message, Message::Changes { .. }));
                committed.push(Instant::now());
                feed.send(messages);
            }
            let resolved = Instant::now();
            feed.send(vec![Message::Resolved(feed.last_ts())]);
            let mut committed = committed.into_iter().peekable();
            while committed.peek().is_some() {
                let response = responses.message().await?.context("the pump has ended the scan")?;
                for (_, at) in response.fragments.iter().zip(&mut committed) {
                    commit_recorder.record_since(at);
                    resolved_recorder.record_since(resolved);
                }
            }
        }
        anyhow::Ok(())
    })?;
    Ok((since_commit, since_resolved))
}

fn stored_bytes(pump: &Target, after: Ts, through: Ts) -> anyhow::Result<u64> {
    rpc::runtime()?.block_on(async {
        let mut client =
            StoreClient::new(rpc::connect(&pump.addr).await?).max_decoding_message_size(usize::MAX);
        let cluster_id = pump.cluster_id;
        let after = after.raw();
        let through = through.raw();
        let request = ScanRequest { cluster_id, after, through, ..ScanRequest::default() };
        let mut responses = client.scan(request).await?.into_inner();
        let mut bytes = 0;
        while let Some(response) = responses.message().await? {
            bytes += response
                .fragments
                .iter()
                .map(|fragment| fragment.payload.len() as u64)
                .sum::<u64>();
        }
        Ok(bytes)
    })
}
