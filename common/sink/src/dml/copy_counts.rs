//! Computes how many copies of each row must be inserted into keyless tables, or deleted from them.
//!
//! Equal rows of such a table cannot be told apart, so only their number matters. An update deletes
//! one copy of a row and inserts one copy of another. If a row changes many times, the downstream
//! searches for it only once.

use std::collections::HashMap;
use std::sync::Arc;

use binlog_catalog::{ChangeKind, Row};
use binlog_types::CommitTs;

use super::ordered_change::OrderedChange;
use super::statement;
use crate::sql::layout::Layout;

/// How many copies of a row to insert or delete.
#[derive(Debug)]
pub(crate) struct CopyCount<'a> {
    pub(crate) layout: Arc<Layout>,
    pub(crate) row: &'a Row,
    /// Copies to insert, or to delete if negative. Never 0.
    pub(crate) difference: i64,
    /// commit_ts of the row's last change.
    pub(crate) commit_ts: CommitTs,
}

/// Returns the net count for each row, deletes before inserts. `None`: a change lacks values that
/// only the destination knows, so the changes must be applied one by one.
pub(crate) fn net_copy_counts<'r, 'a: 'r>(
    changes: impl IntoIterator<Item = &'r OrderedChange<'a>>,
) -> Option<Vec<CopyCount<'a>>> {
    let mut counts: Vec<CopyCount<'a>> = Vec::new();
    let mut count_indexes: HashMap<(*const Layout, String), usize> = HashMap::new();
    let mut add_copies = |change: &OrderedChange<'a>, row: &'a Row, difference: i64| {
        if !change.layout.has_all_values(row) {
            return None;
        }
        let key = (Arc::as_ptr(&change.layout), row_text(&change.layout, row));
        let index = *count_indexes.entry(key).or_insert_with(|| {
            let layout = Arc::clone(&change.layout);
            counts.push(CopyCount { layout, row, difference: 0, commit_ts: change.commit_ts });
            counts.len() - 1
        });
        let count = counts.get_mut(index)?;
        count.difference += difference;
        count.commit_ts = change.commit_ts;
        Some(())
    };
    for change in changes {
        match change.kind {
            ChangeKind::Insert(row) => add_copies(change, row, 1)?,
            ChangeKind::Delete(row) => add_copies(change, row, -1)?,
            ChangeKind::Update { before, after } => {
                add_copies(change, before, -1)?;
                add_copies(change, after, 1)?;
            }
        }
    }
    counts.retain(|c| c.difference != 0);
    counts.sort_by_key(|c| c.difference > 0);
    Some(counts)
}

/// Writes the row as text, to find equal rows.
fn row_text(layout: &Layout, row: &Row) -> String {
    let mut text = String::new();
    for offset in &layout.written_columns {
        statement::push_value(&mut text, layout, *offset, row);
        text.push(',');
    }
    text
}

#[cfg(test)]
mod tests {
    use binlog_catalog::{ColumnType, TableBuilder, TableRef, Value};
    use binlog_types::{SchemaVersion, TableId};

    use super::*;
    use crate::position::RowProgress;

    fn row(v: i64) -> Row {
        vec![Some(Value::Int(v))]
    }

    fn counted(kinds: &[ChangeKind]) -> Option<Vec<(Row, i64)>> {
        let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
            .column("a", ColumnType::int())
            .build();
        let layout =
            Arc::new(Layout::new(&TableRef { schema: "d".into(), table: Arc::new(table) }));
        let rows: Vec<OrderedChange<'_>> = kinds
            .iter()
            .map(|kind| OrderedChange {
                layout: layout.clone(),
                kind,
                commit_ts: CommitTs::new(1),
                progress_after: RowProgress::default(),
            })
            .collect();
        Some(net_copy_counts(&rows)?.into_iter().map(|c| (c.row.clone(), c.difference)).collect())
    }

    #[test]
    fn changes_are_reduced_to_their_difference() {
        let update = |a, b| ChangeKind::Update { before: row(a), after: row(b) };
        let kinds = [
            ChangeKind::Insert(row(1)),
            ChangeKind::Insert(row(1)),
            update(5, 6),
            update(6, 7),
            update(9, 9),
            ChangeKind::Insert(row(4)),
            ChangeKind::Delete(row(4)),
        ];
        assert_eq!(counted(&kinds).unwrap(), [(row(5), -1), (row(1), 2), (row(7), 1)]);
    }

    #[test]
    fn rows_with_unbound_columns_are_not_counted() {
        let kinds = [ChangeKind::Update { before: vec![None], after: row(1) }];
        assert_eq!(counted(&kinds), None);
    }
}
