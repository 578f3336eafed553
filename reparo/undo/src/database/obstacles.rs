//! The reasons why a row change cannot be applied, and the rows that the undo skips as a result.

use std::collections::{HashMap, HashSet};

use binlog_error::Error;
use binlog_error::undo::UndoError;
use binlog_render::masks::Masks;
use binlog_sql_client::{Session, shorten_sql};

use super::differences::{ReadMode, rows_not_in};
use crate::planning::parts::Part;
use crate::planning::rules::Rules;
use crate::planning::schedule::{Label, StepKind};
use crate::report::{Conflict, LEFT_WITH_UNIT, UndoReport};
use crate::sql::guarded_group::{GuardedGroup, RowState};

/// What to do with a row whose change cannot be applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OnConflict {
    Stop,
    /// Stop, unless the row already has its desired values.
    StopUnlessUndone,
    Skip,
}

impl OnConflict {
    pub(super) fn from_rules(rules: Rules) -> Self {
        match (rules.skip_conflicts, rules.has_unseen_run) {
            (true, _) => OnConflict::Skip,
            (false, true) => OnConflict::StopUnlessUndone,
            (false, false) => OnConflict::Stop,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// The row is not in its expected state. `found` is the number of rows that matched.
    Changed { found: u64 },
    /// Another row holds a key or unique value that this row needs, in the index at this position.
    Taken { index: Option<usize> },
    /// The server rejects the row's values, or stores different ones.
    DoesNotFit,
    /// Another row of the same unit cannot be changed.
    WithUnit,
}

/// A change in a group that cannot be applied.
#[derive(Clone, Copy, Debug)]
pub(super) struct FailedChange {
    pub(super) index: usize,
    pub(super) obstacle: Obstacle,
}

impl FailedChange {
    pub(super) fn reason(self, group: &GuardedGroup) -> String {
        let indexes = &group.changes()[self.index].table.table.indexes;
        match self.obstacle {
            Obstacle::Changed { .. } => "somebody else has changed it".to_owned(),
            Obstacle::Taken { index: Some(index) } => {
                format!("another row has its value in the unique index {} now", indexes[index].name)
            }
            Obstacle::Taken { index: None } => {
                "a row with its key or one of its unique values exists already".to_owned()
            }
            Obstacle::DoesNotFit if group.needs_zone() => {
                "its time zone is not known (see -app-zone), or its values no longer fit".to_owned()
            }
            Obstacle::DoesNotFit => "the table no longer stores its values as they were".to_owned(),
            Obstacle::WithUnit => LEFT_WITH_UNIT.to_owned(),
        }
    }

    pub(super) fn error(self, group: &GuardedGroup, masks: &Masks) -> Error {
        let change = &group.changes()[self.index];
        let row = Conflict::from_change(change, "", masks).row;
        let error = match self.obstacle {
            Obstacle::Changed { found } => UndoError::RowChanged {
                row,
                expected: if change.expected.is_some() { change.copies } else { 0 },
                found,
                statement: shorten_sql(group.only(self.index).statement()),
            },
            Obstacle::DoesNotFit if group.needs_zone() => UndoError::UnknownZone { row },
            Obstacle::DoesNotFit => UndoError::DoesNotFit { row },
            Obstacle::Taken { .. } | Obstacle::WithUnit => {
                UndoError::UniqueValueTaken { row, reason: self.reason(group) }
            }
        };
        error.into()
    }
}

/// The rows that the undo must not touch, by the numbers in their labels.
#[derive(Debug, Default)]
pub(super) struct Exclusions {
    rows: HashMap<u64, Obstacle>,
    units: HashSet<u64>,
    /// The unit that is partly committed, and can therefore no longer be skipped as a whole.
    pub(super) begun_unit: Option<u64>,
}

impl Exclusions {
    /// Excludes a row together with its unit.
    pub(super) fn add(&mut self, label: &Label, obstacle: Obstacle) {
        self.add_row(label.row, obstacle);
        if self.begun_unit != Some(label.unit) {
            self.add_unit(label.unit);
        }
    }

    pub(super) fn add_row(&mut self, row: u64, obstacle: Obstacle) {
        self.rows.entry(row).or_insert(obstacle);
    }

    pub(super) fn add_unit(&mut self, unit: u64) {
        self.units.insert(unit);
    }

    pub(super) fn has_unit(&self, unit: u64) -> bool {
        self.units.contains(&unit)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rows.is_empty() && self.units.is_empty()
    }

    pub(super) fn contains(&self, label: &Label) -> bool {
        self.has_unit(label.unit) || self.rows.contains_key(&label.row)
    }

    /// Adds the excluded rows of a part to the report. They count as left unless they already have
    /// their desired values.
    ///
    /// # Errors
    /// At the first row that is left, unless the undo may skip rows.
    pub(super) async fn report(
        &self,
        session: &mut Session,
        part: &Part,
        on_conflict: OnConflict,
        report: &mut UndoReport,
    ) -> Result<(), Error> {
        for group in part.groups.iter().filter(|_| !self.is_empty()) {
            let is_reported =
                |label: &Label| label.share != StepKind::Removal && self.contains(label);
            let indexes = part.choose(group, is_reported);
            if indexes.is_empty() {
                continue;
            }
            let group = group.subset(&indexes);
            let left = rows_not_in(session, &group, RowState::Wanted, ReadMode::Snapshot).await?;
            for (index, change) in group.changes().iter().enumerate() {
                let label = part.label(&group, index);
                let phase = label.phase_of_row(change);
                let obstacle = self.rows.get(&label.row).copied().unwrap_or(Obstacle::WithUnit);
                let miss = FailedChange { index, obstacle };
                if left.binary_search(&index).is_err() {
                    report.add_unchanged(&change.table, phase, 1);
                } else if on_conflict == OnConflict::Skip {
                    report.skip(change, phase, &miss.reason(&group));
                } else {
                    return Err(miss.error(&group, &report.masks));
                }
            }
        }
        Ok(())
    }
}
