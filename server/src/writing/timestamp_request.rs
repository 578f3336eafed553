//! Signals to the timestamp task that a commit or a reader is waiting for a newer timestamp.

use std::sync::atomic::{AtomicU64, Ordering};

use binlog_types::CommitTs;
use tokio::sync::Notify;

/// Pending requests from commits and readers. They only determine when the pump queries the oracle;
/// a requested value never becomes the watermark itself.
#[derive(Debug, Default)]
pub(crate) struct TimestampRequest {
    /// The highest commit_ts among the requests that have not been consumed yet.
    wanted: AtomicU64,
    added: Notify,
}

impl TimestampRequest {
    /// Registers a request for the watermark to reach `wanted`.
    pub(crate) fn add(&self, wanted: CommitTs) {
        self.wanted.fetch_max(wanted.raw(), Ordering::SeqCst);
        self.added.notify_one();
    }

    /// Waits for a request above `offered`, the last timestamp given to the store. Below `offered`,
    /// only unresolved prewrites hold back the watermark, and a newer timestamp would not help.
    ///
    /// Requests are consumed, so a request for a future timestamp costs only one oracle call.
    pub(crate) async fn wait_above(&self, offered: CommitTs) {
        while self.wanted.swap(0, Ordering::SeqCst) <= offered.raw() {
            self.added.notified().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn a_request_counts_once_and_only_above_the_last_timestamp() {
        let request = TimestampRequest::default();
        let fetches_after = |wanted: &[u64]| {
            wanted.iter().for_each(|ts| request.add(CommitTs::new(*ts)));
            request.wait_above(CommitTs::new(100)).now_or_never().is_some()
        };
        assert!(!fetches_after(&[99, 100]));
        assert!(fetches_after(&[1 << 60, 99]));
        assert!(!fetches_after(&[]));
        assert!(fetches_after(&[101]), "a request for the future hides no later one");
    }
}
