//! Tells the task that fetches timestamps that somebody waits for a newer one.

use std::sync::atomic::{AtomicU64, Ordering};

use binlog_types::CommitTs;
use tokio::sync::Notify;

/// The requests of commits and readers. They decide when the pump asks the oracle, and never become
/// the watermark themselves.
#[derive(Debug, Default)]
pub(crate) struct TimestampRequest {
    /// The highest commit_ts of the requests that nobody has looked at yet.
    wanted: AtomicU64,
    added: Notify,
}

impl TimestampRequest {
    /// Notes that somebody waits for the watermark to reach `wanted`.
    pub(crate) fn add(&self, wanted: CommitTs) {
        self.wanted.fetch_max(wanted.raw(), Ordering::SeqCst);
        self.added.notify_one();
    }

    /// Waits for a request above `offered`, the last timestamp that the store got. Below it, only
    /// prewrites hold the watermark, and they would hold a newer timestamp, too.
    ///
    /// This uses the requests up. So one for the future costs one timestamp.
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
