//! Finds out whether the pump of an archive has stopped for good, and when.
//!
//! Archives stay for months after their pumps. Without this, the first pump that left would end
//! every range.

use std::time::Duration;

use binlog_cluster::NodeStatus;
use binlog_types::{CommitTs, Gap, GapReason, NodeId, StoreUuid, Ts};

use super::store_dir::{ArchiveEnd, StoreDir};

/// A pump notes every five minutes which others it sees. So a pump may have run this long after the
/// last note.
const MAX_UNSEEN_TIME: Duration = Duration::from_secs(6 * 60);
/// How long a pump may take from its final upload until it is offline.
const MAX_STOPPING_TIME: Duration = Duration::from_secs(60);

/// What the registry and the running pumps say.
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

/// `None`: the pump may still run, or no other pump has later binlogs.
pub(super) fn find_end(
    archive: &StoreDir,
    is_final: bool,
    dirs: &[StoreDir],
    others: &OtherPumps,
) -> Option<ArchiveEnd> {
    let store = archive.store();
    let id = store.node_id();
    let watermark = store.watermark();
    // A replica has all records, so it is never complete after its end.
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
    // Only one pump has a name at a time.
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
    // The pump may have started again after its final upload, and not reached the bucket.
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

/// A pump that takes over a name records a gap for the time of the earlier pumps. Removes the part
/// of it for which their archives are read. The pump has the name `id`, and began after `start`.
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
