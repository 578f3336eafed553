//! Finds the columns that a migration may have filled from damaged rows, or while rows were
//! missing.
//!
//! The binlogs contain the values that such a migration wrote, but not its expression. A rescue
//! therefore cannot repeat it, and reports each affected row until that column is written again.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::Value;
use binlog_catalog::names::QualifiedName;

use super::change::{Change, Role};
use super::conversion::Replacement;
use crate::history::Layout;
use crate::history::backfills::Backfills;
use crate::history::lineage::Lineage;

/// A current column whose values may depend on other columns.
#[derive(Debug)]
pub(crate) struct DerivedColumn {
    offset: usize,
    /// The current column from which it was copied, or `None` if any column may be the source.
    source: Option<usize>,
    /// The source column was dropped, so the user's repair does not have to follow a rescue.
    is_source_dropped: bool,
    /// The sorted positions of the migration's transactions, or of its DROP COLUMN.
    positions: Vec<u64>,
    /// Whether the migration would have changed a deleted row.
    misses_rows: bool,
    /// Completes "These rows…".
    pub(crate) finding: String,
}

/// What a row's changes so far mean for one [`DerivedColumn`].
#[derive(Clone, Default)]
pub(crate) struct Staleness {
    /// The position since which the row has been wrong or missing.
    wrong_since: Option<u64>,
    /// A column and its wrong value, used to recognize a revert.
    damage: Option<(usize, Option<Value>)>,
    is_stale: bool,
}

impl DerivedColumn {
    /// Whether the migration ran while the row was wrong, at any position before `end`.
    pub(crate) fn is_stale(&self, state: &Staleness, end: u64) -> bool {
        let next = |since| self.positions.get(self.positions.partition_point(|at| *at <= since));
        state.is_stale || state.wrong_since.and_then(next).is_some_and(|at| *at < end)
    }

    /// `is_own` means that one of this command's plans labels the change.
    pub(crate) fn add(&self, state: &mut Staleness, change: &Change, is_own: bool) {
        let Change { before, after, position, .. } = change;
        state.is_stale = self.is_stale(state, *position);
        let changes = |at: &usize| {
            before.as_ref().zip(after.as_ref()).is_some_and(|(old, new)| old[*at] != new[*at])
        };
        let changes_source = self.source.as_ref().is_some_and(changes);
        match (change.role, before, after) {
            (Role::Mistake, Some(_), None) if is_own && self.misses_rows => {
                state.wrong_since.get_or_insert(*position);
                state.damage.get_or_insert((self.offset, None));
            }
            (Role::Mistake, Some(_), Some(new))
                if is_own && (changes_source || self.source.is_none()) =>
            {
                state.wrong_since.get_or_insert(*position);
                let at = self.source.or_else(|| (0..new.len()).find(changes));
                state.damage = at.map(|at| (at, new[at].clone()));
            }
            (Role::Rescue, ..) if let Some((at, wrong)) = &state.damage => {
                let is_wrong =
                    after.as_ref().is_none_or(|new| wrong.is_some() && new[*at] == *wrong);
                state.wrong_since = is_wrong.then_some(*position);
            }
            (Role::Kept | Role::Repair, ..) => {
                // The row was repaired manually, or the application has replaced the value.
                let is_last = self.is_source_dropped && self.positions.last() < Some(position);
                state.wrong_since.take_if(|_| before.is_none() || changes_source || is_last);
                state.is_stale &= state.wrong_since.is_some() || !changes(&self.offset);
            }
            _ => {}
        }
    }
}

/// Returns the derived columns of each lineage. `replaced` holds the dropped columns in which
/// mistakes of this command's plans removed a value, and `own_layouts` the layouts with such
/// mistakes.
pub(super) fn find(
    lineages: &[Lineage],
    layouts: &[Layout],
    own_layouts: &BTreeSet<usize>,
    backfills: &Backfills,
    replaced: &BTreeSet<(usize, Replacement)>,
) -> Vec<Vec<DerivedColumn>> {
    let mut found = Vec::from_iter(lineages.iter().map(|_| BTreeMap::new()));
    let present_offset = |layout: usize, offset: usize| {
        let Layout { table, lineage, version, .. } = &layouts[layout];
        let (lineage, name) = (&lineages[*lineage], &table.table.columns.get(offset)?.name);
        let then = &lineage.versions[*version];
        let number = then.numbers[then.table.table.column(name)?.offset]?;
        Some((number, lineage.present().column(number)?.offset))
    };
    let mut add = |lineage: usize, column: DerivedColumn| {
        let table = &lineages[lineage].present().table;
        let (name, own) = (QualifiedName::of(table), &table.table.columns[column.offset].name);
        let finding = format!("may have a wrong {name}.{own}: {}", column.finding);
        let mut column = DerivedColumn { finding, ..column };
        let key = (column.offset, column.source);
        let earlier: Option<DerivedColumn> = found[lineage].remove(&key);
        // The user's own backfill must not flag a row that needs no rescue.
        if let Some(earlier) = earlier.filter(|_| !column.is_source_dropped) {
            column.positions.extend(earlier.positions);
            column.positions.sort_unstable();
        }
        found[lineage].insert(key, column);
    };
    let column = |offset, positions, finding| DerivedColumn {
        offset,
        source: None,
        is_source_dropped: false,
        positions,
        misses_rows: true,
        finding,
    };

    for (&(layout, offset), positions) in &backfills.fills {
        let lineage = layouts[layout].lineage;
        let Some((number, offset)) = present_offset(layout, offset) else { continue };
        let mut damaged =
            own_layouts.iter().map(|at| &layouts[*at]).filter(|one| one.lineage == lineage);
        if damaged.any(|one| lineages[lineage].versions[one.version].column(number).is_none()) {
            let finding = "a later migration has added that column, and it was filled while these \
                           rows were wrong or missing. If that was a backfill, repeat it";
            add(lineage, column(offset, positions.clone(), finding.to_owned()));
        }
    }
    for (&(layout, offset, source), backfill) in &backfills.copies {
        let Layout { table, lineage, .. } = &layouts[layout];
        let Some((_, offset)) = present_offset(layout, offset) else { continue };
        let finding = format!(
            "a later UPDATE has copied {} into it while these rows were wrong or missing. If that \
             was a backfill for all rows, repeat it",
            table.table.columns[source].name
        );
        let source = present_offset(layout, source).map(|(_, offset)| offset);
        if source.is_some() || backfill.has_several_values {
            let misses_rows = backfill.has_several_values;
            let is_source_dropped = source.is_none();
            let column = column(offset, backfill.positions.clone(), finding);
            add(*lineage, DerivedColumn { source, is_source_dropped, misses_rows, ..column });
        }
    }
    for (at, Replacement { dropped, added, added_number, position, .. }) in replaced {
        let Some(present) = lineages[*at].last_successor(*added_number) else { continue };
        let finding = format!(
            "a later migration has added {added} to {}, and then dropped {dropped}. If it has filled \
             the new column from the old one, do that again: `reparo look` shows the old values",
            QualifiedName::of(&lineages[*at].present().table)
        );
        let column = column(present, vec![*position], finding);
        add(*at, DerivedColumn { is_source_dropped: true, ..column });
    }
    found.into_iter().map(|columns| columns.into_values().collect()).collect()
}
