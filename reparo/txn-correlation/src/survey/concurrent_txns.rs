//! Finds the few concurrent application transactions (*strangers*) among the many transactions of a
//! likely group. Each becomes a separate question. A *visitor* is an application client that is
//! unrelated to the mistake.

use std::collections::{BTreeMap, BTreeSet};

use binlog_anomaly::incidents::Verb;

use super::bystanders::{has, mark_of};
use super::causality::Habits;
use super::evidence::{Finding, Weight};
use super::outliers::{RARITY, prevailing};
use super::period::Period;
use super::ties::{Standing, Ties};
use crate::group::Reason;
use crate::timeline::fields::Trace;
use crate::timeline::{EntryId, Timeline};

/// If there are more strangers of one kind than this, they form a single group.
const MAX_SINGLE_GROUPS: usize = 5;
/// A causal pattern is strong evidence, so it may split off up to one in this many transactions.
const RARITY_OF_STEPS: usize = 2;
/// If more than one in this many updates repeat a row, the repetition is part of the mistake.
const RARITY_OF_REPETITIONS: usize = 3;

pub(super) struct Strangers<'a> {
    pub(super) timeline: &'a Timeline,
    pub(super) ties: &'a Ties<'a>,
    pub(super) period: Period,
    /// By shape, without the entries of the findings to check.
    pub(super) open: &'a [Vec<EntryId>],
    /// Sorted.
    pub(super) members: &'a [EntryId],
}

impl Strangers<'_> {
    /// Removes the transactions that differ from the rest of `finding`, and returns them.
    pub(super) fn split_off(&self, finding: &mut Finding) -> Vec<Finding> {
        let all = &finding.entries;
        let mut kinds = vec![(Reason::OtherValues, self.with_the_values_of_others(all))];
        if all.len() == 1 && finding.reason == Reason::Rare && self.overlaps(all[0], self.members) {
            kinds.push((Reason::OtherClient, [all[0]].into()));
        }
        if matches!(finding.reason, Reason::Rare | Reason::InStep) {
            kinds.push((Reason::OtherValues, self.without_the_mark(all)));
        }
        take_few(finding, kinds, RARITY)
    }

    /// Removes the steps of visitors' requests from the likely `findings`, and returns them. This
    /// runs last, because only then is it known which transactions are not members.
    pub(super) fn split_off_requests(&self, findings: &mut [Finding]) -> Vec<Finding> {
        let Strangers { timeline, ties, period, members, .. } = *self;
        let likely = findings
            .iter_mut()
            .filter(|one| one.weight < Weight::Doubtful && !one.entries.is_empty());
        let (counters, mut others): (Vec<_>, Vec<_>) = likely.partition(|one| self.is_shared(one));
        others.retain(|one| one.entries.len() >= RARITY);
        let is_large = |one: &&mut Finding| one.entries.len() >= RARITY;
        let steps = match others.iter().chain(&counters).any(is_large) {
            true => Habits { timeline, ties, period, members }.steps_of_visitors(),
            false => BTreeSet::new(),
        };
        let take_steps = |finding: &mut Finding| {
            let own = finding.entries.iter().copied().filter(|id| steps.contains(id)).collect();
            take_few(finding, vec![(Reason::OtherClient, own)], RARITY_OF_STEPS)
        };
        let mut strangers = Vec::new();
        for finding in others {
            strangers.extend(take_steps(finding));
            finding.usual = finding.usual.max(self.repetitions(&finding.entries, RARITY) as f64);
        }
        let (updates, mut rest): (Vec<_>, Vec<_>) =
            counters.into_iter().partition(|one| self.only_updates(one.entries[0]));
        strangers.extend(rest.iter_mut().flat_map(|one| take_steps(one)));
        for finding in rest.into_iter().chain(updates) {
            let all = &finding.entries;
            let is_counter = finding.weight == Weight::Likely(Standing::Mixed)
                && all.first().is_some_and(|id| self.only_updates(*id));
            let gone =
                BTreeSet::from_iter(strangers.iter().flat_map(|one| &one.entries).chain(all));
            let sure = Vec::from_iter(members.iter().copied().filter(|id| !gone.contains(id)));
            let overlapping = all.iter().copied().filter(|id| self.overlaps(*id, &sure)).collect();
            let other_steps = self.with_another_step(all);
            let following = self.following_other_work(all, &(&overlapping | &other_steps), &sure);
            let kinds = vec![
                (Reason::OtherClient, overlapping),
                (Reason::OtherValues, other_steps),
                (Reason::OtherClient, following),
            ];
            let expects_visitors = finding.usual.round() > 0.0;
            let found = take_few(finding, kinds, RARITY);
            // All updates of a counter look alike, so there may be more than were found.
            if is_counter && (expects_visitors || !found.is_empty()) {
                finding.usual = finding.usual.max(1.0);
            }
            strangers.extend(found);
        }
        strangers
    }

    fn others_like(&self, entries: &[EntryId]) -> &[EntryId] {
        &self.open[self.timeline.entry(entries[0]).shape as usize]
    }

    fn without_the_mark(&self, entries: &[EntryId]) -> BTreeSet<EntryId> {
        let others = self.others_like(entries);
        let can_tell = entries.len() >= RARITY && !others.is_empty();
        let mark = can_tell.then(|| mark_of(self.timeline, entries, others)).flatten();
        let lacks_it = |id: &EntryId| mark.is_some_and(|(mark, _)| !has(self.timeline, *id, mark));
        entries.iter().copied().filter(lacks_it).collect()
    }

    /// If a routine shape updates most rows once and a few twice, one of the two updates may be a
    /// visitor's. There is no way to tell which, so they are only counted. A shape is routine if it
    /// has at least `min_others` other transactions.
    pub(super) fn repetitions(&self, entries: &[EntryId], min_others: usize) -> usize {
        let timeline = self.timeline;
        if !self.only_updates(entries[0]) || self.others_like(entries).len() < min_others {
            return 0;
        }
        let is_key = |trace: &&Trace| timeline.fields.all[trace.field()].is_key;
        let mut seen = BTreeSet::new();
        let repeats = |id: &&EntryId| {
            let keys = Vec::from_iter(timeline.traces(**id).iter().filter(is_key));
            let known = keys.iter().filter(|key| !seen.insert(**key)).count();
            // Two updates count as a repetition even if their row sets only overlap.
            2 * known > keys.len()
        };
        let repetitions = entries.iter().filter(repeats).count();
        if RARITY_OF_REPETITIONS * repetitions <= entries.len() { repetitions } else { 0 }
    }

    /// Whether visitors may run identical transactions, as with a counter.
    fn is_shared(&self, finding: &Finding) -> bool {
        let has_tie = matches!(finding.reason, Reason::Reference { .. } | Reason::SameRows);
        finding.weight == Weight::Likely(Standing::Mixed)
            || has_tie && self.ties.of(finding.entries[0]).is_some_and(|tie| tie.is_shared_parent())
    }

    fn only_updates(&self, id: EntryId) -> bool {
        self.timeline.shape(id).iter().all(|effect| effect.verb == Verb::Update)
    }

    /// Whether `id` ran concurrently with a member. A connection runs one transaction at a time, so
    /// it then came from another client.
    fn overlaps(&self, id: EntryId, members: &[EntryId]) -> bool {
        let own = self.timeline.entry(id).record;
        let next = members.partition_point(|member| *member < id);
        let neighbours = members[next.saturating_sub(1)..].iter().take(2);
        neighbours.map(|member| self.timeline.entry(*member).record).any(|other| {
            other.start_ts.ts() < own.commit_ts.ts() && own.start_ts.ts() < other.commit_ts.ts()
        })
    }

    /// Finds the entries with a different delta: the mistake may decrement a counter that the
    /// application increments.
    fn with_another_step(&self, entries: &[EntryId]) -> BTreeSet<EntryId> {
        let step = prevailing(self.timeline, entries, |one| one.differences);
        let differs = |id: &EntryId| {
            step.is_some_and(|step| self.timeline.entry(*id).assignment.differences != step)
        };
        entries.iter().copied().filter(differs).collect()
    }

    /// Finds the entries whose value in a categorical column is more common at other times.
    fn with_the_values_of_others(&self, entries: &[EntryId]) -> BTreeSet<EntryId> {
        let timeline = self.timeline;
        let others = timeline.within(self.others_like(entries), &self.period.reach());
        if others.is_empty() || entries.len() < RARITY {
            return BTreeSet::new();
        }
        let [own, usual] = [entries, others].map(|some| {
            let traces = some.iter().flat_map(|id| timeline.traces(*id)).copied();
            let mut traces =
                Vec::from_iter(traces.filter(|trace| self.ties.is_plain(trace.field())));
            traces.sort_unstable();
            traces
        });
        let mut strange = BTreeSet::new();
        for field in own.chunk_by(|one, next| one.field() == next.field()) {
            let values = field.chunk_by(Trace::eq);
            let is_strange = |equal: &&[Trace]| {
                let first = usual.partition_point(|trace| *trace < equal[0]);
                2 * RARITY * equal.len() < field.len()
                    && usual.get(first + equal.len()) == Some(&equal[0])
            };
            if RARITY * values.clone().count() <= entries.len() {
                strange.extend(values.filter(is_strange).map(|equal| equal[0]));
            }
        }
        let is_strange =
            |id: &EntryId| timeline.traces(*id).iter().any(|trace| strange.contains(trace));
        entries.iter().copied().filter(is_strange).collect()
    }

    /// A visitor that adds a child row then updates the counter of its parent. That update is one
    /// of the `known` strangers, or otherwise the next update of that row.
    fn following_other_work(
        &self,
        entries: &[EntryId],
        known: &BTreeSet<EntryId>,
        members: &[EntryId],
    ) -> BTreeSet<EntryId> {
        let timeline = self.timeline;
        let mut by_key = BTreeMap::<_, Vec<EntryId>>::new();
        for &id in entries {
            for key in
                timeline.traces(id).iter().filter(|one| timeline.fields.all[one.field()].is_key)
            {
                by_key.entry((key.field(), key.value())).or_default().push(id);
            }
        }
        let mut following = BTreeSet::new();
        let is_other =
            |id: &EntryId| [members, entries].iter().all(|own| own.binary_search(id).is_err());
        for other in timeline.between(&self.period.core()).filter(is_other) {
            let parents = timeline.traces(other).iter().flat_map(|trace| {
                self.ties.parents_of(trace.field()).iter().map(|key| (*key, trace.value()))
            });
            for updates in parents.filter_map(|key| by_key.get(&key)) {
                let later = &updates[updates.partition_point(|id| *id < other)..];
                let soon = timeline.within(later, &(0..=timeline.time(other) + self.period.slack));
                following
                    .extend(soon.first().filter(|_| !soon.iter().any(|id| known.contains(id))));
            }
        }
        following
    }
}

/// Removes each kind of stranger from `finding`, unless more than one in `rarity` are of that kind.
fn take_few(
    finding: &mut Finding,
    kinds: Vec<(Reason, BTreeSet<EntryId>)>,
    rarity: usize,
) -> Vec<Finding> {
    let few = finding.entries.len().div_ceil(rarity);
    let mut strangers = Vec::new();
    for (reason, some) in kinds.into_iter().filter(|(_, some)| some.len() <= few) {
        let entries = Vec::from_iter(finding.entries.extract_if(.., |id| some.contains(id)));
        finding.usual = (finding.usual - entries.len() as f64).max(0.0);
        let size = if entries.len() <= MAX_SINGLE_GROUPS { 1 } else { entries.len() };
        strangers.extend(entries.chunks(size).map(|entries| Finding {
            entries: entries.to_vec(),
            weight: Weight::Doubtful,
            reason: reason.clone(),
            usual: 0.0,
        }));
    }
    strangers
}
