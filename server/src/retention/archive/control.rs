//! The state through which GC and the drain control the upload task.

use std::sync::atomic::{AtomicBool, Ordering};

use binlog_types::CommitTs;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

#[derive(Debug, Default)]
pub(crate) struct ArchiveControl {
    /// The archive may delete binlogs up to this commit_ts. GC sets it, because GC knows the age of
    /// binlogs, and whether an operator holds them.
    pub(crate) expires_through: Mutex<CommitTs>,
    /// Set when the pump is going offline and the watermark has passed its last record.
    pub(super) is_closing: AtomicBool,
    pub(super) is_finished: watch::Sender<bool>,
    pub(super) wake: Notify,
}

impl ArchiveControl {
    /// Requests the final upload, which marks the archive as complete, and waits for it.
    pub(crate) async fn finish(&self) {
        self.is_closing.store(true, Ordering::Release);
        self.wake.notify_one();
        let _ = self.is_finished.subscribe().wait_for(|is_finished| *is_finished).await;
    }
}
