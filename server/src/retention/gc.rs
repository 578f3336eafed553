//! Purges binlogs that are older than the retention period and that no drainer needs, unless a hold
//! is active. If there is an archive, binlogs are also kept until they have been uploaded.

use std::time::Duration;

use binlog_cluster::{NodeState, NodeStatus};
use binlog_types::{CommitTs, Range, Retention, utc};
use tokio::time::Instant;

use crate::context::SharedContext;
use crate::reporting::metrics::as_gauge;
use crate::retention::hold;
use crate::retention::run_time::RunTime;
use crate::serving::grpc::schema;

/// The delay before the first GC. It avoids the busy time after startup, but a pump that restarts
/// often still runs GC.
const FIRST_RUN_AFTER: Duration = Duration::from_secs(90);
/// Each run deletes about a thousandth of the store. The resulting interval is clamped to the
/// bounds below.
const RUNS_PER_RETENTION: u32 = 1000;
const MIN_INTERVAL: Duration = Duration::from_secs(10);
const MAX_INTERVAL: Duration = Duration::from_secs(600);
/// Schema GC reads the entire schema history, so it runs less often.
const SCHEMA_INTERVAL: Duration = Duration::from_secs(3600);

fn interval(retention: Retention) -> Duration {
    (retention / RUNS_PER_RETENTION).clamp(MIN_INTERVAL, MAX_INTERVAL)
}

/// What one run of GC deletes.
#[derive(Debug, PartialEq)]
struct GcPlan {
    /// GC deletes the records at or below this commit_ts.
    target: CommitTs,
    /// Drainers whose checkpoint is below `target`. They lose the records that they have not read.
    losing_drainers: Vec<NodeStatus>,
}

/// Decides up to which commit_ts GC deletes records.
///
/// Records are deleted when they are older than the retention and every drainer has read them.
/// Records that are older than the retention limit are deleted even if a drainer has not read them.
/// Offline drainers are ignored. The pump's downtime does not count toward a record's age (see
/// [`RunTime`]).
fn make_plan(
    watermark: CommitTs,
    run_time: &RunTime,
    retention: Retention,
    retention_limit: Option<Retention>,
    drainers: &[NodeStatus],
) -> GcPlan {
    let position_at_age = |age: Retention| run_time.position_at_age(watermark, age);
    let active_drainers = || drainers.iter().filter(|node| node.state != NodeState::Offline);
    let read_by_all = active_drainers().map(checkpoint).min().unwrap_or(CommitTs::MAX);
    let beyond_limit = retention_limit.map_or(CommitTs::ZERO, position_at_age);
    let target = position_at_age(retention).min(read_by_all.max(beyond_limit));
    let losing_drainers =
        active_drainers().filter(|node| checkpoint(node) < target).cloned().collect();
    GcPlan { target, losing_drainers }
}

impl GcPlan {
    /// Lowers the target so that GC deletes only archived records, unless the disk is full.
    fn limit_to_archived(&mut self, archived: Range, has_full_disk: bool) {
        if self.target > archived.through && !has_full_disk {
            tracing::warn!(archived = %archived.through, "GC keeps old binlogs, because the \
                archive does not have them yet");
            self.target = archived.through;
        }
        // A drainer loses nothing if the archive has all its unread records.
        let target = self.target;
        self.losing_drainers.retain(|node| {
            let unread = Range { after: checkpoint(node), through: target };
            !unread.is_empty() && !archived.covers(unread)
        });
    }
}

/// The position up to which a drainer has read.
fn checkpoint(node: &NodeStatus) -> CommitTs {
    CommitTs::new(u64::try_from(node.max_commit_ts).unwrap_or(0))
}

/// Runs GC 90 seconds after the start, then at its interval and on request, until the pump stops.
///
/// A stop does not wait for a run, which may be in a long compaction. The store cancels that
/// compaction when it closes.
pub(crate) async fn run(context: SharedContext) {
    context.stop.run_until_cancelled(repeat(&context)).await;
}

async fn repeat(context: &SharedContext) {
    let mut next_run = Instant::now() + FIRST_RUN_AFTER;
    let mut next_schema_run = next_run;
    loop {
        tokio::select! {
            () = tokio::time::sleep_until(next_run) => {}
            () = context.gc.wait_for_request() => next_schema_run = Instant::now(),
        }
        context.gc.set_running(true);
        if let Some(plan) = plan_run(context).await {
            let with_schema = next_schema_run <= Instant::now();
            delete_old_binlogs(context, &plan, with_schema).await;
            if with_schema {
                next_schema_run = Instant::now() + SCHEMA_INTERVAL;
            }
        } else {
            free_space(context).await;
        }
        context.gc.set_running(false);
        next_run = next_run.max(Instant::now() + interval(context.settings.retention));
    }
}

/// Compacts tombstones and overdue files without advancing the safe point.
async fn free_space(context: &SharedContext) {
    let store = context.store.clone();
    if let Ok(Err(error)) = tokio::task::spawn_blocking(move || store.gc(CommitTs::ZERO)).await {
        tracing::warn!(%error, "GC cannot free the space of deleted entries until its next run");
    }
}

/// Returns `None` if no record may be deleted now.
async fn plan_run(context: &SharedContext) -> Option<GcPlan> {
    let drainers = match context.registry_copy.drainers().await {
        Ok(drainers) => drainers,
        Err(error) => {
            tracing::warn!(%error, "cannot read the drainers' checkpoints from the registry; no \
                binlogs are deleted until the next GC");
            return None;
        }
    };
    match hold::refresh(context).await {
        Ok(None) => {}
        Ok(Some(end)) => {
            tracing::info!(until = %utc(end), "no binlogs are deleted, because an operator holds \
                them; `binlogctl release` ends the hold");
            return None;
        }
        Err(error) => {
            tracing::warn!(%error, "cannot read from the registry whether an operator holds the \
                binlogs; none are deleted until the next GC");
            return None;
        }
    }
    // Read the watermark first. Then `run_time` includes every clock jump below the watermark.
    let watermark = context.store.watermark();
    let run_time = context.run_time.lock().clone();
    let retention = context.settings.retention;
    let retention_limit = context.settings.retention_limit;
    let mut plan = make_plan(watermark, &run_time, retention, retention_limit, &drainers);
    if let Some(archive) = &context.settings.archive {
        let expired = archive.retention.map(|age| run_time.position_at_age(watermark, age));
        *context.archive.expires_through.lock() = expired.unwrap_or_default();
        plan.limit_to_archived(
            context.history.archived_range().unwrap_or_default(),
            context.disk.shortage().is_some(),
        );
    }
    if plan.target <= context.store.safe_point() {
        return None;
    }
    context.metrics.gc_target_ts.set(as_gauge(plan.target));
    // If there is nothing to delete, keep the safe point, so that readers may still start below
    // `target`.
    let store = context.store.clone();
    let range = Range { after: context.store.safe_point(), through: plan.target };
    let has_no_records =
        move || Ok::<_, binlog_storage::Error>(store.scan(range)?.next_batch(1)?.is_empty());
    if matches!(tokio::task::spawn_blocking(has_no_records).await, Ok(Ok(true))) {
        context.metrics.done_gc_ts.set(as_gauge(plan.target));
        return None;
    }
    Some(plan)
}

async fn delete_old_binlogs(context: &SharedContext, plan: &GcPlan, with_schema: bool) {
    for drainer in &plan.losing_drainers {
        context.metrics.purged_for_drainer.with_label_values(&[drainer.node_id.as_str()]).inc();
        tracing::error!(
            drainer = %drainer.node_id, checkpoint = drainer.max_commit_ts, target = %plan.target,
            "drainer's checkpoint is older than pump gc ts, some binlogs are purged; take it \
             offline if it is gone for good"
        );
    }
    // If GC purges unread records, it records a gap that starts at the lowest checkpoint.
    let lowest_checkpoint = plan.losing_drainers.iter().map(checkpoint).min();
    let store = context.store.clone();
    let target = plan.target;
    let shared = context.clone();
    let delete = move || {
        let records_before = estimated_records(&store);
        let safe_point = match lowest_checkpoint {
            Some(read) => store.gc_recording_gap(target, read)?,
            None => store.gc(target)?,
        };
        let deleted = records_before.saturating_sub(estimated_records(&store));
        if !with_schema {
            return Ok((safe_point, deleted, 0));
        }
        // Keep the schema versions that the remaining records and the unresolved prewrites need.
        let oldest =
            store.oldest_unresolved().map_or(CommitTs::MAX, |start_ts| start_ts.ts().into());
        let oldest = oldest.min(shared.history.schema_needed_after());
        let entries = schema::gc_history(&store, schema_safe_point(safe_point.min(oldest)))?;
        shared.schema_outline.forget_deleted(&store)?;
        Ok::<_, binlog_storage::Error>((safe_point, deleted, entries))
    };
    match tokio::task::spawn_blocking(delete).await {
        Ok(Ok((safe_point, deleted, entries))) => {
            context.metrics.deleted_records.inc_by(deleted);
            context.metrics.done_gc_ts.set(as_gauge(safe_point));
            tracing::info!(%safe_point, schema_entries = entries, "GC has purged the binlogs at or \
                below the safe point");
        }
        Ok(Err(error)) => {
            tracing::error!(%error, "GC failed; old binlogs stay on the disk until the next GC")
        }
        Err(_) => {}
    }
}

/// Returns the position up to which GC may delete old schema versions, if `oldest` is the oldest
/// position that is still needed.
///
/// The result is one day before `oldest`. Rows may be written under an older schema version, and
/// readers request the schema history from one hour before their start position.
fn schema_safe_point(oldest: CommitTs) -> CommitTs {
    const MARGIN_MILLIS: u64 = 24 * 3_600_000;
    CommitTs::from(oldest.ts().minus_millis(MARGIN_MILLIS))
}

/// Returns RocksDB's estimate of the number of records. It also counts deleted records until
/// RocksDB compacts them.
fn estimated_records(store: &binlog_storage::Store) -> u64 {
    store
        .metrics()
        .into_iter()
        .find(|(name, _)| name.ends_with("log_keys"))
        .map_or(0, |(_, keys)| keys)
}

#[cfg(test)]
mod tests {
    use binlog_types::{NodeId, Ts};

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    fn at(hours: u64) -> CommitTs {
        CommitTs::from(Ts::compose(hours * 3_600_000, 0))
    }

    fn steady() -> RunTime {
        RunTime::default()
    }

    fn drainer(state: NodeState, hours: u64) -> NodeStatus {
        NodeStatus {
            node_id: NodeId::new("d").unwrap(),
            host: String::new(),
            state,
            is_alive: false,
            score: 0,
            label: None,
            max_commit_ts: at(hours).as_i64(),
            update_ts: 0,
        }
    }

    #[test]
    fn retention_counts_back_from_the_watermark() {
        assert_eq!(make_plan(at(100), &steady(), HOUR * 7, None, &[]).target, at(93));
        assert_eq!(make_plan(at(3), &steady(), HOUR * 7, None, &[]).target, CommitTs::ZERO);
        let ever = binlog_types::parse_retention("814488").unwrap();
        assert_eq!(make_plan(at(500_000), &steady(), ever, Some(ever), &[]).target, CommitTs::ZERO);
    }

    #[test]
    fn the_interval_follows_the_retention() {
        let seconds =
            [HOUR / 12, HOUR * 24, HOUR * 168, Duration::MAX].map(|one| interval(one).as_secs());
        assert_eq!(seconds, [10, 86, 600, 600]);
    }

    #[test]
    fn unread_binlogs_stay() {
        for state in [NodeState::Online, NodeState::Paused] {
            assert_eq!(
                make_plan(at(100), &steady(), HOUR * 7, None, &[drainer(state, 50)]).target,
                at(50)
            );
        }
        assert_eq!(
            make_plan(at(100), &steady(), HOUR * 7, None, &[drainer(NodeState::Offline, 50)])
                .target,
            at(93)
        );
        assert_eq!(
            make_plan(at(100), &steady(), HOUR * 7, None, &[drainer(NodeState::Online, 99)]).target,
            at(93)
        );
    }

    #[test]
    fn the_retention_limit_overtakes_a_lagging_drainer() {
        let lagging = drainer(NodeState::Paused, 10);
        let plan = make_plan(
            at(100),
            &steady(),
            HOUR * 7,
            Some(HOUR * 14),
            std::slice::from_ref(&lagging),
        );
        assert_eq!(plan, GcPlan { target: at(86), losing_drainers: vec![lagging] });
    }
}
