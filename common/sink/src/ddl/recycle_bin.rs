//! Keeps dropped and truncated tables, because TiDB may recover them later. The binlogs do not
//! contain the recovered rows.
//!
//! The sink does not drop such a table, but renames it to `tID_COMMIT_TS` in the schema
//! [`BIN_SCHEMA`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::{SchemaChange, TableKind, TableRef};
use binlog_types::{CommitTs, TableId};

use super::rename::Rename;
use crate::sql::names::TableName;

pub(crate) const BIN_SCHEMA: &str = "tidb_binlog_recycle_bin";

/// Which dropped and truncated tables to keep, so that a later RECOVER or FLASHBACK can restore
/// them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum RecycleBin {
    /// Keep no tables. If TiDB recovers a table, the sink stops with an error.
    #[default]
    Off,
    /// Keep all tables for this duration, measured by the commit_ts of the events rather than by
    /// the clock.
    For(Duration),
    /// Keep only these tables, because a later event will recover them. Only a program that
    /// restores a fixed range knows this in advance.
    Tables(BTreeSet<TableId>),
}

/// The tables in the recycle bin of a sink.
#[derive(Debug, Default)]
pub(crate) struct BinContents {
    policy: RecycleBin,
    /// commit_ts of the DROP or TRUNCATE, by the table's ID.
    dropped_at: BTreeMap<TableId, CommitTs>,
}

impl BinContents {
    /// `names` lists the tables in [`BIN_SCHEMA`]. Ignores the tables that the sink did not put
    /// there.
    pub(crate) fn new<'a>(policy: RecycleBin, names: impl IntoIterator<Item = &'a str>) -> Self {
        BinContents {
            policy,
            dropped_at: names.into_iter().filter_map(parse_name_in_bin).collect(),
        }
    }

    /// Lists the tables in the bin, in the form that [`BinContents::new`] accepts.
    pub(crate) fn names(&self) -> Vec<String> {
        self.dropped_at
            .iter()
            .map(|(id, commit_ts)| name_in_bin(*id, *commit_ts).table.to_string())
            .collect()
    }

    /// Announces dropped tables that a later event will recover.
    pub(crate) fn expect_recovery(&mut self, tables: impl IntoIterator<Item = TableId>) {
        match &mut self.policy {
            RecycleBin::Tables(known) => known.extend(tables),
            RecycleBin::Off | RecycleBin::For(_) => {}
        }
    }

    /// Whether to move the table into the bin when it is dropped.
    pub(super) fn keeps(&self, table: &TableRef) -> bool {
        table.table.kind == TableKind::Table
            && match &self.policy {
                RecycleBin::Off => false,
                RecycleBin::For(_) => true,
                RecycleBin::Tables(ids) => ids.contains(&table.table.id),
            }
    }

    pub(super) fn is_on(&self) -> bool {
        self.policy != RecycleBin::Off
    }

    /// Returns the rename that restores a table. `None`: the bin does not have it.
    pub(super) fn recovery_rename(&self, table: &TableRef) -> Option<Rename> {
        let commit_ts = self.dropped_at.get(&table.table.id)?;
        let from = name_in_bin(table.table.id, *commit_ts);
        Some(Rename { table: table.table.clone(), from, to: TableName::of(table) })
    }

    /// Returns the tables that have been in the bin for too long, with their names there.
    pub(crate) fn expired(&self, now: CommitTs) -> Vec<(TableId, TableName)> {
        let RecycleBin::For(retention) = self.policy else { return Vec::new() };
        let age_millis =
            |dropped: &CommitTs| now.ts().physical().saturating_sub(dropped.ts().physical());
        let expired = self
            .dropped_at
            .iter()
            .filter(|(_, dropped)| u128::from(age_millis(dropped)) > retention.as_millis());
        expired.map(|(id, dropped)| (*id, name_in_bin(*id, *dropped))).collect()
    }

    /// Records that a table is no longer in the bin.
    pub(crate) fn forget(&mut self, table: TableId) {
        self.dropped_at.remove(&table);
    }

    /// Records which tables a change moves into the bin or out of it. Returns the new names of the
    /// tables that enter the bin.
    pub(crate) fn apply(&mut self, change: &SchemaChange, commit_ts: CommitTs) -> Vec<TableName> {
        let dropped: &[TableRef] = match change {
            SchemaChange::DropDatabase { tables, .. } => tables,
            SchemaChange::DropTable(table) | SchemaChange::TruncateTable { before: table, .. } => {
                std::slice::from_ref(table)
            }
            SchemaChange::RecoverTable(table) => {
                self.forget(table.table.id);
                return Vec::new();
            }
            SchemaChange::CreateDatabase(_)
            | SchemaChange::AlterDatabase { .. }
            | SchemaChange::CreateTable(_)
            | SchemaChange::AlterTable { .. }
            | SchemaChange::RenameTable { .. }
            | SchemaChange::DropPartitions { .. }
            | SchemaChange::ExchangePartition { .. } => return Vec::new(),
        };
        let added: Vec<TableId> =
            dropped.iter().filter(|t| self.keeps(t)).map(|t| t.table.id).collect();
        self.dropped_at.extend(added.iter().map(|id| (*id, commit_ts)));
        added.into_iter().map(|id| name_in_bin(id, commit_ts)).collect()
    }
}

/// Returns the rename that moves a table into the bin.
pub(super) fn rename_into_bin(table: &TableRef, commit_ts: CommitTs) -> Rename {
    let to = name_in_bin(table.table.id, commit_ts);
    Rename { table: table.table.clone(), from: TableName::of(table), to }
}

fn name_in_bin(id: TableId, commit_ts: CommitTs) -> TableName {
    TableName {
        schema: Arc::from(BIN_SCHEMA),
        table: Arc::from(format!("t{id}_{}", commit_ts.raw())),
    }
}

fn parse_name_in_bin(name: &str) -> Option<(TableId, CommitTs)> {
    let (id, commit_ts) = name.strip_prefix('t')?.split_once('_')?;
    Some((TableId(id.parse().ok()?), CommitTs::new(commit_ts.parse().ok()?)))
}

#[cfg(test)]
mod tests {
    use binlog_catalog::Table;

    use super::*;

    fn table(id: i64) -> TableRef {
        let table = Table { id: TableId(id), name: "t".into(), ..Table::default() };
        TableRef { schema: "d".into(), table: Arc::new(table) }
    }

    #[test]
    fn expired_tables_are_found_by_their_names() {
        let minute = CommitTs::new(60_000 << 18);
        let name = rename_into_bin(&table(7), minute).to;
        let policy = RecycleBin::For(Duration::from_secs(60));
        let mut bin = BinContents::new(policy, [&*name.table, "t8_x", "other", "t9"]);
        assert_eq!(bin.recovery_rename(&table(7)).unwrap().from, name);
        assert!(bin.recovery_rename(&table(8)).is_none());
        assert!(bin.expired(CommitTs::new(120_000 << 18)).is_empty());
        assert_eq!(bin.expired(CommitTs::new(120_001 << 18)), [(TableId(7), name)]);
        bin.apply(&SchemaChange::RecoverTable(table(7)), minute);
        assert!(bin.recovery_rename(&table(7)).is_none());
    }

    #[test]
    fn only_expected_tables_are_kept() {
        let mut bin = BinContents::new(RecycleBin::Tables(BTreeSet::new()), []);
        assert!(!bin.keeps(&table(7)));
        bin.expect_recovery([TableId(7)]);
        assert!(bin.keeps(&table(7)) && !bin.keeps(&table(8)));
        assert!(!BinContents::default().keeps(&table(7)));
    }
}
