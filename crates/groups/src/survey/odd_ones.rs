//! Finds the transactions of a named group that set other values than the rest.

use std::collections::HashMap;

use super::evidence::{Finding, Weight};
use super::ties::Standing;
use crate::group::Reason;
use crate::timeline::assignment::Assignment;
use crate::timeline::{EntryId, Timeline};

/// Splits named `entries` of one shape. Some of the findings may be empty.
pub(super) fn split(timeline: &Timeline, entries: &[EntryId]) -> [Finding; 3] {
    let values = prevailing(timeline, entries, |one| one.values);
    let differences = prevailing(timeline, entries, |one| one.differences);
    let weight_of = |id: EntryId| {
        let own = timeline.entry(id).assignment;
        match (
            values.map(|usual| own.values == usual),
            differences.map(|usual| own.differences == usual),
        ) {
            (Some(true), _) | (None, None | Some(true)) => Weight::Likely(Standing::Certain),
            // `v = v + 1` looks like `v = 1` where most rows had 0.
            (Some(false), Some(true)) => Weight::Likely(Standing::Timed),
            _ => Weight::Doubtful,
        }
    };
    [
        (Weight::Likely(Standing::Certain), Reason::Named),
        (Weight::Likely(Standing::Timed), Reason::OtherValues),
        (Weight::Doubtful, Reason::OtherValues),
    ]
    .map(|(weight, reason)| {
        let entries = entries.iter().copied().filter(|id| weight_of(*id) == weight).collect();
        Finding { entries, weight, reason, usual: 0.0 }
    })
}

/// The hash that more than half of the rows have.
pub(super) fn prevailing(
    timeline: &Timeline,
    entries: &[EntryId],
    hash: fn(Assignment) -> u32,
) -> Option<u32> {
    let mut rows = HashMap::<u32, u64>::new();
    for id in entries {
        *rows.entry(hash(timeline.entry(*id).assignment)).or_default() += timeline.rows(*id);
    }
    let all = timeline.sum_of_rows(entries);
    rows.remove(&Assignment::VARIOUS);
    rows.into_iter().find(|(_, rows)| 2 * rows > all).map(|(hash, _)| hash)
}
