//! Answers the questions of a survey, each for a whole group, and judges the result.

use std::collections::{BTreeMap, BTreeSet};

use binlog_anomaly::incidents::Incident;
use binlog_types::RecordId;

use super::world::range;
use crate::{Group, Label, Named, Reason, Survey, Timeline, survey};

pub(super) struct Ending {
    /// As the first plan shows them, and after all answers.
    pub(super) first: Vec<Group>,
    pub(super) last: Vec<Group>,
    pub(super) plans: usize,
    /// The last plan warns that steps may be missing.
    pub(super) is_slow: bool,
}

pub(super) fn records_of(
    groups: &[Group],
    is_wanted: impl Fn(&Group) -> bool,
) -> BTreeSet<RecordId> {
    groups
        .iter()
        .filter(|group| is_wanted(group))
        .flat_map(|group| group.run.records.clone())
        .collect()
}

/// A group is a mistake if most of its transactions belong to the `accident`.
pub(super) fn answer_all(
    timeline: &Timeline,
    incident: &Incident,
    accident: &BTreeSet<RecordId>,
) -> Ending {
    let named = Named { may_grow: true, may_have_bystanders: true, ..Named::only(incident) };
    let mut answers = BTreeMap::new();
    let mut plans = Vec::new();
    loop {
        let Survey { groups, is_slow, .. } =
            survey(timeline, range(), named, |group| answers.get(&group.id).copied());
        assert!(
            answers.keys().all(|id| groups.iter().any(|group| group.id == *id)),
            "an answer has changed a group"
        );
        let transactions: usize = groups.iter().map(|group| group.run.records.len()).sum();
        assert_eq!(
            transactions,
            records_of(&groups, |_| true).len(),
            "a transaction is in two groups"
        );
        if groups.iter().all(|group| group.label != Label::Question) {
            let first = plans.first().unwrap_or(&groups).clone();
            return Ending { first, last: groups, plans: plans.len().max(1), is_slow };
        }
        for Group { id, run, .. } in groups.iter().filter(|group| group.label == Label::Question) {
            let guilty = run.records.iter().filter(|record| accident.contains(record)).count();
            answers.insert(id.clone(), 2 * guilty >= run.records.len());
        }
        plans.push(groups);
    }
}

impl Ending {
    pub(super) fn taken_back(&self) -> BTreeSet<RecordId> {
        records_of(&self.last, |group| group.label == Label::Mistake)
    }

    pub(super) fn taken_without_a_question(&self) -> BTreeSet<RecordId> {
        records_of(&self.first, |group| group.label == Label::Mistake)
    }

    /// What the survey counts as the mistake, with or without enough evidence for a proposal.
    pub(super) fn likely(&self) -> BTreeSet<RecordId> {
        records_of(&self.first, |group| group.is_likely)
    }

    /// What the printed command reverts.
    pub(super) fn proposed(&self) -> BTreeSet<RecordId> {
        records_of(&self.first, |group| group.proposal == Some(true))
    }

    pub(super) fn undecided(&self) -> BTreeSet<RecordId> {
        records_of(&self.first, Group::is_undecided)
    }

    pub(super) fn pointed_out(&self) -> BTreeSet<RecordId> {
        records_of(&self.last, |group| group.reason != Reason::Usual)
    }

    pub(super) fn text(&self, accident: &BTreeSet<RecordId>) -> String {
        let line =
            |Group { run, label, is_likely, reason, .. }: &Group| {
                let guilty = run.records.iter().filter(|record| accident.contains(record)).count();
                let effect = run.rows.keys().next()?;
                (guilty > 0 || *is_likely).then(|| format!(
                "  {guilty} of {}: {:?} {} {:?}, {label:?}, likely: {is_likely}, {reason}\n",
                run.records.len(), effect.verb, effect.table.table, effect.columns
            ))
            };
        self.last.iter().filter_map(line).collect()
    }
}
