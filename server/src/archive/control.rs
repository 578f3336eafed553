//! What the other parts of the pump tell the task that writes the archive.

use binlog_types::CommitTs;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

#[derive(Debug, Default)]
pub(crate) struct ArchiveControl {
    /// Set by GC, which knows the age of binlogs, and whether an operator holds them.
    pub(crate) expires_through: Mutex<CommitTs>,
    /// The watermark at which the pump goes offline.
    pub(super) final_ts: Mutex<Option<CommitTs>>,
    pub(super) is_finished: watch::Sender<bool>,
    pub(super) wake: Notify,
}

impl ArchiveControl {
    /// Waits until the archive has all binlogs up to `final_ts`, and says that no more will come.
    pub(crate) async fn finish(&self, final_ts: CommitTs) {
        *self.final_ts.lock() = Some(final_ts);
        self.wake.notify_one();
        let _ = self.is_finished.subscribe().wait_for(|is_finished| *is_finished).await;
    }
}
