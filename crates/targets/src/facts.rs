//! All that the targets depend on, besides the binlogs.

use std::collections::BTreeSet;

use binlog_catalog::TableRef;
use binlog_catalog::internals::QualifiedName;
use binlog_changes::MemoryLimits;
use binlog_database::definitions::ForeignKeyActions;
use binlog_types::{CommitTs, JobId, RecordId};
use binlog_undo_ddl::CopiedTable;

use crate::plan::{Answer, DdlMistake, Plan, Resolution};

/// Positions in [`Facts::plans`].
pub type PlanSet = BTreeSet<usize>;

/// The input of a [`History`](crate::History).
#[derive(Debug, Default)]
pub struct Facts {
    /// The plans whose mistakes all lie in the history.
    pub plans: Vec<Plan>,
    /// The plans whose rows are to be written.
    pub own: PlanSet,
    /// The other plans. Their mistakes and their writes count as kept.
    pub settled: Vec<Plan>,
    /// The tables whose DDLs anybody has begun to undo.
    pub copies: Vec<CopiedTable>,
    /// The keys that the database enforces now.
    pub foreign_keys: Vec<ForeignKeyActions>,
    /// The folded names of the tables to follow even without a mistake, such as parents.
    pub tables: BTreeSet<QualifiedName>,
    /// The changes come from TiKV's feed, and not from TiDB's binlogs.
    pub is_captured: bool,
    /// The cluster ignores the collations of its columns.
    pub compares_bytes: bool,
    /// Memory for each sort.
    pub memory: MemoryLimits,
}

impl Facts {
    /// A settled plan that an own one has shared rows with. Without its mistakes, the targets are
    /// no longer the same as in the earlier runs.
    pub fn lost_plan(&self) -> Option<&str> {
        let mut shared = self.own.iter().flat_map(|own| &self.plans[*own].shared);
        shared.find(|id| self.plans.iter().all(|plan| plan.id != **id)).map(String::as_str)
    }

    /// Adds the parents and the children to folded names.
    pub fn with_relatives(&self, tables: &BTreeSet<QualifiedName>) -> BTreeSet<QualifiedName> {
        let pairs =
            self.foreign_keys.iter().map(|one| [one.key.parent.folded(), one.key.child.folded()]);
        let touching = pairs.filter(|pair| pair.iter().any(|name| tables.contains(name)));
        touching.flatten().chain(tables.clone()).collect()
    }

    /// The ids of the own plans, and of the plans among `plans` that count.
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

    pub(crate) fn counts(&self, plan: usize) -> bool {
        !self.plans[plan].is_reverted
    }

    pub(crate) fn any_counts(&self, plans: &PlanSet) -> bool {
        plans.iter().any(|plan| self.counts(*plan))
    }

    pub(crate) fn has_own(&self, plans: &PlanSet) -> bool {
        !self.own.is_disjoint(plans)
    }

    /// Finds the first answer to a conflict: `plans` have labels in a column, and a kept change at
    /// `commit_ts` has written it.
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
