//! Determines how far back the baseline of each shape extends. A table that was created and filled
//! just before the mistake has no earlier history, and its first rows are not part of the mistake.

use std::collections::{HashMap, HashSet};

use binlog_anomaly::incidents::Verb;
use binlog_types::CommitTs;

use crate::timeline::Timeline;

/// For each shape, when the last of its tables received its first rows, or zero if that was before
/// the timeline began.
pub(super) fn starts_of_shapes(timeline: &Timeline, mistake: CommitTs) -> Vec<CommitTs> {
    let creations = timeline.creations.iter().filter(|(_, at)| *at < mistake);
    let mut starts: HashMap<_, _> = creations.map(|(table, at)| (table, *at)).collect();
    let mut empty: HashSet<_> = starts.keys().copied().collect();
    for entry in &timeline.entries {
        let commit_ts = entry.record.commit_ts;
        if commit_ts >= mistake || empty.is_empty() {
            break;
        }
        let shape = &timeline.shapes[entry.shape as usize];
        for effect in shape {
            if let Some(start) = starts.get_mut(&effect.table).filter(|start| **start < commit_ts)
                && empty.remove(&effect.table)
                && shape.iter().all(|one| one.verb == Verb::Insert)
            {
                *start = commit_ts;
            }
        }
    }
    let latest = timeline
        .shapes
        .iter()
        .map(|shape| shape.iter().filter_map(|one| starts.get(&one.table)).max());
    latest.map(|start| start.copied().unwrap_or_default()).collect()
}
