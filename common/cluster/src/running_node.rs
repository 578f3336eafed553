//! The node that this process runs, from its registration to its end.
//!
//! ```text
//! (previous) ──register──► paused ──► online ──pause, signal, error──► pausing ──finish──► paused
//!                                        └──────────close──────────► closing ──finish──► offline
//! ```

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use binlog_types::{CommitTs, NodeId, Ts};
use tokio::sync::watch;

use crate::{Action, Error, LeaseHolder, NameLease, NodeKind, NodeState, NodeStatus, Registry};

/// The minimum TTL of the name lease.
const MIN_LEASE_TTL: Duration = Duration::from_secs(10);

/// The pump or drainer that this process runs: its name, its state, and its entry in the registry.
#[derive(Debug)]
pub struct RunningNode {
    kind: NodeKind,
    holder: LeaseHolder,
    registry: Registry,
    state: watch::Sender<NodeState>,
    captures: bool,
    captured_tables: Option<String>,
    is_sharing: AtomicBool,
    labels: Vec<(&'static str, String)>,
}

impl RunningNode {
    /// Creates a node that is not in the registry yet.
    pub fn new(registry: Registry, kind: NodeKind, holder: LeaseHolder, state: NodeState) -> Self {
        RunningNode {
            kind,
            holder,
            registry,
            state: watch::Sender::new(state),
            captures: false,
            captured_tables: None,
            is_sharing: AtomicBool::new(false),
            labels: Vec::new(),
        }
    }

    /// Sets whether the node's entry marks it as a pump that captures from TiKV, and which tables
    /// it captures.
    #[must_use]
    pub fn with_capture(self, captures: bool, captured_tables: Option<String>) -> Self {
        RunningNode { captures, captured_tables, ..self }
    }

    /// Adds a label to the node's entry.
    #[must_use]
    pub fn with_label(mut self, name: &'static str, value: String) -> Self {
        self.labels.push((name, value));
        self
    }

    /// Adds the [`NodeStatus::sharing`] label to all entries that the node writes from now on.
    pub fn set_sharing(&self) {
        self.is_sharing.store(true, Ordering::Relaxed);
    }

    /// The node's name.
    pub fn id(&self) -> &NodeId {
        &self.holder.node_id
    }

    /// The node's advertised address, as `host:port`.
    pub fn host(&self) -> &str {
        &self.holder.host
    }

    /// The current state.
    pub fn state(&self) -> NodeState {
        *self.state.borrow()
    }

    /// A receiver that is notified of every state change.
    pub fn state_changes(&self) -> watch::Receiver<NodeState> {
        self.state.subscribe()
    }

    /// Takes the node's name. Two nodes with one name would overwrite each other's entry: pumps
    /// could delete binlogs that a drainer still needs, and TiDB would know only one of two pumps.
    ///
    /// Takes over the lease of a dead process with the same owner at once. Waits for any other
    /// lease to expire. The new lease's TTL is at least five heartbeat intervals.
    ///
    /// # Errors
    /// [`Error::NameInUse`] if another process still uses the name. Otherwise when the registry
    /// cannot be reached.
    pub async fn claim_name(
        &self,
        heartbeat_interval: Duration,
        now: Ts,
    ) -> Result<NameLease, Error> {
        let ttl = MIN_LEASE_TTL.max(heartbeat_interval * 5);
        self.registry.claim_name(self.kind, self.holder.clone(), ttl, now).await
    }

    /// Writes the node's registry entry. Returns the overwritten entry if it had a different owner.
    ///
    /// # Errors
    /// When the registry cannot be reached.
    pub async fn publish(&self, position: CommitTs, now: Ts) -> Result<Option<NodeStatus>, Error> {
        let status = NodeStatus {
            max_commit_ts: position.as_i64(),
            update_ts: now.as_i64(),
            ..NodeStatus::new(self.id().clone(), self.host(), self.state())
        };
        let owner = self.holder.owner.as_str();
        let status = status.owned_by(owner);
        let status = if self.captures {
            status.capturing().with_captured_tables(self.captured_tables.as_deref())
        } else {
            status
        };
        let status =
            if self.is_sharing.load(Ordering::Relaxed) { status.sharing() } else { status };
        let status =
            self.labels.iter().fold(status, |status, (name, value)| status.with_label(name, value));
        let replaced = self.registry.put(self.kind, &status).await?;
        Ok(replaced.filter(|entry| entry.owner() != Some(owner)))
    }

    /// Sets the state unconditionally.
    pub fn set_state(&self, state: NodeState) {
        self.state.send_replace(state);
    }

    /// Applies the request of an operator or of a signal. Only an online node accepts one.
    ///
    /// # Errors
    /// The current state, if it does not allow the request.
    pub fn request(&self, action: Action) -> Result<(), NodeState> {
        let mut refused = None;
        self.state.send_if_modified(|state| {
            if *state != NodeState::Online {
                refused = Some(*state);
                return false;
            }
            *state = match action {
                Action::Pause => NodeState::Pausing,
                Action::Close => NodeState::Closing,
            };
            true
        });
        refused.map_or(Ok(()), Err)
    }

    /// Enters the final state, and writes it to the registry: offline if the node was closing,
    /// otherwise paused.
    pub async fn finish(&self, position: CommitTs, now: Ts) {
        self.state.send_modify(|state| {
            *state = match *state {
                NodeState::Online | NodeState::Pausing | NodeState::Paused => NodeState::Paused,
                NodeState::Closing | NodeState::Offline => NodeState::Offline,
            };
        });
        if let Err(error) = self.publish(position, now).await {
            tracing::error!(%error, "cannot write to the registry that this {} has stopped; \
                binlogctl shows its old state", self.kind);
        }
    }
}
