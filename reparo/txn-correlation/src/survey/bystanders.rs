//! Finds concurrent application transactions (*bystanders*) in a selected group. A list splits its
//! groups by time, so the group of a loop also contains all normal workload of the same shape that
//! ran during the loop.

use std::collections::BTreeSet;

use binlog_types::RecordId;

use super::classes::Shapes;
use super::evidence::{FEW, Finding, Weight};
use super::period::{REACH_MILLIS, length};
use crate::group::Reason;
use crate::timeline::fields::Trace;
use crate::timeline::{EntryId, Timeline};

/// The number of transactions whose values are tried as the loop's signature.
const TRIED_ENTRIES: usize = 3;
const TRIED_VALUES: usize = 32;

/// Removes from `named` the transactions without the loop's signature (its *mark*): a value, such
/// as an author, that most of the loop has and most other transactions do not. Also estimates how
/// many bystanders remain. After a text search, only the `found` transactions can be in the group.
pub(super) fn split_off(
    shapes: &Shapes<'_>,
    open: &[Vec<EntryId>],
    found: Option<&BTreeSet<RecordId>>,
    named: &mut Finding,
) -> Option<Finding> {
    let timeline = shapes.timeline;
    let [first, .., last] = named.entries[..] else { return None };
    let sizes = || named.entries.iter().map(|id| timeline.rows(*id));
    let sizes = sizes().min()?..=sizes().max()?;
    let mut others = open[timeline.entry(first).shape as usize].clone();
    others.retain(|id| sizes.contains(&timeline.rows(*id)));
    others.retain(|id| found.is_none_or(|found| found.contains(&timeline.entry(*id).record)));
    others.first()?;
    let span = timeline.time(first)..=timeline.time(last);
    let mut expected = match shapes.times_of(&others).steady_rate(&span) {
        Some(rate) => rate.expected_in(&span),
        None => {
            let near = timeline
                .within(&others, &(span.start() - REACH_MILLIS..=span.end() + REACH_MILLIS));
            near.len() as f64 * length(&span) as f64 / (2 * REACH_MILLIS) as f64
        }
    };
    if expected < FEW {
        return None;
    }
    let mark = mark_of(timeline, &named.entries, &others);
    expected *= mark.map_or(1.0, |(_, of_others)| of_others);
    if expected >= FEW {
        named.usual = named.usual.max(expected).max(1.0);
    }
    let (mark, _) = mark?;
    let entries = named.entries.extract_if(.., |id| !has(timeline, *id, mark)).collect();
    Some(Finding { entries, weight: Weight::Doubtful, reason: Reason::OtherValues, usual: 0.0 })
}

/// Returns the signature of `entries`, and the fraction of `others` that also have it.
pub(super) fn mark_of(
    timeline: &Timeline,
    entries: &[EntryId],
    others: &[EntryId],
) -> Option<(Trace, f64)> {
    let tried = entries.iter().step_by(entries.len().div_ceil(TRIED_ENTRIES));
    let values = tried.flat_map(|id| {
        timeline.traces(*id).chunk_by(|one, next| one.field() == next.field()).take(TRIED_VALUES)
    });
    let common =
        values.map(|field| field[0]).filter(|value| share(timeline, entries, *value) >= 0.75);
    let shares = common.map(|value| (value, share(timeline, others, value)));
    shares.min_by(|one, other| one.1.total_cmp(&other.1)).filter(|best| best.1 <= 0.5)
}

pub(super) fn has(timeline: &Timeline, entry: EntryId, value: Trace) -> bool {
    timeline.traces(entry).binary_search(&value).is_ok()
}

fn share(timeline: &Timeline, entries: &[EntryId], value: Trace) -> f64 {
    entries.iter().filter(|id| has(timeline, **id, value)).count() as f64 / entries.len() as f64
}
