//! Determines whether the pump of an archive has stopped permanently, and when.
//!
//! An archive can outlive its pump by months. A range normally ends at the lowest watermark of all
//! pumps, so without this, no range could extend past the last upload of a decommissioned pump.

use std::time::Duration;

use binlog_cluster::NodeStatus;
use binlog_types::{CommitTs, Gap, GapReason, NodeId, StoreUuid, Ts};

use super::store_dir::{ArchiveEnd, StoreDir};

/// How long a pump may have run after its peers last saw it. Each pump saves its list of peers only
/// every five minutes.
const MAX_UNSEEN_TIME: Duration = Duration::from_secs(6 * 60);
/// How long a pump may take from its final upload until it is offline.
const MAX_STOPPING_TIME: Duration = Duration::from_secs(60);

/// The state of the cluster's pumps, as the registry and the running pumps report it.
#[derive(Debug, Default)]
pub(super) struct OtherPumps {
    pub(super) running: Vec<RunningPump>,
    /// The pumps in the registry that are not offline.
    pub(super) registered: Vec<NodeStatus>,
    /// The offline pumps, and when each was last seen. 0: not known.
    pub(super) offline: Vec<(NodeId, Ts)>,
}

#[derive(Debug)]
pub(super) struct RunningPump {
    pub(super) id: NodeId,
    pub(super) store: Option<StoreUuid>,
    pub(super) begins_after: CommitTs,
    pub(super) watermark: CommitTs,
}

impl OtherPumps {
    pub(super) fn has_running_store(&self, store: StoreUuid) -> bool {
        self.running.iter().any(|pump| pump.store == Some(store))
    }
}

/// Determines when the pump of `archive` stopped permanently. Returns `None` if the pump may still
/// be running, or if no other pump has later binlogs.
///
/// An archive `is_final` if its pump went offline and uploaded everything.
pub(super) fn find_end(
    archive: &StoreDir,
    is_final: bool,
    dirs: &[StoreDir],
    others: &OtherPumps,
) -> Option<ArchiveEnd> {
    let store = archive.store();
    let id = store.node_id();
    let watermark = store.watermark();
    // A pump in capture mode is expected to have every change of its tables, so its archive is
    // never complete above its watermark.
    if store.captured_after().is_some()
        || others.registered.iter().any(|node| archive.is_store_of(node))
    {
        return None;
    }
    let watermarks = dirs
        .iter()
        .map(|dir| dir.store().watermark())
        .chain(others.running.iter().map(|pump| pump.watermark));
    let newest = watermarks.max().filter(|newest| *newest > watermark)?;
    // Two pumps cannot run under the same name, so this one had stopped when a successor started.
    let starts = dirs
        .iter()
        .filter(|dir| dir.store().uuid() != store.uuid())
        .map(|dir| (dir.store().node_id(), dir.begins_after));
    let starts =
        starts.chain(others.running.iter().map(|pump| (pump.id.clone(), pump.begins_after)));
    let successor = starts
        .filter(|(other, start)| *other == id && *start >= watermark)
        .map(|(_, start)| start)
        .min();
    let offline_since = others
        .offline
        .iter()
        .find(|(other, _)| *other == id)
        .map(|(_, seen)| CommitTs::from(*seen));
    let last_seen = dirs.iter().filter_map(|dir| seen_by(dir, &id)).max();
    // A final upload alone is not enough, because the pump may have restarted without reaching the
    // bucket.
    let stopped_through = later_by(watermark, MAX_STOPPING_TIME);
    if is_final && (successor.is_some() || offline_since.max(last_seen) <= Some(stopped_through)) {
        return Some(ArchiveEnd {
            stopped_at: watermark,
            explains_through: stopped_through,
            newest,
        });
    }
    let was_absent_later = |seen: &CommitTs| {
        dirs.iter().any(|dir| seen_by(dir, &id).is_some() && dir.peers_polled_at > *seen)
    };
    let unseen_since =
        last_seen.filter(was_absent_later).map(|seen| later_by(seen, MAX_UNSEEN_TIME));
    let stopped_at = [successor, offline_since, unseen_since]
        .into_iter()
        .flatten()
        .filter(|time| *time >= watermark)
        .min()?;
    Some(ArchiveEnd { stopped_at, explains_through: stopped_at, newest })
}

/// When the pump of `dir` last saw the pump `id` in the registry.
fn seen_by(dir: &StoreDir, id: &NodeId) -> Option<CommitTs> {
    dir.peers.iter().find(|(peer, _)| *peer == id).map(|(_, seen)| seen.into())
}

fn later_by(ts: CommitTs, duration: Duration) -> CommitTs {
    Ts::compose(ts.ts().physical() + duration.as_millis() as u64, 0).into()
}

/// Returns the `gaps` of the pump `id`, which began after `start`, without the parts that archives
/// in `dirs` cover.
///
/// A pump that takes over a name records a gap for the time of its predecessors. Their archives can
/// fill that gap.
pub(super) fn unexplained_gaps(
    mut gaps: Vec<Gap>,
    id: &NodeId,
    start: CommitTs,
    dirs: &[StoreDir],
) -> Vec<Gap> {
    let earlier =
        dirs.iter().filter(|dir| dir.store().node_id() == *id && dir.begins_after < start);
    let Some(end) = earlier.filter_map(|dir| dir.end).max_by_key(|end| end.stopped_at) else {
        return gaps;
    };
    gaps.retain_mut(|gap| {
        if gap.reason == GapReason::OtherPump {
            gap.range.after = gap.range.after.max(end.stopped_at);
            return gap.range.through > end.explains_through;
        }
        true
    });
    gaps
}
