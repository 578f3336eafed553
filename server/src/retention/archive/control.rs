//! What the other parts of the pump tell the task that writes the archive.

use std::sync::atomic::{AtomicBool, Ordering};

use binlog_types::CommitTs;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

#[derive(Debug, Default)]
pub(crate) struct ArchiveControl {
    /// Set by GC, which knows the age of binlogs, and whether an operator holds them.
    pub(crate) expires_through: Mutex<CommitTs>,
    /// Whether the pump goes offline, and has all its records below the watermark.
    pub(super) is_closing: AtomicBool,
    pub(super) is_finished: watch::Sender<bool>,
    pub(super) wake: Notify,
}

impl ArchiveControl {
    /// Waits until the archive has all binlogs, and says that no more will come.
    pub(crate) async fn finish(&self) {
        self.is_closing.store(true, Ordering::Release);
        self.wake.notify_one();
        let _ = self.is_finished.subscribe().wait_for(|is_finished| *is_finished).await;
    }
}
