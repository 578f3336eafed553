//! Finds the columns that a migration may have filled from damaged rows, or while rows were missing.
//!
//! The binlogs have the values of such a migration, but not its expression. So a rescue cannot
//! repeat it, and reports each row until somebody writes that column again.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::internals::QualifiedName;

use super::change::{Change, Role};
use super::conversion::Replacement;
use crate::history::Layout;
use crate::history::bulk_updates::BulkUpdates;
use crate::history::lineage::Lineage;

/// A present column whose values may depend on other columns.
#[derive(Debug)]
pub(crate) struct DerivedColumn {
    offset: usize,
    /// The present column from which it was copied. `None`: any column may be the source.
    source: Option<usize>,
    /// The source is dropped, so no rescue has to come before the user's repair.
    is_source_dropped: bool,
    /// The end of the migration.
    position: u64,
    /// Whether the migration would have changed a deleted row.
    misses_rows: bool,
    /// Completes "These rows…".
    pub(crate) finding: String,
}

/// What a row's changes so far mean for one [`DerivedColumn`].
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Staleness {
    #[default]
    Fresh,
    Damaged,
    /// Its other columns are right again.
    Rescued,
}

impl DerivedColumn {
    /// `is_own`: an own plan labels the change.
    pub(crate) fn next(&self, state: Staleness, change: &Change, is_own: bool) -> Staleness {
        let changes = |at: usize| {
            change
                .before
                .as_ref()
                .zip(change.after.as_ref())
                .is_some_and(|(old, new)| old[at] != new[at])
        };
        let is_harmed = match (&change.before, &change.after) {
            (None, _) => false,
            (_, None) => self.misses_rows,
            _ => self.source.is_none_or(changes),
        };
        match (change.role, state) {
            (Role::Mistake, _) if is_own && is_harmed && change.position < self.position => {
                if self.is_source_dropped { Staleness::Rescued } else { Staleness::Damaged }
            }
            (Role::Rescue, Staleness::Damaged) => Staleness::Rescued,
            // Somebody has repaired the row by hand, or the application has replaced the value.
            (Role::Kept | Role::Repair, Staleness::Damaged)
                if change.position > self.position
                    && (change.before.is_none() || self.source.is_some_and(changes)) =>
            {
                Staleness::Rescued
            }
            (Role::Kept, Staleness::Rescued)
                if change.position > self.position && changes(self.offset) =>
            {
                Staleness::Fresh
            }
            _ => state,
        }
    }
}

/// Returns the derived columns of each lineage. `replaced` has the dropped columns in which own
/// mistakes have removed a value, and `own_layouts` the layouts with own mistakes.
pub(super) fn find(
    lineages: &[Lineage],
    layouts: &[Layout],
    own_layouts: &BTreeSet<usize>,
    updates: &BulkUpdates,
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
        found[lineage].insert((column.offset, column.source), DerivedColumn { finding, ..column });
    };
    let column = |offset, position, finding| DerivedColumn {
        offset,
        source: None,
        is_source_dropped: false,
        position,
        misses_rows: true,
        finding,
    };

    let mut last_updates = Vec::from_iter(&updates.last_updates);
    last_updates.sort_by_key(|(_, position)| **position);
    for (&(layout, offset), &position) in last_updates {
        let lineage = layouts[layout].lineage;
        let Some((number, offset)) = present_offset(layout, offset) else { continue };
        let mut damaged =
            own_layouts.iter().map(|at| &layouts[*at]).filter(|one| one.lineage == lineage);
        if damaged.any(|one| lineages[lineage].versions[one.version].column(number).is_none()) {
            let finding = "a later migration has added that column, and it was filled while these \
                           rows were wrong or missing. Fill it again";
            add(lineage, column(offset, position, finding.to_owned()));
        }
    }
    for (&(layout, offset, source), backfill) in &updates.backfills {
        let Layout { table, lineage, .. } = &layouts[layout];
        let Some((_, offset)) = present_offset(layout, offset) else { continue };
        let finding = format!(
            "a later UPDATE has copied {} into it while these rows were wrong or missing. Copy it again",
            table.table.columns[source].name
        );
        let source = present_offset(layout, source).map(|(_, offset)| offset);
        if source.is_some() || backfill.has_several_values {
            let misses_rows = backfill.has_several_values;
            let is_source_dropped = source.is_none();
            let column = column(offset, backfill.position, finding);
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
        let column = column(present, *position, finding);
        add(*at, DerivedColumn { is_source_dropped: true, ..column });
    }
    found.into_iter().map(|columns| columns.into_values().collect()).collect()
}
