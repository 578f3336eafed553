//! Caches the interpreter's decoding *plans*. A plan maps the rows written under one version of a
//! table (the *source*) to the columns of another (the *target*).

use std::collections::HashMap;
use std::sync::Arc;

use binlog_types::TableId;
use parking_lot::Mutex;

use crate::row::{Partitioning, Plan};
use crate::{Error, SchemaHistory, Table};

/// The plans for decoding rows, by table ID. A table has one for each schema version that is still
/// in use.
#[derive(Debug, Default)]
pub(super) struct Plans {
    pub(super) by_table: Arc<PlansByTable>,
    pub(super) has_virtual_values: bool,
}

/// The cached plans, shared between the interpreter and the threads that decode ahead.
#[derive(Debug, Default)]
pub(super) struct PlansByTable(Mutex<HashMap<TableId, Vec<Arc<Plan>>>>);

impl PlansByTable {
    pub(super) fn newest(&self, id: TableId) -> Option<Arc<Plan>> {
        self.0.lock().get(&id)?.last().cloned()
    }
}

const PLANS_PER_TABLE: usize = 8;

impl Plans {
    pub(super) fn retain(&mut self, keep: impl Fn(TableId) -> bool) {
        self.by_table.0.lock().retain(|id, _| keep(*id));
    }

    /// Returns the cached plan from `source` to `target`, or builds and caches it.
    pub(super) fn get_or_build(
        &mut self,
        id: TableId,
        source: Arc<Table>,
        target: &Arc<Table>,
        history: &SchemaHistory,
    ) -> Result<Arc<Plan>, Error> {
        let mut by_table = self.by_table.0.lock();
        crate::packed::limit_cache(&mut by_table);
        let plans = by_table.entry(id).or_default();
        let known = plans
            .iter()
            .find(|p| Arc::ptr_eq(&p.source, &source) && Arc::ptr_eq(&p.target, target));
        if let Some(plan) = known {
            return Ok(Arc::clone(plan));
        }
        let mut plan = Plan::new(source, Arc::clone(target))?;
        if target.partitioned {
            plan.partitioning = Partitioning::new(target, target);
            plan.loss = history.partition_loss(target);
            plan.precedes_loss =
                plan.loss.as_ref().is_some_and(|loss| loss.has_partitions_in(&plan.source));
        }
        let plan =
            Arc::new(if self.has_virtual_values { plan.with_virtual_values() } else { plan });
        if plans.len() >= PLANS_PER_TABLE {
            plans.remove(0);
        }
        plans.push(Arc::clone(&plan));
        Ok(plan)
    }
}
