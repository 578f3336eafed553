//! The progress of a drain, in which a closing pump waits for drainers. Other tasks can read the
//! progress, or abort the drain.

use parking_lot::Mutex;
use serde::Serialize;
use tokio_util::sync::CancellationToken;

/// What a closing pump waits for, as `/debug/drain` shows it.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DrainStatus {
    /// The number of unresolved transactions. `oldest_start_ts` lists the oldest ones.
    pub(crate) open_transactions: usize,
    pub(super) oldest_start_ts: Vec<u64>,
    /// The commit_ts up to which every drainer must have read. 0 until all transactions have an
    /// outcome.
    pub(super) until: u64,
    /// The drainers that have not read up to `until`.
    pub(crate) drainers: Vec<LaggingDrainer>,
    /// Set if the drainers' checkpoints cannot be read, the archive is lagging, or no other pump
    /// captures this pump's tables. Otherwise empty.
    pub(super) error: String,
}

impl DrainStatus {
    /// Describes what prevents the pump from going offline.
    pub(crate) fn waits_for(&self) -> String {
        if !self.error.is_empty() {
            return self.error.clone();
        }
        if self.drainers.is_empty() {
            return format!(
                "the outcomes of its prewrites (unresolved: {})",
                self.open_transactions
            );
        }
        let names: Vec<&str> =
            self.drainers.iter().map(|drainer| drainer.node_id.as_str()).collect();
        format!("drainers that have not read all its binlogs: {}", names.join(", "))
    }
}

/// A drainer that has not read all binlogs of this pump.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LaggingDrainer {
    pub(super) node_id: String,
    pub(super) state: &'static str,
    pub(super) checkpoint: i64,
    pub(super) behind_millis: u64,
}

/// Why the pump no longer waits for drainers.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum DrainResult {
    /// Every drainer has read all binlogs.
    Complete,
    /// An operator ended the wait.
    Forced(DrainStatus),
    /// `drain-timeout` has expired.
    TimedOut(DrainStatus),
}

/// Lets other tasks read the drain's status and abort the drain.
#[derive(Debug, Default)]
pub(crate) struct DrainControl {
    /// None while the pump is not closing.
    pub(super) status: Mutex<Option<DrainStatus>>,
    pub(super) forced: CancellationToken,
}

impl DrainControl {
    /// Aborts the drain. If the drain has not started yet, it ends as soon as it starts.
    pub(crate) fn force(&self) {
        self.forced.cancel();
    }

    pub(crate) fn status(&self) -> Option<DrainStatus> {
        self.status.lock().clone()
    }
}
