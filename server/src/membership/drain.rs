//! The drain: a closing pump waits until every drainer has consumed all its binlogs.

use std::time::Duration;

use binlog_cluster::{NodeState, NodeStatus};
use binlog_types::{CommitTs, Ts};
use tokio::time::sleep;

use crate::context::SharedContext;
use crate::membership::drain_status::{DrainResult, DrainStatus, LaggingDrainer};
use crate::membership::selections::{OtherCaptures, uncovered};
use crate::writing::timestamps;

const CHECKPOINT_POLL_INTERVAL: Duration = Duration::from_secs(1);
const TRANSACTION_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How often the pump logs what it is waiting for.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// The maximum number of unresolved transactions listed in the status and in the log.
const MAX_LISTED_TRANSACTIONS: usize = 10;

/// Waits until all of this pump's transactions are resolved, consumed by every drainer that is not
/// offline, and archived. In capture mode, also waits until other pumps capture its tables. Gives
/// up after `drain-timeout`.
pub(crate) async fn wait_until_drained(context: &SharedContext) -> DrainResult {
    *context.drain.status.lock() = Some(DrainStatus::default());
    let time_limit = async {
        match context.settings.drain_timeout {
            Some(limit) => sleep(limit).await,
            None => std::future::pending().await,
        }
    };
    let status = || context.drain.status().unwrap_or_default();
    tokio::select! {
        () = drain(context) => DrainResult::Complete,
        () = context.drain.forced.cancelled() => DrainResult::Forced(status()),
        () = time_limit => DrainResult::TimedOut(status()),
    }
}

async fn drain(context: &SharedContext) {
    let mut reporter = StatusReporter::new(context);
    let final_ts = loop {
        // A successor covers this pump's tables only from the time it starts capturing them, so it
        // must be in place before `final_ts` is chosen.
        let was_replaced = check_successors(context).await.is_ok();
        let final_ts = wait_for_drainers(context, &mut reporter).await;
        if was_replaced && check_successors(context).await.is_ok() {
            break final_ts;
        }
        wait_for_successors(context, final_ts).await;
    };
    if context.settings.archive.is_some() {
        tracing::info!("waiting until the archive has all binlogs");
        let error = "the archive does not have all binlogs yet".to_owned();
        *context.drain.status.lock() =
            Some(DrainStatus { until: final_ts.raw(), error, ..DrainStatus::default() });
        context.archive.finish().await;
    }
}

/// Waits until every drainer has read up to the time of the call. Returns that position.
async fn wait_for_drainers(context: &SharedContext, reporter: &mut StatusReporter) -> CommitTs {
    let final_ts = wait_for_transactions(context, reporter).await;
    loop {
        let mut status = DrainStatus { until: final_ts.raw(), ..DrainStatus::default() };
        match context.registry_copy.drainers().await {
            Ok(drainers) => {
                status.drainers = lagging_drainers(&drainers, final_ts);
                if status.drainers.is_empty() {
                    return final_ts;
                }
            }
            Err(error) => status.error = error.to_string(),
        }
        reporter.report(context, status);
        sleep(CHECKPOINT_POLL_INTERVAL).await;
    }
}

async fn wait_for_successors(context: &SharedContext, final_ts: CommitTs) {
    while let Err(error) = check_successors(context).await {
        let status = DrainStatus { until: final_ts.raw(), error, ..DrainStatus::default() };
        if context.drain.status().as_ref() != Some(&status) {
            tracing::warn!(waits_for = status.error, "the pump does not go offline yet");
            *context.drain.status.lock() = Some(status);
        }
        sleep(CHECKPOINT_POLL_INTERVAL).await;
    }
}

/// Fails with a description of what to wait for if the drainers would be left with pumps that do
/// not capture all of this pump's tables. The last pump of a cluster needs no successor.
async fn check_successors(context: &SharedContext) -> Result<(), String> {
    if context.settings.capture.is_none() {
        return Ok(());
    }
    let others = OtherCaptures::read(&context.registry, context.node.id()).await;
    let others = others.map_err(|error| error.to_string())?.selections();
    let drainers = context.registry_copy.drainers().await.map_err(|error| error.to_string())?;
    if others.is_empty() || drainers.iter().all(|drainer| drainer.state == NodeState::Offline) {
        return Ok(());
    }
    let Some(tables) = uncovered(&context.settings.captured_tables, &others) else { return Ok(()) };
    Err(format!(
        "another pump that captures {tables}. If no drainer needs them, run offline-pump with \
         -force"
    ))
}

/// Waits until all transactions have an outcome and the watermark has passed the time of the call.
/// Returns the watermark.
async fn wait_for_transactions(context: &SharedContext, reporter: &mut StatusReporter) -> CommitTs {
    let mut min_watermark = None;
    loop {
        let timestamp = timestamps::offer(context).await;
        min_watermark = min_watermark.or(timestamp);
        let watermark = context.store.watermark();
        let open_transactions = context.store.unresolved_count();
        if min_watermark.is_some_and(|min| watermark >= min) && open_transactions == 0 {
            return watermark;
        }
        let prewrites = context.store.unresolved(MAX_LISTED_TRANSACTIONS);
        let mut oldest_start_ts: Vec<u64> =
            prewrites.iter().map(|prewrite| prewrite.start_ts.raw()).collect();
        oldest_start_ts.sort_unstable();
        let status = DrainStatus { open_transactions, oldest_start_ts, ..DrainStatus::default() };
        reporter.report(context, status);
        sleep(TRANSACTION_POLL_INTERVAL).await;
    }
}

fn lagging_drainers(drainers: &[NodeStatus], final_ts: CommitTs) -> Vec<LaggingDrainer> {
    let lagging = drainers
        .iter()
        .filter(|node| node.state != NodeState::Offline && node.max_commit_ts < final_ts.as_i64());
    let describe = |node: &NodeStatus| {
        let checkpoint = Ts::new(u64::try_from(node.max_commit_ts).unwrap_or(0));
        LaggingDrainer {
            node_id: node.node_id.to_string(),
            state: node.state.as_str(),
            checkpoint: node.max_commit_ts,
            behind_millis: final_ts.ts().physical().saturating_sub(checkpoint.physical()),
        }
    };
    lagging.map(describe).collect()
}

/// Publishes each new status in [`DrainControl`], and writes it to the log every 10 seconds.
struct StatusReporter {
    next_log_at: Duration,
}

impl StatusReporter {
    fn new(context: &SharedContext) -> Self {
        StatusReporter { next_log_at: context.clock.monotonic() + CHECKPOINT_POLL_INTERVAL }
    }

    fn report(&mut self, context: &SharedContext, status: DrainStatus) {
        let now = context.clock.monotonic();
        if now >= self.next_log_at {
            self.next_log_at = now + LOG_INTERVAL;
            if !status.error.is_empty() {
                tracing::error!(
                    error = status.error,
                    "cannot read the drainers' checkpoints from the registry; the pump waits, \
                     because a drainer may still need its binlogs"
                );
            }
            if status.open_transactions > 0 {
                tracing::info!(
                    open = status.open_transactions, start_ts = ?status.oldest_start_ts,
                    "Waiting for transactions to end"
                );
            }
            for drainer in &status.drainers {
                tracing::info!(
                    drainer = drainer.node_id,
                    state = drainer.state,
                    checkpoint = drainer.checkpoint,
                    until = status.until,
                    behind_ms = drainer.behind_millis,
                    "Waiting for drainer to consume binlog"
                );
            }
        }
        *context.drain.status.lock() = Some(status);
    }
}

#[cfg(test)]
mod tests {
    use binlog_types::NodeId;

    use super::*;

    #[test]
    fn lagging_drainers_are_listed() {
        let node = |name: &str, state, millis| NodeStatus {
            max_commit_ts: Ts::compose(millis, 0).as_i64(),
            ..NodeStatus::new(NodeId::new(name).unwrap(), "h:1", state)
        };
        let drainers = [
            node("there", NodeState::Online, 5_000),
            node("late", NodeState::Paused, 2_000),
            node("gone", NodeState::Offline, 1_000),
        ];
        let lagging = lagging_drainers(&drainers, CommitTs::from(Ts::compose(5_000, 0)));
        assert_eq!(lagging.len(), 1);
        assert_eq!(
            (lagging[0].node_id.as_str(), lagging[0].state, lagging[0].behind_millis),
            ("late", "paused", 3_000)
        );
    }
}
