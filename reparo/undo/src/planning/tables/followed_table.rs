//! One table with selected changes, from the first of them up to its current definition.

use std::sync::Arc;

use binlog_catalog::{Ddl, TableRef};
use binlog_net_changes::TableVersion;
use binlog_row_changes::fit::fit_columns;
use binlog_row_changes::guarded_change::GuardedChange;
use binlog_row_changes::partitions::Partitions;
use binlog_row_changes::row_keys::RowKeys;

use crate::planning::conversions::Conversions;

/// The kinds of DDL across which rows can be tracked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum DdlSupport {
    /// As long as the identifying columns keep their IDs and types, and no partition is lost. The
    /// digests of interrupted undos depend on this behavior.
    #[default]
    SameColumns,
    /// Additionally, across any column change in a keyless table.
    AlteredKeyless,
    /// As long as the rows keep their [`RowKeys`] and their own partition is not lost.
    SameKeys,
}

#[derive(Debug)]
pub(super) struct FollowedTable {
    reach: DdlSupport,
    /// The table's version at the first selected change.
    pub(super) first_version: TableVersion,
    /// The generation of its keys at that time.
    first_generation: u32,
    pub(super) present_version: TableRef,
    pub(super) conversions: Conversions,
    pub(super) partitions: Partitions,
    /// The reason why the table's rows cannot be undone. None: they can.
    pub(super) loss_reason: Option<String>,
}

impl FollowedTable {
    pub(super) fn new(table: &TableRef, reach: DdlSupport, keys: &mut RowKeys) -> Self {
        let conversions = match reach {
            DdlSupport::SameKeys => Conversions::for_undo(&table.table),
            DdlSupport::SameColumns | DdlSupport::AlteredKeyless => Conversions::new(&table.table),
        };
        FollowedTable {
            reach,
            first_version: TableVersion::new(table),
            first_generation: keys.identity(&table.table).generation,
            present_version: table.clone(),
            conversions,
            partitions: Partitions::new(&table.table),
            loss_reason: None,
        }
    }

    pub(super) fn name(&self) -> String {
        format!("{}.{}", self.present_version.schema, self.present_version.table.name)
    }

    /// Sets the current version, which `ddl` produced. If rows cannot be tracked to that version,
    /// marks them as impossible to undo.
    pub(super) fn set_version(&mut self, table: &TableRef, ddl: Option<&Ddl>, keys: &mut RowKeys) {
        if Arc::ptr_eq(&self.present_version.table, &table.table)
            && self.present_version.schema == table.schema
        {
            return;
        }
        self.present_version = table.clone();
        self.conversions.add(&table.table, ddl);
        self.partitions.set_version(&table.table);
        let first = &self.first_version;
        let present = TableVersion::new(table);
        let is_followed = match self.reach {
            DdlSupport::SameKeys => keys.identity(&table.table).generation == self.first_generation,
            DdlSupport::AlteredKeyless if first.key.is_none() && present.key.is_none() => true,
            DdlSupport::AlteredKeyless | DdlSupport::SameColumns => first.same_identity(&present),
        };
        if !is_followed && self.loss_reason.is_none() {
            self.loss_reason = Some(self.describe_new_identity(&present));
        }
    }

    fn describe_new_identity(&self, present: &TableVersion) -> String {
        let name = self.name();
        let from = self.first_version.key_text();
        let to = present.key_text();
        let reason = if self.first_version.key.is_none() && present.key.is_none() {
            format!("{name} has no key, and its columns changed, so its rows cannot be found again")
        } else if from == to && self.reach == DdlSupport::SameKeys {
            format!("{name}: an ALTER changed the values of its key {to}, or how they compare")
        } else {
            format!("{name}: its key changed from {from} to {to}")
        };
        match self.reach {
            DdlSupport::AlteredKeyless => reason,
            _ => format!("{reason}; only changes after that can be undone"),
        }
    }

    pub(super) fn fit(&self, change: &mut GuardedChange) -> Result<(), String> {
        if self.reach != DdlSupport::SameKeys || !self.conversions.is_altered() {
            return Ok(());
        }
        fit_columns(change, &self.conversions.altered_columns)?;
        if change.wanted.as_ref().is_some_and(|row| !self.partitions.accepts(row)) {
            return Err(format!("{} no longer has a partition for an earlier row", self.name()));
        }
        Ok(())
    }

    /// Returns notes about a rename and about changed columns.
    pub(super) fn notes(&self) -> Vec<String> {
        let name = self.name();
        let first = &self.first_version.table;
        let first_name = format!("{}.{}", first.schema, first.table.name);
        let renamed = (first_name != name).then(|| format!("{first_name} is now called {name}"));
        self.conversions.notes.iter().map(|note| format!("{name}: {note}")).chain(renamed).collect()
    }
}
