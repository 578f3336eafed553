//! The history of a row and of each of its columns, starting at its first selected change.

use binlog_catalog::{Column, Row, Table, Value};
use binlog_net_changes::{HistoryEntry, Image, NetChange, TableVersions};
use binlog_row_changes::guarded_change::Guard;
use binlog_row_changes::split_updates::LATER_MOVE;
use binlog_types::{RecordId, TableId};

use super::rules::Rules;
use super::tables::FollowedTables;
use crate::report::MAX_LINES;

/// The role of a change in the undo.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// The change is to be undone.
    Selected,
    /// The change was made by an earlier run of the same undo.
    EarlierRun,
    Other,
}

/// What one change, or all changes of a transaction, did to a row.
#[derive(Debug)]
pub(super) struct Effect {
    pub(super) record: RecordId,
    pub(super) role: Role,
    pub(super) table: TableId,
    has_key: bool,
    before: Option<Image>,
    /// In a keyless table, this is the row whose copies are counted.
    after: Option<Image>,
    added_copies: i64,
    changes: u64,
    /// An unselected update removed the row, which survives under a different identity.
    moves_away: bool,
}

impl Effect {
    pub(super) fn from_entry(versions: &TableVersions, entry: HistoryEntry) -> Option<Self> {
        let HistoryEntry { record, tag, link, before, after, .. } = entry;
        let moves_away = link == LATER_MOVE && after.is_none();
        let roles = [Role::Selected, Role::EarlierRun, Role::Other];
        let role = *roles.get(usize::from(tag))?;
        let version = versions.get(after.as_ref().or(before.as_ref())?.version)?;
        let table = version.table.table.id;
        let has_key = version.key.is_some();
        let added_copies = i64::from(after.is_some()) - i64::from(before.is_some());
        let (before, after) = if has_key { (before, after) } else { (None, after.or(before)) };
        Some(Effect {
            record,
            role,
            table,
            has_key,
            before,
            after,
            added_copies,
            changes: 1,
            moves_away,
        })
    }

    pub(super) fn append(&mut self, later: Effect) {
        self.after = later.after;
        self.added_copies += later.added_copies;
        self.changes += later.changes;
        self.moves_away |= later.moves_away;
    }

    pub(super) fn is_nothing(&self) -> bool {
        if self.has_key { self.before == self.after } else { self.added_copies == 0 }
    }
}

/// The first later transactions that modified a row or column, up to one more than a report shows.
#[derive(Debug, Default)]
pub(crate) struct LaterTransactions(pub(super) Vec<RecordId>);

impl LaterTransactions {
    fn add(&mut self, record: RecordId) {
        if self.0.len() <= MAX_LINES && self.0.last() != Some(&record) {
            self.0.push(record);
        }
    }
}

/// A column that a selected update has changed.
#[derive(Debug)]
pub(crate) struct ColumnHistory {
    /// Its position in the current table definition.
    pub(crate) offset: usize,
    /// Its value before the first such update.
    pub(crate) before: Value,

    pub(crate) later: LaterTransactions,
}

#[derive(Debug, Default)]
pub(crate) struct RowHistory {
    pub(crate) net: NetChange,
    /// Ordered by position. `None` if the row cannot be tracked by column, for example because it
    /// was inserted or deleted.
    pub(crate) columns: Option<Vec<ColumnHistory>>,
    pub(crate) later: LaterTransactions,
    /// The row that the first selected change has inserted, if its key has later changes.
    pub(super) inserted: Option<Image>,
    /// The row's image when an unselected update first changed its identity.
    pub(super) moved: Option<Image>,
    /// The row's image when an earlier run deleted it in order to reinsert it, if that run stopped
    /// before the insert.
    pub(super) removed: Option<Image>,

    /// A selected change of the row is, or may be, one half of an update.
    pub(super) is_half: bool,
}

impl RowHistory {
    /// Appends the next effect.
    pub(super) fn add(
        &mut self,
        versions: &TableVersions,
        tables: &FollowedTables,
        effect: Effect,
        rules: Rules,
    ) {
        let is_first = self.net.selected_count == 0;

        if is_first && effect.role != Role::Selected {
            return;
        }
        if effect.role == Role::EarlierRun && effect.has_key {
            let came_back = if rules.has_units() {
                self.is_wanted(versions, tables, effect.after.as_ref())
            } else {
                !rules.options.with_dependents
            };
            if came_back {
                // The row has been restored, so its later changes are irrelevant to this undo.
                *self = RowHistory::default();
                return;
            }
        }

        if self.removed.take().is_some() {
            self.columns = None;
        }
        if effect.role == Role::EarlierRun && effect.after.is_none() && rules.has_units() {
            self.removed = effect.before;
            self.net.after = None;
            return;
        }

        if effect.moves_away && effect.added_copies < 0 && self.moved.is_none() {
            self.moved = effect.before.as_ref().or(effect.after.as_ref()).cloned();
        }
        if effect.has_key && self.net.before.is_none() && self.inserted.is_none() {
            self.inserted = self.net.after.take();
        }
        // Otherwise, the change of an earlier run cancels the changes that it undid.
        let is_selected = effect.role != Role::Other;
        if !is_selected {
            self.later.add(effect.record);
        }
        let columns = if is_first { Some(Vec::new()) } else { self.columns.take() };
        self.columns = columns
            .and_then(|columns| follow_columns(columns, versions, tables, &effect, is_selected));

        let Effect { record, before, after, added_copies, changes, .. } = effect;
        // A later copy of a keyless row would hide that a DDL removed the selected one.
        let keeps_image = !effect.has_key && !is_first && rules.has_units();
        let after = if keeps_image { self.net.after.take() } else { after };
        let mut net = NetChange::new(before, after, added_copies, record.commit_ts, is_selected);
        net.selected_count *= changes;
        self.net.append(net);
    }

    /// Whether other transactions have since written the values that a change with this guard sets.
    pub(super) fn has_later_values(&self, guard: Guard) -> bool {
        match &self.columns {
            Some(columns) if guard == Guard::Columns => {
                columns.iter().any(|column| !column.later.0.is_empty())
            }
            _ => self.net.later_unselected.count > 0,
        }
    }

    /// Whether `image` has the desired values, either in the whole row or in the tracked columns.
    fn is_wanted(
        &self,
        versions: &TableVersions,
        tables: &FollowedTables,
        image: Option<&Image>,
    ) -> bool {
        let (Some(wanted), Some(image)) = (&self.net.before, image) else {
            return self.net.before.is_none() && image.is_none();
        };
        let table = versions.table(image.version).map(|table| tables.present_version(table.id));
        let [wanted, row] = [wanted, image].map(|image| tables.present_row(versions, image, false));
        let (Some(Ok(table)), Ok(wanted), Ok(row)) = (table, wanted, row) else { return false };
        let is_back = |column: &ColumnHistory| {
            table.table.columns.get(column.offset).is_some_and(Column::updates_itself)
                || row.get(column.offset).and_then(Option::as_ref) == Some(&column.before)
        };
        has_values(&table.table, &row, &wanted)
            || self.columns.as_ref().is_some_and(|columns| columns.iter().all(is_back))
    }
}

/// Whether `row` has each value of `wanted` that a statement can write.
pub(super) fn has_values(table: &Table, row: &Row, wanted: &Row) -> bool {
    changed_columns(table, row, wanted)
        .all(|(offset, _)| wanted.get(offset).is_none_or(Option::is_none))
}

fn follow_columns(
    mut columns: Vec<ColumnHistory>,
    versions: &TableVersions,
    tables: &FollowedTables,
    effect: &Effect,
    is_selected: bool,
) -> Option<Vec<ColumnHistory>> {
    let before = effect.before.as_ref()?;
    let after = effect.after.as_ref()?;
    let table = tables.present_version(versions.table(before.version)?.id).ok()?;
    let [before, after] =
        [before, after].map(|image| tables.present_row(versions, image, false).ok());
    let before = before?;
    let after = after?;
    for (offset, _) in changed_columns(&table.table, &before, &after) {
        match columns.binary_search_by_key(&offset, |column| column.offset) {
            Ok(index) if !is_selected => columns[index].later.add(effect.record),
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

/// The columns that an update changes, with their positions, excluding generated columns.
pub(crate) fn changed_columns<'a>(
    table: &'a Table,
    before: &'a Row,
    after: &'a Row,
) -> impl Iterator<Item = (usize, &'a Column)> {
    let columns = table.columns.iter().enumerate();
    columns.filter(|(offset, column)| {
        column.is_writable() && before.get(*offset) != after.get(*offset)
    })
}
