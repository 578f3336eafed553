//! Determines which groups belong to the selected incidents, from the evidence and the user's
//! answers.
//!
//! `window` reads the binlogs for `binlog_txn_correlation`, and `members` applies the resulting labels.

mod members;
mod window;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, bail, ensure};
use binlog_anomaly::MIN_ROWS;
use binlog_anomaly::incidents::{Incident, Verb};
use binlog_inspect::incidents::summary_of;
use binlog_range::CheckedRange;
use binlog_runner::Context;
use binlog_txn_correlation::{Group, GroupId, Label, Named, REACH_MILLIS, Reason, Survey, Topic};
use binlog_types::{CommitTs, Range, RecordId, local_time};

use self::members::{joined_incident, with_mistakes};
use self::window::{Window, survey_around, widened};
use crate::cluster::Cluster;
use crate::plans::Plans;
use crate::reading::end_of_source;
use crate::samples::Samples;
use crate::settings::{GroupAnswers, OTHER_GROUPS, excepted_transaction};

/// The groups around the incidents of one command.
#[derive(Debug, Default)]
pub struct Proposal {
    surveys: Vec<Surveyed>,
    /// The end of the range that was read, if a later command could read further.
    pub(crate) as_of: Option<CommitTs>,
    /// Reasons why part of the mistake may not be in any group.
    pub(crate) limits: Vec<String>,
    pub(crate) notes: Vec<String>,
    /// The user keeps a transaction that an earlier plan reverted, so the new plans supersede the
    /// earlier plans of their incidents.
    pub(crate) supersedes: bool,
    /// The transactions of the listed incidents that the user has not selected.
    other_incidents: BTreeSet<RecordId>,
}

#[derive(Debug)]
struct Surveyed {
    /// The incidents of `near`, merged into one.
    incident: Incident,
    near: Vec<Incident>,
    survey: Survey,
    source: CheckedRange,
    samples: Samples,
}

/// The open groups with one kind of evidence.
#[derive(Debug)]
pub struct Question<'a> {
    /// The evidence.
    pub topic: Topic,
    /// Not empty.
    pub groups: Vec<&'a Group>,
}

impl Question<'_> {
    /// Whether any of its groups probably belongs to the incident.
    pub fn is_likely(&self) -> bool {
        self.groups.iter().any(|group| group.is_likely)
    }
}

/// The user's answers about the groups of one incident, from this command and earlier ones.
struct Answers {
    given: GroupAnswers,
    members: BTreeSet<RecordId>,
    kept_before: BTreeSet<String>,
    /// An earlier rescue left no question open. Later use of its restored rows must not raise a new
    /// one.
    was_complete: bool,
    /// The user confirmed the members with release 0.3.0, whose commands must still run to
    /// completion. Only the other likely groups are questions.
    is_of_a_release: bool,
    /// The transactions of the active plans, for this incident (`own`) and for all (`rescued`).
    own: BTreeSet<RecordId>,
    rescued: BTreeSet<RecordId>,
}

fn has_all(records: &BTreeSet<RecordId>, group: &Group) -> bool {
    group.run.records.iter().all(|record| records.contains(record))
}

impl Answers {
    async fn read(cluster: &mut Cluster, incidents: &[Incident]) -> Result<Self> {
        let ids = Vec::from_iter(incidents.iter().map(Incident::id));
        let incident = &incidents[0];
        let session = &mut cluster.session;
        // The account may not yet have the privilege to read the plans.
        let mut plans = Plans::read(session).await.unwrap_or_default();
        let own_plans =
            plans.all.iter().filter(|plan| ids.contains(&plan.incident) && !plan.is_reverted);
        Ok(Answers {
            given: cluster.settings.answers.clone(),
            members: incidents.iter().flat_map(Incident::members).collect(),
            is_of_a_release: ids.iter().all(|id| plans.was_begun_by_release(id)),
            was_complete: own_plans
                .clone()
                .filter(|plan| plan.is_complete && plan.part.is_none())
                .map(|plan| &plan.incident)
                .collect::<BTreeSet<_>>()
                .len()
                == ids.len(),
            kept_before: own_plans.flat_map(|plan| plan.kept_groups.clone()).collect(),
            own: plans
                .mistakes_since(session, incident.first(), |plan| ids.contains(&plan.incident))
                .await?,
            rescued: plans.mistakes_since(session, incident.first(), |_| true).await?,
        })
    }

    fn is_mistake(&self, group: &Group) -> Option<bool> {
        if self.given.also.contains(&group.id) || has_all(&self.own, group) {
            return Some(true);
        }
        if self.given.except.contains(&group.id) || self.kept_before.contains(&group.id) {
            return Some(false);
        }
        let keeps_others = self.given.keeps_others()
            || self.kept_before.contains(OTHER_GROUPS)
            || self.is_of_a_release && (!group.is_likely || has_all(&self.members, group))
            || self.was_complete && !group.is_likely;
        let is_settled = keeps_others && group.label == Label::Question
            || group.label != Label::Kept && has_all(&self.rescued, group);
        is_settled.then(|| has_all(&self.members, group))
    }
}

impl Proposal {
    /// `others` are the entries of the list that the user has not selected.
    pub(crate) fn beside<'a>(others: impl Iterator<Item = &'a Incident>) -> Self {
        let large = others.filter(|one| one.run.rows.values().sum::<u64>() >= MIN_ROWS);
        Proposal {
            other_incidents: large.flat_map(Incident::transactions).collect(),
            ..Proposal::default()
        }
    }

    /// Whether the group has its own command, and there is little evidence of a common cause.
    fn is_other_incident(&self, group: &Group) -> bool {
        !group.is_likely
            && matches!(group.reason, Reason::Rare | Reason::GoesOn)
            && has_all(&self.other_incidents, group)
    }

    /// Surveys the time around `incidents`, which are a subset of `listed`. Returns them by ID,
    /// each with the transactions that are now labeled as mistakes.
    pub(crate) async fn add(
        &mut self,
        cluster: &mut Cluster,
        mut incidents: Vec<Incident>,
        listed: &[Incident],
        context: &Context,
    ) -> Result<BTreeMap<String, Incident>> {
        incidents.sort_by_key(Incident::first);
        // Surveyed separately, each would attribute the other's linked transactions to chance.
        let are_near = |one: &Incident, next: &Incident| {
            next.first() <= widened(one.range(), REACH_MILLIS.cast_unsigned()).through
        };
        let mut decided = BTreeMap::new();
        for near in incidents.chunk_by(are_near) {
            decided.extend(
                near.iter()
                    .map(Incident::id)
                    .zip(self.add_near(cluster, near, listed, context).await?),
            );
        }
        Ok(decided)
    }

    async fn add_near(
        &mut self,
        cluster: &mut Cluster,
        near: &[Incident],
        listed: &[Incident],
        context: &Context,
    ) -> Result<Vec<Incident>> {
        // An ID printed by 0.3.0 must revert no more than it did in that release.
        let may_grow = near.iter().all(|incident| GroupId::parse(&incident.id()).is_some());
        let given = &cluster.settings.answers;
        if !may_grow && given.keeps_others() && given.also.len() + given.except.len() == 1 {
            return Ok(near.to_vec());
        }
        let incident = &joined_incident(near);
        let now = cluster.now().await?;
        let mut end = given.as_of.or(self.as_of).unwrap_or(now).min(now);
        ensure!(
            end >= incident.range().through,
            "-as-of lies before the end of the incident: leave it out"
        );
        let answers = Answers::read(cluster, near).await?;
        let earlier = self.groups().filter(|group| group.reason != Reason::Usual);
        let others = listed
            .iter()
            .flat_map(Incident::members)
            .chain(earlier.flat_map(|group| group.run.records.clone()));
        let taken = &others.filter(|record| !answers.members.contains(record)).collect();
        // The condition of -where is the user's own description of the mistake.
        let is_described = !may_grow && near.iter().any(|one| one.run.choice.is_some());
        let may_have_bystanders =
            !(is_described || answers.given.keeps_others() || answers.is_of_a_release);
        let kept = answers.given.except.union(&answers.kept_before);
        let excepted = &kept.filter_map(|word| excepted_transaction(word)).collect();
        let named = Named {
            entries: near,
            may_grow,
            may_have_bystanders,
            taken,
            excepted,
            ..Named::only(incident)
        };
        self.supersedes |= answers.own.iter().any(|one| excepted.contains(&one.commit_ts));
        let found = loop {
            match survey_around(
                cluster,
                named,
                end,
                |one| {
                    answers.is_mistake(one).or_else(|| self.is_other_incident(one).then_some(false))
                },
                context,
            )
            .await
            {
                Err(error) if let Some(last) = end_of_source(&error).filter(|last| *last < end) => {
                    end = last
                }
                result => break result?,
            }
        };
        let Some((mut survey, window)) = found else {
            self.limits
                .push("its time has too many transactions to look for its other parts".to_owned());
            return Ok(near.to_vec());
        };
        for group in &mut survey.groups {
            let is_rescued = has_all(&answers.rescued, group);
            ensure!(
                !has_all(&answers.own, group) || !answers.given.except.contains(&group.id),
                "-except {}: an earlier rescue has undone this group. Run its -revert first. \
                 Nothing was changed",
                group.id
            );
            if is_rescued && group.label == Label::Kept && group.reason != Reason::Excepted {
                group.reason = Reason::Rescued;
            } else if group.label == Label::Kept && self.is_other_incident(group) {
                group.reason = Reason::OtherIncident;
                self.notes.push(format!(
                    "NOTE: this rescue leaves another incident of the same time: {}. The list has its command.",
                    summary_of(&group.run)
                ));
            }
        }
        self.as_of = self.as_of.or((window.source.requested_range.through == end).then_some(end));
        self.add_remarks(&survey, &window, listed);
        let decided = with_mistakes(near, &survey);
        self.surveys.push(Surveyed {
            incident: incident.clone(),
            near: near.to_vec(),
            survey,
            source: window.source,
            samples: window.samples,
        });
        Ok(decided)
    }

    /// What [`Proposal::add`] would return with the proposed answers.
    pub(crate) fn proposed_incidents(&self) -> BTreeMap<String, Incident> {
        let each = self.surveys.iter().flat_map(|Surveyed { near, survey, .. }| {
            let mut survey = survey.clone();
            for group in &mut survey.groups {
                if group.label == Label::Question && group.proposal == Some(true) {
                    group.label = Label::Mistake;
                }
            }
            near.iter().map(Incident::id).zip(with_mistakes(near, &survey))
        });
        each.collect()
    }

    fn add_remarks(&mut self, survey: &Survey, window: &Window, listed: &[Incident]) {
        let near = widened(survey.period, survey.margin_millis);
        if survey.is_unfinished {
            self.limits.push(format!(
                "it may go on beyond the time {}, but one plan holds no more",
                range_text(near)
            ));
        }
        if survey.is_slow {
            self.limits.push(
                "its steps are seconds apart, so others may look like the application's work"
                    .to_owned(),
            );
        }
        let declined = survey.groups.iter().filter(|one| {
            one.is_likely && one.label == Label::Kept && one.reason != Reason::Rescued
        });
        for effect in
            declined.flat_map(|group| group.run.rows.keys()).filter(|one| one.verb == Verb::Delete)
        {
            for Group { id, reason, .. } in
                survey.groups.iter().filter(|one| one.label == Label::Mistake)
            {
                if matches!(reason, Reason::Reference { parent, .. } if parent.starts_with(&format!("{}.", effect.table.table)))
                {
                    self.notes.push(format!("NOTE: the rows of {id} may return without their parents: {reason}, but you keep deletes of those"));
                }
            }
        }
        let gaps = window
            .gaps
            .iter()
            .filter(|one| one.gap.range.after < near.through && one.gap.range.through > near.after);
        self.limits.extend(gaps.map(|gap| format!("a part of it may lie in a gap: {gap}")));
        let mut ddls = window
            .ddls
            .iter()
            .filter(|(at, _)| near.contains(*at) && !listed.iter().any(|one| one.has_member(*at)));
        self.notes.extend(ddls.next().map(|(_, statement)| {
            format!(
                "NOTE: this rescue leaves {} DDL(s) of the same time that have deleted data, such as {statement:.100}. The plain list has their command.",
                1 + ddls.count()
            )
        }));
    }

    /// Checks that `-also` and `-except` name only groups of this proposal.
    pub(crate) fn check_answers(&self, given: &GroupAnswers) -> Result<()> {
        let known = BTreeSet::from_iter(self.groups().map(|group| &group.id));
        let records = self.groups().flat_map(|group| &group.run.records);
        let mut unknown =
            BTreeSet::from_iter(given.except.iter().filter_map(|id| excepted_transaction(id)));
        records.for_each(|record| _ = unknown.remove(&record.commit_ts));
        if let Some(commit_ts) = unknown.first() {
            bail!(
                "-except {commit_ts}: no group of this plan has that commit_ts. Nothing was changed"
            );
        }
        let is_group = |id: &&String| *id != OTHER_GROUPS && excepted_transaction(id).is_none();
        for id in given.also.iter().chain(given.except.iter().filter(is_group)) {
            ensure!(
                known.contains(id),
                "this plan has no group {id}, or it has other members now. Nothing was changed. Run \
                 the command without -also, -except and -yes, and take the line that it prints"
            );
        }
        Ok(())
    }

    /// Whether a mistake continued beyond the end of the range that the plan read.
    pub(crate) async fn has_gone_on(
        &self,
        cluster: &mut Cluster,
        context: &Context,
    ) -> Result<bool> {
        let Some(as_of) = self.as_of.filter(|_| !cluster.settings.answers.keeps_others()) else {
            return Ok(false);
        };
        for Surveyed { incident, survey, .. } in &self.surveys {
            if widened(survey.period, REACH_MILLIS.cast_unsigned()).through <= as_of {
                continue;
            }
            let declined =
                self.groups().filter(|one| one.label == Label::Kept && one.reason != Reason::Usual);
            let declined =
                BTreeSet::from_iter(declined.flat_map(|group| group.run.records.clone()));
            let rescued = Answers::read(cluster, std::slice::from_ref(incident)).await?.rescued;
            let named = Named::only(incident);
            let now = cluster.now().await?;
            let found = match survey_around(cluster, named, now, |_| None, context).await {
                Err(error) if end_of_source(&error).is_some() => None,
                result => result?,
            };
            let is_new = |Group { run, is_likely, .. }: &Group| {
                *is_likely
                    && !run.records.iter().any(|one| declined.contains(one))
                    && run.records.iter().any(|one| one.commit_ts > as_of && !rescued.contains(one))
            };
            if found.is_some_and(|(later, _)| later.groups.iter().any(is_new)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Reads a sample for each group. Among the groups of normal workload, only the first `usual`
    /// get one.
    pub(crate) async fn add_samples(&mut self, usual: usize, context: &Context) -> Result<()> {
        for Surveyed { survey, source, samples, .. } in &mut self.surveys {
            let count = usual.saturating_add(
                survey.groups.iter().filter(|one| one.reason != Reason::Usual).count(),
            );
            let runs = survey.groups.iter_mut().take(count).map(|group| &mut group.run);
            samples.fill(runs.collect(), source, |_| true, context).await?;
        }
        Ok(())
    }

    /// All groups. For each incident, the selected ones come first.
    pub fn groups(&self) -> impl Iterator<Item = &Group> {
        self.surveys.iter().flat_map(|one| &one.survey.groups)
    }

    /// The open questions.
    pub fn questions(&self) -> Vec<Question<'_>> {
        let topics = BTreeSet::from_iter(self.groups().filter_map(Group::topic));
        let question = |topic| Question {
            topic,
            groups: self.groups().filter(|one| one.topic() == Some(topic)).collect(),
        };
        topics.into_iter().map(question).collect()
    }

    /// Describes the time spans that the groups cover.
    pub fn periods(&self) -> impl Iterator<Item = String> {
        self.surveys.iter().map(|Surveyed { survey, .. }| {
            format!(
                "Transactions {} (±{} s; related ones ±{} s):",
                range_text(survey.period),
                survey.margin_millis / 1000,
                REACH_MILLIS / 1000
            )
        })
    }
}

fn range_text(range: Range) -> String {
    format!("from {} to {}", local_time(range.after.ts().next()), local_time(range.through.ts()))
}

#[cfg(test)]
mod tests {
    use binlog_anomaly::incidents::Run;
    use binlog_txn_correlation::Basis;

    use super::*;

    #[test]
    fn a_rescue_that_an_earlier_release_began_is_asked_about_likely_groups() {
        let record = |ts| RecordId { commit_ts: CommitTs::new(ts), ..RecordId::default() };
        let answers = Answers {
            given: GroupAnswers::default(),
            members: [record(1)].into(),
            kept_before: BTreeSet::new(),
            was_complete: false,
            is_of_a_release: true,
            own: BTreeSet::new(),
            rescued: BTreeSet::new(),
        };
        let answer = |(ts, is_likely)| {
            answers.is_mistake(&Group {
                id: String::new(),
                run: Run { records: vec![record(ts)], ..Run::default() },
                reason: Reason::Rare,
                usual: 0,
                is_likely,
                proposal: None,
                reference: None,
                basis: Basis::Inferred,
                label: Label::Question,
            })
        };
        assert_eq!([(1, true), (2, false), (2, true)].map(answer), [Some(true), Some(false), None]);
    }
}
