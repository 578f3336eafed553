//! Builds an undo plan from the row changes that `reparo rescue` has computed, so that it can use
//! the undo's writer. It orders the changes, and groups them into *units*: rows that are restored
//! together or not at all.

use binlog_error::Error;
use binlog_net_changes::MemoryLimits;
use binlog_row_changes::guarded_change::{GuardedChange, Phase};
use binlog_row_changes::split_updates::Link;
use binlog_runner::Context;
use binlog_selection::request::undo_options::UndoOptions;
use binlog_types::CommitTs;

use super::builder::UndoBuilder;
use super::plan::UndoPlan;
use super::schedule::Origin;
use super::selector::UndoScope;
use super::units::{Edges, Units};
use crate::report::Conflict;

/// The change of one row.
#[derive(Debug)]
pub struct GivenChange<'a> {
    /// What to write.
    pub change: GuardedChange,
    /// Links to the changes of other rows in the same unit.
    pub links: &'a [Link],
    /// The change reverts a transaction that the user did not select, so the current row is saved.
    pub is_inferred: bool,
}

/// A callback that receives each row change.
pub type EachChange<'a> = dyn FnMut(GivenChange<'_>) -> Result<(), Error> + 'a;

/// Describes changes that do not come from the undo's own planner.
#[derive(Clone, Copy, Debug)]
pub struct GivenChanges<'a> {
    /// The commit_ts as of which the expected rows were determined.
    pub seen_through: CommitTs,
    /// Whether any of them may have a link or a unique value.
    pub may_have_units: bool,
    /// The cluster ignores the collations of its columns.
    pub compares_bytes: bool,
    /// The rate limit and the time zone for writing them.
    pub options: UndoOptions,
    /// The memory limit for each sort.
    pub memory: &'a MemoryLimits,
}

impl GivenChanges<'_> {
    /// Builds the plan. `list` must yield the same changes on every call, and at most one per row.
    ///
    /// # Errors
    /// Any error from `list`, or an I/O error on a temporary file.
    pub fn plan(
        self,
        context: &Context,
        mut list: impl FnMut(&mut EachChange<'_>) -> Result<(), Error>,
    ) -> Result<UndoPlan, Error> {
        let mut edges = Edges::new(self.memory);
        let mut row = 0;
        if self.may_have_units {
            list(&mut |GivenChange { change, links, .. }| {
                row += 1;
                edges.add_links(row, links)?;
                edges.add_values(row, &change, self.compares_bytes)
            })?;
        }
        let mut units = Units::of_edges(edges, self.compares_bytes)?;

        let mut builder = UndoBuilder::new(UndoScope::default(), self.memory.clone());
        builder.rules.options = self.options;
        builder.rules.options.by_column = true;
        let mut plan = builder.finish(self.seen_through, &context.masks)?;
        let mut row = 0;
        list(&mut |GivenChange { change, is_inferred, .. }| {
            row += 1;
            match units.place(row, &change) {
                Ok(placement) => {
                    *plan.report_mut().row_count(&change.table, change.phase()) += change.copies;
                    plan.keyless.has_deletes |= change.phase() == Phase::Delete
                        && change.table.table.key_columns().is_none();
                    let origin = Origin { is_inferred, ..Origin::default() };
                    plan.schedule.add(row, origin, change, placement)
                }
                Err(skip) => {
                    let conflict = Conflict::from_change(&change, skip.reason(), &context.masks);
                    plan.report_mut().add_conflict(conflict, &change);
                    Ok(())
                }
            }
        })?;
        plan.add_notes();
        Ok(plan)
    }
}
