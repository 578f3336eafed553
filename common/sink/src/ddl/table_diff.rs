//! Matches the columns and indexes of two versions of a table.

use binlog_catalog::column_pairs::new_column_ids;
use binlog_catalog::{Column, Ddl, Index, Table};

use super::supported_parts::visible_columns;

/// How the visible columns changed. All columns of the new version that are not in `kept` are
/// added.
#[derive(Debug)]
pub(super) struct TableDiff<'a> {
    /// Pairs of the old and the new version of a column, in the new order.
    pub(super) kept: Vec<(&'a Column, &'a Column)>,
    pub(super) dropped: Vec<&'a Column>,
}

impl<'a> TableDiff<'a> {
    pub(super) fn new(before: &'a Table, after: &'a Table, ddl: &Ddl) -> Self {
        let new_ids = new_column_ids(before, after, Some(ddl));
        let mut dropped: Vec<&Column> = visible_columns(before).collect();
        let mut kept = Vec::new();
        for new in visible_columns(after) {
            let becomes_new = |old: &&Column| *new_ids.get(&old.id).unwrap_or(&old.id) == new.id;
            if let Some(index) = dropped.iter().position(becomes_new) {
                kept.push((dropped.remove(index), new));
            }
        }
        TableDiff { kept, dropped }
    }

    pub(super) fn old_version(&self, new: &Column) -> Option<&'a Column> {
        self.kept.iter().find(|(_, n)| n.id == new.id).map(|(old, _)| *old)
    }

    /// Whether an index is the same in both versions, except for its name.
    pub(super) fn same_index(
        &self,
        before: &Table,
        old: &Index,
        after: &Table,
        new: &Index,
    ) -> bool {
        (old.unique, old.primary) == (new.unique, new.primary)
            && old.columns.len() == new.columns.len()
            && old.columns.iter().zip(&new.columns).all(|(o, n)| {
                o.prefix == n.prefix
                    && match (before.columns.get(o.offset), after.columns.get(n.offset)) {
                        (Some(o), Some(n)) => self.old_version(n).is_some_and(|old| old.id == o.id),
                        _ => false,
                    }
            })
    }
}
