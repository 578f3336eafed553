//! The order in which an undo in parts (`-batch`) changes the rows. The order is deterministic, so
//! the count of finished rows is enough to resume.
//!
//! Each row changes once, in one transaction. So at any moment, a row is either fully undone or
//! untouched. A row is identified by its key. If the mistake changed a key, the undo deletes the
//! row with the new key, and inserts the row with the old key in its last step.

use binlog_catalog::TableRef;
use binlog_sink::GuardedChange;
use binlog_types::ByteSize;

use super::digest::FirstDigest;
use super::plan::{UndoPlan, is_reinserted_anyway};
use super::rows::{Phase, change_size};
use crate::error::Error;
use crate::error::undo::UndoError;

/// Rows that exchange unique values must fit into memory, and into one transaction.
const MAX_EXCHANGE_BYTES: usize = 32 << 20;

/// The steps of an undo in parts, in their order. The deletes come first, so that their unique
/// values are free for the other rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Delete,
    Update,
    /// Updates that need a unique value which another update must free first, for example if two
    /// rows swap their values. One transaction deletes all these rows and then reinserts them.
    Exchange,
    Insert,
}

const STEPS: [Step; 4] = [Step::Delete, Step::Update, Step::Exchange, Step::Insert];

/// The number of rows that each step changes, in the order of [`STEPS`]. Each copy of a keyless row
/// counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct StepRows([u64; STEPS.len()]);

impl StepRows {
    pub(super) fn total(&self) -> u64 {
        self.0.iter().sum()
    }

    /// Returns a sentence about the changes that remain after `done` rows, or an empty string if
    /// none remain.
    pub(super) fn rest_text(&self, done: u64) -> String {
        let mut done_left = done;
        let [deletes, updates, exchanges, inserts] = self.0.map(|rows| {
            let done_here = rows.min(done_left);
            done_left -= done_here;
            rows - done_here
        });
        let rest = [
            (deletes, "to delete"),
            (updates + exchanges, "to update"),
            (inserts, "to insert again"),
        ];
        let texts = rest
            .into_iter()
            .filter(|(rows, _)| *rows > 0)
            .map(|(rows, verb)| format!("{rows} {verb}"));
        let texts: Vec<String> = texts.collect();
        if texts.is_empty() {
            return String::new();
        }
        // The deleted rows may be those that the undo inserts again with another key.
        let has_gaps = done > 0 && self.0.first().is_some_and(|rows| *rows > 0) && inserts > 0;
        let gaps = if has_gaps {
            ". Until then, a row may be missing if the mistake has changed its key, or if its \
             table has none"
        } else {
            ""
        };
        format!("Rows that are not done yet: {}{gaps}", texts.join(", "))
    }
}

#[derive(Debug)]
pub(super) struct PartPlan {
    pub(super) plan: UndoPlan,
    /// The tables with rows that the undo deletes and inserts again.
    pub(super) reinserted_tables: Vec<TableRef>,
    /// The rows of [`Step::Exchange`] fit into memory.
    pub(super) has_small_exchange: bool,
    pub(super) rows: StepRows,
    /// Identifies the changes and their order.
    pub(super) digest: String,
}

impl PartPlan {
    /// Assigns each change of the plan to a step.
    ///
    /// # Errors
    /// [`UndoError::TooManyExchanges`] if the undo commits in parts, and the rows of
    /// [`Step::Exchange`] do not fit into one part.
    pub(super) fn new(mut plan: UndoPlan, has_parts: bool) -> Result<Self, Error> {
        let mut exchanges = 0;
        let mut exchange_bytes = 0;
        let mut reinserted_tables = Vec::<TableRef>::new();
        let mut first_digest = plan.digest.is_none().then(FirstDigest::default);
        let rules = plan.rules;
        if plan.changes_unique_values || first_digest.is_some() {
            plan.for_each_row(|_, change, is_exchange| {
                first_digest
                    .iter_mut()
                    .for_each(|digest| digest.add(step_of(&change, is_exchange) as u8, &change));
                if is_exchange {
                    exchanges += 1;
                    exchange_bytes += change_size(&change);
                }
                if has_parts && exchange_bytes > MAX_EXCHANGE_BYTES {
                    let table = format!("{}.{}", change.table.schema, change.table.table.name);
                    return Err(UndoError::TooManyExchanges {
                        table,
                        limit: ByteSize(MAX_EXCHANGE_BYTES as u64),
                    }
                    .into());
                }
                let is_reinserted =
                    is_exchange || !has_parts && is_reinserted_anyway(&change, rules);
                if is_reinserted
                    && reinserted_tables.iter().all(|known| known.table.id != change.table.table.id)
                {
                    reinserted_tables.push(change.table);
                }
                Ok(())
            })?;
        }
        let rows = StepRows([
            plan.size.deletes,
            plan.size.updates - exchanges,
            exchanges,
            plan.size.inserts,
        ]);
        let digest =
            plan.digest.clone().or(first_digest.map(FirstDigest::finish)).unwrap_or_default();
        Ok(PartPlan {
            plan,
            reinserted_tables,
            has_small_exchange: exchange_bytes <= MAX_EXCHANGE_BYTES,
            rows,
            digest,
        })
    }

    /// Passes the remaining changes to `each`, in order. `done` is the number of rows to skip.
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
            self.plan.for_each_row(|_, mut change, is_exchange| {
                if step_of(&change, is_exchange) != step {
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

fn step_of(change: &GuardedChange, is_exchange: bool) -> Step {
    match Phase::of(change) {
        Phase::Delete => Step::Delete,
        Phase::Update if is_exchange => Step::Exchange,
        Phase::Update => Step::Update,
        Phase::Insert => Step::Insert,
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
