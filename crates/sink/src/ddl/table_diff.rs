//! Finds out which columns and indexes are the same in two versions of a table.

use std::collections::HashMap;

use binlog_catalog::internals::SqlName as _;
use binlog_catalog::{Column, Ddl, Index, Table};

use super::changed_columns::changed_columns;
use super::supported_parts::visible_columns;

/// TiDB's job type for MODIFY and CHANGE COLUMN.
const MODIFY_COLUMN_JOB: u8 = 12;

/// Returns the old and the new id of each column that got a new one because `ddl` rewrote its
/// values.
pub fn new_column_ids(before: &Table, after: &Table, ddl: &Ddl) -> HashMap<i64, i64> {
    let kept = TableDiff::new(before, after, ddl).kept.into_iter();
    kept.map(|(old, new)| (old.id, new.id)).filter(|(old, new)| old != new).collect()
}

/// How the visible columns changed. All columns of the new version that are not in `kept` are
/// added.
#[derive(Debug)]
pub(super) struct TableDiff<'a> {
    /// Pairs of the old and the new version of a column, in the new order.
    pub(super) kept: Vec<(&'a Column, &'a Column)>,
    pub(super) dropped: Vec<&'a Column>,
}

impl<'a> TableDiff<'a> {
    /// Matches columns by ID. A column gets a new ID if TiDB rewrites the rows to change its type.
    /// Such a column is matched by its name, or by the old name in the DDL text.
    pub(super) fn new(before: &'a Table, after: &'a Table, ddl: &Ddl) -> Self {
        let mut dropped: Vec<&Column> = visible_columns(before)
            .filter(|old| !visible_columns(after).any(|new| new.id == old.id))
            .collect();
        let added: Vec<&Column> = visible_columns(after)
            .filter(|new| !visible_columns(before).any(|old| old.id == new.id))
            .collect();
        let renames = changed_columns(&ddl.query);
        let mut old_versions: HashMap<i64, &Column> = HashMap::new();
        for new in &added {
            let by_name = dropped.iter().position(|old| old.name.is_same_name(&new.name));
            let by_text = || {
                renames.iter().find(|(_, to)| to.is_same_name(&new.name)).and_then(|(from, _)| {
                    dropped.iter().position(|old| old.name.is_same_name(from))
                })
            };
            let by_job = || {
                (ddl.job_type == MODIFY_COLUMN_JOB && dropped.len() == 1 && added.len() == 1)
                    .then_some(0)
            };
            if let Some(index) = by_name.or_else(by_text).or_else(by_job) {
                old_versions.insert(new.id, dropped.remove(index));
            }
        }
        let mut kept = Vec::new();
        for new in visible_columns(after) {
            let old = visible_columns(before)
                .find(|old| old.id == new.id)
                .or_else(|| old_versions.get(&new.id).copied());
            if let Some(old) = old {
                kept.push((old, new));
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
