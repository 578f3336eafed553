//! The partitions that a DDL job has dropped, truncated or exchanged. The interpreter uses them to
//! recognize the rows that concurrent transactions wrote into those partitions.

use std::collections::HashSet;
use std::sync::Arc;

use super::Partitioning;
use crate::meta::{Job, partition_ids};
use crate::{Row, Table};

#[derive(Debug)]
pub(crate) struct PartitionLoss {
    pub(crate) job: Arc<Job>,
    /// The partitions before the job. `None` if the partition of a row cannot be computed.
    pub(crate) before: Option<Partitioning>,
    /// The IDs of the partitions that the table no longer has.
    lost: HashSet<i64>,
}

impl PartitionLoss {
    /// Compares the table `before` the job, if known, with the table `after` it. Rows must have the
    /// columns of `after`.
    pub(crate) fn new(job: Arc<Job>, before: Option<&Table>, after: &Table) -> Self {
        let before = before.and_then(|before| Partitioning::new(before, after));
        let kept: HashSet<i64> = partition_ids(&after.json).into_iter().collect();
        let old_ids = before.iter().flat_map(|before| before.ids());
        let lost = old_ids.filter(|id| !kept.contains(id)).copied().collect();
        PartitionLoss { job, before, lost }
    }

    /// Whether this version of the table still has the lost partitions.
    pub(crate) fn has_partitions_in(&self, table: &Table) -> bool {
        table.version < self.job.version
            && partition_ids(&table.json).iter().any(|id| self.lost.contains(id))
    }

    /// Whether the row maps to one of the lost partitions.
    pub(crate) fn covers(&self, row: &Row) -> bool {
        let partition = self.before.as_ref().and_then(|before| before.partition_of(row));
        partition.is_some_and(|id| self.lost.contains(&id))
    }
}
