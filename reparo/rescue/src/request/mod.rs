//! What one `reparo rescue` command was asked to do, which `preview` shows and `write` executes:
//! the *plans* to activate or deactivate, each of which labels the changes of an incident as
//! mistakes, and the user's *answers* about which groups of transactions belong to them.

mod answers;
mod grants;

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use binlog_anomaly::incidents::{HarmfulDdl, Incident};
use binlog_catalog::names::QualifiedName;
use binlog_row_history::{DdlMistake, Part, Plan, Reference};
use binlog_runner::Context;
use binlog_sql_client::definitions;
use binlog_txn_correlation::{Basis, Label};
use binlog_types::{CommitTs, Range, RecordId};

pub(crate) use self::answers::{may_give_new_ids, notes_on_earlier_answers};
use crate::cluster::Cluster;
use crate::list::Listing;
use crate::plans::Plans;
use crate::proposal::Proposal;
use crate::settings::{GroupAnswers, RescueSettings};

const SHOWN_USUAL_GROUPS: usize = 3;

/// A rescue of some incidents, or the revert of one.
#[derive(Debug, Default)]
pub struct Request {
    /// The command that runs it, without `-yes`.
    pub command: String,
    /// The same command without the `answers`.
    pub unanswered_command: String,
    /// The answers, including the end of the range from which the groups were computed.
    pub answers: GroupAnswers,
    /// The groups around its incidents.
    pub proposal: Proposal,
    /// The incidents as they were listed.
    pub(crate) listed: Vec<Incident>,
    /// The incidents that `-dismiss` has closed.
    pub(crate) dismissed_ids: Vec<String>,
    /// Not empty.
    pub(crate) plans: Vec<Plan>,
    /// The mistakes of each plan. Empty for a revert.
    pub(crate) incidents: Vec<Incident>,
    /// The indexes of the plans whose incidents may have continued after the search.
    pub(crate) may_have_grown: Vec<usize>,
}

impl Request {
    /// Selects incidents, and validates the user's flags. Changes nothing.
    ///
    /// # Errors
    /// If an ID is not in `listing`, or if the flags do not apply to the incidents.
    pub async fn rescue(
        cluster: &mut Cluster,
        listing: &Listing,
        ids: &[String],
        context: &Context,
    ) -> Result<Self> {
        let found = BTreeSet::from_iter(ids).into_iter().map(|id| listing.find(id).cloned());
        let mut incidents = found.collect::<Result<Vec<Incident>>>()?;
        let is_chosen = |incident: &Incident| incident.run.choice.is_some();
        // -where either finds transactions, or selects rows.
        let condition =
            cluster.settings.condition.as_ref().filter(|_| !incidents.iter().any(is_chosen));
        let condition = condition.map(|one| one.text().to_owned());
        let listed = incidents.clone();
        let mut proposal =
            Proposal::beside(listing.incidents().filter(|one| !ids.contains(&one.id())));
        let mut plans = Vec::new();
        let mut may_have_grown = Vec::new();
        for incident in &mut incidents {
            let id = incident.id();
            let first = incident.first();
            let mut part = None;
            // Later transactions that resemble the selected ones may well be legitimate.
            if !is_chosen(incident) {
                may_have_grown.extend(listing.may_lack_end_of(incident).then_some(plans.len()));
                part = narrow(cluster, incident, condition.clone()).await?;
            }
            plans.push(Plan::new(&id, first, part));
        }
        // A partial selection already defines what belongs to it, so it is not surveyed.
        let whole = listed.iter().zip(&plans).filter(|(_, plan)| plan.part.is_none());
        let whole = whole.map(|(incident, _)| incident.clone()).collect();
        let mut decided = proposal.add(cluster, whole, &listed, context).await?;
        for ((incident, plan), listed) in incidents.iter_mut().zip(&mut plans).zip(&listed) {
            if let Some(mistakes) = decided.remove(&plan.incident) {
                ensure!(
                    mistakes.members().next().is_some(),
                    "nothing of {} is a mistake by these answers. Nothing was changed",
                    plan.incident
                );
                *incident = mistakes;
            }
            *plan = plan_of(incident, listed, plan.part.take(), &proposal);
            plan.kept_groups.clone_from(&cluster.settings.answers.except);
        }
        proposal.check_answers(&cluster.settings.answers)?;
        let answers = GroupAnswers { as_of: proposal.as_of, ..cluster.settings.answers.clone() };
        let unanswered_command = listing.command_for(&ids.join(","));
        let command = answers.command(&unanswered_command);
        let request = Request {
            dismissed_ids: listing.dismissed_ids(),
            command,
            unanswered_command,
            answers,
            proposal,
            listed,
            plans,
            incidents,
            may_have_grown,
        };
        ensure!(
            !cluster.session.is_sqlite() || request.ddls().next().is_none(),
            "in SQLite, a rescue cannot undo DDL. Nothing was changed"
        );
        answers::check(&request.incidents, &cluster.settings)?;
        Ok(request)
    }

    /// Selects the plans with these IDs, or all plans of these incidents. Changes nothing.
    ///
    /// # Errors
    /// If the database has no plan for one of the IDs.
    pub async fn revert(cluster: &mut Cluster, ids: &[String]) -> Result<Self> {
        cluster.choose_source().await?;
        let mut plans = Plans::read(&mut cluster.session).await?.all;
        plans.retain(|plan| !plan.tables.is_empty() || !plan.transactions.is_empty());
        let names = |id: &String, plan: &Plan| plan.id == *id || plan.incident == *id;
        for id in ids {
            ensure!(
                plans.iter().any(|plan| names(id, plan)),
                "-revert {id}: this cluster has no such plan. Give the id of -incident, or the one \
                 in the verdict. The rescue of a DDL by 0.3.0 has no plan"
            );
        }
        plans.retain(|plan| ids.iter().any(|id| names(id, plan)));
        answers::check_flags(&cluster.settings)?;
        let command = format!("{} -revert {}", cluster.settings.command, ids.join(","));
        Ok(Request { unanswered_command: command.clone(), command, plans, ..Request::default() })
    }

    /// The command with [`Request::proposed_answers`].
    pub fn proposed_command(&self) -> String {
        self.proposed_answers().command(&self.unanswered_command)
    }

    /// The given answers, and the proposed ones. Undecided groups get none.
    pub fn proposed_answers(&self) -> GroupAnswers {
        let mut answers = self.answers.clone();
        for group in self.proposal.groups().filter(|group| group.topic().is_some()) {
            group.proposal.into_iter().for_each(|is_mistake| answers.add(&group.id, is_mistake));
        }
        answers
    }

    /// The incidents and plans of [`Request::proposed_command`], without any groups.
    pub(crate) fn as_proposed(&self) -> Self {
        let (mut incidents, mut plans) = (self.incidents.clone(), self.plans.clone());
        let mut proposed = self.proposal.proposed_incidents();
        for ((incident, plan), listed) in incidents.iter_mut().zip(&mut plans).zip(&self.listed) {
            if let Some(mistakes) = proposed.remove(&plan.incident) {
                *incident = mistakes;
                *plan = plan_of(incident, listed, None, &self.proposal);
            }
        }
        let mut proposal = Proposal::default();
        proposal.supersedes = self.proposal.supersedes;
        Request { incidents, plans, proposal, ..Request::default() }
    }

    /// Reads a sample for each group that a plan shows.
    ///
    /// # Errors
    /// If the binlogs cannot be read.
    pub async fn add_samples(&mut self, cluster: &Cluster, context: &Context) -> Result<()> {
        let usual = cluster.settings.shown_groups.unwrap_or(SHOWN_USUAL_GROUPS);
        self.proposal.add_samples(usual, context).await
    }

    pub(crate) fn is_revert(&self) -> bool {
        self.incidents.is_empty()
    }

    /// The smallest range that contains all selected members or, for a revert, the first member of
    /// each plan.
    pub fn range(&self) -> Range {
        let ends = self.incidents.iter().map(|incident| incident.range().through);
        let through = ends.chain(self.plans.iter().map(|plan| plan.first)).max();
        Range { after: self.first().ts().prev().into(), through: through.unwrap_or_default() }
    }

    pub(crate) fn first(&self) -> CommitTs {
        self.plans.iter().map(|plan| plan.first).min().unwrap_or_default()
    }

    pub(crate) fn is_partial(&self) -> bool {
        self.plans.iter().any(|plan| plan.part.is_some())
    }

    pub(crate) fn ddls(&self) -> impl DoubleEndedIterator<Item = &HarmfulDdl> {
        self.incidents.iter().flat_map(|incident| &incident.ddls)
    }

    /// Checks that the account has the privileges to run it.
    ///
    /// # Errors
    /// If privileges are missing. The error lists the required grants.
    pub async fn check_grants(&self, cluster: &mut Cluster) -> Result<()> {
        grants::check(cluster, &self.plans, &Vec::from_iter(self.ddls())).await
    }

    /// Updates `plans` as if the user had confirmed the request. Returns the indexes of the own
    /// plans, which are those that this command executes.
    pub(crate) fn apply_to(&self, plans: &mut Plans, settings: &RescueSettings) -> Vec<usize> {
        let mut own = Vec::from_iter(self.plans.iter().map(|plan| plans.add(plan)));
        for at in &own {
            let plan = &mut plans.all[*at];
            if plan.is_reverted && !self.is_revert() {
                answers::forget_contradicted(plan, settings);
            }
            plan.is_reverted = self.is_revert();
        }
        for (at, earlier) in plans.all.iter_mut().enumerate().filter(|_| self.proposal.supersedes) {
            let is_replaced = self.plans.iter().any(|plan| plan.incident == earlier.incident);
            if is_replaced && !earlier.is_reverted && earlier.part.is_none() && !own.contains(&at) {
                earlier.is_reverted = true;
                own.push(at);
            }
        }
        let counted = plans.all.iter().filter(|plan| !plan.is_reverted);
        let counted = counted.map(|plan| plan.id.clone()).collect();
        for at in &own {
            plans.all[*at].ended_at = None;
            answers::add(&mut plans.all[*at], settings, &counted);
        }
        own
    }
}

pub(crate) fn mistake_of(harmful: &HarmfulDdl) -> DdlMistake {
    let tables = harmful.tables.iter().map(QualifiedName::of).collect();
    DdlMistake { commit_ts: harmful.ddl.commit_ts, job: harmful.ddl.job_id, tables }
}

/// `incident` holds the mistakes that result from applying the user's answers to `listed`.
fn plan_of(
    incident: &Incident,
    listed: &Incident,
    part: Option<Part>,
    proposal: &Proposal,
) -> Plan {
    // The survey splits unusual members off the selection.
    let split_off = proposal
        .groups()
        .filter(|group| group.basis != Basis::Selected && group.label != Label::Kept);
    let split_off = BTreeSet::from_iter(split_off.flat_map(|group| &group.run.records));
    let is_selected = |record: &RecordId| {
        listed.run.records.binary_search(record).is_ok() && !split_off.contains(record)
    };
    let is_narrowed = part.is_some();
    let mut plan = Plan {
        first: incident.transactions().map(|one| one.commit_ts).fold(listed.first(), Ord::min),
        tables: incident.tables(),
        transactions: incident.transactions().collect(),
        inferred: incident.transactions().filter(|record| !is_selected(record)).collect(),
        ddls: incident.ddls.iter().filter(|harmful| harmful.loses_data).map(mistake_of).collect(),
        ..Plan::new(&listed.id(), listed.first(), part)
    };
    if !is_narrowed && plan.transactions != listed.transactions().collect() {
        plan.add_transactions_to_id();
    }
    plan
}

/// Applies `-table` to the DDLs, and returns the selected part, or `None` if the flags select the
/// whole incident.
async fn narrow(
    cluster: &mut Cluster,
    incident: &mut Incident,
    condition: Option<String>,
) -> Result<Option<Part>> {
    let selected = &cluster.settings.range.tables;
    let is_selected = |name: &QualifiedName| selected.allows(&name.database, &name.table);
    let all = incident.tables();
    if condition.is_none() && all.iter().all(is_selected) {
        return Ok(None);
    }
    ensure!(
        condition.is_none() || incident.ddls.is_empty(),
        "-where cannot choose among the rows of a DDL. `reparo restore -live` copies the old table"
    );
    for harmful in &mut incident.ddls {
        harmful.tables.retain(|table| is_selected(&QualifiedName::of(table)));
        harmful.lost_parts.retain(|part| is_selected(&QualifiedName::of(&part.table)));
        ensure!(
            harmful.tables.is_empty()
                || harmful.load.rows.keys().all(|effect| is_selected(&effect.table)),
            "-table cannot divide a database that was dropped and loaded again"
        );
    }
    incident.ddls.retain(|harmful| !harmful.tables.is_empty());
    let mut keys = Vec::new();
    if !cluster.session.is_sqlite() {
        keys = cluster.session.read(definitions::all_foreign_keys()).await?;
    }
    keys.retain(|key| all.iter().any(|name| name.folded() == key.child.folded()));
    let references = keys.iter().map(Reference::from).collect();
    Ok(Some(Part { tables: all.into_iter().filter(is_selected).collect(), condition, references }))
}
