//! Nobody waits for the tick of an idle pump. These pumps tick once an hour, so each move of a
//! watermark shows a timestamp that a commit or a reader has caused.

use std::time::Duration;

use anyhow::{Result, ensure};
use binlog_e2e::System;
use binlog_proto::binlog::{Binlog, BinlogType};
use binlog_pump_client::{Member, MergedStream, PumpClient, StreamOptions};
use binlog_testkit::{Client, FakeCluster, Outcome, eventually};
use binlog_types::{CommitTs, NodeId, StartTs};
use tokio::time::timeout;

use crate::upkeep::{Source, TWO_TABLES};

const HOURLY: &str = "-fake-binlog-interval=3600";
const PATIENCE: Duration = Duration::from_secs(60);
/// How long a test watches for what must not happen. A pump could fetch 20 timestamps in this time.
const WATCH_TIME: Duration = Duration::from_millis(200);

struct Site {
    system: System,
    pumps: Vec<PumpClient>,
    stream: MergedStream,
}

#[derive(Debug, PartialEq)]
struct Work {
    watermark: u64,
    synced_batches: u64,
    records: u64,
}

impl Site {
    async fn start() -> Result<Self> {
        let mut system = System::start_in(FakeCluster::start()?, 0)?;
        system.pump_flags = vec![HOURLY.to_owned()];
        let mut members = Vec::new();
        let mut pumps = Vec::new();
        for index in 0..3 {
            system.add_pump()?;
            system.wait_for_pump_output(index, "pump is online")?;
            let host = system.hosts().remove(index);
            pumps.push(PumpClient::connect(&host).await?);
            members.push(Member { id: NodeId::new(&host)?, host, is_replica: false });
        }
        Ok(Site { system, pumps, stream: MergedStream::new(StreamOptions::default(), members) })
    }

    async fn send(&self, pump: usize, binlog: &Binlog) -> Result<()> {
        Ok(Client::connect(&self.system.hosts()[pump]).await.send(binlog).await?)
    }

    /// Writes a prewrite, and returns its commit.
    async fn prewrite(&self, pump: usize) -> Result<Binlog> {
        let now = || self.system.cluster.now().raw().cast_signed();
        let prewrite = Binlog {
            tp: BinlogType::Prewrite as i32,
            start_ts: now(),
            prewrite_key: Some("key".into()),
            prewrite_value: Some(Default::default()),
            ..Binlog::default()
        };
        // If the test is slow, the pump asks TiKV.
        let start_ts = StartTs::new(prewrite.start_ts.cast_unsigned());
        self.system.cluster.set_txn("key", start_ts, Outcome::Locked { ttl_ms: 600_000 });
        self.send(pump, &prewrite).await?;
        let tp = BinlogType::Commit as i32;
        Ok(Binlog { tp, commit_ts: now(), prewrite_value: None, ..prewrite })
    }

    /// Reads the commit_ts of the next `count` records.
    async fn read(&mut self, count: usize) -> Result<Vec<i64>> {
        let mut found = Vec::new();
        while found.len() < count {
            let batch = timeout(PATIENCE, self.stream.next()).await??;
            found.extend(batch.records.iter().map(|record| record.commit_ts.raw().cast_signed()));
        }
        Ok(found)
    }

    async fn commit_and_read(&mut self, pump: usize) -> Result<()> {
        let commit = self.prewrite(pump).await?;
        self.send(pump, &commit).await?;
        assert_eq!(self.read(1).await?, [commit.commit_ts]);
        Ok(())
    }

    async fn expect_no_record(&mut self) {
        let read = timeout(WATCH_TIME, self.read(1)).await;
        assert!(read.is_err(), "{read:?}");
    }

    async fn work(&self) -> Result<Vec<Work>> {
        let mut work = Vec::new();
        for pump in &self.pumps {
            let numbers = pump.stats().await?.numbers;
            work.push(Work {
                watermark: numbers["watermark"],
                synced_batches: numbers["batches"],
                records: numbers["settled_records"],
            });
        }
        Ok(work)
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn idle_pumps_let_a_record_pass_without_a_sync_and_then_rest() -> Result<()> {
    let mut site = Site::start().await?;
    site.commit_and_read(1).await?;
    let before = site.work().await?;
    site.commit_and_read(0).await?;
    let after = site.work().await?;
    for idle in [1, 2] {
        assert_eq!(after[idle], Work { watermark: after[idle].watermark, ..before[idle] });
    }
    site.expect_no_record().await;
    assert_eq!(site.work().await?, after);

    // A request for the future costs one timestamp, which is the oracle's.
    site.pumps[2].request_advance(CommitTs::new(after[2].watermark + (1 << 50))).await;
    eventually("the pump does not advance", async || site.work().await.unwrap() != after).await;
    let asked = site.work().await?;
    assert!(asked[2].watermark < site.system.cluster.now().raw());
    site.expect_no_record().await;
    assert_eq!(site.work().await?, asked);
    site.commit_and_read(0).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn an_open_prewrite_holds_a_pump_that_is_asked() -> Result<()> {
    let mut site = Site::start().await?;
    let first = site.prewrite(1).await?;
    let second = site.prewrite(0).await?;
    site.send(0, &second).await?;
    site.expect_no_record().await;
    site.send(1, &first).await?;
    assert_eq!(site.read(2).await?, [first.commit_ts, second.commit_ts]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn reparo_and_upkeep_reach_the_present() -> Result<()> {
    let mut source = Source::start().await?;
    let system = &mut source.system;
    system.pump_flags = vec![HOURLY.to_owned()];
    system.pause_pump(0)?;
    system.start_pump(0)?;
    system.wait_for_pump_output(0, "pump is online")?;
    let output = system.reparo(Some("restore"), &[format!("-stop={}", system.cluster.now())])?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let mut replica = source.replica(None, TWO_TABLES)?;
    replica.start(&["-copy"])?;
    let compared = replica.ctl("compare", 0)?;
    ensure!(compared.contains("types.ints: equal as of"), compared);
    Ok(())
}
