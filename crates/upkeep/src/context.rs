//! All that the upkeep gets from the drainer.

use std::fmt;
use std::sync::Arc;

use binlog_cluster::{PdClient, Registry};
use binlog_monitor::FirstCopyProgress;
use binlog_pull::{Member, StreamOptions};
use binlog_sink::Doubts;
use binlog_source::{Leases, Source, SourceOptions};
use binlog_types::{ClockHandle, CommitTs, NodeId};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};

use super::settings::Settings;
use crate::pause::PauseRequest;
use crate::table_states::TableStates;

/// The running replication, beside which the upkeep works.
pub trait Replication: fmt::Debug + Send + Sync {
    /// The last saved checkpoint. Zero: none yet.
    fn checkpoint(&self) -> CommitTs;

    /// Everything at or below this position is durable in the destination.
    fn applied_through(&self) -> CommitTs;

    /// Lets the stream reach `wanted` without waiting for idle pumps.
    fn request_advance(&self, wanted: CommitTs);

    /// What the replication is waiting for, as a text for operators.
    fn waits_for(&self) -> String;

    /// Tells operators why the stream has not started yet.
    fn set_startup_wait(&self, reason: String);

    /// Notes that the destination has just got rows.
    fn note_applied(&self);

    /// The tables in doubt. There are none until the sink is open.
    fn doubts(&self) -> Doubts;

    /// The transactions that operators have told the drainer to skip.
    fn skipped_commits(&self) -> Vec<CommitTs>;

    /// The pumps that the stream reads.
    fn members(&self) -> Vec<Member>;

    /// Reads the registry now, and waits until the stream uses its pumps. `None`: the drainer
    /// stops.
    fn discover_pumps(&self) -> BoxFuture<'_, Option<Result<(), String>>>;

    /// The options with which a second stream reaches these pumps, and decodes as the first does.
    fn stream_options(&self) -> StreamOptions;
}

/// The state of the first copy, for the replication that waits for it and for `/status`.
#[derive(Debug, Default)]
pub struct FirstCopyStatus {
    /// Its snapshot, from its last row until it has cleaned up.
    pub snapshot: watch::Sender<Option<CommitTs>>,
    pub(super) progress: Mutex<FirstCopyProgress>,
}

impl FirstCopyStatus {
    /// Its progress, until its snapshot is the `checkpoint` and it has cleaned up.
    pub fn running(&self, copies_first: bool, checkpoint: CommitTs) -> Option<FirstCopyProgress> {
        let is_unsaved = copies_first && checkpoint == CommitTs::ZERO;
        let is_running = is_unsaved || self.snapshot.borrow().is_some();
        is_running.then(|| *self.progress.lock())
    }
}

/// The parts of a running drainer that the upkeep uses.
#[derive(Debug)]
pub struct Context {
    /// What the operator has set.
    pub settings: Settings,
    /// The drainer's name.
    pub node: NodeId,
    /// `None` in an embedded cluster.
    pub pd: Option<PdClient>,
    /// Tells whether an import is running.
    pub registry: Registry,
    /// `None`: there is no `-source`.
    pub source: Option<SourceOptions>,
    /// This machine's time.
    pub clock: ClockHandle,
    /// The stream and its sink.
    pub replication: Arc<dyn Replication>,
    /// Asks the replication to pause.
    pub pauses: mpsc::Sender<PauseRequest>,
    /// The requests and results of each table.
    pub tables: Arc<TableStates>,
    /// How far the first copy is.
    pub first_copy: Arc<FirstCopyStatus>,
    /// The positions after which running copies need the binlogs.
    pub kept_binlogs: Leases,
}

impl Context {
    pub(super) fn open_source(&self) -> Option<Source> {
        self.source.clone().map(Source::new)
    }
}
