//! Finds the few transactions of visitors among the many of a likely group. Each becomes a question
//! of its own.

use std::collections::{BTreeMap, BTreeSet};

use super::evidence::{Finding, Weight};
use super::odd_ones::{RARITY, prevailing};
use super::period::Period;
use super::ties::{Standing, Ties};
use crate::group::Reason;
use crate::timeline::fields::Trace;
use crate::timeline::{EntryId, Timeline};

/// More strangers of one kind form a single group.
const MAX_SINGLE_GROUPS: usize = 5;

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
    /// Takes the strangers out of `finding`, and returns them.
    pub(super) fn split_off(&self, finding: &mut Finding) -> Vec<Finding> {
        let all = finding.entries.clone();
        let has_no_tie = !matches!(finding.reason, Reason::Reference { .. } | Reason::SameRows);
        let is_shared = finding.weight == Weight::Likely(Standing::Mixed)
            || !has_no_tie && self.ties.of(all[0]).is_some_and(|tie| tie.is_shared_parent());
        let mut kinds = vec![(Reason::OtherValues, self.with_the_values_of_others(&all))];
        if is_shared || has_no_tie && all.len() == 1 && finding.reason == Reason::Rare {
            kinds.push((
                Reason::OtherClient,
                all.iter().copied().filter(|id| self.overlaps_a_member(*id)).collect(),
            ));
        }
        if is_shared {
            kinds.push((Reason::OtherValues, self.with_another_step(&all)));
            let known = kinds.iter().flat_map(|(_, some)| some.clone()).collect();
            kinds.push((Reason::OtherClient, self.following_other_work(&all, &known)));
        }
        let mut strangers = Vec::new();
        for (reason, some) in
            kinds.into_iter().filter(|(_, some)| some.len() <= all.len().div_ceil(RARITY))
        {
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

    /// One connection runs one transaction at a time.
    fn overlaps_a_member(&self, id: EntryId) -> bool {
        let own = self.timeline.entry(id).record;
        let next = self.members.partition_point(|member| *member < id);
        let neighbours = self.members[next.saturating_sub(1)..].iter().take(2);
        neighbours.map(|member| self.timeline.entry(*member).record).any(|other| {
            other.start_ts.ts() < own.commit_ts.ts() && own.start_ts.ts() < other.commit_ts.ts()
        })
    }

    /// The mistake may count down where the application counts up.
    fn with_another_step(&self, entries: &[EntryId]) -> BTreeSet<EntryId> {
        let step = prevailing(self.timeline, entries, |one| one.differences);
        let differs = |id: &EntryId| {
            step.is_some_and(|step| self.timeline.entry(*id).assignment.differences != step)
        };
        entries.iter().copied().filter(differs).collect()
    }

    /// In a column with few values, such as a kind, they have one that is commoner at other times.
    fn with_the_values_of_others(&self, entries: &[EntryId]) -> BTreeSet<EntryId> {
        let timeline = self.timeline;
        let others = &self.open[timeline.entry(entries[0]).shape as usize];
        let others = timeline.within(others, &self.period.reach());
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

    /// A visitor who adds a child then updates the counter of its parent. That update is one of the
    /// `known` strangers, or else the next one of that row.
    fn following_other_work(
        &self,
        entries: &[EntryId],
        known: &BTreeSet<EntryId>,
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
        for &other in self.open.iter().flat_map(|all| timeline.within(all, &self.period.core())) {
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
