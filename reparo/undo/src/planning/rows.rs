//! Decides how to undo the changes of one row.

use binlog_catalog::{Column, Row, Table, TableRef, Value};
use binlog_error::Error;
use binlog_net_changes::codec::row_size;
use binlog_net_changes::{Image, NetChange, TableVersions};
use binlog_render::masks::Masks;
use binlog_render::row_text::key_text;
use binlog_row_changes::guarded_change::{Guard, GuardedChange};
use binlog_sink::row_sql::{Layout, changes_only_json_types};
use binlog_sink::{refresh_zoned_values, zoned_columns};
use binlog_sql_client::DbKind;
use binlog_types::{RecordId, local_time};

use super::history::{ColumnHistory, RowHistory, has_values};
use super::rules::Rules;
use super::tables::FollowedTables;
use crate::report::{Conflict, MOVED};

#[derive(Debug)]
pub(super) enum Action {
    /// The row already has its desired values.
    Keep,
    /// The row has its desired values because another client inserted or deleted it.
    SettledByOthers,
    /// The row is absent, as desired, but only because another client's update changed its
    /// identity.
    MovedByOthers,
    Undo(GuardedChange),
    /// The row was modified again later, so it is left unchanged.
    Conflict {
        conflict: Conflict,
        change: GuardedChange,
        /// The first transactions that changed it.
        dependents: Vec<RecordId>,
        /// They changed only other columns.
        is_in_other_columns: bool,
    },
    /// The row cannot be undone.
    Impossible {
        reason: String,
        copies: u64,
        change: Option<GuardedChange>,
    },
}

impl Action {
    /// The change that the row needs, even if it cannot be applied.
    pub(super) fn change(&self) -> Option<&GuardedChange> {
        match self {
            Action::Keep | Action::SettledByOthers | Action::MovedByOthers => None,
            Action::Undo(change) | Action::Conflict { change, .. } => Some(change),
            Action::Impossible { change, .. } => change.as_ref(),
        }
    }
}

pub(super) fn action(
    versions: &TableVersions,
    tables: &FollowedTables,
    history: &RowHistory,
    rules: Rules,
    masks: &Masks,
) -> Action {
    let net = &history.net;
    let image = net.after.as_ref().or(net.before.as_ref()).or(history.moved.as_ref());
    let Some(image) = image else { return keep(net) };
    let Some(version) = versions.get(image.version) else { return Action::Keep };
    if version.key.is_none() && net.added_copies == 0 && rules.has_units() {
        return Action::Keep;
    }
    let action =
        tables.present_version(version.table.table.id).map_err(str::to_owned).and_then(|table| {
            let row = ChangedRow { versions, tables, table, image, history, rules, masks };
            if version.key.is_some() { row.keyed_action() } else { row.keyless_action() }
        });
    let copies = if version.key.is_some() { 1 } else { net.added_copies.unsigned_abs().max(1) };
    action.unwrap_or_else(|reason| Action::Impossible { reason, copies, change: None })
}

/// The action for a keyed row that already has its desired values.
fn keep(net: &NetChange) -> Action {
    if net.later_unselected.copies == 0 { Action::Keep } else { Action::SettledByOthers }
}

struct ChangedRow<'a> {
    versions: &'a TableVersions,
    tables: &'a FollowedTables,
    /// The table's current definition.
    table: &'a TableRef,
    /// Any image of the row.
    image: &'a Image,
    history: &'a RowHistory,
    rules: Rules,
    masks: &'a Masks,
}

impl ChangedRow<'_> {
    fn keyless_action(&self) -> Result<Action, String> {
        let added_copies = self.history.net.added_copies;
        let row = Some(self.tables.convert_image(self.versions, self.image, added_copies > 0)?);
        let (expected, wanted) = if added_copies > 0 { (row, None) } else { (None, row) };
        let mut change = self.change(expected, wanted, Guard::Row);
        change.copies = added_copies.unsigned_abs();
        let later_copies = self.history.net.later_unselected.copies;
        let surplus = added_copies + later_copies;
        // Copies are indistinguishable. Later deletes may have removed the very copies that the
        // undo would delete, and later inserts may have restored the deleted ones.
        let is_conflict = added_copies.signum() * later_copies.signum() < 0;

        if is_conflict && added_copies > 0 && self.history.moved.is_some() {
            return Ok(self.moved_row_action(change, surplus <= 0));
        }
        if is_conflict && !self.rules.overwrite_conflicts {
            if surplus == 0 && self.rules.has_units() {
                return Ok(Action::SettledByOthers);
            }
            let verb = if added_copies > 0 { "deleted" } else { "inserted" };
            let what = format!("other transactions have {verb} copies of it since");
            return Ok(self.conflict(change, &what, self.history.later.0.clone(), false));
        }
        if self.rules.has_unseen_run
            && added_copies != 0
            && (is_conflict || self.rules.options.with_dependents)
        {
            let TableRef { schema, table } = self.table;
            return Err(format!(
                "{schema}.{} has no key, and the binlogs do not show what this undo has done there \
                 before",
                table.name
            ));
        }
        if is_conflict && added_copies > 0 && self.rules.has_units() {
            change.copies = surplus.max(0).unsigned_abs();
        }
        // The earlier run already changed this row, and a keyless table would accept a repeat.
        let is_done = change.copies == 0 || self.rules.has_unseen_run;
        Ok(if is_done { Action::Keep } else { self.undo(change) })
    }

    fn keyed_action(&self) -> Result<Action, String> {
        let net = &self.history.net;

        if net.before.is_none() && net.after.is_none() {
            let change = self.change(self.convert(&self.history.moved, true)?, None, Guard::Row);
            return Ok(self.moved_row_action(change, true));
        }
        if self.rules.has_units() {
            // Fail if a DDL removed the inserted row, because the current row is then another one.
            self.convert(&self.history.inserted, false)?;
        }
        if let Some(removed) = self.convert(&self.history.removed, true)? {
            return Ok(self.finish_return(&removed, self.convert(&net.before, false)?));
        }
        let expected = match (self.convert(&net.after, true)?, &self.history.columns) {
            (Some(present), Some(columns)) if self.rules.options.by_column => {
                return Ok(self.by_column(present, columns));
            }
            (expected, _) => expected,
        };
        let mut wanted = self.convert(&net.before, false)?;
        // The old image has no values for the columns that were added since.
        if let (Some(wanted), Some(present)) = (&mut wanted, &expected)
            && wanted.contains(&None)
        {
            for (value, newer) in wanted.iter_mut().zip(self.newer_columns(present)?) {
                *value = value.take().or(newer);
            }
        }
        let is_wanted = match (&expected, &wanted) {
            (Some(row), Some(wanted)) if self.rules.has_units() => {
                has_values(&self.table.table, row, wanted)
            }
            _ => expected == wanted,
        };
        if is_wanted {
            return Ok(keep(net));
        }
        let change = self.change(expected, wanted, Guard::Row);
        if net.later_unselected.count == 0 || self.rules.overwrite_conflicts {
            return Ok(self.undo(change));
        }
        Ok(self.conflict_with_later_changes(change))
    }

    /// Reports a row that unselected transactions have changed since.
    fn conflict_with_later_changes(&self, change: GuardedChange) -> Action {
        let net = &self.history.net;
        let verb = if change.expected.is_some() { "changed" } else { "deleted" };
        let count = net.later_unselected.count;
        let last = net.later_unselected.last_commit_ts;
        let times = if count == 1 { "once".to_owned() } else { format!("{count} times") };
        let what = format!(
            "{verb} by other transactions since, {times}, last at {} (commit_ts {last})",
            local_time(last.ts())
        );
        // The report recommends `-by-column` only where that would resolve the conflict.
        let by_column = change
            .expected
            .clone()
            .zip(self.history.columns.as_ref())
            .map(|(present, columns)| self.by_column(present, columns));
        self.conflict(
            change,
            &what,
            self.history.later.0.clone(),
            matches!(by_column, Some(Action::Undo(_) | Action::Keep)),
        )
    }

    /// Converts an image to the current definition of its table.
    fn convert(&self, image: &Option<Image>, exists: bool) -> Result<Option<Row>, String> {
        image
            .as_ref()
            .map(|image| self.tables.convert_image(self.versions, image, exists))
            .transpose()
    }

    /// The action for an inserted row whose identity was later changed by an unselected update.
    fn moved_row_action(&self, change: GuardedChange, is_gone: bool) -> Action {
        // The other half of the selected update shows whether the old row was restored.
        if is_gone && self.history.is_half {
            return Action::MovedByOthers;
        }
        self.conflict(change, MOVED, self.history.later.0.clone(), false)
    }

    /// The action for a row that an earlier run deleted but did not reinsert. That run already
    /// accounted for the later changes, so they are not a conflict.
    fn finish_return(&self, removed: &Row, before: Option<Row>) -> Action {
        let mut row = removed.clone();
        let resets_row = self.rules.overwrite_conflicts && !self.rules.options.by_column;
        match &self.history.columns {
            Some(columns) if !resets_row => {
                for column in columns.iter().filter(|column| !self.keeps_time(column.offset)) {
                    row[column.offset] = Some(column.before.clone());
                }
            }
            _ => {
                for (value, old) in row.iter_mut().zip(before.into_iter().flatten()) {
                    *value = old.or(value.take());
                }
            }
        }
        self.refresh_generated(&mut row, removed);
        self.undo(self.change(None, Some(row), Guard::Row))
    }

    /// Recomputes the generated values of a row of which only some columns are restored.
    fn refresh_generated(&self, wanted: &mut Row, present: &Row) {
        // The digests of earlier releases include the current values.
        if !self.rules.has_units() || zoned_columns(&self.table.table).next().is_none() {
            return;
        }
        let before = self.history.net.before.as_ref();
        let before =
            before.and_then(|row| self.tables.convert_image(self.versions, row, false).ok());
        let images: Vec<&Row> = before.iter().chain([present]).collect();
        refresh_zoned_values(&self.table.table, wanted, &images);
    }

    /// An undo by column keeps later changes, and therefore also their ON UPDATE timestamp.
    fn keeps_time(&self, offset: usize) -> bool {
        self.table.table.columns.get(offset).is_some_and(Column::updates_itself)
            && self.history.net.later_unselected.count > 0
    }

    /// Returns a row with the desired values of the columns that were added after the mistake. They
    /// keep their current values, unless these come from a selected change or another row.
    fn newer_columns(&self, present: &Row) -> Result<Row, String> {
        let RowHistory { net, columns, .. } = self.history;
        let is_reset = net.later_unselected.count == 0 || self.rules.overwrite_conflicts;
        let mut row = present.clone();
        match (columns, &net.before) {
            _ if !self.rules.has_units() => {}
            (Some(columns), _) => {
                for column in columns {
                    row[column.offset] = Some(column.before.clone());
                }
            }
            (None, Some(before)) if is_reset => {
                let defaults = self.tables.convert_image(self.versions, before, true)?;
                for (value, default) in row.iter_mut().zip(defaults) {
                    *value = default.or(value.take());
                }
            }
            (None, _) => {}
        }
        Ok(row)
    }

    fn by_column(&self, present: Row, columns: &[ColumnHistory]) -> Action {
        let mut wanted = present.clone();
        let mut names = Vec::new();
        let mut dependents = Vec::new();
        for ColumnHistory { offset, before, later, .. } in columns {
            let (Some(column), Some(value)) =
                (self.table.table.columns.get(*offset), wanted.get_mut(*offset))
            else {
                continue;
            };
            if self.keeps_time(*offset) || value.as_ref() == Some(before) {
                continue;
            }
            *value = Some(before.clone());
            if !later.0.is_empty() && !self.rules.overwrite_conflicts {
                names.push(column.name.escape_debug().to_string());
                dependents.extend(&later.0);
            }
        }
        if wanted != present {
            self.refresh_generated(&mut wanted, &present);
        }
        let change = self.change(Some(present), Some(wanted), Guard::Columns);
        match dependents.iter().copied().min() {
            Some(RecordId { commit_ts, .. }) => {
                let names = names.join(", ");
                let time = local_time(commit_ts.ts());
                let what = format!(
                    "{names} changed by other transactions since, first at {time} (commit_ts \
                     {commit_ts})"
                );
                self.conflict(change, &what, dependents, false)
            }
            None if change.wanted == change.expected => Action::Keep,
            None => self.undo(change),
        }
    }

    fn change(&self, expected: Option<Row>, wanted: Option<Row>, guard: Guard) -> GuardedChange {
        GuardedChange { table: self.table.clone(), expected, wanted, copies: 1, guard }
    }

    fn undo(&self, mut change: GuardedChange) -> Action {
        match self.tables.fit(&mut change).and_then(|()| check_takes_effect(&change)) {
            Ok(()) => Action::Undo(change),
            Err(reason) => {
                Action::Impossible { reason, copies: change.copies, change: Some(change) }
            }
        }
    }

    fn conflict(
        &self,
        change: GuardedChange,
        later_changes: &str,
        dependents: Vec<RecordId>,
        is_in_other_columns: bool,
    ) -> Action {
        let version = self.versions.get(self.image.version);
        let key = version.map(|version| {
            key_text(version.key.as_deref(), &version.table.table, &self.image.row, self.masks)
        });
        let conflict = Conflict {
            row: format!(
                "{}.{} {}",
                self.table.schema,
                self.table.table.name,
                key.unwrap_or_default()
            ),
            history: format!(
                "{later_changes}. The change to undo is of {}",
                local_time(self.history.net.last_commit_ts.ts())
            ),
        };
        Action::Conflict { conflict, change, dependents, is_in_other_columns }
    }
}

/// Rejects an update that changes only the types inside a JSON value. TiDB would ignore it, and a
/// read-back would still find the row equal to the desired one.
fn check_takes_effect(change: &GuardedChange) -> Result<(), String> {
    let TableRef { schema, table } = &change.table;
    if let (Some(expected), Some(wanted)) = (&change.expected, &change.wanted)
        && wanted.iter().any(|value| matches!(value, Some(Value::Json(_))))
        && let layout = Layout::for_server(&change.table, Some(DbKind::TiDb))
        && changes_only_json_types(&layout, expected, wanted)
    {
        return Err(format!(
            "{schema}.{}: TiDB ignores an update that changes only the types inside JSON, such as \
             2.0 to 2. Write another value first, and then the earlier one",
            table.name
        ));
    }
    Ok(())
}

/// Splits an update into the delete and the insert that have the same effect.
pub(crate) fn halves(change: GuardedChange) -> [GuardedChange; 2] {
    let GuardedChange { table, expected, wanted, copies, .. } = change;
    let half = |expected, wanted| GuardedChange {
        table: table.clone(),
        expected,
        wanted,
        copies,
        guard: Guard::Row,
    };
    [half(expected, None), half(None, wanted)]
}

/// The approximate memory size of the rows of a change, including all copies.
pub(crate) fn change_size(change: &GuardedChange) -> usize {
    change.expected.iter().chain(&change.wanted).map(row_size).sum::<usize>()
        * change.copies as usize
}

/// Whether an update changes a unique value, and a delete and an insert can replace it.
pub(super) fn can_reinsert(change: &GuardedChange) -> bool {
    let rows = change.expected.as_ref().zip(change.wanted.as_ref());
    rows.is_some_and(|(expected, wanted)| changes_unique_key(&change.table.table, expected, wanted))
}

/// Whether a unique value other than the primary key differs between two images of a row. Returns
/// false if some values of `expected` are unknown, because the row then cannot be deleted and
/// reinserted.
pub fn changes_unique_key(table: &Table, expected: &Row, wanted: &Row) -> bool {
    let is_known = |(column, definition): (usize, &Column)| {
        !definition.is_writable() || expected.get(column).is_some_and(Option::is_some)
    };
    let unique_indexes = table.indexes.iter().filter(|index| index.unique && !index.primary);
    let mut unique_columns =
        unique_indexes.flat_map(|index| index.columns.iter().map(|column| column.offset));
    // The images may lack generated columns. Assume that their values change.
    let changes = |column: usize| {
        expected.get(column) != wanted.get(column)
            || table.columns.get(column).is_some_and(Column::is_generated)
    };
    unique_columns.any(changes) && table.columns.iter().enumerate().all(is_known)
}

/// The approximate size limit for an INSERT of many copies of a row. Servers reject statements that
/// are too long.
const MAX_INSERT_BYTES: usize = 512 << 10;

/// Splits `change` into pieces of at most `max_copies` copies that each fit into one statement.
/// Calls `each` for every piece.
pub(crate) fn split_copies(
    mut change: GuardedChange,
    max_copies: u64,
    mut each: impl FnMut(GuardedChange) -> Result<(), Error>,
) -> Result<(), Error> {
    let row_bytes = change.wanted.as_ref().map_or(1, row_size).max(1);
    let max_copies = max_copies.min((MAX_INSERT_BYTES / row_bytes) as u64).max(1);
    while change.copies > max_copies {
        each(GuardedChange { copies: max_copies, ..change.clone() })?;
        change.copies -= max_copies;
    }
    each(change)
}

#[cfg(test)]
mod tests {
    use binlog_catalog::ColumnType;
    use binlog_net_changes::MemoryLimits;
    use binlog_types::CommitTs;

    use super::*;
    use crate::planning::builder::UndoBuilder;
    use crate::planning::tables::tests::{Stream, keyed};

    #[test]
    fn an_update_that_tidb_would_skip_is_not_reported_as_reverted() {
        let report = |last: &str| {
            let stream = Stream::new(keyed([ColumnType::int(), ColumnType::json()]))
                .commit(&["1|[2]>1|[3]", &format!("1|[3]>1|{last}")]);
            let mut builder = UndoBuilder::new(Stream::scope(), MemoryLimits::default());
            builder.add_batch(&stream.events, &[]).unwrap();
            builder.finish(CommitTs::new(2), &Masks::default()).unwrap().report().clone()
        };
        let skipped = report("[2.0]");
        assert!(!skipped.is_complete(), "{skipped}");
        assert!(skipped.to_string().contains("only the types inside JSON"), "{skipped}");
        assert!(report("[2.5]").is_complete());
    }
}
