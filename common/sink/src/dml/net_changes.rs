//! Reduces all changes of a row to its final state: the row is deleted, or *put*, which means
//! inserted or replaced.
//!
//! All deletes of a table run before all puts. The puts may then run in any order and in parallel,
//! even if rows swap the values of a unique key. They do not conflict with each other, because all
//! these rows exist together upstream. A put can only conflict with the old state of another
//! changed row, and replaces it.
//!
//! Keys are compared bytewise, so two distinct keys may be equal under their column's collation. In
//! that case, at most one of the two rows is put, and only after the other has been deleted.

use std::collections::HashMap;
use std::sync::Arc;

use binlog_catalog::{ChangeKind, Row, Value, tp};
use binlog_sql_client::literal;
use binlog_types::CommitTs;

use super::json_types::{changes_only_json_types, may_hide_json_types};
use super::ordered_change::OrderedChange;
use crate::sql::layout::Layout;

/// The last state of a row.
#[derive(Clone, Debug)]
pub(crate) struct NetChange<'a> {
    /// The first key column, or 0 if it is not an integer. Sorting by it groups neighbouring rows
    /// into one statement.
    pub(crate) sort_number: i128,
    /// The key columns as SQL literals, separated by commas.
    pub(crate) key_literals: String,
    /// Any image of the row. Only its key values are used.
    pub(crate) key_row: &'a Row,
    /// `None`: the row is deleted.
    pub(crate) final_row: Option<&'a Row>,
    /// The first change inserted the row, so the destination should not have it yet.
    pub(crate) is_new: bool,
    /// All changes of the row were updates that kept its key.
    pub(crate) only_updated: bool,
    /// commit_ts of the last change.
    pub(crate) commit_ts: CommitTs,
}

/// The net changes of one table.
#[derive(Debug)]
pub(crate) struct NetChanges<'a> {
    pub(crate) layout: Arc<Layout>,
    /// Sorted by key. Includes rows that were inserted and deleted again: a run that crashed may
    /// have inserted them.
    pub(crate) deletes: Vec<NetChange<'a>>,
    /// Sorted by key.
    pub(crate) puts: Vec<NetChange<'a>>,
    /// The first commit_ts of a put that the server will skip. See [`changes_only_json_types`].
    pub(crate) skipped_put: Option<CommitTs>,
}

/// What one change does to the row with a given key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    Insert,
    Update,
    Delete,
}

impl<'a> NetChanges<'a> {
    pub(crate) fn new(layout: Arc<Layout>, rows: Vec<OrderedChange<'a>>) -> Self {
        let mut changes_by_key: HashMap<String, NetChange<'a>> = HashMap::with_capacity(rows.len());
        let mut record_state = |row: &'a Row, effect: Effect, commit_ts: CommitTs| {
            let (sort_number, key) = sort_number_and_key(&layout, row);
            let final_row = (effect != Effect::Delete).then_some(row);
            let is_new = effect == Effect::Insert;
            let only_updated = effect == Effect::Update;
            match changes_by_key.get_mut(&key) {
                Some(change) => {
                    change.final_row = final_row;
                    change.only_updated &= only_updated;
                    change.commit_ts = commit_ts;
                }
                None => {
                    let change = NetChange {
                        sort_number,
                        key_literals: key.clone(),
                        key_row: row,
                        final_row,
                        is_new,
                        only_updated,
                        commit_ts,
                    };
                    changes_by_key.insert(key, change);
                }
            }
        };
        // The first old image of each row, if the table has JSON.
        let mut old_rows: HashMap<String, &'a Row> = HashMap::new();
        let has_json = layout.table.table.columns.iter().any(|column| column.ty.tp == tp::JSON);
        for change in rows {
            if has_json
                && let ChangeKind::Update { before: old, .. } | ChangeKind::Delete(old) =
                    change.kind
            {
                old_rows.entry(sort_number_and_key(&layout, old).1).or_insert(old);
            }
            match change.kind {
                ChangeKind::Insert(row) => record_state(row, Effect::Insert, change.commit_ts),
                ChangeKind::Delete(row) => record_state(row, Effect::Delete, change.commit_ts),
                ChangeKind::Update { before, after } => {
                    if same_key(&layout, before, after) {
                        record_state(after, Effect::Update, change.commit_ts);
                    } else {
                        record_state(before, Effect::Delete, change.commit_ts);
                        record_state(after, Effect::Insert, change.commit_ts);
                    }
                }
            }
        }
        let (mut puts, mut deletes): (Vec<_>, Vec<_>) =
            changes_by_key.into_values().partition(|n| n.final_row.is_some());
        // The server skips a put whose row compares equal to the stored one, so such a row is
        // deleted first, unless that would lose the values of downstream-only columns.
        let compares_equal = puts.iter().filter(|put| {
            let images = old_rows.get(&put.key_literals).zip(put.final_row);
            images.is_some_and(|(old, new)| {
                changes_only_json_types(&layout, old, new)
                    || !layout.has_extra_columns && may_hide_json_types(&layout, old, new)
            })
        });
        let mut skipped_put = None;
        if layout.has_extra_columns {
            skipped_put = compares_equal.map(|put| put.commit_ts).min();
        } else {
            deletes.extend(compares_equal.map(|put| NetChange { final_row: None, ..put.clone() }));
        }
        for changes in [&mut puts, &mut deletes] {
            changes.sort_unstable_by(|a, b| {
                (a.sort_number, &a.key_literals).cmp(&(b.sort_number, &b.key_literals))
            });
        }
        NetChanges { layout, deletes, puts, skipped_put }
    }
}

/// Whether an update keeps the row's key, byte for byte.
pub(crate) fn same_key(layout: &Layout, before: &Row, after: &Row) -> bool {
    layout.key_offsets.iter().flatten().all(|offset| before.get(*offset) == after.get(*offset))
}

/// Returns [`NetChange::sort_number`] and [`NetChange::key_literals`].
fn sort_number_and_key(layout: &Layout, row: &Row) -> (i128, String) {
    let mut key_literals = String::new();
    let mut sort_number = None;
    for offset in layout.key_offsets.iter().flatten() {
        if !key_literals.is_empty() {
            key_literals.push(',');
        }
        let (Some(Some(value)), Some(column)) = (row.get(*offset), layout.column(*offset)) else {
            continue;
        };
        sort_number.get_or_insert(match value {
            Value::Int(v) | Value::Year(v) => i128::from(*v),
            Value::UInt(v) => i128::from(*v),
            _ => 0,
        });
        literal::push_literal(&mut key_literals, value, column);
    }
    (sort_number.unwrap_or(0), key_literals)
}

#[cfg(test)]
mod tests {
    use binlog_catalog::{ColumnType, TableBuilder, TableRef};
    use binlog_sql_client::DbKind;
    use binlog_types::{SchemaVersion, TableId};

    use super::*;

    #[test]
    fn a_row_whose_json_changes_only_its_types_is_deleted_before_it_is_put() {
        let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
            .column("id", ColumnType::int())
            .column("j", ColumnType::json())
            .primary_key(&["id"]);
        let table = TableRef { schema: "d".into(), table: Arc::new(table.build()) };
        let layout = Arc::new(Layout::for_server(&table, Some(DbKind::TiDb)));
        let row = |text: &str| {
            let json = Value::from_text(text.as_bytes(), &table.table.columns[1]).unwrap();
            vec![Some(Value::Int(1)), Some(json)]
        };
        let deletes = |states: &[&str]| {
            let update =
                |pair: &[&str]| ChangeKind::Update { before: row(pair[0]), after: row(pair[1]) };
            let kinds = Vec::from_iter(states.windows(2).map(update));
            let rows = kinds.iter().map(|kind| OrderedChange {
                layout: Arc::clone(&layout),
                kind,
                commit_ts: CommitTs::new(5),
                progress_after: Default::default(),
            });
            let changes = NetChanges::new(Arc::clone(&layout), rows.collect());
            assert_eq!(changes.puts.len(), 1);
            changes.deletes.len()
        };
        assert_eq!(deletes(&["[2]", "null", "[2.0]"]), 1);
        assert_eq!(deletes(&["[0.0]", "[-0.0]"]), 1);
        assert_eq!(deletes(&["[2]", "[3]"]), 0);
        assert_eq!(deletes(&["[3]", "null", "[3.0000000000000004]"]), 1);
        assert_eq!(deletes(&[r#"{"a": 1e-9}"#, "null", r#"{"a": 0}"#]), 1);
        assert_eq!(deletes(&["[3]", "[3.00000002]"]), 0);
        assert_eq!(deletes(&["[3.0]", "[3.0000000000000004]"]), 0);
        // As from a restore, which does not know the old image.
        assert_eq!(deletes(&["[2.0]", "[2.0]"]), 1);
        assert_eq!(deletes(&["[true]", "[true]"]), 0);
    }
}
