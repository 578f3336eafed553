//! How binlogs and capture show the changes that a transaction has made in a table.

use super::definition::{Definition, Row};
use super::table::Change;
use crate::site::Mode;

pub(crate) fn as_shown(mode: Mode, table: &Definition, changes: &[Change]) -> Vec<Change> {
    let binlog = changes.iter().flat_map(|change| in_binlog(table, change)).collect();
    match mode {
        Mode::Binlogs => binlog,
        Mode::Capture => captured(table, binlog),
    }
}

/// An update that moves a row in TiKV has two halves. See `updateRecord` in TiDB's
/// `executor/write.go`, and `partitionedTableUpdateRecord` in `table/tables/partition.go`.
fn in_binlog(table: &Definition, change: &Change) -> Vec<Change> {
    let Some((before, after)) = change.as_update() else { return vec![change.clone()] };
    if table.is_clustered && changes_any(change, &table.indexes[0].columns) {
        vec![Change::delete(before), Change::insert(after)]
    } else if table.partition_of(before) != table.partition_of(after) {
        vec![Change::insert(after), Change::delete(before)]
    } else {
        vec![change.clone()]
    }
}

/// See "Rows and schema" in docs/design/capture.md.
fn captured(table: &Definition, binlog: Vec<Change>) -> Vec<Change> {
    let mut net = net_changes(table, binlog);
    let changes_unique_value =
        |change: &Change| table.indexes.iter().any(|index| changes_any(change, &index.columns));
    if net.iter().filter(|change| changes_unique_value(change)).count() > 1 {
        let updates: Vec<_> = net.extract_if(.., |change| changes_unique_value(change)).collect();
        for (before, after) in updates.iter().filter_map(Change::as_update) {
            net.extend([Change::delete(before), Change::insert(after)]);
        }
    }
    net.sort_by_key(|change| (change.after.is_some(), change.before.is_none()));
    net
}

/// One change for each key in TiKV. Without a clustered key, each insert gets a new one.
fn net_changes(table: &Definition, binlog: Vec<Change>) -> Vec<Change> {
    let key = |row: &Option<Row>| row.as_ref().map(|row| table.identity(row));
    let mut net = Vec::<Change>::new();
    for change in binlog {
        let is_same_row = |earlier: &&mut Change| match change.before {
            Some(_) => earlier.after == change.before,
            None => table.is_clustered && key(&earlier.before) == key(&change.after),
        };
        match net.iter_mut().find(is_same_row) {
            Some(earlier) => earlier.after = change.after,
            None => net.push(change),
        }
    }
    net.retain(|change| change.before != change.after);
    net
}

fn changes_any(change: &Change, columns: &[usize]) -> bool {
    change.columns().iter().any(|column| columns.contains(column))
}
