//! Feeds fresh timestamps to the store, so that its watermark advances even while nothing commits.

use std::sync::Arc;
use std::time::Duration;

use binlog_cluster::EmbeddedCluster;
use binlog_types::{CommitTs, Ts};

use crate::context::SharedContext;
use crate::error::Error;
use crate::retention::run_time::SKIPPED_TIME_META;

/// The longest time between two timestamps in an embedded cluster. It is short, because local
/// timestamps are cheap, and readers of several pumps wait for the slowest pump.
const EMBEDDED_INTERVAL: Duration = Duration::from_millis(100);
/// The minimum interval between two timestamps. One timestamp covers all earlier commits, so a busy
/// pump needs few, and each costs a PD call and wakes three threads. This limit delays a commit's
/// visibility to readers by at most the interval.
const MIN_OFFER_INTERVAL: Duration = Duration::from_millis(10);

/// Offers the store a fresh timestamp at startup, whenever a commit or the end of a scan is newer
/// than the last timestamp, and at least once per interval. This keeps the watermark advancing, so
/// that an idle pump does not stall readers.
pub(crate) async fn run(context: SharedContext) {
    let interval =
        if context.is_embedded { EMBEDDED_INTERVAL } else { context.settings.fake_binlog_interval };
    let request = Arc::clone(&context.timestamp_request);
    let _guard = context.store.on_commit_ahead(Box::new(move |commit_ts| request.add(commit_ts)));
    let offer_repeatedly = async {
        loop {
            let offered = offer(&context).await.unwrap_or(CommitTs::ZERO);
            tokio::time::sleep(MIN_OFFER_INTERVAL).await;
            let requested = context.timestamp_request.wait_above(offered);
            // An error means that the interval is over.
            let _ = tokio::time::timeout(interval, requested).await;
        }
    };
    context.stop.run_until_cancelled(offer_repeatedly).await;
}

/// Fetches a timestamp and offers it to the store as the next watermark. The order matters: a
/// transaction whose prewrite arrives after the fetch can only commit above the timestamp.
pub(crate) async fn offer(context: &SharedContext) -> Option<CommitTs> {
    match context.time.now().await {
        Ok(ts) => {
            record_timestamp(context, ts).await;
            let ts = CommitTs::from(ts);
            context.store.offer_ts(ts);
            Some(ts)
        }
        Err(error) => {
            tracing::warn!(%error, "cannot get a new timestamp; until then, drainers receive no \
                new binlogs");
            None
        }
    }
}

/// How often a pump checks whether it has to take over the oracle.
const TAKEOVER_INTERVAL: Duration = Duration::from_secs(1);

/// Takes over the embedded cluster's oracle when the pump that ran it is gone. Runs until this pump
/// stops.
pub(crate) async fn take_over_oracle(context: SharedContext, cluster: EmbeddedCluster) {
    loop {
        tokio::select! {
            () = context.stop.cancelled() => return,
            () = tokio::time::sleep(TAKEOVER_INTERVAL) => {}
        }
        if context.time.embedded().is_some() {
            continue;
        }
        let id = context.node.id().clone();
        let host = context.node.host().to_owned();
        let cluster = cluster.clone();
        match tokio::task::spawn_blocking(move || cluster.claim_oracle(&id, &host)).await {
            Ok(Ok(Some(oracle_lock))) => {
                tracing::info!(above = %oracle_lock.ceiling(), "this pump now gives out the \
                    cluster's timestamps");
                context.time.start_oracle(oracle_lock, &context.store, &context.clock);
            }
            Ok(Ok(None)) | Err(_) => {}
            Ok(Err(error)) => {
                tracing::warn!(%error, "cannot check whether another pump gives out the cluster's \
                    timestamps; trying again")
            }
        }
    }
}

/// Records a timestamp of the oracle. Call this before the store receives the timestamp: the
/// watermark must not pass a jump that is not recorded.
pub(crate) async fn record_timestamp(context: &SharedContext, ts: Ts) {
    let bytes = {
        let mut run_time = context.run_time.lock();
        let Some(skipped) = run_time.record(ts, context.clock.monotonic()) else { return };
        let seconds = (skipped.through.ts().physical() - skipped.after.ts().physical()) / 1000;
        tracing::info!(
            from = %skipped.after, to = %skipped.through, seconds,
            "GC does not count this interval toward the age of the binlogs. This is normal after a \
             restart; otherwise the pump was suspended, or a clock has jumped"
        );
        // GC has deleted everything below the safe point, so forget the intervals there.
        let safe_point = context.history.safe_point();
        run_time.skipped.retain(|skipped| skipped.through > safe_point);
        run_time.encode_skipped()
    };
    let store = context.store.clone();
    let written =
        tokio::task::spawn_blocking(move || store.put_meta(SKIPPED_TIME_META, &bytes)).await;
    if let Ok(Err(cause)) = written {
        let error = Error::Store { action: "record the time that does not count as age", cause };
        tracing::error!(%error, "after a restart, GC may delete binlogs too early");
    }
}
