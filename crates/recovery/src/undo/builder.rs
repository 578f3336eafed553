//! Collects the changes of a range, and what happened to the same rows afterwards.

use binlog_catalog::{Ddl, Event, RowChange, SchemaChange, TableFilter, Transaction};
use binlog_changes::{MemoryLimits, NetChangeBuilder};
use binlog_types::{CommitTs, Range, StartTs};

use super::plan::UndoPlan;
use super::report::{Loss, UndoReport};
use super::tables::FollowedTables;
use super::undo_table::is_part_of_undo;
use crate::change_filter::ChangeFilter;
use crate::condition::Condition;
use crate::error::Error;
use crate::transaction_id::TransactionId;

/// Selects the changes to undo. A change must meet all conditions.
#[derive(Debug, Default)]
pub struct UndoScope {
    /// It committed in this range.
    pub range: Range,
    /// This filter selects the name that its table had at commit time.
    pub filter: TableFilter,
    /// Its transaction has one of these as start_ts or commit_ts. Empty: any transaction.
    pub transactions: Vec<TransactionId>,
    /// This condition holds for the row before or after the change.
    pub condition: Option<Condition>,
    /// Its transaction is a part of the undo with this id.
    pub undo_id: Option<String>,
    /// Whether to also undo rows that changed again later.
    pub overwrite_conflicts: bool,
}

/// Builds an [`UndoPlan`] from the events of the range and all later events.
#[derive(Debug)]
pub struct UndoBuilder {
    range: Range,
    filter: TableFilter,
    overwrite_conflicts: bool,
    change_filter: ChangeFilter,
    /// The transactions of the scope of which nothing was selected so far.
    pub(super) unseen_transactions: Vec<TransactionId>,
    undo_id: Option<String>,
    /// Whether the current transaction belongs to the undo `undo_id`. Always true without an `undo_id`.
    is_of_undo: bool,
    net_changes: NetChangeBuilder,
    tables: FollowedTables,
    pub(super) report: UndoReport,
}

impl UndoBuilder {
    /// Starts without any events.
    pub fn new(scope: UndoScope, limits: MemoryLimits) -> Self {
        let report = UndoReport::new(scope.range);
        UndoBuilder {
            range: scope.range,
            filter: scope.filter,
            overwrite_conflicts: scope.overwrite_conflicts,
            unseen_transactions: scope.transactions.clone(),
            change_filter: ChangeFilter::new(scope.transactions, scope.condition),
            is_of_undo: scope.undo_id.is_none(),
            undo_id: scope.undo_id,
            net_changes: NetChangeBuilder::new(limits),
            tables: FollowedTables::default(),
            report,
        }
    }

    /// Adds an event. Call this in the order of the stream.
    ///
    /// # Errors
    /// If temporary files cannot be written, or the condition names a column that a table lacks.
    pub fn add_event(&mut self, event: &Event) -> Result<(), Error> {
        match event {
            Event::Ddl(ddl) => {
                // An undo never executes DDL, so ignore the DDLs when taking an undo back.
                let is_in_range = self.undo_id.is_none()
                    && self.range.contains(ddl.commit_ts)
                    && self.change_filter.selects_transaction(ddl.start_ts, ddl.commit_ts);
                if is_in_range {
                    self.mark_seen(ddl.start_ts, ddl.commit_ts);
                    self.add_unknown_losses(ddl);
                }
                self.tables.add_ddl(ddl, is_in_range, &self.filter, &mut self.report);
                Ok(())
            }
            Event::Transaction(txn) => {
                // Only the first chunk of a large transaction contains the id of the undo.
                if let Some(id) = self.undo_id.as_ref().filter(|_| txn.chunk.before == 0) {
                    self.is_of_undo = is_part_of_undo(txn, id);
                }
                txn.changes.iter().try_for_each(|change| self.add_change(txn, change))
            }
        }
    }

    fn add_change(&mut self, txn: &Transaction, change: &RowChange) -> Result<(), Error> {
        let is_selected = self.selects(txn, change)?;
        if is_selected {
            self.report.add_selected(txn.commit_ts);
            self.mark_seen(txn.start_ts, txn.commit_ts);
        }
        self.tables.add_change(change, is_selected);
        Ok(self.net_changes.add_change(txn.commit_ts, change, is_selected)?)
    }

    /// If a range begins with a DROP DATABASE, the reader starts with the schema after it, and does not know the tables.
    /// They are lost all the same.
    fn add_unknown_losses(&mut self, ddl: &Ddl) {
        let is_first = self.report.selected_changes == 0 && self.report.ddls.is_empty();
        for change in ddl.changes.iter().filter(|_| is_first) {
            if let SchemaChange::DropDatabase { database, tables } = change
                && tables.is_empty()
                && self.filter.needs_database(&database.name)
            {
                let (table, cause) =
                    (crate::flashback::full_name(&database.name, "*"), "was dropped with its database");
                self.report.losses.push(Loss { table, cause, commit_ts: ddl.commit_ts });
            }
        }
    }

    fn mark_seen(&mut self, start_ts: StartTs, commit_ts: CommitTs) {
        self.unseen_transactions.retain(|id| !id.names(start_ts, commit_ts));
    }

    fn selects(&mut self, txn: &Transaction, change: &RowChange) -> Result<bool, Error> {
        let table = &change.table;
        let is_in_scope = self.is_of_undo
            && self.range.contains(txn.commit_ts)
            && self.filter.allows(&table.schema, &table.table.name);
        if is_in_scope { self.change_filter.selects(txn, change) } else { Ok(false) }
    }

    /// Plans the undo. All events up to `through` must have been added.
    ///
    /// # Errors
    /// If temporary files cannot be read.
    pub fn finish(mut self, through: CommitTs) -> Result<UndoPlan, Error> {
        // If the range has no start, only `-txn` or `-where` tell when the mistake was.
        self.report.restore_before = match (self.range.after, self.report.first_selected) {
            (CommitTs::ZERO, first) => first.filter(|_| !self.change_filter.selects_all()),
            (after, _) => Some(after.ts().next().into()),
        };
        self.report.conflicts_through = through;
        self.tables.add_notes(&mut self.report);
        UndoPlan::new(self.net_changes.finish()?, self.tables, self.report, self.overwrite_conflicts)
    }
}
