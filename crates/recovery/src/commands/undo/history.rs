//! What happened to a row, and to each of its columns, from its first selected change on.

use binlog_catalog::{Column, Row, Table, Value};
use binlog_changes::{HistoryEntry, NetChange, TableVersions};
use binlog_types::RecordId;

use super::report::MAX_LINES;
use super::tables::FollowedTables;

/// What a change is to the undo.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// The undo takes it back.
    Selected,
    /// An earlier run of the same undo has made it.
    EarlierRun,
    Other,
}

/// The first transactions that changed something again: one more than a report shows.
#[derive(Debug, Default)]
pub(super) struct LaterTransactions(pub(super) Vec<RecordId>);

impl LaterTransactions {
    fn add(&mut self, record: RecordId) {
        if self.0.len() <= MAX_LINES && self.0.last() != Some(&record) {
            self.0.push(record);
        }
    }
}

/// A column that a selected update has changed.
#[derive(Debug)]
pub(super) struct ColumnHistory {
    /// Its position in the present table.
    pub(super) offset: usize,
    /// Its value before the first such update.
    pub(super) before: Value,
    pub(super) later: LaterTransactions,
}

#[derive(Debug, Default)]
pub(super) struct RowHistory {
    pub(super) net: NetChange,
    /// Ordered by position. `None`: the row has no columns to follow, for example because it was
    /// inserted or deleted.
    pub(super) columns: Option<Vec<ColumnHistory>>,
    pub(super) later: LaterTransactions,
    /// An earlier run of the undo has brought the row back.
    pub(super) came_back: bool,
}

impl RowHistory {
    /// Adds the next change. `is_selection_fixed` is false if this run may select changes that
    /// earlier runs did not.
    pub(super) fn add(
        &mut self,
        versions: &TableVersions,
        tables: &FollowedTables,
        entry: HistoryEntry,
        is_selection_fixed: bool,
    ) {
        let is_first = self.net.selected_count == 0;
        if is_first && entry.tag != Role::Selected as u8 {
            return;
        }
        let version = entry
            .after
            .as_ref()
            .or(entry.before.as_ref())
            .and_then(|image| versions.get(image.version));
        let has_key = version.is_some_and(|version| version.key.is_some());
        if entry.tag == Role::EarlierRun as u8 && has_key && is_selection_fixed {
            *self = RowHistory { came_back: true, ..RowHistory::default() };
            return;
        }
        // Otherwise, the change of an earlier run cancels those that it took back.
        let is_selected = entry.tag != Role::Other as u8;
        if !is_selected {
            self.later.add(entry.record);
        }
        let columns = if is_first { Some(Vec::new()) } else { self.columns.take() };
        self.columns = columns
            .and_then(|columns| follow_columns(columns, versions, tables, &entry, is_selected));

        let HistoryEntry { record, before, after, .. } = entry;
        let copies = i64::from(after.is_some()) - i64::from(before.is_some());
        let (before, after) = if has_key { (before, after) } else { (None, after.or(before)) };
        self.net.append(NetChange::new(before, after, copies, record.commit_ts, is_selected));
    }
}

fn follow_columns(
    mut columns: Vec<ColumnHistory>,
    versions: &TableVersions,
    tables: &FollowedTables,
    entry: &HistoryEntry,
    is_selected: bool,
) -> Option<Vec<ColumnHistory>> {
    let before = entry.before.as_ref()?;
    let after = entry.after.as_ref()?;
    let table = tables.present_version(versions.table(before.version)?.id).ok()?;
    let [before, after] =
        [before, after].map(|image| tables.present_row(versions, image, false).ok());
    let before = before?;
    let after = after?;
    for (offset, _) in changed_columns(&table.table, &before, &after) {
        match columns.binary_search_by_key(&offset, |column| column.offset) {
            Ok(index) if !is_selected => columns[index].later.add(entry.record),
            Err(index) if is_selected => {
                let before = before.get(offset)?.clone()?;
                columns.insert(
                    index,
                    ColumnHistory { offset, before, later: LaterTransactions::default() },
                );
            }
            _ => {}
        }
    }
    Some(columns)
}

/// The columns that an update changes, with their positions. Generated ones do not count.
pub(super) fn changed_columns<'a>(
    table: &'a Table,
    before: &'a Row,
    after: &'a Row,
) -> impl Iterator<Item = (usize, &'a Column)> {
    let columns = table.columns.iter().enumerate();
    columns.filter(|(offset, column)| {
        column.is_writable() && before.get(*offset) != after.get(*offset)
    })
}
