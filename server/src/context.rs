//! The state that all parts of a running pump share.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use binlog_archive::History;
use binlog_cluster::{JobRequests, NodeState, Registry, RunningNode};
use binlog_saved_copies::CopyStore;
use binlog_status_page::{Disk, Peer, Sample, StoreReport};
use binlog_storage::Store;
use binlog_types::{ClockHandle, ClusterId, CommitTs, JobId, SchemaVersion, Ts};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use crate::membership::drain_status::DrainControl;
use crate::membership::oracle::TimeSource;
use crate::membership::registry_copy::RegistryCopy;
use crate::membership::selections::OtherCaptures;
use crate::reporting::metrics::Metrics;
use crate::retention::archive::control::ArchiveControl;
use crate::retention::run_time::RunTime;
use crate::serving::budget::Budget;
use crate::settings::checked::Settings;
use crate::writing::resolver::outcome_client::OutcomeClient;
use crate::writing::timestamp_request::TimestampRequest;
use crate::writing::watermark::WatermarkNotifier;

/// The state of a running pump.
#[derive(Debug)]
pub(crate) struct Context {
    pub(crate) settings: Settings,
    pub(crate) cluster: ClusterId,
    /// Whether the pump runs in an embedded cluster, without PD.
    pub(crate) is_embedded: bool,
    pub(crate) clock: ClockHandle,
    pub(crate) node: RunningNode,
    pub(crate) store: Store,
    /// The store together with its index and archive. All readers go through this.
    pub(crate) history: History,
    pub(crate) archive: ArchiveControl,
    pub(crate) saving: Mutex<SavingState>,
    pub(crate) registry: Registry,
    /// Restores entries that the registry has lost. Read drainers and the hold through this copy
    /// when deciding whether binlogs are still needed.
    pub(crate) registry_copy: RegistryCopy,
    pub(crate) time: TimeSource,
    pub(crate) run_time: Mutex<RunTime>,
    /// Asks TiKV for the outcome of transactions. None without PD.
    pub(crate) outcomes: Option<OutcomeClient>,
    pub(crate) watermark: WatermarkNotifier,
    pub(crate) timestamp_request: Arc<TimestampRequest>,
    pub(crate) schema: SchemaNotifier,
    pub(crate) captured_tables: binlog_catalog::CapturedTables,
    /// The other capturing pumps, as of the last poll by [`crate::membership::known_pumps`].
    pub(crate) other_captures: Mutex<OtherCaptures>,
    pub(crate) schema_outline: crate::schema_outline::SchemaOutline,
    /// Why capture is stalled. `None` if it is advancing, or in binlog mode.
    pub(crate) capture_problem: Mutex<Option<String>>,
    /// The last record that the indexer could not decode since the pump started.
    pub(crate) last_undecodable: Mutex<Option<CommitTs>>,
    pub(crate) metrics: Metrics,
    pub(crate) samples: Samples,
    pub(crate) disk: DiskSpace,
    pub(crate) gc: GcTrigger,
    pub(crate) drain: DrainControl,
    pub(crate) counts: CallCounts,
    /// The memory budget for requests.
    pub(crate) budget: Budget,
    /// The time of this pump's registration. 0 until the pump has registered.
    pub(crate) registration_ts: AtomicU64,
    /// Held while a task updates the list of the other pumps in the store.
    pub(crate) known_pumps_lock: Arc<tokio::sync::Mutex<()>>,
    /// Canceled when the pump stops. Streams and background tasks then end.
    pub(crate) stop: CancellationToken,
}

impl Context {
    /// The time since `start`, by the monotonic clock.
    pub(crate) fn elapsed_since(&self, start: Duration) -> Duration {
        self.clock.monotonic().saturating_sub(start)
    }

    /// Returns why the pump rejects prewrites, or `None` if it accepts them.
    pub(crate) fn why_not_ready(&self) -> Option<String> {
        if let Some(reason) = self.store.poison_reason() {
            Some(format!("the pump refuses writes until it is restarted: {reason}"))
        } else if self.node.state() != NodeState::Online {
            Some(format!("the node is {}", self.node.state()))
        } else {
            self.disk.shortage().map(|shortage| shortage.to_string())
        }
    }

    pub(crate) fn registration_ts(&self) -> Ts {
        Ts::new(self.registration_ts.load(Ordering::Relaxed))
    }
}

pub(crate) type SharedContext = Arc<Context>;

/// Publishes the latest complete version of the schema history to readers. Also passes the readers'
/// requests to [`crate::writing::schema_follower`], which extends the history.
#[derive(Debug)]
pub(crate) struct SchemaNotifier {
    complete_version: watch::Sender<SchemaVersion>,
    /// Notified when a DDL is committed or a reader waits for a version.
    poll_request: Notify,
    job_requests: Arc<JobRequests>,
    followed_through: Mutex<Ts>,
}

impl SchemaNotifier {
    /// Creates a notifier that starts at the store's current schema version.
    pub(crate) fn new(store: &Store, clock: ClockHandle) -> Self {
        let complete_version = watch::Sender::new(store.schema_version());
        let job_requests = Arc::new(JobRequests::new(clock));
        let followed_through = Mutex::new(Ts::MAX);
        SchemaNotifier {
            complete_version,
            poll_request: Notify::new(),
            job_requests,
            followed_through,
        }
    }

    /// The follower has stored all schema versions up to this timestamp. Without a follower, the
    /// history is as recent as the watermark, and this is the maximum.
    pub(crate) fn followed_through(&self) -> Ts {
        *self.followed_through.lock()
    }

    pub(crate) fn set_followed_through(&self, ts: Ts) {
        *self.followed_through.lock() = ts;
    }

    /// Publishes the store's current schema version to readers.
    pub(crate) fn notify_readers(&self, store: &Store) {
        self.complete_version.send_replace(store.schema_version());
    }

    /// Returns a receiver that wakes whenever a schema version is published.
    pub(crate) fn subscribe(&self) -> watch::Receiver<SchemaVersion> {
        self.complete_version.subscribe()
    }

    /// Asks the follower to poll now.
    pub(crate) fn request_poll(&self) {
        self.poll_request.notify_one();
    }

    /// Asks the follower to look for this job now. In an embedded cluster there is no follower, and
    /// this has no effect.
    pub(crate) fn request_job(&self, job: JobId) {
        self.job_requests.add(job);
        self.request_poll();
    }

    /// The jobs that the follower has to look for.
    pub(crate) fn job_requests(&self) -> Arc<JobRequests> {
        Arc::clone(&self.job_requests)
    }

    /// Waits for a call to [`SchemaNotifier::request_poll`].
    pub(crate) async fn wait_for_poll_request(&self) {
        self.poll_request.notified().await;
    }
}

/// The free space on the data directory's disk. `u64::MAX` before the first measurement.
#[derive(Debug)]
pub(crate) struct DiskSpace {
    available: AtomicU64,
    limit: u64,
    /// Canceled when a write has failed because the disk was full, and the store can now recover.
    pub(crate) has_room_again: CancellationToken,
}

impl DiskSpace {
    /// The pump rejects prewrites when at most `limit` bytes are free. 0 disables the check.
    pub(crate) fn new(limit: u64) -> Self {
        DiskSpace {
            available: AtomicU64::new(u64::MAX),
            limit,
            has_room_again: CancellationToken::new(),
        }
    }

    pub(crate) fn record(&self, available: u64) {
        self.available.store(available, Ordering::Relaxed);
    }

    /// Returns the shortage if the free space is at or below the limit, so that the pump must
    /// refuse prewrites.
    pub(crate) fn shortage(&self) -> Option<DiskShortage> {
        let shortage =
            DiskShortage { available: self.available.load(Ordering::Relaxed), limit: self.limit };
        (shortage.available <= self.limit && self.limit > 0).then_some(shortage)
    }
}

/// The free bytes, and the limit at which the pump refuses prewrites.
#[derive(Debug, PartialEq)]
pub(crate) struct DiskShortage {
    pub(crate) available: u64,
    pub(crate) limit: u64,
}

impl fmt::Display for DiskShortage {
    /// Uses the same error text as the Go implementation.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let DiskShortage { available, limit } = self;
        write!(f, "no available space, available: {available}, StopWriteAtAvailableSpace: {limit}")
    }
}

/// The latest values that background tasks have sampled, so that [`crate::reporting::report`] does
/// not block.
#[derive(Debug, Default)]
pub(crate) struct Samples {
    pub(crate) store: Sample<StoreReport>,
    pub(crate) disk: Sample<Disk>,
    pub(crate) peers: Sample<Vec<Peer>>,
}

/// State that [`crate::retention::saving`] shares with the readers of saved copies.
#[derive(Clone, Debug, Default)]
pub(crate) struct SavingState {
    /// `None` if the pump has never saved a copy, or cannot open the copy store.
    pub(crate) copies: Option<Arc<CopyStore>>,
    pub(crate) problem: Option<String>,
}

/// Counts for the status line in the log.
#[derive(Debug, Default)]
pub(crate) struct CallCounts {
    /// Calls of `WriteBinlog`, including the calls that failed.
    pub(crate) writes: AtomicU64,
    /// Open streams of `PullBinlogs` and `Store/Scan`.
    pub(crate) pullers: Arc<AtomicU64>,
}

impl CallCounts {
    /// Counts a stream until the result is dropped.
    pub(crate) fn count_puller(&self) -> CountedPuller {
        self.pullers.fetch_add(1, Ordering::Relaxed);
        CountedPuller(self.pullers.clone())
    }
}

/// See [`CallCounts::count_puller`].
#[derive(Debug)]
pub(crate) struct CountedPuller(Arc<AtomicU64>);

impl Drop for CountedPuller {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Lets operators and the disk monitor start GC.
#[derive(Debug, Default)]
pub(crate) struct GcTrigger {
    request: Notify,
    is_running: std::sync::atomic::AtomicBool,
}

impl GcTrigger {
    /// Requests a GC run. False if one is running already.
    pub(crate) fn request(&self) -> bool {
        if self.is_running.load(Ordering::Acquire) {
            return false;
        }
        self.request.notify_one();
        true
    }

    /// Waits until a GC run is requested.
    pub(crate) async fn wait_for_request(&self) {
        self.request.notified().await;
    }

    pub(crate) fn set_running(&self, running: bool) {
        self.is_running.store(running, Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_space_is_exhausted_only_below_the_limit() {
        let disk = DiskSpace::new(100);
        assert_eq!(disk.shortage(), None, "before it was looked at");
        for (available, is_short) in [(101, false), (100, true), (7, true), (101, false)] {
            disk.record(available);
            assert_eq!(disk.shortage(), is_short.then_some(DiskShortage { available, limit: 100 }));
        }
        let off = DiskSpace::new(0);
        off.record(0);
        assert_eq!(off.shortage(), None);
    }
}
