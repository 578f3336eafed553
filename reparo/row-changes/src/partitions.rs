//! Finds the rows that were lost with a dropped or truncated partition.

use std::collections::HashSet;

use binlog_catalog::meta::partition_ids;
use binlog_catalog::row::Partitioning;
use binlog_catalog::{ChangeKind, Row, Table, TableRef};
use binlog_types::{CommitTs, local_time};

/// The partitions that one DDL has dropped or truncated.
#[derive(Debug)]
pub struct LostPartitions {
    /// The partitioning before the DDL, or `None` if a row's partition cannot be computed.
    before: Option<Partitioning>,
    /// The IDs that no longer exist, which includes truncated partitions: TRUNCATE assigns a new
    /// ID.
    ids: HashSet<i64>,
    /// A description of the loss, with the table name and the time.
    event: String,
}

impl LostPartitions {
    /// Compares the table before and after the DDL at `commit_ts`.
    pub fn new(before: &TableRef, after: &Table, commit_ts: CommitTs) -> Self {
        let TableRef { schema, table } = before;
        let time = local_time(commit_ts.ts());
        LostPartitions {
            before: Partitioning::new(table, after),
            ids: &ids_of(table) - &ids_of(after),
            event: format!("{schema}.{} lost partitions at {time}", table.name),
        }
    }

    /// Whether reparo can compute which rows these partitions contained.
    pub fn are_known(&self) -> bool {
        self.before.is_some() && !self.ids.is_empty()
    }

    /// Fails if a row from before the DDL was, or may have been, in one of these partitions.
    pub fn check(&self, row: &Row) -> Result<(), String> {
        match &self.before {
            Some(before) if !self.ids.is_empty() => match before.partition_of(row) {
                Some(id) if self.ids.contains(&id) => Err(self.event.clone()),
                _ => Ok(()),
            },
            _ => Err(format!("{}, and reparo cannot compute which rows they had", self.event)),
        }
    }
}

/// The current partitions of a table, and which of them have selected changes.
#[derive(Debug, Default)]
pub struct Partitions {
    partitioning: Option<Partitioning>,
    ids: HashSet<i64>,
    /// All partitions that certainly have no selected changes.
    untouched: HashSet<i64>,
}

impl Partitions {
    /// Starts with the partitions of `table`, none of which has selected changes.
    pub fn new(table: &Table) -> Self {
        if !table.partitioned {
            return Partitions::default();
        }
        let partitioning = Partitioning::new(table, table);
        Partitions { partitioning, ids: ids_of(table), untouched: ids_of(table) }
    }

    /// Records the partitions of a selected change.
    pub fn add_selected(&mut self, change: &ChangeKind) {
        let Some(partitioning) = &self.partitioning else { return self.untouched.clear() };
        let rows = match change {
            ChangeKind::Insert(row) | ChangeKind::Delete(row) => [Some(row), None],
            ChangeKind::Update { before, after } => [Some(before), Some(after)],
        };
        for id in rows.into_iter().flatten().filter_map(|row| partitioning.partition_of(row)) {
            self.untouched.remove(&id);
        }
    }

    /// Records that partitions lost their rows. Returns whether selected rows may be among them.
    pub fn lose(&mut self, lost: &LostPartitions) -> bool {
        let is_touched = lost.ids.is_empty() || !lost.ids.is_subset(&self.untouched);
        self.untouched.extend(&lost.ids);
        is_touched
    }

    /// Follows the table to its next definition.
    pub fn set_version(&mut self, table: &Table) {
        let mut next = Partitions::new(table);
        let touched = &self.ids - &self.untouched;
        // If a partition was reorganized, any of the new ones may have its rows.
        let have_rows_moved = self.ids.is_empty() || !touched.is_subset(&next.ids);
        next.untouched =
            if have_rows_moved { &next.ids & &self.untouched } else { &next.ids - &touched };
        *self = next;
    }

    /// Returns false only if the row certainly matches no partition.
    pub fn accepts(&self, row: &Row) -> bool {
        self.partitioning.as_ref().is_none_or(|present| present.partition_of(row).is_some())
    }
}

fn ids_of(table: &Table) -> HashSet<i64> {
    partition_ids(&table.json).into_iter().collect()
}
