//! Groups the row changes between two DDLs by table, and decides for which tables their order
//! matters.

use std::collections::HashMap;
use std::sync::Arc;

use binlog_catalog::{ChangeKind, Row, RowChange, Table, TableRef, Transaction};
use binlog_types::{CommitTs, RecordId};

use super::json_types::{is_rewritable, is_skipped_update};
use super::net_changes::{NetChanges, same_key};
use super::ordered_change::OrderedChange;
use crate::Error;
use crate::position::RowProgress;
use crate::sql::layout::Layout;

/// The row changes of one table with a key.
#[derive(Debug)]
pub(crate) enum KeyedTable<'a> {
    /// The last state of each changed row. Their order does not matter.
    NetChanges(NetChanges<'a>),
    /// All changes, in the order of the stream. Needed if an update must preserve values that exist
    /// only in the destination, if a row lacks a value for its key, or if [`Layout::is_guarded`].
    OneByOne(Vec<OrderedChange<'a>>),
}

/// The row changes of some transactions.
#[derive(Debug, Default)]
pub(crate) struct Batch<'a> {
    /// Tables with a key. They do not depend on each other.
    pub(crate) keyed: Vec<KeyedTable<'a>>,
    /// Changes of all keyless tables, in the order of the stream.
    pub(crate) keyless: Vec<OrderedChange<'a>>,
    pub(crate) invalid_text_columns: Vec<InvalidTextColumn>,
}

/// A column with a text that is invalid in its character set. The server replaces the invalid
/// characters.
#[derive(Debug)]
pub(crate) struct InvalidTextColumn {
    pub(crate) table: TableRef,
    pub(crate) column: String,
    /// The first transaction with such a text.
    pub(crate) commit_ts: CommitTs,
}

/// Splits the transactions so that each table has a single definition within a batch. Consecutive
/// transactions can see different definitions, because some DDLs change a table without producing
/// an event for the sink.
pub(crate) fn split_at_table_changes<'a>(
    transactions: Vec<&'a Transaction>,
) -> Vec<Vec<&'a Transaction>> {
    let mut batches: Vec<Vec<&'a Transaction>> = Vec::new();
    let mut batch: Vec<&'a Transaction> = Vec::new();
    let mut definitions: HashMap<(&'a str, &'a str), &'a Arc<Table>> = HashMap::new();
    for txn in transactions {
        let mut last_table: Option<&'a Arc<Table>> = None;
        for change in &txn.changes {
            let table = &change.table.table;
            if last_table.is_some_and(|last| Arc::ptr_eq(last, table)) {
                continue;
            }
            last_table = Some(table);
            let name = (&*change.table.schema, table.name.as_str());
            if definitions.get(&name).is_some_and(|known| !same_definition(known, table)) {
                definitions.clear();
                batches.push(std::mem::take(&mut batch));
            }
            definitions.insert(name, table);
        }
        batch.push(txn);
    }
    batches.push(batch);
    batches.retain(|batch| !batch.is_empty());
    batches
}

/// Whether two versions of a table have the same columns and indexes.
pub(crate) fn same_definition(a: &Arc<Table>, b: &Arc<Table>) -> bool {
    Arc::ptr_eq(a, b) || (a.columns == b.columns && a.indexes == b.indexes)
}

/// The collected changes of one table.
struct TableChanges<'a> {
    layout: Arc<Layout>,
    rows: Vec<OrderedChange<'a>>,
    apply_one_by_one: bool,
}

/// Whether only an UPDATE statement can apply this update, because `after` lacks some values of the
/// destination's row.
fn needs_update_statement(layout: &Layout, before: &Row, after: &Row) -> bool {
    // If no other unique key can conflict, ON DUPLICATE KEY UPDATE keeps the columns that only the
    // destination has.
    let loses_extra_columns = layout.has_extra_columns
        && (layout.unique_keys.has_more_than_row_key() || !same_key(layout, before, after));
    loses_extra_columns || !layout.has_all_values(after)
}

impl<'a> Batch<'a> {
    /// Groups the changes of one batch of [`split_at_table_changes`]. Skips changes that an earlier
    /// run has applied: keyless changes up to `applied_progress`, and any change for which
    /// `is_applied` returns true.
    pub(crate) fn new(
        transactions: impl IntoIterator<Item = &'a Transaction>,
        applied_progress: RowProgress,
        is_applied: impl Fn(&TableRef, RecordId) -> bool,
        layout_of: impl Fn(&TableRef) -> Layout,
    ) -> Result<Self, Error> {
        let mut tables: Vec<TableChanges<'a>> = Vec::new();
        let mut table_indexes: HashMap<(&'a str, &'a str), usize> = HashMap::new();
        let mut keyless: Vec<OrderedChange<'a>> = Vec::new();
        let mut invalid_text_columns: Vec<InvalidTextColumn> = Vec::new();
        for txn in transactions {
            let record = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
            let earlier_changes = keyless.len();
            for (change_number, change) in (txn.chunk.before + 1..).zip(&txn.changes) {
                if is_applied(&change.table, record) {
                    continue;
                }
                let name = (&*change.table.schema, change.table.table.name.as_str());
                let index = match table_indexes.get(&name) {
                    Some(index) => *index,
                    None => {
                        let layout = Arc::new(layout_of(&change.table));
                        let apply_one_by_one = layout.is_guarded()
                            || (layout.lacks_changes && layout.unique_keys.has_more_than_row_key());
                        tables.push(TableChanges { layout, rows: Vec::new(), apply_one_by_one });
                        table_indexes.insert(name, tables.len() - 1);
                        tables.len() - 1
                    }
                };
                let Some(table_changes) = tables.get_mut(index) else { continue };
                check_value_count(&table_changes.layout, change, txn.commit_ts)?;
                if let ChangeKind::Insert(row) | ChangeKind::Update { after: row, .. } =
                    &change.kind
                    && let Some(column) = table_changes.layout.invalid_text_column(row)
                    && !invalid_text_columns
                        .iter()
                        .any(|known| known.table == change.table && known.column == column.name)
                {
                    invalid_text_columns.push(InvalidTextColumn {
                        table: change.table.clone(),
                        column: column.name.clone(),
                        commit_ts: txn.commit_ts,
                    });
                }
                let row = OrderedChange {
                    layout: Arc::clone(&table_changes.layout),
                    kind: &change.kind,
                    commit_ts: txn.commit_ts,
                    progress_after: RowProgress { record, applied_changes: change_number },
                };
                if table_changes.layout.key_offsets.is_none() {
                    keyless.push(row);
                } else {
                    let layout = &table_changes.layout;
                    table_changes.apply_one_by_one |= match &change.kind {
                        ChangeKind::Update { before, after } => {
                            needs_update_statement(layout, before, after)
                                || !(layout.has_key_values(before) && layout.has_key_values(after))
                        }
                        ChangeKind::Insert(row) => layout.missing_key_columns(row).next().is_some(),
                        ChangeKind::Delete(row) => !layout.has_key_values(row),
                    };
                    table_changes.rows.push(row);
                }
            }
            // At the last keyless change, mark the whole record or chunk as applied instead of
            // saving the change's number. A later run may use a different table filter, and would
            // then number the changes differently.
            if keyless.len() > earlier_changes
                && let Some(last) = keyless.last_mut()
            {
                last.progress_after.applied_changes =
                    txn.chunk.through.unwrap_or(RowProgress::ALL_CHANGES);
            }
        }
        keyless.retain(|row| row.progress_after > applied_progress);
        let mut keyed: Vec<KeyedTable<'a>> = Vec::new();
        for table in tables.into_iter().filter(|t| !t.rows.is_empty()) {
            keyed.push(if table.apply_one_by_one {
                KeyedTable::OneByOne(table.rows)
            } else {
                KeyedTable::NetChanges(NetChanges::new(table.layout, table.rows))
            });
        }
        Ok(Batch { keyed, keyless, invalid_text_columns })
    }

    /// The updates that the downstream may take for no change, as their table and commit_ts.
    pub(crate) fn skipped_updates(&self) -> impl Iterator<Item = (&TableRef, CommitTs)> {
        let puts = self.keyed.iter().filter_map(|table| match table {
            KeyedTable::NetChanges(net) => Some((&net.layout.table, net.skipped_put?)),
            KeyedTable::OneByOne(_) => None,
        });
        let ordered = self.keyed.iter().flat_map(|table| match table {
            KeyedTable::NetChanges(_) => &[][..],
            KeyedTable::OneByOne(changes) => changes,
        });
        let keyless = self.keyless.iter().filter(|change| !is_rewritable(change));
        let updates = ordered.chain(keyless).filter(|change| is_skipped_update(change));
        puts.chain(updates.map(|change| (&change.layout.table, change.commit_ts)))
    }
}

fn check_value_count(
    layout: &Layout,
    change: &RowChange,
    commit_ts: CommitTs,
) -> Result<(), Error> {
    match &change.kind {
        ChangeKind::Insert(row) | ChangeKind::Delete(row) => {
            layout.check_value_count(row, commit_ts)
        }
        ChangeKind::Update { before, after } => {
            layout.check_value_count(before, commit_ts)?;
            layout.check_value_count(after, commit_ts)
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use binlog_catalog::{Chunk, ColumnType, Row, TableBuilder, TableRef, Value};
    use binlog_types::{SchemaVersion, StartTs, TableId};

    use super::*;
    use crate::dml::net_changes::NetChange;

    fn table(columns: &[&str], keyed: bool) -> TableRef {
        let mut builder = TableBuilder::new(TableId(1), "t", SchemaVersion(1));
        for name in columns {
            builder = builder.column(*name, ColumnType::int());
        }
        let builder = if keyed { builder.primary_key(&["id"]) } else { builder };
        TableRef { schema: "d".into(), table: Arc::new(builder.build()) }
    }

    fn row(values: &[i64]) -> Row {
        values.iter().map(|v| Some(Value::Int(*v))).collect()
    }

    pub(crate) fn txn(commit_ts: u64, table: &TableRef, kinds: Vec<ChangeKind>) -> Transaction {
        Transaction {
            start_ts: StartTs::new(commit_ts - 1),
            commit_ts: CommitTs::new(commit_ts),
            schema_version: SchemaVersion(1),
            chunk: Chunk::WHOLE,
            changes: kinds
                .into_iter()
                .map(|kind| RowChange { table: table.clone(), kind })
                .collect(),
        }
    }

    fn keys(list: &[NetChange<'_>]) -> Vec<String> {
        list.iter().map(|n| n.key_literals.clone()).collect()
    }

    #[test]
    fn rows_are_reduced_to_their_last_state() {
        let t = table(&["id", "v"], true);
        let update = |a: &[i64], b: &[i64]| ChangeKind::Update { before: row(a), after: row(b) };
        let txns = [
            txn(10, &t, vec![ChangeKind::Insert(row(&[1, 1])), ChangeKind::Insert(row(&[2, 1]))]),
            txn(20, &t, vec![update(&[1, 1], &[1, 2]), update(&[1, 2], &[7, 2])]),
            txn(30, &t, vec![ChangeKind::Delete(row(&[2, 1])), ChangeKind::Insert(row(&[10, 5]))]),
        ];
        let batch = Batch::new(&txns, RowProgress::default(), |_, _| false, Layout::new).unwrap();
        let [KeyedTable::NetChanges(changes)] = batch.keyed.as_slice() else { panic!("{batch:?}") };
        assert_eq!(keys(&changes.deletes), ["1", "2"]);
        assert_eq!(keys(&changes.puts), ["7", "10"]);
        assert_eq!(changes.puts[0].final_row, Some(&row(&[7, 2])));
    }

    #[test]
    fn changes_of_keyless_tables_keep_their_order_and_are_applied_once() {
        let t = table(&["a"], false);
        let txns = [
            txn(10, &t, vec![ChangeKind::Insert(row(&[1])), ChangeKind::Insert(row(&[1]))]),
            txn(20, &t, vec![ChangeKind::Delete(row(&[1])), ChangeKind::Insert(row(&[2]))]),
        ];
        let batch = Batch::new(&txns, RowProgress::default(), |_, _| false, Layout::new).unwrap();
        assert_eq!(batch.keyless.len(), 4);
        assert_eq!(batch.keyless[1].progress_after.applied_changes, RowProgress::ALL_CHANGES);
        let at = |commit_ts, sequence| RowProgress {
            record: RecordId {
                commit_ts: CommitTs::new(commit_ts),
                start_ts: StartTs::new(commit_ts - 1),
            },
            applied_changes: sequence,
        };
        let left = |done| Batch::new(&txns, done, |_, _| false, Layout::new).unwrap().keyless.len();
        assert_eq!(left(at(10, RowProgress::ALL_CHANGES)), 2);
        assert_eq!(left(at(20, 1)), 1);
        assert_eq!(left(at(20, RowProgress::ALL_CHANGES)), 0);
    }

    #[test]
    fn row_progress_counts_over_all_chunks_of_a_record() {
        let t = table(&["a"], false);
        let kinds = || vec![ChangeKind::Insert(row(&[1])), ChangeKind::Insert(row(&[2]))];
        let part = |before, through| Transaction {
            chunk: Chunk { before, through },
            ..txn(10, &t, kinds())
        };
        let txns = [part(0, Some(5)), part(5, None)];
        let sequences: Vec<u64> =
            Batch::new(&txns, RowProgress::default(), |_, _| false, Layout::new)
                .unwrap()
                .keyless
                .iter()
                .map(|row| row.progress_after.applied_changes)
                .collect();
        // The filter excludes three changes of the first chunk.
        assert_eq!(sequences, [1, 5, 6, RowProgress::ALL_CHANGES]);
    }

    #[test]
    fn a_changed_table_definition_starts_a_new_batch() {
        let narrow = table(&["id"], true);
        let wide = table(&["id", "v"], true);
        let txns = [
            txn(10, &narrow, vec![ChangeKind::Insert(row(&[1]))]),
            txn(20, &wide, vec![ChangeKind::Insert(row(&[2, 2]))]),
            txn(30, &wide, vec![ChangeKind::Delete(row(&[1, 2]))]),
        ];
        let runs = split_at_table_changes(txns.iter().collect());
        assert_eq!(runs.iter().map(Vec::len).collect::<Vec<_>>(), [1, 2]);
        assert!(split_at_table_changes(Vec::new()).is_empty());
    }

    #[test]
    fn a_row_that_does_not_fit_its_table_is_refused() {
        let t = table(&["id", "v"], true);
        let txns = [txn(10, &t, vec![ChangeKind::Insert(row(&[1]))])];
        assert!(matches!(
            Batch::new(&txns, RowProgress::default(), |_, _| false, Layout::new),
            Err(Error::WrongValueCount { values: 1, columns: 2, .. })
        ));
        let txns = [txn(10, &t, vec![ChangeKind::Delete(vec![None, Some(Value::Int(1))])])];
        let batch = Batch::new(&txns, RowProgress::default(), |_, _| false, Layout::new).unwrap();
        assert!(matches!(&batch.keyed[..], [KeyedTable::OneByOne(_)]), "net changes need a key");
    }
}
