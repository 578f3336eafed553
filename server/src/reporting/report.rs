//! The pump's status report, which feeds its status page and the metrics for alerts.

use std::time::Duration;

use binlog_archive::History;
use binlog_cluster::{NodeKind, NodeState};
use binlog_status_page::{Peer, PumpReport, Report, Role, StoreReport};
use binlog_types::{CommitTs, SourceGap, Ts};
use tokio::sync::mpsc;

use crate::context::{Context, SharedContext};

/// The age at which the page reports an unresolved prewrite. A younger prewrite belongs to a
/// transaction that is just committing.
const OLD_PREWRITE_AGE: Duration = Duration::from_secs(3);

/// Periodically samples the store and the registry, until the pump stops.
pub(crate) async fn run(context: SharedContext) {
    let samples = &context.samples;
    let history = context.history.clone();
    let (in_use, mut released) = mpsc::channel::<()>(1);
    let store = samples.store.keep_reading_blocking("the store", move || {
        let _in_use = &in_use;
        read_store(&history)
    });
    let peers = samples.peers.keep_reading("the registry", || read_peers(&context));
    context.stop.run_until_cancelled(async { tokio::join!(store, peers) }).await;
    // Wait until the blocking read has dropped `in_use`, because the store cannot close during a
    // read.
    released.recv().await;
}

fn read_store(history: &History) -> Result<StoreReport, String> {
    let store = history.store();
    let snapshot = history.snapshot();
    let pump = store.node_id();
    let gaps = snapshot.gaps();
    let newest_gap_end = gaps.iter().map(|gap| gap.range.through).max().unwrap_or_default();
    // Omit gaps at or below the safe point, because the store retains the gaps of purged ranges
    // forever.
    let gaps = gaps.into_iter().filter(|gap| gap.range.through > snapshot.safe_point());
    let gaps = gaps.map(|gap| SourceGap { holder: pump.to_string(), gap });
    Ok(StoreReport {
        begins_after: history
            .begins_after()
            .map_err(|error| error.to_string())?
            .max(snapshot.safe_point()),
        unresolved: store.unresolved_count(),
        oldest_unresolved: store.unresolved(1).first().map(|prewrite| prewrite.age),
        gaps: gaps.collect(),
        newest_gap_end,
    })
}

async fn read_peers(context: &Context) -> Result<Vec<Peer>, String> {
    let mut peers = Vec::new();
    for kind in [NodeKind::Drainer, NodeKind::Pump] {
        let nodes = context.registry.listing(kind).await.map_err(|error| error.to_string())?.nodes;
        let others = nodes
            .into_iter()
            .filter(|node| kind != NodeKind::Pump || node.node_id != *context.node.id());
        peers.extend(others.map(|node| Peer {
            kind,
            position: CommitTs::new(u64::try_from(node.max_commit_ts).unwrap_or(0)),
            id: node.node_id,
            host: node.host,
            state: node.state,
        }));
    }
    Ok(peers)
}

/// Returns the pump's current state without blocking on the store or the network.
pub(crate) fn current(context: &Context) -> Report {
    let Context { settings, samples, metrics, .. } = context;
    let store = samples.store.value();
    let as_unsigned = |gauge: i64| u64::try_from(gauge).unwrap_or(0);
    let hold_end = Some(as_unsigned(metrics.hold_end.get())).filter(|seconds| *seconds > 0);
    let archive_lag = Duration::from_secs(as_unsigned(metrics.archive_lag.get()));
    Report {
        cluster: context.cluster,
        id: context.node.id().clone(),
        state: context.node.state(),
        now: Ts::compose(context.clock.unix_millis(), 0),
        position: context.store.watermark(),
        waits_for: waits_for(context, store.as_ref()),
        problems: problems(context),
        disks: samples.disk.value().into_iter().collect(),
        role: Role::Pump(PumpReport {
            is_ready: context.why_not_ready().is_none(),
            captures: settings.capture.is_some(),
            tables: (!settings.captured_tables.is_all())
                .then(|| settings.captured_tables.to_string()),
            retention: match &settings.archive {
                Some(archive) => {
                    archive.retention.map(|retention| retention.max(settings.retention))
                }
                None => Some(settings.retention),
            },
            hold_end: hold_end.map(|seconds| Ts::compose(seconds.saturating_mul(1000), 0)),
            archive_lag: settings.archive.is_some().then_some(archive_lag),
            store,
            peers: samples.peers.value().unwrap_or_default(),
        }),
    }
}

/// All metrics in Prometheus' text format. This can block.
pub(crate) fn metrics_text(context: &Context) -> Result<String, prometheus::Error> {
    context.metrics.tasks.update_lags(context.store.watermark());
    Ok(context.metrics.to_text()? + current(context).metrics()?.as_str())
}

fn problems(context: &Context) -> Vec<String> {
    let poisoned = context.store.poison_reason().map(|reason| {
        format!(
            "The pump refuses writes. If its disk is full, free space. Otherwise check the disk, \
             and restart the pump. A write failed: {reason}"
        )
    });
    let full = context.disk.shortage().map(|_| {
        "The disk is full, so the pump refuses prewrites. Free space, or shorten gc. A hold or a \
         drainer that is behind keeps GC from deleting."
            .to_owned()
    });
    let capture = context.capture_problem.lock().clone();
    let capture = capture.map(|problem| format!("The capture does not advance: {problem}"));
    let samples = &context.samples;
    let problems = [
        poisoned,
        full,
        capture,
        samples.store.problem(),
        samples.disk.problem(),
        samples.peers.problem(),
    ];
    problems.into_iter().flatten().collect()
}

fn waits_for(context: &Context, store: Option<&StoreReport>) -> String {
    if let Some(drain) = context.drain.status() {
        return drain.waits_for();
    }
    if matches!(context.node.state(), NodeState::Offline | NodeState::Paused) {
        return "the drainers: all must know the pump before it goes online".to_owned();
    }
    if context.settings.capture.is_some() {
        return "the next changes from TiKV".to_owned();
    }
    match store.and_then(|store| store.oldest_unresolved).filter(|age| *age >= OLD_PREWRITE_AGE) {
        Some(age) => format!("the outcome of a prewrite that arrived {} s ago", age.as_secs()),
        None => "the next binlog from TiDB, or the next timestamp from the oracle".to_owned(),
    }
}
