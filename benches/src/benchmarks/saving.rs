//! A pump saves a dropped table of a real cluster twice: at full speed, and with a concurrent
//! writer.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use binlog_capture::KeyRange;
use binlog_catalog::encode::{Mutation, prewrite_value};
use binlog_cluster::{PdClient, TikvClient};
use binlog_proto::binlog::pump_client::PumpClient as WriteClient;
use binlog_proto::binlog::{Binlog, BinlogType, WriteBinlogReq};
use binlog_proto::saved::State;
use binlog_pump_client::PumpClient;
use binlog_types::{SchemaVersion, TableId, TlsConfig, Ts};
use prost::Message as _;
use tokio::time::sleep;

use crate::live_source::{Key, LiveSource};
use crate::process::{Meter, Usage};
use crate::report::Report;
use crate::session::Session;

/// The indexer would still be busy with the table's rows.
const CONFIG: &str = "save-dropped = '10GiB'\n[storage]\nindex = false";
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) fn run(session: &mut Session) -> Result<Report> {
    let rows = session.options.num;
    let mut source = LiveSource::start(rows, Key::Integer)?;
    ensure!(source.programs.has_binlogs(), "only a pump with binlogs has writers");
    let client = source.client();
    let id = "SELECT tidb_table_id FROM information_schema.tables WHERE table_schema = 'sb'";
    let id: i64 = client.sql(id)?.trim().parse()?;
    let runtime = crate::rpc::runtime()?;
    let pd =
        runtime.block_on(PdClient::connect(&[source.cluster.pd_url()], &TlsConfig::default()))?;

    source.restart_pump(&format!("save-dropped-rate = 0\n{CONFIG}"))?;
    // The first scan fills TiKV's cache.
    runtime.block_on(bare_scan(&pd, id))?;
    let bare = runtime.block_on(bare_scan(&pd, id))?;
    let meter = Meter::start(Some(source.pump.pid()))?;
    let memory_before = meter.usage()?.peak;
    client.sql("DROP TABLE sb.t")?;
    let elapsed = runtime.block_on(copy_time(&source, 0, rows))?;
    let usage = Usage { elapsed, ..meter.usage()? };

    client.sql("FLASHBACK TABLE sb.t")?;
    source.restart_pump(CONFIG)?;
    client.sql("DROP TABLE sb.t")?;
    source.pump.wait_for_output("saving what a DDL has removed", Duration::from_secs(60))?;
    let beside = runtime.block_on(p99_during(&source, &pd, copy_time(&source, 1, rows)))?;
    // These come last, because the last prewrite of a writer may hold the watermark.
    let beside_scan = runtime.block_on(p99_during(&source, &pd, async {
        let pd = pd.clone();
        tokio::spawn(async move { bare_scan(&pd, id).await }).await?
    }))?;
    let pause = async {
        sleep(Duration::from_secs(10)).await;
        Ok(())
    };
    let alone = runtime.block_on(p99_during(&source, &pd, pause))?;

    Ok(Report::new("saving", rows, 0, &usage)
        .with("speed/bare scan", bare.div_duration_f64(elapsed))
        .with("more memory MB", usage.peak.saturating_sub(memory_before) as f64 / 1e6)
        .with("p99 ms without a copy", alone.as_secs_f64() * 1e3)
        .with("p99/beside a bare scan", beside.div_duration_f64(beside_scan))
        .with("p99/without a copy", beside.div_duration_f64(alone)))
}

async fn bare_scan(pd: &PdClient, table: i64) -> Result<Duration> {
    let tikv = TikvClient::new(pd.clone());
    let (mut start, end) = KeyRange::of_table(table).decode().context("no key range")?;
    let now = pd.ts().await?;
    let began = Instant::now();
    while let Some(last) = tikv.scan(&start, &end, 4096, now).await?.pop() {
        start = [&last.key[..], &[0]].concat();
    }
    Ok(began.elapsed())
}

/// Waits for the end of the pump's copy at this position of its list.
async fn copy_time(source: &LiveSource, position: usize, rows: u64) -> Result<Duration> {
    let pump = PumpClient::connect(&source.pump_address).await?;
    loop {
        let list = pump.saved_copies().await?;
        ensure!(list.problem.is_empty(), list.problem);
        if let Some(copy) = list.copies.get(position).filter(|copy| copy.state() != State::Copying)
        {
            ensure!(copy.state() == State::Complete && copy.rows == rows, "a wrong copy: {copy:?}");
            let millis = Ts::new(copy.ended_ts).physical() - Ts::new(copy.began_ts).physical();
            return Ok(Duration::from_millis(millis));
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn p99_during<T>(
    source: &LiveSource,
    pd: &PdClient,
    work: impl Future<Output = Result<T>>,
) -> Result<Duration> {
    let mut latencies = Vec::new();
    tokio::select! {
        result = work => result.map(drop)?,
        result = write(source, pd, &mut latencies) => result?,
    }
    latencies.sort_unstable();
    latencies.get(latencies.len() * 99 / 100).copied().context("the copy was too short")
}

/// Sends a prewrite and its rollback, and pauses for a millisecond. Returns only with an error.
async fn write(source: &LiveSource, pd: &PdClient, latencies: &mut Vec<Duration>) -> Result<()> {
    let mut pump = WriteClient::new(crate::rpc::connect(&source.pump_address).await?);
    let row = Mutation::Insert(vec![0; 1024].into());
    loop {
        let prewrite = Binlog {
            start_ts: pd.ts().await?.as_i64(),
            prewrite_key: Some("key".into()),
            prewrite_value: Some(prewrite_value(
                SchemaVersion(1),
                vec![(TableId(1), vec![row.clone()])],
            )),
            ..Binlog::default()
        };
        let rollback =
            Binlog { tp: BinlogType::Rollback as i32, prewrite_value: None, ..prewrite.clone() };
        let cluster_id = pd.cluster_id().0;
        for binlog in [prewrite, rollback] {
            let began = Instant::now();
            let request = WriteBinlogReq { cluster_id, payload: binlog.encode_to_vec().into() };
            let answer = pump.write_binlog(request).await?.into_inner();
            ensure!(answer.errmsg.is_empty(), answer.errmsg);
            latencies.extend(binlog.prewrite_value.map(|_| began.elapsed()));
        }
        sleep(Duration::from_millis(1)).await;
    }
}
