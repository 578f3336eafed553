//! Finds the columns of a table again in its next definition.

use binlog_catalog::internals::SqlName as _;
use binlog_catalog::{Column, Ddl, Table};
use binlog_sink::new_column_ids;

/// Returns the position in `new` of each column of `old`. `None`: the column is dropped.
///
/// A column gets a new id when a DDL rewrites its values. Without the DDL, only its name tells.
pub(crate) fn successors(old: &Table, new: &Table, ddl: Option<&Ddl>) -> Vec<Option<usize>> {
    let new_ids = ddl.map(|ddl| new_column_ids(old, new, ddl)).unwrap_or_default();
    let is_new = |next: &Column| old.columns.iter().all(|column| column.id != next.id);
    let successor = |column: &Column| {
        let id = new_ids.get(&column.id).copied().unwrap_or(column.id);
        let has_name = |next: &Column| next.name.is_same_name(&column.name);
        let by_name = || new.columns.iter().position(|next| has_name(next) && is_new(next));
        new.columns.iter().position(|next| next.id == id).or_else(by_name)
    };
    old.columns.iter().map(successor).collect()
}

/// Whether a DDL has removed a column whose values cannot be computed again.
pub(crate) fn drops_values(old: &Table, new: &Table, ddl: &Ddl) -> bool {
    let mut columns = old.columns.iter().zip(successors(old, new, Some(ddl)));
    columns.any(|(column, successor)| {
        column.is_writable() && successor.is_none_or(|offset| !new.columns[offset].is_visible())
    })
}
