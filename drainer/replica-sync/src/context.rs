//! The interface through which the drainer supplies everything that replica maintenance needs.

use std::fmt;
use std::sync::Arc;

use binlog_cluster::{PdClient, Registry};
use binlog_pump_client::{Member, StreamOptions};
use binlog_sink::Doubts;
use binlog_status_page::FirstCopyProgress;
use binlog_types::{ClockHandle, CommitTs, NodeId};
use binlog_upstream::{Leases, Source, SourceOptions};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};

use super::settings::Settings;
use crate::pause::PauseRequest;
use crate::table_states::TableStates;

/// The running replication, with which replica maintenance works concurrently.
pub trait Replication: fmt::Debug + Send + Sync {
    /// The last saved checkpoint. Zero: none yet.
    fn checkpoint(&self) -> CommitTs;

    /// Everything at or below this position is durable downstream.
    fn applied_through(&self) -> CommitTs;

    /// Lets the stream reach `wanted` without waiting for idle pumps.
    fn request_advance(&self, wanted: CommitTs);

    /// What replication is waiting for, as a message for operators.
    fn waits_for(&self) -> String;

    /// Tells operators why the stream has not started yet.
    fn set_startup_wait(&self, reason: String);

    /// Records that rows have just been written downstream.
    fn note_applied(&self);

    /// The suspect tables. Empty until the sink is open.
    fn doubts(&self) -> Doubts;

    /// The transactions that operators have told the drainer to skip.
    fn skipped_commits(&self) -> Vec<CommitTs>;

    /// The pumps that the stream reads.
    fn members(&self) -> Vec<Member>;

    /// Rereads the registry immediately, and waits until the stream uses the pumps in it. `None`:
    /// the drainer is shutting down.
    fn discover_pumps(&self) -> BoxFuture<'_, Option<Result<(), String>>>;

    /// The options with which a second stream connects to these pumps and decodes like the main
    /// stream.
    fn stream_options(&self) -> StreamOptions;
}

/// The state of the initial load, used by `/status` and by replication, which waits for the load.
#[derive(Debug, Default)]
pub struct FirstCopyStatus {
    /// The load's snapshot timestamp. It is set from the time the last row is written until cleanup
    /// has finished.
    pub snapshot: watch::Sender<Option<CommitTs>>,
    pub(super) progress: Mutex<FirstCopyProgress>,
}

impl FirstCopyStatus {
    /// The load's progress. `None` once its snapshot timestamp has become the `checkpoint` and
    /// cleanup has finished.
    pub fn running(&self, copies_first: bool, checkpoint: CommitTs) -> Option<FirstCopyProgress> {
        let is_unsaved = copies_first && checkpoint == CommitTs::ZERO;
        let is_running = is_unsaved || self.snapshot.borrow().is_some();
        is_running.then(|| *self.progress.lock())
    }
}

/// The parts of a running drainer that replica maintenance uses.
#[derive(Debug)]
pub struct Context {
    /// The operator's configuration.
    pub settings: Settings,
    /// The drainer's node ID.
    pub node: NodeId,
    /// `None` in an embedded cluster.
    pub pd: Option<PdClient>,
    /// Reports whether an import is running.
    pub registry: Registry,
    /// `None`: there is no `-source`.
    pub source: Option<SourceOptions>,
    /// The local clock.
    pub clock: ClockHandle,
    /// The stream and its sink.
    pub replication: Arc<dyn Replication>,
    /// Requests replication pauses.
    pub pauses: mpsc::Sender<PauseRequest>,
    /// The requests and results of each table.
    pub tables: Arc<TableStates>,
    /// The progress of the initial load.
    pub first_copy: Arc<FirstCopyStatus>,
    /// The positions after which running copies need the binlogs.
    pub kept_binlogs: Leases,
}

impl Context {
    pub(super) fn open_source(&self) -> Option<Source> {
        self.source.clone().map(Source::new)
    }
}
