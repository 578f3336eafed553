//! Writes a status line to the log every 10 seconds, also while the pump is idle. Also counts
//! commits without a prewrite in the metrics, for alerts.

use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::context::SharedContext;

const INTERVAL: Duration = Duration::from_secs(10);

/// Runs until the pump stops.
pub(crate) async fn run(context: SharedContext) {
    let mut reported_writes = 0;
    // Take a baseline, so that the metric counts only new missing prewrites.
    let mut counted_missing = missing_prewrites(&context);
    loop {
        tokio::select! {
            () = context.stop.cancelled() => return,
            () = tokio::time::sleep(INTERVAL) => {}
        }
        let writes = context.counts.writes.load(Ordering::Relaxed);
        tracing::info!(
            writeBinlogCount = writes.saturating_sub(reported_writes),
            alivePullerCount = context.counts.pullers.load(Ordering::Relaxed),
            MaxCommitTS = context.store.watermark().raw(),
            open = context.store.unresolved_count(),
            "server info tick"
        );
        reported_writes = writes;
        let missing = missing_prewrites(&context);
        if missing > counted_missing {
            let counter = context.metrics.store_errors.with_label_values(&["feed_pre_write_value"]);
            counter.inc_by(missing - counted_missing);
            counted_missing = missing;
        }
    }
}

/// Reads how many commits without a prewrite the store has received.
fn missing_prewrites(context: &SharedContext) -> u64 {
    let numbers = context.store.metrics();
    numbers.into_iter().find(|(name, _)| name == "missing_prewrites").map_or(0, |(_, count)| count)
}
