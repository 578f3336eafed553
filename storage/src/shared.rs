//! Holds the state that the threads of a store share: the writer, its workers and the readers.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use binlog_types::{ClockHandle, CommitTs, SchemaVersion, StartTs};
use parking_lot::{Mutex, RwLock};

use crate::callbacks::Callbacks;
use crate::failpoint::FailPoints;
use crate::health::Health;
use crate::identity::StoreIdentity;
use crate::metrics::Counters;
use crate::pairing::Pairing;
use crate::read::recovered_records::RecoveredRecords;
use crate::rocks::Db;
use crate::stored_gaps::StoredGaps;
use crate::write::bundles::Bundles;
use crate::write::queue::Queue;
use crate::{Error, Tuning};

/// The minimum time between log messages about bad timestamps. After an oracle fault, every commit
/// may have a bad timestamp.
const WARNING_INTERVAL: Duration = Duration::from_secs(1);
/// How far a commit may be above the oracle's last known timestamp without a log message. A small
/// lead is normal: a commit can arrive before the pump fetches the next timestamp.
const MAX_LEAD: Duration = Duration::from_secs(60);
const CLOSE_POLL_INTERVAL: Duration = Duration::from_millis(1);
const CLOSE_POLLS: u32 = 10_000;

/// The state of an open store.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) identity: StoreIdentity,
    pub(crate) tuning: Tuning,
    pub(crate) sync: bool,
    pub(crate) clock: ClockHandle,
    pub(crate) queue: Queue,
    /// Do not hold this lock during I/O.
    pub(crate) pairing: Mutex<Pairing>,
    /// Do not hold this lock during I/O. Lock `pairing` first if you need both.
    pub(crate) bundles: Mutex<Bundles>,
    pub(crate) watermark_callbacks: Arc<Callbacks>,
    /// Called when commits arrive whose commit_ts is above the last known timestamp of the oracle.
    pub(crate) ahead_callbacks: Arc<Callbacks>,
    pub(crate) health: Health,
    pub(crate) counters: Counters,
    /// Serializes changes to schema objects, and counts their bytes since they last caused a flush.
    pub(crate) schema_lock: Mutex<usize>,
    /// An index of all schema objects by version. It is built on first use.
    pub(crate) schema_ids: Mutex<Option<std::collections::BTreeSet<crate::record::SchemaId>>>,
    /// Serializes GC and changes to the stored gaps.
    pub(crate) gc_lock: Mutex<()>,
    /// Records that a read-only store has recovered in memory. `None` if the store is open for
    /// writing.
    pub(crate) recovered_records: Option<RecoveredRecords>,
    pub(crate) schema_version: AtomicI64,
    pub(crate) stored_gaps: Mutex<StoredGaps>,
    /// When the store last logged a late commit.
    last_late_warning: Mutex<Option<Duration>>,
    /// When the store last logged a commit far above the oracle.
    last_ahead_warning: Mutex<Option<Duration>>,
    watermark: AtomicU64,
    /// The watermark in `meta`. Only used if the store has captured records.
    stored_watermark: AtomicU64,
    max_commit_ts: AtomicU64,
    safe_point: Arc<AtomicU64>,
    /// `None` once the store is closed.
    db: RwLock<Option<Arc<Db>>>,
    /// The directory of a temporary store. This field is declared after `db`, so that the directory
    /// outlives the database.
    pub(crate) temporary_dir: Option<binlog_fs::ScratchDir>,
}

impl Shared {
    #[expect(
        clippy::too_many_arguments,
        reason = "only this function puts the parts of the state together"
    )]
    pub(crate) fn new(
        db: Arc<Db>,
        identity: StoreIdentity,
        tuning: Tuning,
        sync: bool,
        clock: ClockHandle,
        pairing: Pairing,
        bundles: Bundles,
        safe_point: Arc<AtomicU64>,
        schema_version: SchemaVersion,
        stored_gaps: StoredGaps,
        recovered_records: Option<RecoveredRecords>,
    ) -> Self {
        Shared {
            identity,
            tuning,
            sync,
            clock,
            queue: Queue::default(),
            watermark: AtomicU64::new(pairing.watermark().raw()),
            stored_watermark: AtomicU64::new(pairing.watermark().raw()),
            max_commit_ts: AtomicU64::new(pairing.max_commit_ts().raw()),
            pairing: Mutex::new(pairing),
            bundles: Mutex::new(bundles),
            watermark_callbacks: Arc::default(),
            ahead_callbacks: Arc::default(),
            health: Health::default(),
            counters: Counters::default(),
            schema_lock: Mutex::default(),
            schema_ids: Mutex::default(),
            gc_lock: Mutex::default(),
            stored_gaps: Mutex::new(stored_gaps),
            last_late_warning: Mutex::default(),
            last_ahead_warning: Mutex::default(),
            recovered_records,
            schema_version: AtomicI64::new(schema_version.0),
            safe_point,
            db: RwLock::new(Some(db)),
            temporary_dir: None,
        }
    }

    /// The database, unless the store is closed.
    pub(crate) fn db(&self) -> Result<Arc<Db>, Error> {
        self.db.read().as_ref().map(Arc::clone).ok_or(Error::Closed)
    }

    /// The database, if the store accepts writes.
    pub(crate) fn writable_db(&self) -> Result<Arc<Db>, Error> {
        if self.recovered_records.is_some() {
            return Err(Error::ReadOnly);
        }
        self.health.check()?;
        self.db()
    }

    /// Closes the database. Waits for in-flight reads, so that the directory can be reopened. After
    /// a timeout this returns anyway, and the database closes when the last read finishes.
    pub(crate) fn close_db(&self) {
        let Some(db) = self.db.write().take() else { return };
        // GC keeps the database open while it waits for a compaction, which may take minutes.
        db.cancel_compactions();
        for _ in 0..CLOSE_POLLS {
            if Arc::strong_count(&db) == 1 {
                break;
            }
            std::thread::sleep(CLOSE_POLL_INTERVAL);
        }
    }

    pub(crate) fn failpoints(&self) -> &FailPoints {
        &self.tuning.failpoints
    }

    pub(crate) fn watermark(&self) -> CommitTs {
        CommitTs::new(self.watermark.load(Ordering::Acquire))
    }

    /// Lets readers see the records in `log` up to `watermark`.
    pub(crate) fn publish_watermark(&self, watermark: CommitTs) {
        let previous = self.watermark.swap(watermark.raw(), Ordering::AcqRel);
        debug_assert!(
            previous <= watermark.raw(),
            "the watermark fell from {previous} to {watermark}"
        );
        self.max_commit_ts.fetch_max(watermark.raw(), Ordering::AcqRel);
        if previous < watermark.raw() {
            self.watermark_callbacks.call_all(watermark);
        }
    }

    /// Counts a late commit, and logs it at most once a second.
    pub(crate) fn report_late_commit(&self, error: &Error) {
        self.counters.late_commits.add(1);
        if self.take_due_warning(&self.last_late_warning) {
            let late_commits = self.counters.late_commits.get();
            tracing::error!(%error, late_commits, "a commit arrived too late");
        }
    }

    /// Logs a commit that is far above the last timestamp of the oracle, at most once a second.
    /// Does nothing while no timestamp of the oracle is known.
    pub(crate) fn warn_if_far_ahead(
        &self,
        start_ts: StartTs,
        commit_ts: CommitTs,
        oracle_ts: CommitTs,
    ) {
        let millis = commit_ts.ts().physical().saturating_sub(oracle_ts.ts().physical());
        let lead = Duration::from_millis(millis);
        if oracle_ts > CommitTs::ZERO
            && lead > MAX_LEAD
            && self.take_due_warning(&self.last_ahead_warning)
        {
            tracing::error!(
                %start_ts, %commit_ts, %oracle_ts,
                "a commit is {} s ahead of the oracle's last known timestamp; drainers receive it \
                 when that time comes. If PD can be reached, a client makes up timestamps",
                lead.as_secs()
            );
        }
    }

    /// Returns whether a warning is due. If so, none will be due for the next [`WARNING_INTERVAL`].
    fn take_due_warning(&self, last_warning: &Mutex<Option<Duration>>) -> bool {
        let now = self.clock.monotonic();
        let mut last_warning = last_warning.lock();
        let is_due = last_warning
            .is_none_or(|last_warning| now.saturating_sub(last_warning) >= WARNING_INTERVAL);
        if is_due {
            *last_warning = Some(now);
        }
        is_due
    }

    /// Whether the store is in capture mode.
    pub(crate) fn is_captured(&self) -> bool {
        self.identity.captured_after.is_some()
    }

    pub(crate) fn stored_watermark(&self) -> CommitTs {
        CommitTs::new(self.stored_watermark.load(Ordering::Acquire))
    }

    pub(crate) fn set_stored_watermark(&self, watermark: CommitTs) {
        self.stored_watermark.fetch_max(watermark.raw(), Ordering::AcqRel);
    }

    pub(crate) fn max_commit_ts(&self) -> CommitTs {
        CommitTs::new(self.max_commit_ts.load(Ordering::Acquire))
    }

    pub(crate) fn publish_max_commit_ts(&self, max_commit_ts: CommitTs) {
        self.max_commit_ts.fetch_max(max_commit_ts.raw(), Ordering::AcqRel);
    }

    pub(crate) fn safe_point(&self) -> CommitTs {
        CommitTs::new(self.safe_point.load(Ordering::Acquire))
    }

    pub(crate) fn set_safe_point(&self, safe_point: CommitTs) {
        self.safe_point.fetch_max(safe_point.raw(), Ordering::AcqRel);
    }
}
