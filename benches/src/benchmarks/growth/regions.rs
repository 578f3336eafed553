//! A pump captures from regions that only send their resolved timestamp, once a second.

use std::time::{Duration, Instant};

use binlog_proto::store::HelloRequest;
use binlog_proto::store::store_client::StoreClient;
use binlog_testkit::FakeCluster;

use crate::child::Pump;
use crate::process::Meter;
use crate::rpc;
use crate::session::Session;

const START_LIMIT: Duration = Duration::from_secs(900);

pub(super) fn measure(session: &Session, regions: u64) -> anyhow::Result<Vec<(&'static str, f64)>> {
    let cluster = FakeCluster::with_regions(regions)?;
    let dir = session.create_dir(&format!("regions-{regions}"))?;
    let pump = Pump::start_capturing(&session.program("pump")?, &dir, &cluster.url())?;
    let meter = Meter::start(pump.target().pid)?;
    wait_until_captured(&cluster, &pump)?;
    let start = meter.usage()?;
    let meter = Meter::start(pump.target().pid)?;
    for _ in 0..session.options.duration.map_or(10, |duration| duration.as_secs()) {
        wait_until_captured(&cluster, &pump)?;
    }
    let idle = meter.usage()?;
    let share = 100.0 * idle.cpu / idle.elapsed.as_secs_f64();
    Ok(vec![
        ("start s", start.elapsed.as_secs_f64()),
        ("% of a core", share),
        ("pump MB", idle.peak as f64 / 1e6),
    ])
}

/// Sends a resolved timestamp each second, until the pump's watermark has reached the first one.
pub(super) fn wait_until_captured(cluster: &FakeCluster, pump: &Pump) -> anyhow::Result<()> {
    rpc::runtime()?.block_on(async {
        let mut client = StoreClient::new(rpc::connect(&pump.target().addr).await?);
        let now = cluster.now();
        let begun = Instant::now();
        while client.hello(HelloRequest::default()).await?.into_inner().watermark < now.raw() {
            anyhow::ensure!(begun.elapsed() < START_LIMIT, "the capture does not advance");
            cluster.send_resolved(cluster.now());
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        Ok(())
    })
}
