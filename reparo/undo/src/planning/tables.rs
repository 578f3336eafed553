//! Tracks the tables with selected changes through later DDLs, up to their current definitions.

#[cfg(test)]
mod collation_tests;
mod followed_table;
mod lost_tables;
#[cfg(test)]
mod plan_tests;
mod spellings;
mod swaps;
#[cfg(test)]
pub(super) mod tests;

use std::borrow::Cow;
use std::collections::HashMap;

use binlog_anomaly::deletes_data;
use binlog_catalog::meta::job_type::{DROP_COLUMN, DROP_COLUMNS, MULTI_SCHEMA_CHANGE};
use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_catalog::undo_marks::{DDL_UNDO_FINISHED, DDL_UNDO_PREFIX, UndoMark, undone_job};
use binlog_catalog::{
    Ddl, Index, Row, RowChange, SchemaChange, Table, TableFilter, TableRef, Transaction,
};
use binlog_hints::flashback::full_name;
use binlog_hints::loss::{LOST_COLUMNS, Loss};
use binlog_net_changes::{HistoryEntry, Image, KeyedChange, RowHistories, TableVersions};
use binlog_row_changes::guarded_change::GuardedChange;
use binlog_row_changes::partitions::LostPartitions;
use binlog_row_changes::row_keys::RowKeys;
use binlog_row_changes::successors::drops_values;
use binlog_row_changes::unique_values::is_generated;
use binlog_types::{CommitTs, TableId, local_time};

use self::followed_table::{DdlSupport, FollowedTable};
use self::lost_tables::LostTable;
use self::spellings::tables_with_merged_rows;
use super::conversions::returned::DdlUndoChunks;
use crate::report::UndoReport;

/// All tables with selected changes, by id, because their names may change.
#[derive(Debug, Default)]
pub struct FollowedTables {
    reach: DdlSupport,
    tables: HashMap<TableId, FollowedTable>,
    /// Maps the ID of each followed table that was repartitioned to its new ID.
    next_ids: HashMap<TableId, TableId>,
    keys: RowKeys,
    lost: Vec<LostTable>,
    /// The followed tables that were renamed, by their case-folded former name.
    retired: HashMap<QualifiedName, TableId>,
    ddl_undos: DdlUndoChunks,
}

/// A DDL, and the list in which to record the data that it removed.
struct DdlLosses<'a> {
    ddl: &'a Ddl,
    /// The selected tables. `None`: the DDL is not in the range.
    filter: Option<&'a TableFilter>,
    list: &'a mut Vec<Loss>,
}

impl DdlLosses<'_> {
    fn selects(&self, table: &TableRef) -> bool {
        self.filter.is_some_and(|filter| filter.allows(&table.schema, &table.table.name))
    }

    fn add(&mut self, table: &TableRef, cause: &'static str) {
        let table = full_name(&table.schema, &table.table.name);
        self.list.push(Loss { table, cause, commit_ts: self.ddl.commit_ts });
    }
}

impl FollowedTables {
    /// Creates an instance that keeps following a keyless table after its columns change. The
    /// caller must convert such rows to the current version before it counts their copies.
    pub fn with_keyless_rows() -> Self {
        FollowedTables { reach: DdlSupport::AlteredKeyless, ..FollowedTables::default() }
    }

    /// Creates an instance that follows rows by [`FollowedTables::keyed_changes`]. The caller must
    /// pass converted rows to [`FollowedTables::fit`] before it writes them.
    pub(crate) fn for_undo() -> Self {
        FollowedTables { reach: DdlSupport::SameKeys, ..FollowedTables::default() }
    }

    /// Compares strings bytewise, like a cluster without the new collation framework. Call this
    /// before the first change.
    pub(crate) fn ignore_collations(&mut self) {
        self.keys.ignores_collations = true;
    }

    /// Whether strings are compared bytewise.
    pub(crate) fn ignores_collations(&self) -> bool {
        self.keys.ignores_collations
    }

    /// Returns true if a DDL undo wrote this chunk. Its changes only restore earlier data, so the
    /// caller must skip them. Call this for every chunk.
    pub(crate) fn take_ddl_undo(&mut self, txn: &Transaction) -> bool {
        if self.reach != DdlSupport::SameKeys || !self.ddl_undos.include(txn) {
            return false;
        }
        for mark in UndoMark::of(txn).filter(|mark| mark.state == DDL_UNDO_FINISHED) {
            let is_back =
                |lost: &mut LostTable| mark.id == format!("{DDL_UNDO_PREFIX}{}", lost.commit_ts);
            let returned: Vec<LostTable> = self.lost.extract_if(.., is_back).collect();
            returned.iter().for_each(|lost| self.follow_again(lost));
        }
        true
    }

    /// Resumes following a table that a DDL undo restored. Changes between the DDL and the end of
    /// its undo were not tracked, but the statement guards detect them.
    fn follow_again(&mut self, lost: &LostTable) {
        let old_id = lost.before.table.id;
        if let Some(new) = lost.equal_successor()
            && !self.follows(new.table.id)
            && let Some(mut followed) = self.tables.remove(&old_id)
        {
            self.keys.move_rows(old_id, &new.table);
            followed.loss_reason = None;
            followed.conversions.add_equal(&new.table);
            followed.set_version(new, None, &mut self.keys);
            self.tables.insert(new.table.id, followed);
            self.next_ids.insert(old_id, new.table.id);
        }
    }

    /// Adds a row change. Starts following the table at its first selected change.
    pub fn add_change(&mut self, change: &RowChange, is_selected: bool) {
        if is_selected {
            self.follow(&change.table);
        }
        let Some(followed) = self.tables.get_mut(&change.table.table.id) else { return };
        followed.set_version(&change.table, None, &mut self.keys);
        if is_selected {
            followed.partitions.add_selected(&change.kind);
        }
    }

    /// See [`RowKeys::keyed_changes`]. The table need not be followed.
    pub(crate) fn keyed_changes<'a>(&mut self, change: &'a RowChange) -> Vec<KeyedChange<'a>> {
        self.keys.keyed_changes(change)
    }

    /// Follows a table from now on, even if none of its rows has changed yet.
    pub fn follow(&mut self, table: &TableRef) {
        let new = || FollowedTable::new(table, self.reach, &mut self.keys);
        self.tables.entry(table.table.id).or_insert_with(new);
    }

    /// Whether a change of this table was selected so far.
    pub(crate) fn follows(&self, id: TableId) -> bool {
        self.tables.contains_key(&id)
    }

    /// Returns the current version of each followed table that has no `loss_reason`.
    pub fn existing(&self) -> impl Iterator<Item = &TableRef> {
        self.tables
            .values()
            .filter(|table| table.loss_reason.is_none())
            .map(|table| &table.present_version)
    }

    /// Adds a DDL. `is_in_range` says whether the DDL lies in the range to undo.
    pub fn add_ddl(
        &mut self,
        ddl: &Ddl,
        is_in_range: bool,
        filter: &TableFilter,
        report: &mut UndoReport,
    ) {
        let selection = filter;
        let filter = is_in_range.then_some(filter);
        let mut losses = DdlLosses { ddl, filter, list: &mut report.losses };
        for change in &ddl.changes {
            self.add_schema_change(change, &mut losses);
            self.lost.iter_mut().for_each(|lost| lost.add_change(change, ddl));
        }
        self.follow_swaps(ddl, selection, &mut report.notes);
        if is_in_range && !ddl.changes.is_empty() && !ddl.early_index_drop {
            report.add_ddl(ddl);
        }
    }

    fn add_schema_change(&mut self, change: &SchemaChange, losses: &mut DdlLosses<'_>) {
        if self.reach == DdlSupport::SameKeys
            && undone_job(losses.ddl).is_none()
            && let Some(table) = table_that_loses_columns(change, losses.ddl)
            && self.is_selected(table, losses)
        {
            losses.add(table, LOST_COLUMNS);
        }
        match change {
            SchemaChange::DropTable(table) => self.lose(table, "was dropped", losses),
            SchemaChange::DropDatabase { tables, .. } => {
                for table in tables {
                    self.lose(table, "was dropped with its database", losses);
                }
            }
            SchemaChange::TruncateTable { before, .. } => {
                self.lose(before, "was truncated", losses)
            }
            SchemaChange::DropPartitions { before, after } => {
                self.lose_partitions(before, after, losses)
            }
            SchemaChange::ExchangePartition { partitioned, plain } => {
                self.lose(partitioned, "exchanged a partition", losses);
                self.lose(plain, "exchanged a partition", losses);
                self.note_exchange(plain, losses.ddl.commit_ts);
            }
            SchemaChange::AlterTable { before, after } => self.alter(before, after, losses.ddl),
            SchemaChange::RenameTable { after, .. } => self.set_version(after, None),
            SchemaChange::RecoverTable(table) => {
                if let Some(followed) = self.tables.get_mut(&table.table.id) {
                    followed.loss_reason = None;
                }
                self.set_version(table, None);
            }
            SchemaChange::CreateDatabase(_)
            | SchemaChange::AlterDatabase { .. }
            | SchemaChange::CreateTable(_) => {}
        }
    }

    /// Whether the DDL is in the range, and the table is selected by this name or an earlier one.
    fn is_selected(&self, table: &TableRef, losses: &DdlLosses<'_>) -> bool {
        losses.selects(table) || losses.filter.is_some() && self.follows(table.table.id)
    }

    fn set_version(&mut self, table: &TableRef, ddl: Option<&Ddl>) {
        if let Some(followed) = self.tables.get_mut(&table.table.id) {
            followed.set_version(table, ddl, &mut self.keys);
        }
    }

    fn alter(&mut self, before: &TableRef, after: &TableRef, ddl: &Ddl) {
        let old_id = before.table.id;
        self.keys.set_version(old_id, &after.table, Some(ddl));
        if self.reach == DdlSupport::SameKeys
            && after.table.id != old_id
            && let Some(followed) = self.tables.remove(&old_id)
        {
            self.tables.insert(after.table.id, followed);
            self.next_ids.remove(&after.table.id);
            self.next_ids.insert(old_id, after.table.id);
        }
        self.set_version(after, Some(ddl));
    }

    fn lose(&mut self, table: &TableRef, cause: &'static str, losses: &mut DdlLosses<'_>) {
        if self.follows(table.table.id) || losses.selects(table) {
            losses.add(table, cause);
        }
        if let Some(followed) = self.tables.get_mut(&table.table.id) {
            if followed.loss_reason.is_none() {
                self.lost.push(LostTable::new(table, losses.ddl));
            }
            let name = full_name(&table.schema, &table.table.name);
            let time = local_time(losses.ddl.commit_ts.ts());
            followed.loss_reason = Some(format!("{name} {cause} at {time}"));
        }
    }

    fn lose_partitions(&mut self, before: &TableRef, after: &TableRef, losses: &mut DdlLosses<'_>) {
        let cause = "lost partitions";
        if self.reach != DdlSupport::SameKeys {
            self.lose(before, cause, losses);
            return self.set_version(after, None);
        }
        let mut is_loss = self.is_selected(before, losses);
        if let Some(followed) = self.tables.get_mut(&before.table.id) {
            let lost = LostPartitions::new(before, &after.table, losses.ddl.commit_ts);
            is_loss |= followed.partitions.lose(&lost);
            followed.set_version(after, None, &mut self.keys);
            followed.conversions.add_lost_partitions(lost);
        }
        if is_loss {
            losses.add(before, cause);
        }
    }

    /// Marks the rows of `plain` as lost after EXCHANGE PARTITION. `plain` now has the id of the
    /// partition, and its former rows belong to the partitioned table.
    fn note_exchange(&mut self, plain: &TableRef, commit_ts: CommitTs) {
        let schema = &plain.schema;
        let name = &plain.table.name;
        let is_plain = |followed: &&mut FollowedTable| {
            let present = &followed.present_version;
            followed.loss_reason.is_none()
                && present.table.id != plain.table.id
                && present.schema == *schema
                && present.table.name.is_same_name(name)
        };
        for followed in self.tables.values_mut().filter(is_plain) {
            let time = local_time(commit_ts.ts());
            followed.loss_reason = Some(format!("{schema}.{name} exchanged a partition at {time}"));
        }
    }

    /// Marks a table as impossible to undo if its row histories prove that the cluster ignores
    /// collations, so that two distinct rows were mapped to one key. Call this after the last
    /// event.
    pub(crate) fn check_keys(
        &mut self,
        rows: &mut RowHistories,
        is_selected: impl Fn(&HistoryEntry) -> bool,
    ) -> Result<(), binlog_net_changes::Error> {
        if !self.tables.keys().any(|id| self.keys.has_folded(*id)) {
            return Ok(());
        }
        for id in tables_with_merged_rows(rows, is_selected)? {
            let Some(followed) = self.tables.get_mut(&self.present_id(id)) else { continue };
            let name = followed.name();
            followed.loss_reason.get_or_insert(format!(
                "{name} has several rows whose keys are equal by their collation. If the cluster \
                 compares texts by their bytes, add -old-collations"
            ));
        }
        Ok(())
    }

    /// Adds notes about renamed tables, and about changed columns.
    pub(crate) fn add_notes(&self, report: &mut UndoReport) {
        let existing = self.tables.values().filter(|followed| followed.loss_reason.is_none());
        report.notes.extend(existing.flat_map(FollowedTable::notes));
        report.notes.sort();
    }

    /// The unique indexes of a table for which the binlogs may not show that a value is in use.
    pub(crate) fn unchecked_indexes<'a>(
        &self,
        table: &'a Table,
    ) -> impl Iterator<Item = &'a Index> {
        let first = self.tables.get(&table.id).map(|followed| &followed.first_version.table.table);
        table.indexes.iter().filter(move |index| {
            let is_old =
                first.is_none_or(|first| first.indexes.iter().any(|old| old.id == index.id));
            index.unique && (!is_old || is_generated(table, index))
        })
    }

    fn present_id(&self, mut id: TableId) -> TableId {
        while let Some(next) = self.next_ids.get(&id) {
            id = *next;
        }
        id
    }

    /// Returns the current version of a table, or the reason why its rows cannot be undone.
    pub fn present_version(&self, id: TableId) -> Result<&TableRef, &str> {
        self.followed(id).map(|followed| &followed.present_version)
    }

    fn followed(&self, id: TableId) -> Result<&FollowedTable, &str> {
        match self.tables.get(&self.present_id(id)) {
            Some(FollowedTable { loss_reason: Some(reason), .. }) => Err(reason),
            Some(followed) => Ok(followed),
            None => Err("the table is not known"),
        }
    }

    /// Converts an image to a row of the table's current version. If `exists` is true, the row is
    /// in the table now, so columns that were added later also get values. Otherwise these columns
    /// have no value. Fails if the row was lost with its table or partition.
    pub fn convert_image(
        &self,
        versions: &TableVersions,
        image: &Image,
        exists: bool,
    ) -> Result<Row, String> {
        self.present_row(versions, image, exists).map(Cow::into_owned)
    }

    /// Like [`FollowedTables::convert_image`], but does not copy a row that needs no conversion.
    pub(crate) fn present_row<'a>(
        &self,
        versions: &TableVersions,
        image: &'a Image,
        exists: bool,
    ) -> Result<Cow<'a, Row>, String> {
        let table = versions.table(image.version).ok_or("the table's version is not known")?;
        self.followed(table.id)?.conversions.convert(table, &image.row, exists)
    }

    /// Checks that the table can still hold what `change` writes. For an inserted row, fills in
    /// newer columns that have no default. Does nothing without [`FollowedTables::for_undo`].
    ///
    /// # Errors
    /// The reason why the row cannot be undone. The message contains no row values.
    pub(crate) fn fit(&self, change: &mut GuardedChange) -> Result<(), String> {
        self.tables.get(&change.table.table.id).map_or(Ok(()), |followed| followed.fit(change))
    }
}

fn table_that_loses_columns<'a>(change: &'a SchemaChange, ddl: &Ddl) -> Option<&'a TableRef> {
    // If a range begins with the ALTER, the reader may not know the table's earlier definition, or
    // only an intermediate state of the job in which the column is already hidden.
    let says_drop = matches!(ddl.job_type, DROP_COLUMN | DROP_COLUMNS | MULTI_SCHEMA_CHANGE)
        && deletes_data(&ddl.query);
    let visible_ids = |table: &TableRef| -> Vec<i64> {
        table.table.columns.iter().filter(|one| one.is_visible()).map(|one| one.id).collect()
    };
    match change {
        SchemaChange::AlterTable { before, after } if before.table.id == after.table.id => {
            let was_hidden = says_drop && visible_ids(before) == visible_ids(after);
            (was_hidden || drops_values(&before.table, &after.table, ddl)).then_some(before)
        }
        SchemaChange::CreateTable(table) => says_drop.then_some(table),

        _ => None,
    }
}
