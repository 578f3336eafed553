//! Names what may or may not belong to an incident.

use anyhow::Result;
use binlog_accidents::incidents::Run;
use binlog_targets::{Fate, Plan, Target, Targets};

use super::rows::Writer;
use crate::list::Listing;
use crate::plans::Plans;
use crate::reading;
use crate::verdict::saved_rows::SavedRows;

impl Writer<'_> {
    /// A loaded row that the old table lacked was deleted after the dump, or else is an insert of
    /// the application that looked like the load.
    pub(super) async fn save_loaded_rows(&mut self, targets: Targets, rows: u64) -> Result<()> {
        let mut loads = self.request.ddls().flat_map(|harmful| &harmful.load.records);
        let Some(first) = loads.next().filter(|_| rows > 0) else { return Ok(()) };
        let saved = SavedRows::left(first.commit_ts);
        let reason = |one: &Target| {
            one.is_only_loaded.then(|| "it was deleted as a part of the load".to_owned())
        };
        saved.save(&mut self.cluster.session, targets, reason).await?;
        self.verdict.differences.push(format!(
            "perhaps {rows} inserts of the application. They were deleted with the load, and the \
             old table lacked them: {}",
            saved.query(&self.cluster.session)
        ));
        Ok(())
    }

    pub(super) async fn name_doubtful_members(&mut self) -> Result<()> {
        let request = self.request;
        for (incident, plan) in request.incidents.iter().zip(&request.plans) {
            self.save_possible_ends(plan, &incident.run, "the last few rows of the loop").await?;
            let has_load = incident.ddls.iter().any(|one| !one.load.records.is_empty());
            for harmful in incident.ddls.iter().filter(|_| has_load) {
                self.save_possible_ends(plan, &harmful.load, "some single rows of the dump")
                    .await?;
            }
            if let unlisted @ 1.. = incident.run.unlisted {
                self.verdict.differences.push(format!(
                    "the last {unlisted} transactions are too many for one rescue. Search again \
                     with -start {}",
                    incident.range().through.ts().next()
                ));
            }
        }
        for plan in request.may_have_grown.iter().map(|at| &request.plans[*at]) {
            let sequel = Listing::sequel(self.cluster, plan.first, &plan.incident, self.context);
            if let Some(command) = Box::pin(sequel).await? {
                self.verdict.differences.push(format!(
                    "the incident went on after it was listed. Stop its cause, and run\n    {command}"
                ));
                self.verdict.questions = Default::default();
            }
        }
        Ok(())
    }

    async fn save_possible_ends(&mut self, plan: &Plan, run: &Run, what: &str) -> Result<()> {
        let ends = &run.possible_ends;
        let Some((first, last)) = ends.first().zip(ends.last()) else { return Ok(()) };
        let mut plans = Plans::default();
        let own = plans.add(&Plan {
            tables: plan.tables.clone(),
            transactions: ends.iter().copied().collect(),
            ..Plan::new("", first.commit_ts, None)
        });
        let changes =
            Box::pin(reading::read(self.cluster, &mut plans, &[own], last.commit_ts, self.context))
                .await?;
        let reason = |one: &Target| {
            (one.fate != Fate::Stays || one.conflict.is_some())
                .then(|| "this change was taken for the application's".to_owned())
        };
        let saved = SavedRows::left(first.commit_ts);
        saved.save(&mut self.cluster.session, changes.targets, reason).await?;
        self.verdict.differences.push(format!(
            "perhaps {what}. {} small transactions were taken for the application's. This shows \
             their rows: {}",
            ends.len(),
            saved.query(&self.cluster.session)
        ));
        Ok(())
    }
}
