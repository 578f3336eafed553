//! Pools upstream connections, so that they are reused across ranges.
//!
//! Connecting takes dozens of round trips, which would consume a snapshot's whole lifetime if the
//! upstream is distant.

use std::sync::Arc;
use std::time::Duration;

use binlog_snapshot::Side;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

const MAX_IDLE_TIME: Duration = Duration::from_secs(2);

/// The connections, each with the time of its last use. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct IdleReaders(Arc<Mutex<Vec<(Instant, Side)>>>);

impl IdleReaders {
    pub(super) fn take(&self) -> Option<Side> {
        self.0.lock().pop().map(|(_, reader)| reader)
    }

    /// Keeps `reader`, and closes it unless somebody takes it soon.
    pub(super) fn put(&self, reader: Side) {
        self.0.lock().push((Instant::now(), reader));
        tokio::spawn(self.clone().close_unused());
    }

    async fn close_unused(self) {
        sleep(MAX_IDLE_TIME).await;
        let is_unused = |(used_at, _): &mut (Instant, Side)| used_at.elapsed() >= MAX_IDLE_TIME;
        let unused: Vec<_> = self.0.lock().extract_if(.., is_unused).collect();
        for (_, reader) in unused {
            reader.close().await;
        }
    }
}
