//! Selects which columns and indexes of a table are created in the destination.

use binlog_catalog::{Column, Index, Table};

use crate::warn_once::WarnOnce;

/// Returns the columns to create in the destination. The remaining columns are internal to TiDB.
pub(super) fn visible_columns(table: &Table) -> impl Iterator<Item = &Column> {
    table.columns.iter().filter(|c| c.is_visible())
}

/// Returns the indexes to create in the destination. Skips expression indexes, with a warning for each.
pub(super) fn supported_indexes<'a>(
    table: &'a Table,
    label: &str,
    warnings: &mut WarnOnce,
) -> impl Iterator<Item = &'a Index> + use<'a> {
    let mut supported = Vec::new();
    for index in table.indexes.iter().filter(|i| i.public) {
        if is_over_columns(table, index) {
            supported.push(index);
        } else {
            warnings.report(format!(
                "{label}: index `{}` is not created, because it is over an expression",
                index.name
            ));
        }
    }
    supported.into_iter()
}

/// Whether the index is over columns, and not over expressions.
pub(super) fn is_over_columns(table: &Table, index: &Index) -> bool {
    !index.columns.is_empty()
        && index.columns.iter().all(|part| table.columns.get(part.offset).is_some_and(Column::is_visible))
}
