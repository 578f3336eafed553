//! How MySQL orders indexes and reports their columns.

use binlog_catalog::{Column, Index, Table};

use crate::result::flag;

fn has_prefix(index: &Index) -> bool {
    index.columns.iter().any(|part| part.prefix.is_some())
}

fn is_nullable(columns: &[Column], index: &Index) -> bool {
    index.columns.iter().any(|part| !columns[part.offset].ty.is_not_null())
}

/// Puts the primary key first, and then the unique indexes: indexes without NULLs before the
/// others, and among each, indexes without prefixes first.
pub(super) fn sort_indexes(Table { columns, indexes, .. }: &mut Table) {
    indexes.sort_by_key(|index| {
        let weakness = index.unique.then(|| (is_nullable(columns, index), has_prefix(index)));
        (!index.primary, !index.unique, weakness)
    });
}

/// Returns the primary key, or else the unique index that takes its place.
fn clustered_index(table: &Table) -> Option<&Index> {
    let is_stored = |column: &Column| !column.is_generated() || column.generated_stored;
    table.indexes.iter().find(|index| {
        index.primary
            || index.unique
                && !is_nullable(&table.columns, index)
                && !has_prefix(index)
                && index.columns.iter().all(|part| is_stored(&table.columns[part.offset]))
    })
}

/// Returns the bits of [`flag`] that a column gets from the sorted indexes of its table.
pub(super) fn key_flags(table: &Table, column: &Column) -> u16 {
    let clustered = clustered_index(table);
    let flags_from = |index: &Index| {
        let kind = match index.columns.iter().position(|part| part.offset == column.offset)? {
            _ if clustered == Some(index) => flag::PRIMARY_KEY,
            0 if index.unique && index.columns.len() == 1 => flag::UNIQUE_KEY,
            0 => flag::MULTIPLE_KEY,
            _ => 0,
        };
        Some(kind | flag::PART_KEY)
    };
    table.indexes.iter().filter_map(flags_from).fold(0, |all, flags| all | flags)
}

/// Returns COLUMN_KEY.
pub(super) fn column_key(table: &Table, column: &Column) -> &'static str {
    let flags = key_flags(table, column);
    [(flag::PRIMARY_KEY, "PRI"), (flag::UNIQUE_KEY, "UNI"), (flag::MULTIPLE_KEY, "MUL")]
        .into_iter()
        .find_map(|(bit, name)| (flags & bit != 0).then_some(name))
        .unwrap_or_default()
}
