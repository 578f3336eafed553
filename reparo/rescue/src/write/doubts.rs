//! Reports the changes that may or may not belong to the rescued incident, including those made
//! after it was listed. Despite its name, this module is unrelated to the drainer's suspect flags.

use std::collections::BTreeSet;

use anyhow::Result;
use binlog_anomaly::incidents::Incident;
use binlog_row_history::{Target, Targets};
use binlog_txn_correlation::Reason;

use super::rows::Writer;
use crate::list::Listing;
use crate::verdict::saved_rows::SavedRows;

impl Writer<'_> {
    /// Saves the rows that a mistaken *load* (a dump replayed over a dropped table) inserted, and
    /// that the old table did not contain. Such a row was either deleted after the dump was taken,
    /// or is an application insert that looked like part of the load.
    pub(super) async fn save_loaded_rows(&mut self, targets: Targets, rows: u64) -> Result<()> {
        let mut loads = self.request.ddls().flat_map(|harmful| &harmful.load.records);
        let Some(first) = loads.next().filter(|_| rows > 0) else { return Ok(()) };
        let saved = SavedRows::left(first.commit_ts);
        let reason = |one: &Target| {
            one.exists_only_in_reload.then(|| "it was deleted as a part of the load".to_owned())
        };
        saved.save(&mut self.cluster.session, targets, reason).await?;
        let mut groups = self.request.proposal.groups();
        let is_confirmed = groups.any(|one| {
            one.run.records.contains(first) && self.request.answers.also.contains(&one.id)
        });
        let lines =
            if is_confirmed { &mut self.verdict.notes } else { &mut self.verdict.differences };
        lines.push(format!(
            "perhaps {rows} inserts of the application. They were deleted with the load, and the \
             old table lacked them: {}",
            saved.query(&self.cluster.session)
        ));
        Ok(())
    }

    pub(super) async fn name_doubtful_members(&mut self) -> Result<()> {
        let request = self.request;
        super::groups::add_to(&mut self.verdict, request, self.cluster, self.context);
        for (incident, plan) in request.incidents.iter().zip(&request.plans) {
            if plan.part.is_some()
                && let ends @ 1.. = incident.possible_ends().count()
            {
                self.verdict.differences.push(format!(
                    "perhaps the last few rows of the loop or the dump. {ends} small transactions \
                     were taken for the application's. The plan for the whole incident shows them"
                ));
            }
            if let unlisted @ 1.. = incident.run.unlisted {
                self.verdict.differences.push(format!(
                    "the last {unlisted} transactions are too many for one rescue. Search again \
                     with -start {}",
                    incident.range().through.ts().next()
                ));
            }
        }
        if let Some(command) = self.command_for_the_rest().await? {
            self.verdict.differences.push(format!(
                "the incident went on after it was listed. Stop its cause, and run\n    {command}"
            ));
            self.verdict.questions.clear();
            self.verdict.needs_another_run = true;
        }
        Ok(())
    }

    /// Returns `None` if no incident has continued.
    async fn command_for_the_rest(&mut self) -> Result<Option<String>> {
        let Writer { request, context, .. } = *self;
        let mut shown = BTreeSet::from_iter(request.listed.iter().flat_map(Incident::members));
        let groups = request.proposal.groups().filter(|group| group.reason != Reason::Usual);
        shown.extend(groups.flat_map(|group| &group.run.records));
        for plan in request.may_have_grown.iter().map(|at| &request.plans[*at]) {
            if let Some(command) =
                Listing::command_for_grown_incident(self.cluster, &plan.incident, &shown, context)
                    .await?
            {
                return Ok(Some(command));
            }
        }
        let has_gone_on = request.proposal.has_gone_on(self.cluster, context).await?;
        Ok(has_gone_on.then(|| request.unanswered_command.clone()))
    }
}
