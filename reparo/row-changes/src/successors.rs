//! Maps the columns of a table to those of its next definition.

use binlog_catalog::column_pairs::new_column_ids;
use binlog_catalog::{Column, Ddl, Table};

/// Returns the position in `new` of each column of `old`, or `None` for a dropped column.
///
/// A column gets a new ID when a DDL rewrites its values. Without the DDL, such a column can only
/// be matched by name.
pub fn successors(old: &Table, new: &Table, ddl: Option<&Ddl>) -> Vec<Option<usize>> {
    let new_ids = new_column_ids(old, new, ddl);
    let successor = |column: &Column| {
        let id = new_ids.get(&column.id).copied().unwrap_or(column.id);
        new.columns.iter().position(|next| next.id == id)
    };
    old.columns.iter().map(successor).collect()
}

/// Whether a DDL removed a column whose values cannot be recomputed.
pub fn drops_values(old: &Table, new: &Table, ddl: &Ddl) -> bool {
    let mut columns = old.columns.iter().zip(successors(old, new, Some(ddl)));
    columns.any(|(column, successor)| {
        column.is_writable() && successor.is_none_or(|offset| !new.columns[offset].is_visible())
    })
}
