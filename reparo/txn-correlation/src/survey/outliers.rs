//! Finds outliers in a selected group: transactions that set different values than the rest.

use std::collections::HashMap;

use binlog_anomaly::MIN_ROWS;

use super::evidence::{Finding, Weight};
use super::ties::Standing;
use crate::group::Reason;
use crate::timeline::assignment::Assignment;
use crate::timeline::{EntryId, Timeline};

/// If more than one in this many transactions deviate in the same way, the deviation is part of the
/// mistake.
pub(super) const RARITY: usize = 8;

/// Splits selected `entries` of one shape. Some of the findings may be empty.
pub(super) fn split(timeline: &Timeline, entries: &[EntryId]) -> Vec<Finding> {
    let values = prevailing(timeline, entries, |one| one.values);
    let differences = prevailing(timeline, entries, |one| one.differences);
    if differences.is_none() && are_edits_of_one_row(timeline, entries) {
        let newest = [(Weight::Likely(Standing::Certain), Reason::Named)].into_iter();
        let evidence = newest.chain(std::iter::repeat((Weight::Doubtful, Reason::SameRows)));
        let singles = entries.iter().rev().zip(evidence);
        return singles
            .map(|(id, (weight, reason))| Finding {
                entries: vec![*id],
                weight,
                reason,
                usual: 0.0,
            })
            .collect();
    }
    let few_values = few_values(timeline, entries);
    let weight_alone = |id: EntryId| {
        let own = timeline.entry(id).assignment;
        match (
            values.map(|usual| own.values == usual),
            differences.map(|usual| own.differences == usual),
        ) {
            (None, None) if few_values.as_ref().is_some_and(|few| !few.contains(&own.values)) => {
                Weight::Doubtful
            }
            (Some(true), _) | (None, None | Some(true)) => Weight::Likely(Standing::Certain),
            // `v = v + 1` looks like `v = 1` where most rows had 0.
            (Some(false), Some(true)) => Weight::Likely(Standing::Timed),
            _ => Weight::Doubtful,
        }
    };
    // Many deviating values are not stray writes, but a result of how the mistake computes them.
    let odd = entries.iter().filter(|id| weight_alone(**id) == Weight::Doubtful).count();
    let worst = if odd > entries.len().div_ceil(RARITY) {
        Weight::Likely(Standing::Timed)
    } else {
        Weight::Doubtful
    };
    let weight_of = |id| weight_alone(id).min(worst);
    [
        (Weight::Likely(Standing::Certain), Reason::Named),
        (Weight::Likely(Standing::Timed), Reason::OtherValues),
        (Weight::Doubtful, Reason::OtherValues),
    ]
    .map(|(weight, reason)| {
        let entries = entries.iter().copied().filter(|id| weight_of(*id) == weight).collect();
        Finding { entries, weight, reason, usual: 0.0 }
    })
    .into()
}

/// A loop over a key-value table may alternate among a few values. Returns their hashes if nearly
/// all `entries` have one of them.
fn few_values(timeline: &Timeline, entries: &[EntryId]) -> Option<Vec<u32>> {
    let mut counts = HashMap::<u32, usize>::new();
    for id in entries {
        *counts.entry(timeline.entry(*id).assignment.values).or_default() += 1;
    }
    let few = entries.len().div_ceil(RARITY);
    counts.retain(|hash, count| *hash != Assignment::VARIOUS && *count > few);
    let others = entries.len() - counts.values().sum::<usize>();
    (counts.len() > 1 && others <= few).then(|| counts.into_keys().collect())
}

/// Whether these are a few edits of the same row, any one of which may be the mistake.
fn are_edits_of_one_row(timeline: &Timeline, entries: &[EntryId]) -> bool {
    let keys = |id: EntryId| {
        timeline.traces(id).iter().filter(|one| timeline.fields.all[one.field()].is_key)
    };
    entries.len() < MIN_ROWS as usize
        && keys(entries[0]).count() == 1
        && entries.iter().all(|id| keys(*id).eq(keys(entries[0])))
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
