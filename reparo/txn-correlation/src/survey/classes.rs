//! Partitions the open (not yet grouped) transactions into classes, and evaluates each class.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use binlog_anomaly::incidents::{Incident, Verb};
use binlog_catalog::names::QualifiedName;
use binlog_types::{CommitTs, Range};

use super::evidence::{Circumstances, Class, Finding};
use super::new_tables::starts_of_shapes;
use super::period::{MIN_SLACK_MILLIS, Period};
use super::rates::Times;
use super::ties::{Tie, Ties};
use crate::group::Reason;
use crate::timeline::fields::{FieldId, Trace};
use crate::timeline::{EntryId, Timeline, millis};

/// Information about the shapes that all rounds share.
pub(super) struct Shapes<'a> {
    pub(super) timeline: &'a Timeline,
    known: Range,
    /// For each shape, the earliest time at which it can have been normal workload, and the maximum
    /// number of rows in a small transaction.
    starts: Vec<CommitTs>,
    small_rows: Vec<u64>,
    /// The selected shapes, each with the values that all of its selected transactions share.
    pub(super) named: BTreeMap<u32, Vec<Trace>>,
    /// When the incident first emptied each table.
    emptied: BTreeMap<QualifiedName, CommitTs>,
}

impl<'a> Shapes<'a> {
    pub(super) fn new(
        timeline: &'a Timeline,
        known: Range,
        incident: &Incident,
        by_shape: &[Vec<EntryId>],
    ) -> Self {
        let small_rows =
            |all: &Vec<EntryId>| if all.is_empty() { 0 } else { 2 * timeline.median_rows(all) };
        let emptied = incident.ddls.iter().rev().flat_map(|harmful| {
            harmful.emptied_tables().into_iter().map(|table| (table, harmful.ddl.commit_ts))
        });
        Shapes {
            timeline,
            known,
            starts: starts_of_shapes(timeline, incident.first()),
            small_rows: by_shape.iter().map(small_rows).collect(),
            named: BTreeMap::new(),
            emptied: emptied.collect(),
        }
    }

    /// `open` has the entries of each shape.
    pub(super) fn weigh(
        &self,
        open: &[Vec<EntryId>],
        ties: &Ties<'_>,
        period: Period,
    ) -> Vec<Finding> {
        let timeline = self.timeline;
        let open = Vec::from_iter(open.iter().zip(&self.starts).map(|(all, start)| {
            &all[all.partition_point(|id| timeline.entry(*id).record.commit_ts <= *start)..]
        }));
        let round = Round { shapes: self, ties, busy: self.busy_keys(&open, ties, period) };
        let rare_by_chance = self.rare_by_chance(&open, period);
        let mut findings = Vec::new();
        for (shape, open) in open.iter().enumerate() {
            let circumstances = Circumstances {
                is_named_shape: self.named.contains_key(&(shape as u32)),
                is_refill: timeline.shapes[shape]
                    .iter()
                    .all(|one| one.verb == Verb::Insert && self.emptied.contains_key(&one.table)),
                rare_by_chance,
            };
            let by_size: (Vec<EntryId>, _) =
                open.iter().partition(|id| timeline.rows(**id) <= self.small_rows[shape]);
            for entries in <[_; 2]>::from(by_size).iter().filter(|some| !some.is_empty()) {
                let times = &self.times_of(entries);
                round.weigh(
                    Class {
                        timeline,
                        period,
                        entries,
                        times,
                        times_of_shape: times,
                        circumstances,
                    },
                    &mut findings,
                );
            }
        }
        // An insert before the DDL cannot have refilled the emptied table.
        for finding in findings.iter_mut().filter(|one| one.reason == Reason::Refill) {
            finding.entries.retain(|id| {
                let commit_ts = timeline.entry(*id).record.commit_ts;
                timeline.shape(*id).iter().all(|effect| self.emptied[&effect.table] < commit_ts)
            });
        }
        findings.retain(|finding| !finding.entries.is_empty());
        findings
    }

    /// The time since which transactions of this shape would have been seen.
    pub(super) fn observed_since(&self, shape: u32) -> CommitTs {
        self.starts[shape as usize].max(self.known.after)
    }

    /// `entries` are sorted, and not empty.
    pub(super) fn times_of(&self, entries: &[EntryId]) -> Times {
        let start = self.observed_since(self.timeline.entry(entries[0]).shape);
        Times {
            all: entries.iter().map(|id| self.timeline.time(*id)).collect(),
            known: millis(start)..=millis(self.known.through),
        }
    }

    /// The keys of updated rows to which the normal workload is constantly linked, such as the keys
    /// of a project with counters. That workload may consist of many shapes, each of them rare.
    fn busy_keys(&self, open: &[&[EntryId]], ties: &Ties<'_>, period: Period) -> BTreeSet<FieldId> {
        let mut tied = BTreeMap::<FieldId, Vec<EntryId>>::new();
        for id in open.iter().flat_map(|all| self.timeline.within(all, &period.reach())) {
            if let Some(tie) =
                ties.of(*id).filter(|tie| tie.other_verb == Verb::Update && !tie.is_weak())
            {
                tied.entry(tie.other_field).or_default().push(*id);
            }
        }
        tied.retain(|_, entries| {
            entries.sort_unstable();
            self.times_of(entries).steady_rate(&period.core()).is_some()
        });
        tied.into_keys().collect()
    }

    /// The number of rare shapes expected in the core by chance. In an application with many rare
    /// shapes, some are always active.
    fn rare_by_chance(&self, open: &[&[EntryId]], period: Period) -> f64 {
        let near = open.iter().map(|all| self.timeline.within(all, &period.reach()));
        let mut rare = Vec::from_iter(near.filter(|near| near.len() <= 2).flatten().copied());
        rare.sort_unstable();
        // One request may have several of them.
        rare.dedup_by_key(|id| self.timeline.time(*id) / MIN_SLACK_MILLIS);
        let core = period.core();
        if rare.is_empty() { 0.0 } else { self.times_of(&rare).calm_rate(&core).expected_in(&core) }
    }
}

struct Round<'a> {
    shapes: &'a Shapes<'a>,
    ties: &'a Ties<'a>,
    busy: BTreeSet<FieldId>,
}

impl Round<'_> {
    /// Splits a class of one shape and size by link. Where a link is inconclusive, timing decides.
    fn weigh(&self, all: Class<'_>, findings: &mut Vec<Finding>) {
        let mut untied = Vec::new();
        let mut tied = BTreeMap::<Tie, Vec<EntryId>>::new();
        for &id in all.entries {
            self.ties.of(id).map_or(&mut untied, |tie| tied.entry(tie).or_default()).push(id);
        }
        for (&tie, entries) in &tied {
            let class = Class { entries, times: &self.shapes.times_of(entries), ..all };
            let is_confirmed = self.ties.is_confirmed(entries[0], tie);
            let is_busy = tie.other_verb == Verb::Update && self.busy.contains(&tie.other_field);
            let finding = class.weigh_burst_of_ties(tie, self.ties.breadth(tie)).or_else(|| {
                match tie.is_weak() || is_busy {
                    _ if is_confirmed && let Some(rest) = class.weigh_confirmed_tie(tie) => {
                        Some(rest)
                    }
                    true => class.weigh_weak_tie(tie, self.ties.breadth(tie)),
                    false => class.weigh_strong_tie(tie, self.ties.breadth(tie)),
                }
            });
            match finding {
                Some(finding) if tie.other_verb == Verb::Update => {
                    findings.push(class.doubt_without_a_past(finding));
                }
                Some(finding) => findings.push(finding),
                None => untied.extend(entries),
            }
        }
        if !untied.is_empty() {
            untied.sort_unstable();
            let class = Class { entries: &untied, times: &self.shapes.times_of(&untied), ..all };
            findings.extend(self.weigh_untied(class).map(|one| class.doubt_without_a_past(one)));
        }
    }

    /// A value shared by the selected transactions, such as their author, may distinguish the rest
    /// of their loop from normal workload of the same shape.
    fn weigh_untied(&self, class: Class<'_>) -> Option<Finding> {
        let timeline = class.timeline;
        let all = class.weigh_timing();
        let values = self.shapes.named.get(&timeline.entry(class.entries[0]).shape);
        let alike = values.into_iter().flatten().filter_map(|value| {
            let has_value = |id: &EntryId| timeline.traces(*id).binary_search(value).is_ok();
            let entries = &Vec::from_iter(class.entries.iter().copied().filter(has_value));
            let times = &(!entries.is_empty()).then(|| self.shapes.times_of(entries))?;
            Class { entries, times, ..class }.weigh_timing()
        });
        let is_better = |one: &Finding, all: &Finding| {
            one.weight < all.weight
                || one.weight == all.weight && 2 * one.entries.len() > all.entries.len()
        };
        let pure = alike
            .filter(|one| one.usual == 0.0 && all.as_ref().is_none_or(|all| is_better(one, all)));
        pure.min_by_key(|one| (one.weight, Reverse(one.entries.len()))).or(all)
    }
}
