//! Extends a history as if the undos of some DDLs had begun, so that planning, which writes
//! nothing, can compute targets for the rows that they removed.
//! [`Inputs::copies`](crate::Inputs::copies) has a *foreseen* (simulated) copy for each of their
//! tables.

use std::sync::Arc;

use binlog_anomaly::damage::Damage;
use binlog_anomaly::narrows;
use binlog_catalog::{Column, Row, TableRef};
use binlog_error::Error;
use binlog_types::JobId;

use super::History;
use super::lineage::{Lineage, Step};

impl History {
    /// Whether the history contains only mistaken DDLs, so that nothing can conflict with their old
    /// rows.
    pub fn has_only_mistaken_ddls(&self) -> bool {
        let mut versions = self.lineages.all.iter().flat_map(|one| &one.versions[1..]);
        self.layouts.is_empty() && versions.all(|version| version.step.is_mistake)
    }

    /// Adds a row that the DDL `job` removed. `table` has the ID from before the DDL, and the
    /// columns of `row`.
    ///
    /// # Errors
    /// If temporary files cannot be written.
    pub fn foresee_row(&mut self, job: JobId, table: &TableRef, row: &Row) -> Result<(), Error> {
        let mut copies = self.inputs.copies.iter();
        match copies
            .position(|one| (one.job, one.table) == (job, table.table.id) && one.is_foreseen())
        {
            Some(copy) => self.old_rows.foresee(copy, table, row),
            None => Ok(()),
        }
    }

    /// Simulates restoring the tables and columns of the foreseen copies, newest DDL first.
    pub(crate) fn foresee_definitions(&mut self) {
        for lineage in &mut self.lineages.all {
            for at in (1..lineage.versions.len()).rev() {
                let copy = lineage.versions[at].step.copy;
                if copy.is_some_and(|copy| self.inputs.copies[copy].is_foreseen())
                    && let Some(table) = mended(lineage, at)
                {
                    self.origin.position += 1;
                    let step = Step { position: self.origin.position, ..Step::default() };
                    lineage.add_version(&table, &[], step);
                }
            }
        }
    }
}

/// The table definition after undoing the DDL that produced version `at`, or `None` if the undo
/// does not change it.
fn mended(lineage: &Lineage, at: usize) -> Option<TableRef> {
    let [before, present] = [&lineage.versions[at - 1], lineage.present()];
    match lineage.versions[at].step.damage.as_ref()? {
        Damage::Dropped if present.step.is_drop => Some(before.table.clone()),
        Damage::Columns(lost) if !present.step.is_drop => {
            let mut table = present.table.clone();
            let columns = &mut Arc::make_mut(&mut table.table).columns;
            for old in lost {
                let number = before.numbers[before.table.table.column(&old.name)?.offset]?;
                match present.column(number) {
                    Some(now) if narrows(&old.ty, &now.ty) => {
                        columns[now.offset].ty = old.ty.clone()
                    }
                    Some(_) => {}
                    None => columns.push(Column {
                        offset: columns.len(),
                        origin_default: old.default.clone(),
                        ..old.clone()
                    }),
                }
            }
            Some(table)
        }
        _ => None,
    }
}
