//! The state that all tasks of a running drainer share.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use binlog_catalog::names::SqlName as _;
use binlog_cluster::{Import, ImportTask, RunningNode};
use binlog_mysql_server::Clients;
use binlog_pump_client::{Member, SkippedCommits, StreamStatus};
use binlog_replica_sync::{FirstCopyStatus, PauseRequest, TableStates};
use binlog_sink::Doubts;
use binlog_status_page::{Disk, FirstCopyProgress, Sample};
use binlog_types::{ClockHandle, CommitTs, Doubt, DoubtCause, Ts};
use binlog_upstream::{Leases, SourceOptions};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::Error;
use crate::cluster::Cluster;
use crate::metrics::Metrics;
use crate::reader_state::ReaderStateFile;
use crate::settings::checked::Settings;

/// The imports in the registry that are relevant to this run.
#[derive(Debug, Default)]
pub(crate) struct KnownImports {
    /// Imports that ended at or before this position are ignored.
    pub(crate) after: CommitTs,
    /// Whether `after` has been set. Nothing is read before that.
    pub(crate) is_watched: bool,
    pub(crate) imports: BTreeMap<ImportTask, Import>,
}

/// Once the downstream has been busy for this long, the status reports it as the bottleneck.
const BUSY_AFTER: Duration = Duration::from_secs(3);

/// Sends the result of a request back to the requesting task. An error is an operator-facing
/// message.
pub(crate) type ReplySender = oneshot::Sender<Result<(), String>>;

/// An updated list of pumps. The fetch task signals `in_use` once it has adopted the list.
#[derive(Debug)]
pub(crate) struct NewMembers {
    pub(crate) members: Vec<Member>,
    pub(crate) in_use: oneshot::Sender<()>,
}

#[derive(Debug)]
pub(crate) struct Context {
    pub(crate) settings: Settings,
    pub(crate) cluster: Cluster,
    pub(crate) node: RunningNode,
    pub(crate) metrics: Metrics,
    pub(crate) disks: Sample<Vec<Disk>>,
    pub(crate) reader_state: Arc<ReaderStateFile>,
    pub(crate) clock: ClockHandle,
    /// Canceled when the drainer stops. It then stops fetching, but applies what it has fetched.
    pub(crate) stop: CancellationToken,
    /// Triggers an immediate lookup of the pumps in the registry.
    pub(crate) discovery_requests: mpsc::Sender<ReplySender>,
    /// When the list of pumps expires. Until then, no pump outside the list can have binlogs.
    pub(crate) members_valid_until: watch::Sender<Instant>,
    /// The commit_ts values to skip: the values in `ignore-txn-commit-ts`, and the values that
    /// operators added at run time.
    pub(crate) skipped_commits: SkippedCommits,
    /// The suspect tables: those that may be inconsistent with the upstream. Set once the sink is
    /// open.
    pub(crate) doubts: OnceLock<Doubts>,
    /// See [`binlog_sink::Sink::consistent_from`].
    pub(crate) consistent_from: OnceLock<CommitTs>,
    /// See [`binlog_sink::Sink::finished_jobs`].
    pub(crate) finished_jobs: OnceLock<Vec<binlog_types::JobId>>,
    /// The commit_ts of the last DDL that the sink has received.
    pub(crate) last_ddl: Mutex<CommitTs>,
    /// The pumps that the stream reads.
    pub(crate) members: Mutex<Vec<Member>>,
    pub(crate) tables: Arc<TableStates>,
    pub(crate) imports: Mutex<KnownImports>,
    /// The durable end of the MySQL binlog, if that is the downstream.
    pub(crate) binlog_tail: watch::Sender<binlog_sink::mysql_binlog::Tail>,
    pub(crate) mysql_clients: Arc<Clients>,
    pub(crate) pauses: mpsc::Sender<PauseRequest>,
    pub(crate) first_copy: Arc<FirstCopyStatus>,
    /// The positions after which running table copies still need the binlogs.
    pub(crate) kept_binlogs: Leases,
    /// The last saved checkpoint. 0: none yet.
    checkpoint: AtomicU64,
    /// The position at which this run started, used until a checkpoint is saved. 0 if it is not
    /// known yet, or if the run starts at the current time.
    start_position: AtomicU64,
    /// Everything at or below this commit_ts is durable downstream.
    applied_through: AtomicU64,
    /// The status of the stream. None before the stream has started.
    stream_status: Mutex<Option<StreamStatus>>,
    /// The highest argument of [`Context::request_advance`], for a stream that starts later.
    wanted_position: AtomicU64,
    /// Why the stream has not started yet.
    startup_wait: Mutex<String>,
    /// When a transaction was last applied, by the monotonic clock.
    last_applied_at: Mutex<Duration>,
    /// The monotonic time since which the downstream has been busy, or `None` if it is idle.
    busy_since: Mutex<Option<Duration>>,
}

/// The receiving ends of a context's channels.
pub(crate) struct Requests {
    pub(crate) discovery: mpsc::Receiver<ReplySender>,
    pub(crate) pauses: mpsc::Receiver<PauseRequest>,
}

impl Context {
    pub(crate) fn new(
        settings: Settings,
        cluster: Cluster,
        node: RunningNode,
        metrics: Metrics,
        reader_state: Arc<ReaderStateFile>,
        clock: ClockHandle,
    ) -> (Self, Requests) {
        let (discovery_requests, discovery) = mpsc::channel(16);
        let (pauses, pause_requests) = mpsc::channel(64);
        let now = clock.monotonic();
        let saved_skips = reader_state.skips().into_iter().map(|skip| skip.commit_ts());
        let skipped_commits = SkippedCommits::new(
            settings.event_filter.ignored_commits.iter().copied().chain(saved_skips),
        );
        let context = Context {
            tables: Arc::new(TableStates::new(&settings.data_dir)),
            members: Mutex::default(),
            imports: Mutex::default(),
            binlog_tail: watch::Sender::default(),
            mysql_clients: Arc::new(Clients::new(Arc::clone(&clock))),
            pauses,
            first_copy: Arc::default(),
            kept_binlogs: Leases::default(),
            settings,
            cluster,
            node,
            metrics,
            disks: Sample::default(),
            reader_state,
            clock,
            stop: CancellationToken::new(),
            discovery_requests,
            members_valid_until: watch::Sender::new(Instant::now()),
            skipped_commits,
            doubts: OnceLock::new(),
            consistent_from: OnceLock::new(),
            finished_jobs: OnceLock::new(),
            last_ddl: Mutex::default(),
            checkpoint: AtomicU64::new(0),
            start_position: AtomicU64::new(0),
            applied_through: AtomicU64::new(0),
            stream_status: Mutex::new(None),
            wanted_position: AtomicU64::new(0),
            startup_wait: Mutex::new("starting".to_owned()),
            last_applied_at: Mutex::new(now),
            busy_since: Mutex::new(None),
        };
        (context, Requests { discovery, pauses: pause_requests })
    }

    pub(crate) fn checkpoint(&self) -> CommitTs {
        CommitTs::new(self.checkpoint.load(Ordering::SeqCst))
    }

    pub(crate) fn set_start_position(&self, ts: CommitTs) {
        self.start_position.store(ts.raw(), Ordering::SeqCst);
    }

    /// The checkpoint or, without one, the start of this run.
    pub(crate) fn position(&self) -> CommitTs {
        self.checkpoint().max(CommitTs::new(self.start_position.load(Ordering::SeqCst)))
    }

    /// The progress of the initial load. It counts as running until its snapshot timestamp has
    /// become the checkpoint and it has cleaned up.
    pub(crate) fn running_first_copy(&self) -> Option<FirstCopyProgress> {
        self.first_copy.running(self.settings.copies_first(), self.checkpoint())
    }

    /// Pumps must retain the binlogs above this position, and must not go offline while they hold
    /// any.
    pub(crate) fn kept_position(&self) -> CommitTs {
        match self.kept_binlogs.lowest() {
            Some(leased) if self.running_first_copy().is_some() => leased,
            Some(leased) => leased.min(self.position()),
            None => self.position(),
        }
    }

    pub(crate) fn set_checkpoint(&self, ts: CommitTs) {
        self.checkpoint.store(ts.raw(), Ordering::SeqCst);
        self.metrics.checkpoint_saved(ts, self.clock.unix_millis());
    }

    pub(crate) fn applied_through(&self) -> CommitTs {
        CommitTs::new(self.applied_through.load(Ordering::SeqCst))
    }

    pub(crate) fn set_applied_through(&self, ts: CommitTs) {
        self.applied_through.store(ts.raw(), Ordering::SeqCst);
    }

    pub(crate) fn set_stream_status(&self, status: StreamStatus) {
        *self.stream_status.lock() = Some(status);
        self.request_advance(CommitTs::new(self.wanted_position.load(Ordering::SeqCst)));
    }

    /// Lets the stream advance to `wanted`, an oracle timestamp, without waiting for idle pumps.
    pub(crate) fn request_advance(&self, wanted: CommitTs) {
        self.wanted_position.fetch_max(wanted.raw(), Ordering::SeqCst);
        if let Some(status) = self.stream_status() {
            status.request_advance(wanted);
        }
    }

    pub(crate) fn stream_status(&self) -> Option<StreamStatus> {
        self.stream_status.lock().clone()
    }

    pub(crate) fn set_startup_wait(&self, reason: impl Into<String>) {
        *self.startup_wait.lock() = reason.into();
    }

    pub(crate) fn set_destination_busy(&self, is_busy: bool) {
        let mut since = self.busy_since.lock();
        if !is_busy {
            *since = None;
        } else if since.is_none() {
            *since = Some(self.clock.monotonic());
        }
    }

    /// Whether the list of pumps is fresh enough for the stream to advance.
    pub(crate) fn knows_all_pumps(&self) -> bool {
        Instant::now() < *self.members_valid_until.borrow()
    }

    /// Why the MySQL binlog has halted, if it has.
    pub(crate) fn halt(&self) -> Option<String> {
        self.binlog_tail.borrow().halt.clone()
    }

    /// An operator-facing description of what the drainer is waiting for.
    pub(crate) fn waits_for(&self) -> String {
        if let Some(reason) = self.halt() {
            return format!("an operator: {reason}");
        }
        let busy_for =
            self.busy_since.lock().map(|since| self.clock.monotonic().saturating_sub(since));
        if let Some(time) = busy_for.filter(|time| *time >= BUSY_AFTER) {
            return format!(
                "the downstream: it has had work for {} s without a pause",
                time.as_secs()
            );
        }
        match self.stream_status() {
            Some(_) if !self.knows_all_pumps() => {
                "the registry: the list of pumps cannot be read".to_owned()
            }
            Some(status) => status.waits_for(),
            None => self.startup_wait.lock().clone(),
        }
    }

    /// Skips the transaction or DDL at `commit_ts`. The skip persists across restarts.
    ///
    /// # Errors
    /// An operator-facing message.
    pub(crate) fn skip(&self, commit_ts: CommitTs) -> Result<(), String> {
        let checkpoint = self.checkpoint();
        if commit_ts <= checkpoint {
            return Err(format!(
                "cannot skip commit_ts {commit_ts}: the checkpoint is {checkpoint}, so it is \
                 already applied"
            ));
        }
        self.reader_state.add_skip(commit_ts, self.clock.unix_millis())?;
        self.skipped_commits.add(commit_ts);
        Ok(())
    }

    /// Picks up the skip requests that binlogctl left in the registry while this drainer was down.
    pub(crate) async fn take_ordered_skips(&self) -> Result<(), Error> {
        let registry = &self.cluster.registry;
        let id = self.node.id();
        let orders =
            registry.ordered_skips(id).await.map_err(Error::cluster("read the orders to skip"))?;
        if orders.is_empty() {
            return Ok(());
        }
        for commit_ts in orders.iter().filter(|commit_ts| **commit_ts > self.checkpoint()) {
            self.skip(*commit_ts).map_err(Error::Config)?;
        }
        registry.remove_skips(id, orders).await.map_err(Error::cluster("remove the orders to skip"))
    }

    pub(crate) fn tables_in_doubt(&self) -> Vec<Doubt> {
        self.doubts.get().map(Doubts::list).unwrap_or_default()
    }

    /// Clears a table's suspect flags. The change persists across restarts.
    ///
    /// # Errors
    /// An operator-facing message.
    pub(crate) async fn trust(&self, table: &str) -> Result<(), String> {
        let is_aside = |doubt: &Doubt| {
            doubt.cause == DoubtCause::SetAside && doubt.name().folded() == table.folded()
        };
        if let Some(Doubt { since, .. }) = self.tables_in_doubt().into_iter().find(is_aside) {
            return Err(format!(
                "{table} is quarantined (set aside): it is missing the changes since commit_ts \
                 {since}, and receives no new ones. Copy it with `binlogctl copy-table`, or take \
                 it out of the filter"
            ));
        }
        if let Some(doubts) = self.doubts.get()
            && doubts.trust(table)
        {
            return doubts.save().await.map_err(|error| error.to_string());
        }
        Err(format!("{table} is not in doubt; GET /status lists the tables that are"))
    }

    pub(crate) fn note_applied(&self) {
        *self.last_applied_at.lock() = self.clock.monotonic();
    }

    /// Whether all tables are being replicated, and no transaction has arrived for `synced_after`.
    pub(crate) fn is_synced(&self) -> bool {
        let quiet_for = self.clock.monotonic().saturating_sub(*self.last_applied_at.lock());
        quiet_for > self.settings.synced_after
            && self.running_first_copy().is_none()
            && self.halt().is_none()
            && !self.doubts.get().is_some_and(Doubts::has_quarantined_tables)
    }

    /// The current time according to PD. An embedded cluster uses the local clock, because it may
    /// have no running pump to ask.
    pub(crate) async fn cluster_now(&self) -> Result<Ts, binlog_cluster::Error> {
        match self.settings.cluster_dir {
            Some(_) => Ok(self.approximate_now()),
            None => self.cluster.oracle.now().await,
        }
    }

    /// Reads the registry now, and waits until the stream has adopted its list of pumps. Returns
    /// `None` if the drainer is stopping.
    pub(crate) async fn discover_pumps(&self) -> Option<Result<(), String>> {
        let (reply_sender, reply) = oneshot::channel();
        self.discovery_requests.send(reply_sender).await.ok()?;
        reply.await.ok()
    }

    /// The local clock as a timestamp. It is approximate, so use it only for messages and the
    /// registry.
    pub(crate) fn approximate_now(&self) -> Ts {
        Ts::compose(self.clock.unix_millis(), 0)
    }

    /// The options for reading upstream snapshots, or `None` without `-source`.
    pub(crate) fn source_options(&self) -> Option<SourceOptions> {
        Some(SourceOptions {
            server: self.settings.source.as_ref()?.server.clone(),
            pd: self.cluster.pd.clone()?,
            registry: self.cluster.registry.clone(),
            node: self.node.id().clone(),
            table_filter: self.settings.event_filter.table_filter.clone(),
            checkpoint_schema: self.settings.checkpoint_schema.clone(),
        })
    }
}
