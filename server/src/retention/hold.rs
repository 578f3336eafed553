//! Reads the hold from the registry, and reports it in the log and the metrics. An operator sets a
//! hold to suspend GC on all pumps.

use std::time::Duration;

use binlog_cluster::Error;
use binlog_types::{Ts, utc};

use crate::context::SharedContext;

/// How often the log and the metrics are updated. GC reads the hold itself before each run.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Reads the hold every minute, until the pump stops.
pub(crate) async fn run(context: SharedContext) {
    loop {
        if let Err(error) = refresh(&context).await {
            tracing::debug!(%error, "cannot read the hold from the registry");
        }
        tokio::select! {
            () = context.stop.cancelled() => return,
            () = tokio::time::sleep(CHECK_INTERVAL) => {}
        }
    }
}

/// Reads the hold, and updates its metric and the log. Returns the end of the hold, or `None` if no
/// hold is active.
///
/// The watermark serves as the current time. It follows the cluster's oracle and is never ahead of
/// it, so no hold ends too early. Jumps of the oracle's time and the pump's downtime extend the
/// hold, just as they extend the retention.
///
/// # Errors
/// When the registry cannot be reached, or the entry is unreadable.
pub(crate) async fn refresh(context: &SharedContext) -> Result<Option<Ts>, Error> {
    let hold = context.registry_copy.hold().await?;
    let now = context.store.watermark().ts();
    let end = hold.map(|hold| match hold.start_ts {
        Some(start) => context.run_time.lock().postpone(start, hold.end_ts),
        None => hold.end_ts,
    });
    let end = end.filter(|end| now < *end);
    let end_seconds = end.map_or(0, |end| i64::try_from(end.physical() / 1000).unwrap_or(i64::MAX));
    let gauge = &context.metrics.hold_end;
    if gauge.get() != end_seconds {
        gauge.set(end_seconds);
        match end {
            Some(end) => {
                tracing::info!(until = %utc(end), "an operator holds the binlogs of all pumps")
            }
            None => tracing::info!("the hold has ended; GC deletes old binlogs again"),
        }
    }
    Ok(end)
}
