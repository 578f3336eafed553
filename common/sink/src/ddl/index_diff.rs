//! Compares the indexes of two versions of a table.

use binlog_catalog::names::SqlName as _;
use binlog_catalog::{Column, ColumnType, Index, Table, flag};

use super::dialect::Dialect;
use super::innodb_limits::prefix_lengths;
use super::table_diff::TableDiff;

pub(super) struct IndexDiff<'a> {
    pub(super) dropped: Vec<&'a Index>,
    pub(super) added: Vec<&'a Index>,
    pub(super) renamed: Vec<(&'a Index, &'a Index)>,
    /// The old and the new primary key. Both are `None` if it does not change.
    pub(super) old_primary: Option<&'a Index>,
    pub(super) new_primary: Option<&'a Index>,
}

impl<'a> IndexDiff<'a> {
    pub(super) fn new(
        dialect: &Dialect,
        diff: &TableDiff<'_>,
        (before, old): (&Table, &[&'a Index]),
        (after, new): (&Table, &[&'a Index]),
    ) -> Self {
        let mut result = IndexDiff {
            dropped: Vec::new(),
            added: Vec::new(),
            renamed: Vec::new(),
            old_primary: None,
            new_primary: None,
        };
        let mut unmatched: Vec<&'a Index> = old.to_vec();
        for index in new {
            let may_become_too_long = may_become_too_long(dialect, diff, after, index);
            // Compare names first: if TiDB rewrites a column, its indexes get new IDs but keep
            // their names.
            let is_unchanged = |old: &&'a Index| {
                !may_become_too_long
                    && diff.same_index(before, old, after, index)
                    && prefix_lengths(dialect, before, old) == prefix_lengths(dialect, after, index)
            };
            let old_position = unmatched
                .iter()
                .position(|old| is_unchanged(old) && old.name.is_same_name(&index.name))
                .or_else(|| {
                    unmatched.iter().position(|old| {
                        (old.id, old.primary) == (index.id, index.primary) && is_unchanged(old)
                    })
                });
            match old_position {
                Some(position) => {
                    let old = unmatched.remove(position);
                    if !index.primary && old.name != index.name {
                        result.renamed.push((old, index));
                    }
                }
                None if index.primary => result.new_primary = Some(index),
                None => result.added.push(index),
            }
        }
        for index in unmatched {
            if index.primary {
                result.old_primary = Some(index);
            } else {
                result.dropped.push(index);
            }
        }
        result
    }
}

/// Whether the server may refuse to change a column, because this index would become too long. Then
/// the index must be dropped before the change, and added again after it.
///
/// This happens to tables that were loaded from a backup. Their columns keep the source's character
/// sets until the next change converts them to utf8mb4. Their indexes lack the shorter prefixes
/// that utf8mb4 requires.
fn may_become_too_long(
    dialect: &Dialect,
    diff: &TableDiff<'_>,
    after: &Table,
    index: &Index,
) -> bool {
    let source_prefixes = index.columns.iter().map(|part| part.prefix);
    let is_shortened = !source_prefixes.eq(prefix_lengths(dialect, after, index));
    let columns = || index.columns.iter().filter_map(|part| after.columns.get(part.offset));
    // The server refuses to drop the index that an AUTO_INCREMENT column needs.
    let has_auto_increment =
        columns().next().is_some_and(|first| first.ty.flag & flag::AUTO_INCREMENT != 0);
    let changeable_parts = |column: &Column| {
        let ty = ColumnType { flag: column.ty.flag & flag::NOT_NULL, ..column.ty.clone() };
        (column.name.clone(), ty, column.default.clone(), column.comment.clone())
    };
    let becomes_utf8mb4 = |new: &Column| {
        let old = diff.old_version(new).filter(|old| dialect.converts_to_utf8mb4(&old.ty.charset));
        old.is_some_and(|old| changeable_parts(old) != changeable_parts(new))
    };
    is_shortened && !has_auto_increment && columns().any(becomes_utf8mb4)
}
