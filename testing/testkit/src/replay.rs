//! Sends a capture to pumps as TiDB did.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use binlog_proto::binlog::pump_client::PumpClient;
use binlog_proto::binlog::{Binlog, BinlogType, WriteBinlogReq};
use binlog_types::Ts;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use prost::Message as _;
use tokio::time::{Instant, sleep};
use tonic::transport::{Channel, Endpoint};

use crate::FakeCluster;
use crate::fake_cluster::history;
use crate::fixtures::{self, WriteFrame};

/// Repeats the `WriteBinlog` calls of a capture in their order.
///
/// Prewrites run in parallel, up to the chosen concurrency. A commit or rollback waits until all
/// earlier prewrites are acknowledged, because TiDB fetches a commit_ts only after that, and pumps
/// rely on it. Failed calls are repeated, as TiDB does.
#[derive(Debug)]
pub struct Replayer {
    frames: Arc<Vec<WriteFrame>>,
    steps: Vec<Step>,
    pumps: Vec<PumpClient<Channel>>,
    concurrency: usize,
    patience: Duration,
}

/// The state that the cluster must have before a call.
#[derive(Clone, Copy, Debug)]
struct Step {
    is_prewrite: bool,
    /// The schema must be visible up to this time.
    visible: Option<Ts>,
    /// PD has returned this timestamp already. New ones must be higher.
    floor: Ts,
    /// PD must not return higher timestamps yet: this prewrite or a later one commits directly
    /// above.
    ceiling: Option<Ts>,
}

impl Replayer {
    /// Prepares the replay of a capture to `pumps` (`host:port`). The calls to pump `n` of the
    /// capture go to `pumps[n % len]`.
    ///
    /// # Errors
    /// When the capture cannot be read, or an address is invalid.
    pub fn fixture(name: &str, pumps: &[String]) -> anyhow::Result<Self> {
        let frames = fixtures::writes(name)?;
        let (history, _) = history::load(name)?;
        let visible = history::schedule(&history, &frames)?;
        let pumps = pumps
            .iter()
            .map(|host| {
                Ok(PumpClient::new(Endpoint::from_shared(format!("http://{host}"))?.connect_lazy()))
            })
            .collect::<anyhow::Result<Vec<_>>>()?;
        let steps = steps(&frames, &visible)?;
        Ok(Replayer {
            frames: Arc::new(frames),
            steps,
            pumps,
            concurrency: 1,
            patience: Duration::from_secs(60),
        })
    }

    /// Sets the number of parallel calls. Default: 1.
    pub fn concurrency(mut self, n: usize) -> Self {
        self.concurrency = n.max(1);
        self
    }

    /// Sets how long a failing call is repeated. Default: one minute.
    pub fn patience(mut self, patience: Duration) -> Self {
        self.patience = patience;
        self
    }

    /// Number of calls.
    pub fn len(&self) -> usize {
        self.frames.len()
    }

    /// Whether the capture has no calls.
    pub fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    /// The calls, in order.
    pub fn frames(&self) -> &[WriteFrame] {
        &self.frames
    }

    /// Sends the calls in `range`, and moves the schema and the timestamps of `cluster` with them.
    /// After the last call of the capture, the whole schema is visible and timestamps follow the
    /// clock.
    ///
    /// # Errors
    /// When a call keeps failing for too long.
    pub async fn run(
        &self,
        range: Range<usize>,
        cluster: Option<&FakeCluster>,
    ) -> anyhow::Result<()> {
        let mut under_way = FuturesUnordered::new();
        let is_end = range.end >= self.frames.len();
        for index in range {
            let step =
                self.steps.get(index).with_context(|| format!("there is no frame {index}"))?;
            if under_way.len() >= self.concurrency {
                under_way.next().await.transpose()?;
            }
            if !step.is_prewrite {
                while under_way.next().await.transpose()?.is_some() {}
            }
            // PD must not pass the commit_ts of a prewrite that is under way. But it must reach the
            // start_ts of this call: a pump deletes a prewrite from the future after two seconds.
            if let (true, Some(cluster)) = (under_way.is_empty(), cluster) {
                step.apply(cluster);
            }
            under_way.push(self.send(index));
        }
        while under_way.next().await.transpose()?.is_some() {}
        if let (true, Some(cluster)) = (is_end, cluster) {
            cluster.show_all();
            cluster.release_tso();
        }
        Ok(())
    }

    /// Sends all calls.
    ///
    /// # Errors
    /// As [`Self::run`].
    pub async fn run_all(&self, cluster: Option<&FakeCluster>) -> anyhow::Result<()> {
        self.run(0..self.len(), cluster).await
    }

    async fn send(&self, index: usize) -> anyhow::Result<()> {
        let frame = &self.frames[index];
        let mut pump = self.pumps[usize::from(frame.pump) % self.pumps.len()].clone();
        let start = Instant::now();
        loop {
            let request =
                WriteBinlogReq { cluster_id: frame.cluster_id, payload: frame.payload.clone() };
            let why = match pump.write_binlog(request).await {
                Ok(answer) if answer.get_ref().errmsg.is_empty() => return Ok(()),
                Ok(answer) => answer.into_inner().errmsg,
                Err(status) => status.to_string(),
            };
            if start.elapsed() >= self.patience {
                bail!("frame {index} for pump {}: {why}", frame.pump);
            }
            sleep(Duration::from_millis(50)).await;
        }
    }
}

impl Step {
    fn apply(&self, cluster: &FakeCluster) {
        if let Some(ceiling) = self.ceiling {
            cluster.hold_tso(ceiling);
        }
        cluster.set_tso_floor(self.floor);
        if let Some(visible) = self.visible {
            cluster.advance(visible);
        }
    }
}

fn steps(frames: &[WriteFrame], visible: &[Option<Ts>]) -> anyhow::Result<Vec<Step>> {
    let binlogs: Vec<Binlog> = frames
        .iter()
        .map(|frame| Ok(Binlog::decode(frame.payload.clone())?))
        .collect::<anyhow::Result<_>>()?;
    let ts = |raw: i64| Ts::new(raw.max(0) as u64);
    let commits: std::collections::HashMap<i64, i64> = binlogs
        .iter()
        .filter(|binlog| binlog.tp() == BinlogType::Commit)
        .map(|binlog| (binlog.start_ts, binlog.commit_ts))
        .collect();
    // Go backwards to find the lowest commit_ts among the transactions whose prewrite is not
    // acknowledged yet.
    let mut ceilings = vec![None; frames.len()];
    let mut smallest: Option<Ts> = None;
    for (index, binlog) in binlogs.iter().enumerate().rev() {
        if binlog.tp() == BinlogType::Prewrite
            && let Some(commit) = commits.get(&binlog.start_ts)
        {
            smallest = Some(smallest.map_or(ts(*commit), |now| now.min(ts(*commit))));
        }
        ceilings[index] = smallest.map(Ts::prev);
    }
    let mut floor = Ts::ZERO;
    let steps = binlogs.iter().enumerate().map(|(index, binlog)| {
        floor = floor.max(ts(binlog.start_ts)).max(ts(binlog.commit_ts));
        Step {
            is_prewrite: binlog.tp() == BinlogType::Prewrite,
            visible: visible[index].filter(|_| binlog.tp() != BinlogType::Prewrite),
            floor,
            ceiling: ceilings[index],
        }
    });
    Ok(steps.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_stay_below_those_of_later_commits() {
        for name in ["seed", "txn", "ddl"] {
            let frames = fixtures::writes(name).unwrap();
            let (history, _) = history::load(name).unwrap();
            let visible = history::schedule(&history, &frames).unwrap();
            for (index, step) in steps(&frames, &visible).unwrap().iter().enumerate() {
                if let Some(ceiling) = step.ceiling {
                    assert!(step.floor <= ceiling, "{name} frame {index}: {step:?}");
                    assert!(
                        step.visible.is_none_or(|ts| ts <= ceiling),
                        "{name} frame {index}: {step:?}"
                    );
                }
            }
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn commits_wait_for_earlier_prewrites() {
        let cluster_id = fixtures::writes("seed").unwrap()[0].cluster_id;
        let pump = crate::FakePump::of_cluster("recorder", cluster_id).await;
        pump.refuse(|call| (call % 7 == 3).then(|| tonic::Status::unavailable("test")));
        let cluster = FakeCluster::without_etcd().unwrap();
        cluster.load_meta("seed").unwrap();
        let replayer = Replayer::fixture("seed", &[pump.host()]).unwrap().concurrency(8);
        let half = replayer.len() / 2;
        replayer.run(0..half, Some(&cluster)).await.unwrap();
        let ts_at_half = cluster.now();
        replayer.run(half..replayer.len(), Some(&cluster)).await.unwrap();

        let sent: Vec<Binlog> = replayer
            .frames()
            .iter()
            .map(|frame| Binlog::decode(frame.payload.clone()).unwrap())
            .collect();
        let later = sent[half..].iter().filter(|binlog| binlog.tp() == BinlogType::Prewrite);
        let commit_of =
            |start| sent.iter().find(|b| b.start_ts == start && b.tp() == BinlogType::Commit);
        for binlog in later {
            assert!(
                commit_of(binlog.start_ts)
                    .is_none_or(|commit| commit.commit_ts > ts_at_half.as_i64())
            );
        }
        assert!(
            cluster.now().physical() > ts_at_half.physical(),
            "after the replay, timestamps follow the clock again"
        );

        let seen = pump.state.lock().writes.clone();
        assert_eq!(seen.len(), replayer.len());
        let is_prewrite = |payload: &bytes::Bytes| {
            Binlog::decode(payload.clone()).unwrap().tp() == BinlogType::Prewrite
        };
        for (position, frame) in replayer.frames().iter().enumerate() {
            if !is_prewrite(&frame.payload) {
                let arrived = seen.iter().position(|payload| *payload == frame.payload).unwrap();
                for before in replayer.frames()[..position]
                    .iter()
                    .filter(|before| is_prewrite(&before.payload))
                {
                    assert!(seen[..arrived].contains(&before.payload));
                }
            }
        }
    }
}
