//! Gives the store fresh timestamps, so that its watermark (the last complete position) advances even while nothing
//! commits.

use std::sync::Arc;
use std::time::Duration;

use binlog_types::CommitTs;
use tokio::sync::Notify;

use crate::context::SharedContext;
use crate::retention::run_time;

/// The longest time between two timestamps in an embedded cluster. It is short, because local timestamps are cheap, and
/// readers of several pumps wait for the slowest pump.
const EMBEDDED_INTERVAL: Duration = Duration::from_millis(100);
/// The shortest time between two timestamps. One timestamp covers all commits before it, so a busy pump needs few.
const MIN_OFFER_INTERVAL: Duration = Duration::from_millis(2);

/// Offers the store a fresh timestamp at startup, whenever a commit is newer than the last timestamp, and at least once
/// per interval. This keeps the watermark advancing, so that an idle pump does not stall readers.
pub(crate) async fn run(context: SharedContext) {
    let interval =
        if context.is_embedded { EMBEDDED_INTERVAL } else { context.settings.fake_binlog_interval };
    let newer_commit = Arc::new(Notify::new());
    let notifier = Arc::clone(&newer_commit);
    let _guard = context.store.on_commit_ahead(Box::new(move |_| notifier.notify_one()));
    let offer_repeatedly = async {
        loop {
            offer(&context).await;
            tokio::time::sleep(MIN_OFFER_INTERVAL).await;
            // An error means that the interval is over.
            let _ = tokio::time::timeout(interval, newer_commit.notified()).await;
        }
    };
    context.stop.run_until_cancelled(offer_repeatedly).await;
}

/// Fetches a timestamp and offers it to the store as the next watermark. The order matters: a transaction whose prewrite arrives after the fetch
/// can only commit above the timestamp.
pub(crate) async fn offer(context: &SharedContext) -> Option<CommitTs> {
    match context.time.now().await {
        Ok(ts) => {
            run_time::record_timestamp(context, ts).await;
            let ts = CommitTs::from(ts);
            context.store.offer_ts(ts);
            Some(ts)
        }
        Err(error) => {
            tracing::warn!(%error, "cannot get a new timestamp; until then, drainers receive no new binlogs");
            None
        }
    }
}
