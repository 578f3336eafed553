//! Computes the expected downstream state at the end of a range: the last image of each row, and
//! which tables exist.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use binlog_catalog::names::QualifiedName;
use binlog_catalog::{Ddl, Event, RowChange, SchemaChange, TableFilter, TableKind, TableRef};
use binlog_error::Error;
use binlog_net_changes::{MemoryLimits, NetChangeBuilder};
use binlog_types::{CommitTs, Range, TableId};
use binlog_undo::{FollowedTables, UndoReport};

/// What a destination should hold after a range.
#[derive(Debug)]
pub(super) struct ExpectedContents {
    pub(super) net_changes: NetChangeBuilder,
    pub(super) limits: MemoryLimits,
    pub(super) tables: FollowedTables,
    /// Only exists because `FollowedTables::add_ddl` needs a report to write to.
    report: UndoReport,
    filter: TableFilter,
    /// Tables that the range created. All their rows are known.
    pub(super) created_tables: HashSet<TableId>,
    /// Tables that the range dropped or truncated. Their rows are not compared.
    pub(super) dropped_tables: HashSet<TableId>,
    /// Names that must not exist, because the range dropped or renamed their tables.
    pub(super) absent_tables: BTreeSet<QualifiedName>,
    /// Tables that must exist, in addition to the tables in `tables`.
    pub(super) required_tables: BTreeSet<QualifiedName>,
    /// Tables whose rows can only be counted, and why.
    pub(super) countable_tables: BTreeMap<TableId, String>,
    /// The number of rows that cannot be compared, by reason.
    pub(super) uncompared_rows: BTreeMap<String, u64>,
}

impl ExpectedContents {
    pub(super) fn new(range: Range, filter: TableFilter, limits: MemoryLimits) -> Self {
        ExpectedContents {
            net_changes: NetChangeBuilder::new(limits.clone()),
            limits,
            tables: FollowedTables::with_keyless_rows(),
            report: UndoReport::new(range),
            filter,
            created_tables: HashSet::new(),
            dropped_tables: HashSet::new(),
            absent_tables: BTreeSet::new(),
            required_tables: BTreeSet::new(),
            countable_tables: BTreeMap::new(),
            uncompared_rows: BTreeMap::new(),
        }
    }

    /// Adds an event from pumps or stores, whose tables have ids and keys.
    pub(super) fn add_event(&mut self, event: &Event) -> Result<(), Error> {
        match event {
            Event::Transaction(txn) => {
                txn.changes.iter().try_for_each(|change| self.add_change(txn.commit_ts, change))
            }
            Event::Ddl(ddl) => {
                self.add_ddl(ddl);
                Ok(())
            }
        }
    }

    pub(super) fn add_change(
        &mut self,
        commit_ts: CommitTs,
        change: &RowChange,
    ) -> Result<(), Error> {
        self.tables.add_change(change, true);
        Ok(self.net_changes.add_change(commit_ts, change, true)?)
    }

    pub(super) fn add_uncompared_row(&mut self, reason: String) {
        *self.uncompared_rows.entry(reason).or_default() += 1;
    }

    fn add_ddl(&mut self, ddl: &Ddl) {
        for change in &ddl.changes {
            match change {
                SchemaChange::CreateTable(table) => {
                    self.add_name(table);
                    if table.table.kind == TableKind::Table {
                        self.created_tables.insert(table.table.id);
                        self.tables.follow(table);
                    }
                }
                SchemaChange::TruncateTable { before, after } => {
                    self.dropped_tables.insert(before.table.id);
                    self.created_tables.insert(after.table.id);
                    self.tables.follow(after);
                }
                SchemaChange::DropTable(table) => self.drop_table(table),
                SchemaChange::DropDatabase { tables, .. } => {
                    tables.iter().for_each(|table| self.drop_table(table))
                }
                SchemaChange::RenameTable { before, .. } => self.remove_name(before),
                SchemaChange::RecoverTable(table) => {
                    self.add_name(table);
                    self.dropped_tables.remove(&table.table.id);
                    self.created_tables.remove(&table.table.id);
                }
                SchemaChange::DropPartitions { after: table, .. } => {
                    self.created_tables.remove(&table.table.id);
                }
                SchemaChange::ExchangePartition { partitioned, plain } => {
                    self.created_tables.remove(&partitioned.table.id);
                    self.created_tables.remove(&plain.table.id);
                }
                SchemaChange::CreateDatabase(_)
                | SchemaChange::AlterDatabase { .. }
                | SchemaChange::AlterTable { .. } => {}
            }
        }
        // A statement can swap the names of two tables, so add the new names after removing all old
        // ones.
        for change in &ddl.changes {
            if let SchemaChange::RenameTable { after, .. } = change {
                self.add_name(after);
            }
        }
        self.tables.add_ddl(ddl, true, &self.filter, &mut self.report);
    }

    /// Notes that a table exists under this name.
    fn add_name(&mut self, table: &TableRef) {
        self.absent_tables.remove(&QualifiedName::of(table));
    }

    fn drop_table(&mut self, table: &TableRef) {
        self.dropped_tables.insert(table.table.id);
        self.remove_name(table);
    }

    /// Notes that no table has this name any more.
    fn remove_name(&mut self, table: &TableRef) {
        // Do not check views and sequences: not every server supports them, so they may never have
        // existed.
        if table.table.kind == TableKind::Table
            && self.filter.allows(&table.schema, &table.table.name)
        {
            self.absent_tables.insert(QualifiedName::of(table));
        }
    }
}
