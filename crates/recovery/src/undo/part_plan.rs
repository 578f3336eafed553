//! The order in which an undo in parts (`-batch`) changes the rows. The order is deterministic, so the count of
//! finished rows is enough to resume.
//!
//! Each row changes once, in one transaction. So at any moment, a row is either fully undone or untouched. A row is
//! identified by its key. If the mistake changed a key, the undo deletes the row with the new key, and inserts the row
//! with the old key in its last step.

use std::collections::HashSet;

use binlog_catalog::TableRef;
use binlog_changes::codec::row_size;
use binlog_sink::{GuardedChange, render_guarded_change};
use binlog_types::ByteSize;
use sha2::{Digest as _, Sha256};

use super::error::UndoError;
use super::plan::{UndoPlan, add_table};
use super::rows::changes_unique_key;
use super::unique_values::unique_value_changes;
use crate::error::Error;

/// Rows that exchange unique values must fit into memory, and into one transaction.
const MAX_EXCHANGE_BYTES: usize = 32 << 20;

/// The steps of an undo in parts, in their order. The deletes come first, so that their unique values are free for the
/// other rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Delete,
    Update,
    /// Updates that need a unique value which another update must free first, for example if two rows swap their
    /// values. One transaction deletes all these rows and then reinserts them.
    Exchange,
    Insert,
}

const STEPS: [Step; 4] = [Step::Delete, Step::Update, Step::Exchange, Step::Insert];

/// The number of rows that each step changes, in the order of [`STEPS`]. Each copy of a keyless row counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct StepRows([u64; STEPS.len()]);

impl StepRows {
    pub(super) fn total(&self) -> u64 {
        self.0.iter().sum()
    }

    /// Returns a sentence about the changes that remain after `done` rows, or an empty string if none remain.
    pub(super) fn rest_text(&self, done: u64) -> String {
        let mut done_left = done;
        let [deletes, updates, exchanges, inserts] = self.0.map(|rows| {
            let done_here = rows.min(done_left);
            done_left -= done_here;
            rows - done_here
        });
        let rest = [(deletes, "to delete"), (updates + exchanges, "to update"), (inserts, "to insert again")];
        let texts =
            rest.into_iter().filter(|(rows, _)| *rows > 0).map(|(rows, verb)| format!("{rows} {verb}"));
        let texts: Vec<String> = texts.collect();
        if texts.is_empty() {
            return String::new();
        }
        // The deleted rows may be those that the undo inserts again with another key.
        let has_gaps = done > 0 && self.0.first().is_some_and(|rows| *rows > 0) && inserts > 0;
        let gaps = if has_gaps {
            ". Until then, a row may be missing if the mistake has changed its key, or if its table has none"
        } else {
            ""
        };
        format!("Rows that are not done yet: {}{gaps}", texts.join(", "))
    }
}

#[derive(Debug)]
pub(super) struct PartPlan {
    plan: UndoPlan,
    /// Hashes of the unique values that updates free.
    lost_values: HashSet<u64>,
    /// The tables with rows of [`Step::Exchange`].
    pub(super) exchanging_tables: Vec<TableRef>,
    pub(super) rows: StepRows,
    /// Identifies the changes and their order.
    pub(super) digest: String,
}

impl PartPlan {
    /// Assigns each change of the plan to a step. If `is_limited`, the rows of [`Step::Exchange`] must fit into one
    /// part.
    ///
    /// # Errors
    /// [`UndoError::TooManyExchanges`] if they do not fit.
    pub(super) fn new(mut plan: UndoPlan, is_limited: bool) -> Result<Self, Error> {
        let mut lost_values = HashSet::new();
        for_each_change(&mut plan, |change| {
            if change.wanted.is_some() {
                lost_values.extend(unique_value_changes(&change).iter().filter_map(|value| value.lost));
            }
            Ok(())
        })?;
        let (mut rows, mut exchanging_tables) = (StepRows::default(), Vec::new());
        let (mut exchange_bytes, mut digest) = (0, Sha256::new());
        for_each_change(&mut plan, |mut change| {
            let step = step_of(&change, &lost_values);
            if step == Step::Exchange {
                exchange_bytes += change.expected.iter().chain(&change.wanted).map(row_size).sum::<usize>();
                add_table(&mut exchanging_tables, &change.table);
            }
            if is_limited && exchange_bytes > MAX_EXCHANGE_BYTES {
                return Err(UndoError::TooManyExchanges {
                    table: format!("{}.{}", change.table.schema, change.table.table.name),
                    limit: ByteSize(MAX_EXCHANGE_BYTES as u64),
                }
                .into());
            }
            if let Some(step_rows) = rows.0.get_mut(step as usize) {
                *step_rows += change.copies;
            }
            digest.update([step as u8]);
            digest.update(change.copies.to_be_bytes());
            change.copies = 1;
            digest.update(render_guarded_change(&change).map(|statement| statement.sql).unwrap_or_default());
            Ok(())
        })?;
        let digest = format!("{:x}", digest.finalize());
        Ok(PartPlan { plan, lost_values, exchanging_tables, rows, digest })
    }

    /// Calls `each` for the changes after the first `done` rows, in their order.
    pub(super) fn for_each(
        &mut self,
        done: u64,
        mut each: impl FnMut(Step, GuardedChange) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut position = 0;
        for (step, rows) in STEPS.into_iter().zip(self.rows.0) {
            // Each step scans the whole plan, so skip the steps that are empty or done.
            if rows == 0 || position + rows <= done {
                position += rows;
                continue;
            }
            for_each_change(&mut self.plan, |mut change| {
                if step_of(&change, &self.lost_values) != step {
                    return Ok(());
                }
                position += change.copies;
                // Some copies of a keyless row may be done.
                change.copies = change.copies.min(position.saturating_sub(done));
                if change.copies > 0 { each(step, change) } else { Ok(()) }
            })?;
        }
        Ok(())
    }
}

/// Calls `each` once per row, with a single change from the row's current values to the wanted ones.
fn for_each_change(
    plan: &mut UndoPlan,
    mut each: impl FnMut(GuardedChange) -> Result<(), Error>,
) -> Result<(), Error> {
    plan.for_each_row(|changes| {
        let mut changes = changes.into_iter();
        let Some(mut change) = changes.next() else { return Ok(()) };
        // The plan may have a delete and a reinsert for this row. Merge them into one update.
        if let Some(insertion) = changes.next() {
            change.wanted = insertion.wanted;
        }
        if let (Some(present), Some(wanted)) = (&change.expected, &mut change.wanted) {
            // Columns without a value keep their present one.
            for (wanted_value, present_value) in wanted.iter_mut().zip(present) {
                if wanted_value.is_none() {
                    wanted_value.clone_from(present_value);
                }
            }
        }
        each(change)
    })
}

fn step_of(change: &GuardedChange, lost_values: &HashSet<u64>) -> Step {
    let is_lost = |hash: u64| lost_values.contains(&hash);
    match (&change.expected, &change.wanted) {
        (_, None) => Step::Delete,
        (None, Some(_)) => Step::Insert,
        (Some(expected), Some(wanted))
            if changes_unique_key(&change.table.table, expected, wanted)
                && unique_value_changes(change).iter().any(|value| value.gained.is_some_and(is_lost)) =>
        {
            Step::Exchange
        }
        _ => Step::Update,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rest_is_described() {
        let rows = StepRows([2, 3, 1, 5]);
        assert_eq!(rows.total(), 11);
        let text = rows.rest_text(0);
        assert_eq!(text, "Rows that are not done yet: 2 to delete, 4 to update, 5 to insert again");
        let text = rows.rest_text(5);
        assert!(
            text.contains(": 1 to update, 5 to insert again. Until then, a row may be missing"),
            "{text}"
        );
        assert_eq!(rows.rest_text(11), "");
        assert!(!StepRows([0, 3, 0, 5]).rest_text(1).contains("missing"));
    }
}
