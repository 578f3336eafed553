//! The inputs other than the binlogs from which a rescue computes each row's *target*: its state
//! without the mistakes. `binlog_rescue` fills them in. A *plan* labels the changes of one incident
//! as mistakes, and all other changes are *kept*.

use std::collections::BTreeSet;

use binlog_catalog::TableRef;
use binlog_catalog::names::QualifiedName;
use binlog_net_changes::MemoryLimits;
use binlog_row_changes::side_table::CopiedTable;
use binlog_sql_client::definitions::ForeignKeyActions;
use binlog_types::{CommitTs, JobId, RecordId};

use crate::plan::{Answer, DdlMistake, Plan, Resolution};

/// A set of indexes into [`Inputs::plans`].
pub type PlanSet = BTreeSet<usize>;

/// The input of a [`History`](crate::History).
#[derive(Debug, Default)]
pub struct Inputs {
    /// The plans whose mistakes all fall within the history.
    pub plans: Vec<Plan>,
    /// The *own* plans: those whose rows the current command writes.
    pub own: PlanSet,
    /// The *settled* plans, whose history is incomplete. Their mistakes and writes count as kept.
    pub settled: Vec<Plan>,
    /// The tables for which any command has started a DDL undo, which copies their old rows into a
    /// staging table.
    pub copies: Vec<CopiedTable>,
    /// The foreign keys that the database currently enforces.
    pub foreign_keys: Vec<ForeignKeyActions>,
    /// The case-folded names of the tables to track even if they have no mistake, such as parents.
    pub tables: BTreeSet<QualifiedName>,
    /// The changes come from TiKV's change feed (capture mode) rather than from TiDB's binlogs.
    pub is_captured: bool,
    /// The cluster ignores the collations of its columns.
    pub compares_bytes: bool,
    /// The memory limits of each sort.
    pub memory: MemoryLimits,
}

impl Inputs {
    /// Returns a settled plan that has shared rows with an own plan. Without its mistakes, the
    /// targets would differ from those of earlier runs.
    pub fn lost_plan(&self) -> Option<&str> {
        let mut shared = self.own.iter().flat_map(|own| &self.plans[*own].shared);
        shared.find(|id| self.plans.iter().all(|plan| plan.id != **id)).map(String::as_str)
    }

    /// Extends a set of case-folded table names with their parent and child tables.
    pub fn with_relatives(&self, tables: &BTreeSet<QualifiedName>) -> BTreeSet<QualifiedName> {
        let pairs =
            self.foreign_keys.iter().map(|one| [one.key.parent.folded(), one.key.child.folded()]);
        let touching = pairs.filter(|pair| pair.iter().any(|name| tables.contains(name)));
        touching.flatten().chain(tables.clone()).collect()
    }

    /// The IDs of the own plans, and of those in `plans` that have not been reverted.
    pub fn shared_ids(&self, plans: &PlanSet) -> BTreeSet<String> {
        let counted = plans.iter().filter(|plan| self.counts(**plan));
        counted.chain(&self.own).map(|plan| self.plans[*plan].id.clone()).collect()
    }

    pub(crate) fn plans_where(&self, is_wanted: impl Fn(&Plan) -> bool) -> PlanSet {
        (0..self.plans.len()).filter(|plan| is_wanted(&self.plans[*plan])).collect()
    }

    pub(crate) fn plans_with(&self, record: RecordId) -> PlanSet {
        self.plans_where(|plan| plan.transactions.contains(&record))
    }

    pub(crate) fn plans_with_ddl(&self, job: JobId, table: &TableRef) -> PlanSet {
        let is_named =
            |ddl: &DdlMistake| ddl.job == job && ddl.tables.contains(&QualifiedName::of(table));
        self.plans_where(|plan| plan.ddls.iter().any(is_named))
    }

    /// Whether the labels of a plan apply, that is, whether it has not been reverted.
    pub(crate) fn counts(&self, plan: usize) -> bool {
        !self.plans[plan].is_reverted
    }

    pub(crate) fn any_counts(&self, plans: &PlanSet) -> bool {
        plans.iter().any(|plan| self.counts(*plan))
    }

    pub(crate) fn has_own(&self, plans: &PlanSet) -> bool {
        !self.own.is_disjoint(plans)
    }

    /// Finds the first answer that applies to a conflict in a column that `plans` have labeled and
    /// that a kept change wrote at `commit_ts`.
    pub(crate) fn resolution(
        &self,
        plans: &PlanSet,
        commit_ts: CommitTs,
        fits: impl Fn(&Answer) -> bool,
    ) -> Option<Resolution> {
        let involved = || plans.iter().map(|plan| &self.plans[*plan]);
        // The parts of an incident label the same mistake.
        let incidents = |counts: &dyn Fn(&Plan) -> bool| {
            BTreeSet::from_iter(involved().filter(|plan| counts(plan)).map(|plan| &plan.incident))
        };
        let binds = |answer: &&Answer| {
            answer.through.is_none_or(|end| commit_ts <= end)
                && incidents(&|plan| answer.counted.contains(&plan.id))
                    == incidents(&|plan| !plan.is_reverted)
                && fits(answer)
        };
        let binding = involved()
            .flat_map(|plan| plan.answers.iter().filter(binds).map(|one| (plan.is_reverted, one)));
        let first = binding
            .min_by_key(|(is_reverted, one)| (*is_reverted, one.through.is_none(), one.through));
        first.map(|(_, answer)| answer.resolution)
    }
}
