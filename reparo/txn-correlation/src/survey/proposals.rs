//! Decides which groups get a proposed answer.
//!
//! Most users accept whatever is proposed, so either answer needs its own evidence. The weight of a
//! finding is not enough, because it is relative to the application's normal workload, and on a new
//! pump or in a quiet database every transaction looks unusual. A group without evidence is
//! *undecided*.
//!
//! This step runs last and moves no transaction between groups, so the group IDs in commands
//! printed by earlier releases remain valid.

use std::collections::BTreeSet;

use binlog_anomaly::incidents::{Incident, Verb};
use binlog_catalog::names::QualifiedName;

use super::classes::Shapes;
use super::period::{MIN_MARGIN_MILLIS, Period, REACH_MILLIS};
use super::rates::Times;
use super::ties::{Standing, Tie, Ties};
use crate::group::{Basis, Group, Label, Reason, ReferenceSource};
use crate::timeline::{EntryId, Timeline, millis};

/// A baseline has at least this many transactions, and begins [`REACH_MILLIS`] before the incident.
const MIN_BASELINE_TRANSACTIONS: usize = 10;
/// A shape is normal workload if it has occurred on this many other occasions.
const MIN_OTHER_OCCASIONS: usize = 2;
/// Unrelated transactions are unlikely to touch a set of at most this many rows.
const FEW_ROWS: usize = 3;

pub(super) struct Proposer<'a> {
    timeline: &'a Timeline,
    incident: &'a Incident,
    shapes: &'a Shapes<'a>,
    ties: &'a Ties<'a>,
    period: Period,
    by_shape: Vec<Vec<EntryId>>,
}

impl<'a> Proposer<'a> {
    pub(super) fn new(
        timeline: &'a Timeline,
        incident: &'a Incident,
        shapes: &'a Shapes<'a>,
        ties: &'a Ties<'a>,
        period: Period,
    ) -> Self {
        Proposer { timeline, incident, shapes, ties, period, by_shape: timeline.by_shape() }
    }

    pub(super) fn propose(&self, groups: &mut [Group]) {
        groups.iter_mut().for_each(|group| self.judge_alone(group));
        // A reference is evidence only if the rows at its other end are to be reverted.
        let mut reverted = self.incident.tables();
        loop {
            for group in groups.iter() {
                let is_proposed = group.label == Label::Question && group.proposal == Some(true);
                if group.label == Label::Mistake || is_proposed {
                    reverted.extend(group.run.rows.keys().map(|effect| effect.table.clone()));
                }
            }
            let mut has_grown = false;
            for group in groups.iter_mut().filter(|one| one.is_likely && one.proposal.is_none()) {
                if self.has_telling_tie(group, &reverted) {
                    group.proposal = Some(true);
                    has_grown = true;
                }
            }
            if !has_grown {
                return;
            }
        }
    }

    fn judge_alone(&self, group: &mut Group) {
        if let Some(tie) = self.tie_of(group) {
            group.reference = self.ties.source_of(tie);
            let is_implied = tie.removes_children() && tie.standing == Standing::Certain;
            if is_implied && group.is_likely && group.reference == Some(ReferenceSource::ForeignKey)
            {
                group.basis = Basis::Declared;
            }
        }
        if self.is_loop_batch(group) {
            group.reason = Reason::LoopBatch;
        }
        group.proposal = match group.reason {
            Reason::LoopBatch => Some(true),
            Reason::Named
            | Reason::OtherValues
            | Reason::OtherClient
            | Reason::UsesInserts
            | Reason::Excepted
            | Reason::Usual => Some(group.is_likely),
            Reason::PossibleEnd | Reason::Unchecked => None,
            // A reloaded dump is indistinguishable from rows that the application has inserted
            // since.
            Reason::Refill if group.is_likely => None,
            _ if group.is_likely => self.has_baseline(group).then_some(true),
            _ => self.occurs_at_other_times(group).then_some(false),
        };
    }

    fn first_entry(&self, group: &Group) -> EntryId {
        self.timeline.find(group.run.records[0]).expect("groups are made of the timeline's entries")
    }

    fn shape_of(&self, group: &Group) -> u32 {
        self.timeline.entry(self.first_entry(group)).shape
    }

    fn tie_of(&self, group: &Group) -> Option<Tie> {
        let is_tied = matches!(group.reason, Reason::Reference { .. } | Reason::SameRows);
        self.ties.of(self.first_entry(group)).filter(|_| is_tied)
    }

    /// Whether enough of the normal workload is known to call the group's timing unusual.
    fn has_baseline(&self, group: &Group) -> bool {
        let since = millis(self.shapes.observed_since(self.shape_of(group)));
        let earlier = self.timeline.between(&(since..=*self.period.margin().start()));
        earlier.len() >= MIN_BASELINE_TRANSACTIONS
            && self.period.first - self.timeline.time(earlier.start) >= REACH_MILLIS
    }

    fn occurs_at_other_times(&self, group: &Group) -> bool {
        let margin = self.period.margin();
        let is_elsewhere = |id: &&EntryId| {
            !margin.contains(&self.timeline.time(**id))
                && group.run.records.binary_search(&self.timeline.entry(**id).record).is_err()
        };
        let others = self.by_shape[self.shape_of(group) as usize].iter().filter(is_elsewhere);
        let times = Times {
            all: others.map(|id| self.timeline.time(*id)).collect(),
            known: margin.clone(),
        };
        // Steady workload forms one long episode, which may be all that a short history contains.
        times.episodes(MIN_MARGIN_MILLIS).nth(MIN_OTHER_OCCASIONS - 1).is_some()
            || times.all.len() >= MIN_BASELINE_TRANSACTIONS
    }

    /// A batch of a selected loop may have any size, but its shape occurs only during that loop.
    fn is_loop_batch(&self, group: &Group) -> bool {
        let run = &self.incident.run;
        let alike = &self.by_shape[self.shape_of(group) as usize];
        let is_selected =
            |id: &&EntryId| run.records.binary_search(&self.timeline.entry(**id).record).is_ok();
        let follows_the_loop = match group.reason {
            Reason::PossibleEnd => run.possible_ends.contains(&group.run.records[0]),
            Reason::Rare | Reason::GoesOn | Reason::InStep => {
                group.is_likely && alike.iter().filter(is_selected).nth(1).is_some()
            }
            _ => false,
        };
        follows_the_loop
            && self.timeline.entry(alike[0]).record >= run.records[0]
            && self.period.margin().contains(&self.timeline.time(alike[alike.len() - 1]))
    }

    /// Whether the group's rows link it to the incident, whatever the application usually does.
    fn has_telling_tie(&self, group: &Group, reverted: &BTreeSet<QualifiedName>) -> bool {
        self.tie_of(group).is_some_and(|tie| {
            // Any client may use a row that the incident only updated, or one of very many rows.
            let is_specific = tie.other_verb != Verb::Update
                && (tie.verb == tie.other_verb || self.ties.breadth(tie) <= FEW_ROWS);
            is_specific
                && !tie.is_shared_parent()
                && group.reference != Some(ReferenceSource::ChanceValues)
                && reverted.contains(&self.timeline.fields.all[tie.other_field].table)
        })
    }
}
