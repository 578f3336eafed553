//! Plans what an undo does to each row.

use binlog_catalog::{Row, TableRef};
use binlog_changes::{NetChange, NetChanges};
use binlog_sink::GuardedChange;

use super::plan_size::PlanSize;
use super::report::UndoReport;
use super::rows::{self, Action, Phase};
use super::tables::FollowedTables;
use crate::error::Error;

/// What an undo would do, row by row.
#[derive(Debug)]
pub struct UndoPlan {
    net_changes: NetChanges,
    tables: FollowedTables,
    report: UndoReport,
    size: PlanSize,
    /// Tables with rows that the undo deletes and inserts again.
    reinserted_tables: Vec<TableRef>,
    inserts_keyless_rows: bool,
    overwrite_conflicts: bool,
}

impl UndoPlan {
    /// Decides what to do with each row, and adds this to the report.
    pub(super) fn new(
        mut net_changes: NetChanges,
        mut tables: FollowedTables,
        mut report: UndoReport,
        overwrite_conflicts: bool,
    ) -> Result<Self, Error> {
        let (mut size, mut reinserted_tables) = (PlanSize::default(), Vec::new());
        let mut inserts_keyless_rows = false;
        net_changes.for_each::<Error>(|versions, net| {
            let action = rows::action(versions, &mut tables, net, overwrite_conflicts);
            add_action(&mut report, &action);
            if let Action::Undo(changes) = &action {
                changes.iter().for_each(|(phase, change)| size.add(*phase, change));
                match changes.as_slice() {
                    [_, (_, insertion)] => add_table(&mut reinserted_tables, &insertion.table),
                    [(Phase::Insert, change)] => {
                        inserts_keyless_rows |= change.table.table.key_columns().is_none();
                    }
                    _ => {}
                }
            }
            Ok(())
        })?;
        Ok(UndoPlan {
            net_changes,
            tables,
            report,
            size,
            reinserted_tables,
            inserts_keyless_rows,
            overwrite_conflicts,
        })
    }

    /// Returns what the undo changes, and what it cannot undo.
    pub fn report(&self) -> &UndoReport {
        &self.report
    }

    pub(super) fn report_mut(&mut self) -> &mut UndoReport {
        &mut self.report
    }

    /// Returns a warning if the undo may be too large for one transaction.
    pub fn size_warning(&self) -> Option<String> {
        self.size.warning()
    }

    pub(super) fn reinserted_tables(&self) -> &[TableRef] {
        &self.reinserted_tables
    }

    /// Whether the undo inserts rows into a keyless table. Running it twice would duplicate these rows.
    pub(super) fn inserts_keyless_rows(&self) -> bool {
        self.inserts_keyless_rows
    }

    /// Calls `each` once for every row, with the changes that [`UndoPlan::for_each_change`] makes to it. The order is
    /// the same each time.
    pub(super) fn for_each_row(
        &mut self,
        mut each: impl FnMut(Vec<GuardedChange>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let (tables, overwrite) = (&mut self.tables, self.overwrite_conflicts);
        self.net_changes.for_each::<Error>(|versions, net| {
            match rows::action(versions, tables, net, overwrite) {
                Action::Undo(changes) => each(changes.into_iter().map(|(_, change)| change).collect()),
                _ => Ok(()),
            }
        })
    }

    /// Calls `each` for every change of a row: first the deletes, then the updates, then the inserts. So no row gets a
    /// key that another row still has.
    pub(crate) fn for_each_change(
        &mut self,
        mut each: impl FnMut(&NetChange, GuardedChange) -> Result<(), Error>,
    ) -> Result<(), Error> {
        for phase in Phase::ALL {
            let (tables, overwrite) = (&mut self.tables, self.overwrite_conflicts);
            self.net_changes.for_each::<Error>(|versions, net| {
                if let Action::Undo(changes) = rows::action(versions, tables, net, overwrite) {
                    for (_, change) in changes.into_iter().filter(|(change_phase, _)| *change_phase == phase)
                    {
                        each(net, change)?;
                    }
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Calls `each` for every row of a keyed table whose changes cancel out, and that still exists. The undo does not
    /// touch these rows.
    pub(crate) fn for_each_unchanged_row(
        &mut self,
        mut each: impl FnMut(&TableRef, Row) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let (tables, overwrite) = (&mut self.tables, self.overwrite_conflicts);
        self.net_changes.for_each::<Error>(|versions, net| {
            let (Some(image), Action::Keep) = (&net.after, rows::action(versions, tables, net, overwrite))
            else {
                return Ok(());
            };
            let Some(version) = versions.get(image.version).filter(|version| version.key.is_some()) else {
                return Ok(());
            };
            match (
                tables.convert_image(versions, image, true),
                tables.present_version(version.table.table.id),
            ) {
                (Ok(row), Ok(table)) => each(table, row),
                _ => Ok(()),
            }
        })
    }
}

/// Adds the table, unless the list has it already.
pub(super) fn add_table(tables: &mut Vec<TableRef>, table: &TableRef) {
    if tables.iter().all(|known| known.table.id != table.table.id) {
        tables.push(table.clone());
    }
}

fn add_action(report: &mut UndoReport, action: &Action) {
    match action {
        Action::Keep => report.unchanged_rows += 1,
        Action::Impossible(reason) => *report.impossible_rows.entry(reason.clone()).or_default() += 1,
        Action::Conflict(conflict) => report.add_conflict(conflict.clone()),
        Action::Undo(changes) => {
            let Some((phase, change)) = changes.first() else { return };
            let rows = report.table_rows(&change.table);
            // A row that is deleted and inserted again counts as an update.
            let count = match (changes.len(), phase) {
                (2.., _) | (_, Phase::Update) => &mut rows.updated,
                (_, Phase::Delete) => &mut rows.deleted,
                (_, Phase::Insert) => &mut rows.inserted,
            };
            *count += change.copies;
        }
    }
}
