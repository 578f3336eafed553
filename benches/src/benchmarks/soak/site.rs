//! The pump of a run, and what operators and readers do with it.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use binlog_cluster::{EmbeddedCluster, Hold};
use binlog_proto::binlog::pump_client::PumpClient;
use binlog_proto::binlog::{Pos, PullBinlogReq};
use binlog_proto::store::store_client::StoreClient;
use binlog_proto::store::{PutSchemaRequest, ScanRequest};
use binlog_server::internals::Priority;
use binlog_testkit::S3Server;
use binlog_types::Ts;
use rustix::fs::{Advice, fadvise};
use tonic::{Code, Status};

use super::phases::{ARCHIVE_INTERVAL_MINUTES, Activity, PHASES, RETENTION_MINUTES, RunClock};
use super::traffic::{RARE_TEXT, tables};
use crate::benchmarks::index::{VERSION, schema_objects};
use crate::child::Pump;
use crate::rpc::{self, Target, WallOracle};
use crate::session::Session;
use crate::{reparo, report};

const RETRY_PAUSE: Duration = Duration::from_millis(10);
/// How long a reader whose end is known may make no progress.
const READER_PATIENCE: Duration = Duration::from_mins(2);

pub(super) struct Site {
    pub(super) target: Target,
    /// `None` for the pump at `--addr`, which receives only the RPCs of the Go implementation.
    pub(super) own: Option<OwnPump>,
}

pub(super) struct OwnPump {
    pub(super) process: Pump,
    pub(super) dir: PathBuf,
    reparo: PathBuf,
    _bucket: S3Server,
}

/// A reader's progress.
#[derive(Default)]
pub(super) struct Position {
    pub(super) commit_ts: AtomicU64,
    pub(super) transactions: AtomicU64,
}

impl Position {
    /// Returns the commit_ts once `end` is known and the reader has not advanced for `patience`.
    /// Before that, the run stalls the pump on purpose.
    async fn stalled(&self, end: &AtomicU64, patience: Duration) -> u64 {
        loop {
            let is_ending = end.load(Ordering::Relaxed) != u64::MAX;
            let before = self.commit_ts.load(Ordering::Relaxed);
            tokio::time::sleep(patience).await;
            if is_ending && self.commit_ts.load(Ordering::Relaxed) == before {
                return before;
            }
        }
    }
}

/// Runs work that would have its own machine in production. It gets the lowest scheduling priority,
/// which its threads and child processes inherit.
pub(super) fn elsewhere<T: Send>(work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    let lowered = || {
        Priority::Lowest.apply();
        // The caller may ask for the result only at the end of the run.
        work().inspect_err(|error| report::print_error(&format!("{error:#}")))
    };
    std::thread::scope(|scope| scope.spawn(lowered).join())
        .map_err(|_| anyhow!("a thread panicked"))?
}

/// The files in a directory and below it, with their sizes. They may vanish at any time.
pub(super) fn files_in(dir: &Path) -> Vec<(PathBuf, u64)> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    Vec::from_iter(entries.flat_map(|entry| match entry.metadata() {
        Ok(file) if file.is_file() => vec![(entry.path(), file.len())],
        _ => files_in(&entry.path()),
    }))
}

impl Site {
    pub(super) fn start(session: &mut Session, minute: Duration) -> Result<Self> {
        let Some(program) = &session.options.pump else {
            return Ok(Site { target: session.connect_pump()?, own: None });
        };
        let dir = session.create_dir("soak")?;
        let bucket = elsewhere(|| Ok(S3Server::start()))?;
        let seconds = |minutes| minute.mul_f64(minutes).as_secs().max(1);
        let flags = [
            format!("-cluster-dir={}", dir.join("cluster").display()),
            format!("-gc={}s", seconds(RETENTION_MINUTES)),
            format!("-archive={}", bucket.url("soak")),
            format!("-archive-days={}s", seconds(2.0 * RETENTION_MINUTES)),
            format!("-archive-interval={}s", seconds(ARCHIVE_INTERVAL_MINUTES)),
        ];
        let process = Pump::start_with(program, &dir, &flags.each_ref().map(OsStr::new))?;
        let target = process.target();
        let schema = PutSchemaRequest {
            cluster_id: target.cluster_id,
            objects: schema_objects(&tables()),
            complete_version: VERSION.0,
        };
        rpc::runtime()?.block_on(async {
            anyhow::Ok(
                StoreClient::new(rpc::connect(&target.addr).await?).put_schema(schema).await?,
            )
        })?;
        let reparo = session.program("reparo")?;
        Ok(Site { target, own: Some(OwnPump { process, dir, reparo, _bucket: bucket }) })
    }

    /// Reads from `position` until it has passed `end`, which may still change.
    pub(super) async fn read(&self, position: &Position, end: &AtomicU64) -> Result<()> {
        let has_moved_to_archive = |error: &anyhow::Error| {
            error.downcast_ref().is_some_and(|status: &Status| status.code() == Code::Unavailable)
        };
        let reading = async {
            loop {
                match self.read_one_stream(position, end).await {
                    Err(error) if has_moved_to_archive(&error) => {
                        tokio::time::sleep(RETRY_PAUSE).await
                    }
                    result => return result,
                }
            }
        };
        tokio::select! {
            result = reading => result,
            commit_ts = position.stalled(end, READER_PATIENCE) => Err(anyhow!(
                "the pump has sent nothing after commit_ts {commit_ts} for {} s; see its log",
                READER_PATIENCE.as_secs()
            )),
        }
    }

    async fn read_one_stream(&self, position: &Position, end: &AtomicU64) -> Result<()> {
        let channel = rpc::connect(&self.target.addr).await?;
        let cluster_id = self.target.cluster_id;
        let after = position.commit_ts.load(Ordering::Relaxed);
        let is_open = || position.commit_ts.load(Ordering::Relaxed) < end.load(Ordering::Relaxed);
        let advance = |commit_ts, is_transaction: bool| {
            position.commit_ts.fetch_max(commit_ts, Ordering::Relaxed);
            position.transactions.fetch_add(is_transaction.into(), Ordering::Relaxed);
        };
        if self.own.is_some() {
            let mut client = StoreClient::new(channel).max_decoding_message_size(usize::MAX);
            let request = ScanRequest { cluster_id, after, follow: true, ..ScanRequest::default() };
            let mut stream = client.scan(request).await?.into_inner();
            while is_open() {
                let batch = stream.message().await?.context("the scan has ended")?;
                batch
                    .fragments
                    .iter()
                    .filter(|one| one.last)
                    .for_each(|one| advance(one.commit_ts, one.start_ts != one.commit_ts));
                advance(batch.complete_through, false);
            }
        } else {
            let mut client = PumpClient::new(channel).max_decoding_message_size(usize::MAX);
            let start_from = Some(Pos { suffix: 0, offset: after.cast_signed() });
            let mut stream =
                client.pull_binlogs(PullBinlogReq { cluster_id, start_from }).await?.into_inner();
            while is_open() {
                let entity = stream.message().await?.context("the pull has ended")?.entity;
                let meta = entity.and_then(|entity| entity.meta).unwrap_or_default();
                advance(meta.commit_ts.cast_unsigned(), meta.start_ts != meta.commit_ts);
            }
        }
        Ok(())
    }

    /// Runs the concurrent activity of each phase. Scans and searches repeat until the phase ends.
    /// Returns how many passes over the store they completed.
    pub(super) async fn disturb(
        &self,
        clock: RunClock,
        oracle: &WallOracle,
        end: &AtomicU64,
    ) -> Result<Vec<(String, f64)>> {
        let mut figures = Vec::new();
        let now = || Ts::new(oracle.next());
        let oldest =
            || now().minus_millis(clock.minute.mul_f64(RETENTION_MINUTES).as_millis() as u64);
        for phase in PHASES.iter().take_while(|_| end.load(Ordering::Relaxed) > 0) {
            clock.sleep_until(phase.minutes.start).await;
            report::print_error(&format!("minute {:.1}: {}", clock.now(), phase.name));
            let mut passes = 0.0;
            let repeat = async {
                loop {
                    match (phase.activity, &self.own) {
                        (Activity::ColdScans, own) => {
                            own.iter().for_each(OwnPump::evict_sorted_files);
                            let position = Position {
                                commit_ts: oldest().raw().into(),
                                ..Position::default()
                            };
                            self.read(&position, &now().raw().into()).await?;
                        }
                        (Activity::Searches, Some(own)) => own.search(oldest(), now()).await?,
                        (Activity::Hold, Some(own)) => return own.set_hold(true).await,
                        (Activity::Release, Some(own)) => return own.set_hold(false).await,
                        _ => return Ok(()),
                    }
                    passes += 1.0;
                }
            };
            let ended = tokio::time::timeout_at(clock.at(phase.minutes.end).into(), repeat).await;
            let has_finished = ended.ok().transpose()?.is_some();
            if !has_finished && passes == 0.0 {
                report::print_error(&format!(
                    "the {} did not finish within its phase, so the results understate its effect",
                    phase.name
                ));
            }
            if matches!(phase.activity, Activity::ColdScans | Activity::Searches) {
                figures.push((format!("{}: whole passes", phase.name), passes));
            }
        }
        Ok(figures)
    }
}

impl OwnPump {
    fn evict_sorted_files(&self) {
        for (path, _) in files_in(&self.dir.join("data")) {
            if path.extension().is_some_and(|end| end == "sst")
                && let Ok(file) = File::open(path)
            {
                // This fails only for a pipe.
                let _ = fadvise(file, 0, None, Advice::DontNeed);
            }
        }
    }

    async fn search(&self, after: Ts, through: Ts) -> Result<()> {
        let mut command = reparo::command_of(&self.reparo, "look");
        command.arg("-from").arg(self.dir.join("cluster")).args(["-find", RARE_TEXT]);
        command.args([format!("-after-tso={after}"), format!("-stop={through}")]);
        reparo::measure(&mut command).await.map(drop)
    }

    async fn set_hold(&self, is_held: bool) -> Result<()> {
        let registry = EmbeddedCluster::open_or_create(&self.dir.join("cluster"))?.registry();
        match is_held {
            true => registry.extend_hold(Hold::new("soak", Ts::MAX)).await?,
            false => registry.release_hold(None, Ts::ZERO).await?,
        };
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn a_reader_counts_as_stalled_only_after_the_writers_have_ended() {
        let position = Position { commit_ts: 7.into(), ..Position::default() };
        let end = AtomicU64::new(u64::MAX);
        let patience = Duration::from_millis(1);
        assert!(timeout(50 * patience, position.stalled(&end, patience)).await.is_err());
        end.store(9, Ordering::Relaxed);
        assert_eq!(position.stalled(&end, patience).await, 7);
    }
}
