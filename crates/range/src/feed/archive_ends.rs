//! Finds out whether the pump of an archive has stopped for good, and when.
//!
//! Archives stay for months after their pumps. Without this, the first pump that left would end every range.

use binlog_types::{CommitTs, NodeId, StoreUuid, Ts};

use super::store_dir::{End, StoreDir};

/// A pump notes every five minutes which others it sees. So a pump may have run this long after the last note.
const UNSEEN_MILLIS: u64 = 6 * 60_000;

/// What the registry and the running pumps say.
#[derive(Debug, Default)]
pub(super) struct OtherPumps {
    pub(super) running: Vec<RunningPump>,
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
) -> Option<End> {
    let (id, watermark) = (archive.store().node_id(), archive.store().watermark());
    let watermarks = dirs
        .iter()
        .map(|dir| dir.store().watermark())
        .chain(others.running.iter().map(|pump| pump.watermark));
    let newest = watermarks.max().filter(|newest| *newest > watermark)?;
    // A replica has all records, so it is never complete after its end.
    if archive.store().captured_after().is_some() {
        return None;
    }
    // Only one pump has a name at a time.
    let starts = dirs.iter().map(|dir| (dir.store().node_id(), dir.begins_after));
    let starts = starts.chain(others.running.iter().map(|pump| (pump.id.clone(), pump.begins_after)));
    let successors = starts.filter(|(other, _)| *other == id).map(|(_, begins_after)| begins_after);
    let offline =
        others.offline.iter().filter(|(other, _)| *other == id).map(|(_, seen)| CommitTs::from(*seen));
    // An earlier time cannot be the end of this store.
    let later = successors.chain(offline).chain(unseen_since(&id, dirs)).filter(|time| *time >= watermark);
    let stopped_at = if is_final { watermark } else { later.min()? };
    Some(End { stopped_at, newest })
}

/// The time since which the other pumps have no longer seen this one in the registry.
fn unseen_since(id: &NodeId, dirs: &[StoreDir]) -> Option<CommitTs> {
    let last_seen = |dir: &StoreDir| dir.peers.iter().find(|(peer, _)| *peer == id).map(|(_, seen)| seen);
    let seen = dirs.iter().filter_map(last_seen).max()?;
    let since = CommitTs::from(Ts::compose(seen.physical() + UNSEEN_MILLIS, 0));
    dirs.iter().any(|dir| last_seen(dir).is_some() && dir.store().watermark() > since).then_some(since)
}
