//! Tracks the tables with selected changes through later DDLs, up to their current definitions.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use binlog_catalog::{Ddl, Row, RowChange, SchemaChange, TableFilter, TableRef};
use binlog_changes::{Image, TableVersion, TableVersions};
use binlog_types::{CommitTs, TableId, local_time};

use super::conversions::Conversions;
use super::report::UndoReport;
use crate::advice::loss::Loss;

/// A table with selected changes.
#[derive(Debug)]
struct FollowedTable {
    /// The table's version at the first selected change.
    first_version: TableVersion,
    present_version: TableRef,
    conversions: Conversions,
    /// The reason why the table's rows cannot be undone. None: they can.
    loss_reason: Option<String>,
}

/// All tables with selected changes, by id, because their names may change.
#[derive(Debug, Default)]
pub(crate) struct FollowedTables {
    tables: HashMap<TableId, FollowedTable>,
    /// Whether keyless tables can still be followed after their columns have changed.
    follows_altered_keyless: bool,
}

impl FollowedTables {
    /// Creates an instance that keeps following a keyless table after its columns change. The
    /// caller must convert such rows to the current version before it counts their copies.
    pub(crate) fn with_keyless_rows() -> Self {
        FollowedTables { follows_altered_keyless: true, ..FollowedTables::default() }
    }

    /// Adds a row change. Starts following the table at its first selected change.
    pub(crate) fn add_change(&mut self, change: &RowChange, is_selected: bool) {
        if is_selected {
            self.follow(&change.table);
        }
        self.set_present_version(&change.table);
    }

    /// Follows a table from now on, even if none of its rows has changed yet.
    pub(crate) fn follow(&mut self, table: &TableRef) {
        self.tables.entry(table.table.id).or_insert_with(|| FollowedTable {
            first_version: TableVersion::new(table),
            present_version: table.clone(),
            conversions: Conversions::new(&table.table),
            loss_reason: None,
        });
    }

    /// Whether a change of this table was selected so far.
    pub(super) fn follows(&self, id: TableId) -> bool {
        self.tables.contains_key(&id)
    }

    /// Returns the current version of each followed table that has no `loss_reason`.
    pub(crate) fn existing(&self) -> impl Iterator<Item = &TableRef> {
        self.tables
            .values()
            .filter(|table| table.loss_reason.is_none())
            .map(|table| &table.present_version)
    }

    /// Adds a DDL. `is_in_range` says whether the DDL lies in the range to undo.
    pub(crate) fn add_ddl(
        &mut self,
        ddl: &Ddl,
        is_in_range: bool,
        filter: &TableFilter,
        report: &mut UndoReport,
    ) {
        let commit_ts = ddl.commit_ts;
        let mut note_loss = |tables: &mut Self, table: &TableRef, cause: &'static str| {
            let name = crate::advice::flashback::full_name(&table.schema, &table.table.name);
            let followed = tables.tables.get_mut(&table.table.id);
            if followed.is_some() || is_in_range && filter.allows(&table.schema, &table.table.name)
            {
                report.losses.push(Loss { table: name.clone(), cause, commit_ts });
            }
            if let Some(followed) = followed {
                followed.loss_reason =
                    Some(format!("{name} {cause} at {}", local_time(commit_ts.ts())));
            }
        };
        for change in &ddl.changes {
            match change {
                SchemaChange::DropTable(table) => note_loss(self, table, "was dropped"),
                SchemaChange::DropDatabase { tables, .. } => {
                    tables
                        .iter()
                        .for_each(|table| note_loss(self, table, "was dropped with its database"));
                }
                SchemaChange::TruncateTable { before, .. } => {
                    note_loss(self, before, "was truncated")
                }
                SchemaChange::DropPartitions { before, after } => {
                    note_loss(self, before, "lost partitions");
                    self.set_present_version(after);
                }
                SchemaChange::ExchangePartition { partitioned, plain } => {
                    note_loss(self, partitioned, "exchanged a partition");
                    note_loss(self, plain, "exchanged a partition");
                    self.note_exchange(plain, commit_ts);
                }
                SchemaChange::AlterTable { after, .. } => {
                    if let Some(followed) = self.tables.get_mut(&after.table.id) {
                        followed.conversions.add(&after.table, Some(ddl));
                    }
                    self.set_present_version(after);
                }
                SchemaChange::RenameTable { after, .. } => self.set_present_version(after),
                SchemaChange::RecoverTable(table) => {
                    if let Some(followed) = self.tables.get_mut(&table.table.id) {
                        followed.loss_reason = None;
                        followed.set_present_version(table, self.follows_altered_keyless);
                    }
                }
                SchemaChange::CreateDatabase(_)
                | SchemaChange::AlterDatabase { .. }
                | SchemaChange::CreateTable(_) => {}
            }
        }
        if is_in_range && !ddl.changes.is_empty() && !ddl.early_index_drop {
            report.add_ddl(ddl);
        }
    }

    fn set_present_version(&mut self, table: &TableRef) {
        if let Some(followed) = self.tables.get_mut(&table.table.id) {
            followed.set_present_version(table, self.follows_altered_keyless);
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
                && present.table.name.eq_ignore_ascii_case(name)
        };
        for followed in self.tables.values_mut().filter(is_plain) {
            let time = local_time(commit_ts.ts());
            followed.loss_reason = Some(format!("{schema}.{name} exchanged a partition at {time}"));
        }
    }

    /// Adds notes about renamed tables, and about dropped and added columns.
    pub(super) fn add_notes(&self, report: &mut UndoReport) {
        for followed in self.tables.values().filter(|followed| followed.loss_reason.is_none()) {
            let first = &followed.first_version.table;
            let present = &followed.present_version;
            let name = format!("{}.{}", present.schema, present.table.name);
            let first_name = format!("{}.{}", first.schema, first.table.name);
            if first_name != name {
                report.notes.push(format!("{first_name} is now called {name}"));
            }
            report
                .notes
                .extend(followed.conversions.notes.iter().map(|note| format!("{name}: {note}")));
        }
        report.notes.sort();
    }

    /// Returns the present version of a table, or the reason why its rows cannot be undone.
    pub(crate) fn present_version(&self, id: TableId) -> Result<&TableRef, &str> {
        self.followed(id).map(|followed| &followed.present_version)
    }

    fn followed(&self, id: TableId) -> Result<&FollowedTable, &str> {
        match self.tables.get(&id) {
            Some(FollowedTable { loss_reason: Some(reason), .. }) => Err(reason),
            Some(followed) => Ok(followed),
            None => Err("the table is not known"),
        }
    }

    /// Converts an image to a row of the table's current version. If `exists` is true, the row is
    /// in the table now, so columns that were added later get values, too. Otherwise these columns
    /// have no value.
    pub(crate) fn convert_image(
        &self,
        versions: &TableVersions,
        image: &Image,
        exists: bool,
    ) -> Result<Row, String> {
        self.present_row(versions, image, exists).map(Cow::into_owned)
    }

    /// Like [`FollowedTables::convert_image`], but does not copy a row that needs no conversion.
    pub(super) fn present_row<'a>(
        &self,
        versions: &TableVersions,
        image: &'a Image,
        exists: bool,
    ) -> Result<Cow<'a, Row>, String> {
        let table = versions.table(image.version).ok_or("the table's version is not known")?;
        self.followed(table.id)?.conversions.convert(table, &image.row, exists)
    }
}

impl FollowedTable {
    /// Sets the current version. If its identifying columns differ from those of `first_version`,
    /// marks the rows as impossible to undo, except in a keyless table with
    /// `follows_altered_keyless`.
    fn set_present_version(&mut self, table: &TableRef, follows_altered_keyless: bool) {
        if Arc::ptr_eq(&self.present_version.table, &table.table)
            && self.present_version.schema == table.schema
        {
            return;
        }
        self.present_version = table.clone();
        self.conversions.add(&table.table, None);
        let present = TableVersion::new(table);
        if self.loss_reason.is_some() || self.first_version.same_identity(&present) {
            return;
        }
        let name = format!("{}.{}", table.schema, table.table.name);
        let hint =
            if follows_altered_keyless { "" } else { "; only changes after that can be undone" };
        self.loss_reason = match (&self.first_version.key, &present.key) {
            (None, None) if follows_altered_keyless => None,
            (None, None) => Some(format!(
                "{name} has no key, and its columns changed, so its rows cannot be found \
                 again{hint}"
            )),
            _ => {
                let from = self.first_version.key_text();
                let to = present.key_text();
                Some(format!("{name}: its key changed from {from} to {to}{hint}"))
            }
        };
    }
}
