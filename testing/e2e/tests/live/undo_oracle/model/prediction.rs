//! What a run of an undo changes, and what it reports: "The last line" in docs/design/undo.md.

use std::collections::BTreeMap;

use super::history::{Author, Changes, History, RowId};
use super::rows::{Decision, Fate, Flags, Role, decide};
use super::table::{Change, Table};
use super::units::{needs_taken_value, needs_value_of, selected_updates, units};

/// Rows with the numbers of their copies.
pub(crate) type Counts = BTreeMap<RowId, usize>;

#[derive(Debug, Default)]
pub(crate) struct Prediction {
    /// The changes of each unit that can be undone.
    pub(crate) undone: Vec<Changes>,
    /// The rows that the binlogs show as conflicts, or as left with their units.
    pub(crate) conflicts: Counts,
    /// The rows of the units that the database refuses.
    pub(crate) refused: Counts,
    pub(crate) impossible: usize,
    pub(crate) dependents: usize,
    /// The run fails, and changes nothing.
    pub(crate) stops: bool,
    /// The rows that the plan wants to write, as inserts.
    wanted: Changes,
}

impl Prediction {
    /// Returns `None` if two rows want the same unique value, so that reparo's order of keys
    /// decides.
    pub(crate) fn of(history: &History, flags: Flags) -> Option<Self> {
        let mut decisions = decide(history, flags);
        for half in selected_updates(history, &decisions).iter().flatten() {
            // Its other half counts instead.
            if let Some(row) = decisions.rows.get_mut(half).filter(|row| row.fate == Fate::Moved) {
                row.copies = 0;
            }
        }
        let dependents = decisions.roles.iter().filter(|role| **role == Role::Dependent).count();
        let mut prediction = Prediction { dependents, ..Prediction::default() };
        for unit in units(history, &decisions) {
            let rows: Vec<_> = unit.iter().map(|id| (id, &decisions.rows[id])).collect();
            let is_taken = |id| !flags.into && needs_taken_value(history, &decisions, id);
            prediction.add_unit(history, &rows, flags, unit.iter().any(is_taken));
        }
        let has_conflicts = flags.into && !prediction.conflicts.is_empty();
        prediction.stops =
            !flags.leave_conflicts && (has_conflicts || !prediction.refused.is_empty());
        let mut empty = history.tables.clone();
        empty.values_mut().for_each(|table| table.rows.clear());
        apply(&mut empty, &prediction.wanted).then_some(prediction)
    }

    fn add_unit(
        &mut self,
        history: &History,
        rows: &[(&RowId, &Decision)],
        flags: Flags,
        lacks_value: bool,
    ) {
        let is_left = rows.iter().any(|(_, row)| match row.fate {
            Fate::Impossible | Fate::Conflict | Fate::Moved => true,
            Fate::PutBackByOthers => !flags.overwrite,
            Fate::IsBack | Fate::Undo => false,
        });
        let mut counts = Counts::new();
        let mut changes = Changes::new();
        for &(id, row) in rows.iter().filter(|(_, row)| row.copies > 0) {
            if row.fate == Fate::Impossible {
                self.impossible += row.copies;
                continue;
            }
            counts.insert(id.clone(), row.copies);
            let waits_for = |(other_id, other): &(&RowId, &Decision)| {
                other_id.table == id.table
                    && other.change.as_update().is_some()
                    && needs_value_of(history, &id.table, row, other)
            };
            // A row that waits for a unique value is deleted first, so all its columns count.
            let change = if rows.iter().any(waits_for) {
                row.change.clone()
            } else {
                in_database(&history.tables[&id.table], id, row)
            };
            changes.entry(id.table.clone()).or_default().extend(vec![change; row.copies]);
        }
        if is_left || lacks_value {
            return self.conflicts.extend(counts);
        }
        for (table, changes) in &changes {
            let wanted = changes.iter().flat_map(|change| &change.after);
            self.wanted.entry(table.clone()).or_default().extend(wanted.map(Change::insert));
        }
        if apply(&mut history.tables.clone(), &changes) {
            self.undone.push(changes);
        } else {
            self.refused.extend(counts);
        }
    }

    fn changes(&self) -> Changes {
        let mut all = Changes::new();
        for (table, changes) in self.undone.iter().flatten() {
            all.entry(table.clone()).or_default().extend(changes.iter().cloned());
        }
        all
    }

    pub(crate) fn came_back(&self) -> usize {
        self.changes().values().map(Vec::len).sum()
    }

    pub(crate) fn left(&self) -> usize {
        self.impossible + self.conflicts.values().chain(self.refused.values()).sum::<usize>()
    }

    /// Adds the run to the history.
    pub(crate) fn happen(&self, history: &mut History, flags: Flags) {
        for racer in history.transactions.iter_mut().filter(|own| own.author == Author::Racer) {
            racer.author = Author::Application;
        }
        if !self.stops && self.came_back() > 0 {
            apply(&mut history.tables, &self.changes());
            let author = if flags.into { Author::Undo } else { Author::Application };
            history.commit(author, self.changes());
        }
    }
}

/// By column, the other columns may have any values in the database, and keep them.
fn in_database(table: &Table, id: &RowId, row: &Decision) -> Change {
    let mut change = row.change.clone();
    let found = table.rows.iter().find(|own| table.definition.identity(own) == id.identity);
    if let (Some(columns), Some(found)) = (&row.columns, found) {
        for image in change.before.iter_mut().chain(&mut change.after) {
            for column in (0..found.len()).filter(|column| !columns.contains(column)) {
                image[column].clone_from(&found[column]);
            }
        }
    }
    change
}

/// Returns whether the tables accept the changes.
fn apply(tables: &mut BTreeMap<String, Table>, changes: &Changes) -> bool {
    tables.iter_mut().all(|(name, table)| changes.get(name).is_none_or(|own| table.apply(own)))
}
