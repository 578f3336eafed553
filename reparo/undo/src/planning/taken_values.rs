//! Finds the rows that have acquired a unique value since the selected changes. When writing a
//! script there is no database to query, and the report must not promise rows that cannot be
//! restored.

use binlog_catalog::{ChangeKind, RowChange, Table};
use binlog_error::Error;
use binlog_net_changes::{Image, KeyedChange, RowHistories, TableVersions};
use binlog_row_changes::guarded_change::{Guard, GuardedChange};

use super::rows::changes_unique_key;
use super::tables::FollowedTables;

fn has_unique_values(table: &Table) -> bool {
    let unique_indexes = table.indexes.iter().filter(|index| index.unique).count();
    unique_indexes > usize::from(table.key_columns().is_some())
}

/// Whether undoing a change may require a unique value other than the row's key.
pub(super) fn may_need_value(change: &RowChange, overwrites: bool) -> bool {
    let table = &change.table.table;
    has_unique_values(table)
        && match &change.kind {
            ChangeKind::Insert(_) => false,
            ChangeKind::Delete(_) => true,
            ChangeKind::Update { before, after } => {
                let keeps_key = table
                    .key_columns()
                    .is_some_and(|key| key.iter().all(|at| before.get(*at) == after.get(*at)));
                overwrites || !keeps_key || changes_unique_key(table, before, after)
            }
        }
}

/// Whether a change may give its row a new unique value.
pub(super) fn may_take_value(table: &Table, change: &KeyedChange<'_>) -> bool {
    let Some(after) = change.after.filter(|_| has_unique_values(table)) else { return false };
    change.before.is_none_or(|before| changes_unique_key(table, before, after))
}

/// For each followed row, calls `each` with the insert that would create its current state.
pub(super) fn for_each_present_row(
    histories: &mut RowHistories,
    tables: &FollowedTables,
    mut each: impl FnMut(&GuardedChange) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut end_row = |versions: &TableVersions, image: Option<Image>| {
        let insert = image.and_then(|image| insert_of(versions, tables, &image));
        insert.map_or(Ok(()), |insert| each(&insert))
    };
    let mut present = None;
    histories.for_each::<Error>(|versions, entry| {
        let earlier = std::mem::replace(&mut present, entry.after);
        end_row(versions, earlier.filter(|_| entry.is_first))
    })?;
    end_row(&histories.versions, present)
}

fn insert_of(
    versions: &TableVersions,
    tables: &FollowedTables,
    image: &Image,
) -> Option<GuardedChange> {
    let table = tables.present_version(versions.table(image.version)?.id).ok()?.clone();
    let wanted = Some(tables.convert_image(versions, image, true).ok()?);
    Some(GuardedChange { table, expected: None, wanted, copies: 1, guard: Guard::Row })
}
