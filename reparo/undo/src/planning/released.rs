//! Reproduces the row order of the releases that predate *units* (sets of rows that are restored
//! together or not at all), so that their interrupted undos can resume.
//!
//! Those releases link only the updates that need a unique value that another update frees. All
//! such updates form a single unit.

use std::collections::HashSet;

use binlog_error::Error;
use binlog_row_changes::guarded_change::{GuardedChange, Phase};

use super::changed_rows::ChangedRows;
use super::rows::{Action, can_reinsert};
use super::schedule::{IndexSet, Placement};
use crate::planning::released_unique_values::released_unique_value_changes;

#[derive(Debug, Default)]
pub(super) struct Exchanges {
    /// Hashes of the unique values that updates free.
    freed: HashSet<u64>,
    first_row: Option<u64>,
}

impl Exchanges {
    pub(super) fn find(rows: &mut ChangedRows) -> Result<Self, Error> {
        let mut exchanges = Exchanges::default();
        rows.for_each(|row| {
            if let Action::Undo(change) = &row.action
                && change.phase() == Phase::Update
            {
                let values = released_unique_value_changes(change);
                exchanges.freed.extend(values.iter().filter_map(|value| value.lost));
            }
            Ok(())
        })?;
        Ok(exchanges)
    }

    pub(super) fn place(&mut self, row: usize, change: &GuardedChange) -> Placement {
        let values = released_unique_value_changes(change);
        let mut needed = values.iter().filter_map(|value| value.gained);
        let is_reinserted = can_reinsert(change) && needed.any(|hash| self.freed.contains(&hash));
        let unit = is_reinserted.then(|| *self.first_row.get_or_insert(row as u64));
        Placement { unit, is_reinserted, outside_values: IndexSet::default() }
    }
}
