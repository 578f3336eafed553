//! Collects the changes of a range, and what happened to the same rows afterwards.

use binlog_catalog::{Ddl, Event, RowChange, SchemaChange, Transaction};
use binlog_error::Error;
use binlog_hints::loss::Loss;
use binlog_net_changes::{ChangeLabel, MemoryLimits, NetChangeBuilder, RowHistories};
use binlog_render::masks::Masks;
use binlog_row_changes::split_updates::{
    Candidate, LATER_MOVE, Pairing, SplitUpdates, moves_rows_by_insert,
};
use binlog_row_changes::uncertain_tables::UncertainTables;
use binlog_types::{CommitTs, Doubt, RecordId, StartTs};

use super::changed_rows::{ChangedRows, SortedRows, StreamContext};
use super::history::Role;
use super::named_transactions::NamedTransactions;
use super::plan::UndoPlan;
use super::rules::{PlanVersion, Rules};
use super::selector::{Selector, UndoScope, record_of};
use super::tables::FollowedTables;
use super::taken_values::{may_need_value, may_take_value};
use super::wanted_rows::WantedRows;
use crate::cascades::CascadeCheck;
use crate::report::UndoReport;

#[derive(Debug)]
enum Collector {
    Histories(RowHistories),
    Net(NetChangeBuilder),
}

/// Builds an [`UndoPlan`] from the events of the range and all later events.
#[derive(Debug)]
pub struct UndoBuilder {
    pub(crate) selector: Selector,
    pub(crate) rules: Rules,
    pub(crate) named_transactions: NamedTransactions,
    rows: Collector,
    pub(crate) split_updates: SplitUpdates,
    limits: MemoryLimits,
    pub(crate) tables: FollowedTables,
    pub(crate) wanted_rows: WantedRows,
    pub(crate) cascades: CascadeCheck,
    uncertain_tables: UncertainTables,
    pub(crate) report: UndoReport,
}

impl UndoBuilder {
    /// Starts without any events.
    pub fn new(scope: UndoScope, limits: MemoryLimits) -> Self {
        Self::with(PlanVersion::Units, scope, limits)
    }

    /// Keeps only the net change of each row. This takes less space if rows change often, but
    /// tracks neither individual columns nor later transactions.
    pub fn with_net_changes(scope: UndoScope, limits: MemoryLimits) -> Self {
        Self::with(PlanVersion::TableCopy, scope, limits)
    }

    pub(crate) fn with(planner: PlanVersion, scope: UndoScope, limits: MemoryLimits) -> Self {
        let rows = match planner {
            PlanVersion::Units | PlanVersion::Rows => {
                Collector::Histories(RowHistories::new(&limits))
            }
            PlanVersion::NetChanges | PlanVersion::TableCopy => {
                Collector::Net(NetChangeBuilder::new(limits.clone()))
            }
        };
        let rules =
            Rules { planner, overwrite_conflicts: scope.overwrite_conflicts, ..Rules::default() };
        let mut split_updates = SplitUpdates::default();
        let mut report = UndoReport::new(scope.range);
        if scope.undo_id.is_some() {
            report.is_reversal = true;
            split_updates.pairing = Pairing::InSelection;
        }
        UndoBuilder {
            rules,
            named_transactions: NamedTransactions::new(&scope.transactions),
            rows,
            split_updates,
            limits,
            wanted_rows: WantedRows::default(),
            cascades: CascadeCheck::default(),
            uncertain_tables: UncertainTables::default(),
            tables: if rules.has_units() {
                FollowedTables::for_undo()
            } else {
                FollowedTables::default()
            },
            report,
            selector: Selector::new(scope, &[]),
        }
    }

    /// Adds an event. Call this in the order of the stream.
    ///
    /// # Errors
    /// If temporary files cannot be written, or the condition names a column that a table lacks.
    pub fn add_event(&mut self, event: &Event) -> Result<(), Error> {
        match event {
            Event::Ddl(ddl) => {
                let is_in_range = self.selector.selects_ddl(ddl);
                if is_in_range {
                    let record = RecordId { commit_ts: ddl.commit_ts, start_ts: ddl.start_ts };
                    self.named_transactions.add_selected(record);
                    self.add_unknown_losses(ddl);
                    self.report.leaves_named_ddl |= !self.named_transactions.is_empty();
                }
                self.wanted_rows.add_ddl(ddl);
                self.tables.add_ddl(ddl, is_in_range, &self.selector.filter, &mut self.report);
                Ok(())
            }
            Event::Transaction(txn)
                if self.tables.take_ddl_undo(txn) && !self.selector.names(txn) =>
            {
                Ok(())
            }
            Event::Transaction(txn) => {
                self.selector.begin(txn);
                txn.changes.iter().try_for_each(|change| self.add_change(txn, change))
            }
        }
    }

    /// Adds the events of a batch, and reports the suspect tables (`doubts`) whose selected changes
    /// may be inaccurate.
    pub(crate) fn add_batch(&mut self, events: &[Event], doubts: &[Doubt]) -> Result<(), Error> {
        events.iter().try_for_each(|event| self.add_event(event))?;
        for doubt in doubts {
            let first_write = events.iter().find_map(|event| match event {
                Event::Transaction(txn) if txn.commit_ts == doubt.since => Some(txn.start_ts),
                _ => None,
            });
            let start_ts = first_write.unwrap_or(StartTs::new(0));
            let is_selected = self.selector.selects_record(start_ts, doubt.since);
            if self.selector.filter.allows(&doubt.database, &doubt.table)
                && self.uncertain_tables.is_affected_by(doubt, is_selected)
            {
                self.report.uncertain_tables.entry(doubt.name()).or_insert_with(|| doubt.clone());
            }
        }
        Ok(())
    }

    fn add_change(&mut self, txn: &Transaction, change: &RowChange) -> Result<(), Error> {
        let role = self.selector.role(txn, change)?;
        let is_selected = role == Role::Selected;
        if is_selected {
            self.report.add_selected(txn.commit_ts);
            self.uncertain_tables.add_selected(&change.table, txn.commit_ts);
            self.wanted_rows.add_selected(change);
            if self.rules.checks_unique_values
                && may_need_value(change, self.rules.overwrite_conflicts)
            {
                self.wanted_rows.add_table(change.table.table.id);
            }
            self.named_transactions.add_selected(record_of(txn));
        }
        self.cascades.add_change(txn, change, is_selected);
        self.tables.add_change(change, is_selected);
        let record = record_of(txn);
        let table = change.table.table.id;
        let is_followed = self.tables.follows(table);
        let is_candidate = is_selected || self.selector.is_candidate(txn, change);
        match &mut self.rows {
            Collector::Histories(rows)
                if self.rules.has_units() && (is_followed || is_candidate) =>
            {
                let changes = self.tables.keyed_changes(change);
                let mut label = ChangeLabel { record, tag: role as u8, link: 0, is_selected };
                if is_candidate {
                    let may_insert_first = moves_rows_by_insert(&change.table.table);
                    let candidate = Candidate { record, table, is_selected, may_insert_first };
                    label.link = self.split_updates.add(candidate, &changes);
                }
                if role == Role::Other && changes.len() == 2 {
                    label.link = LATER_MOVE;
                }
                for keyed in changes.iter().filter(|_| is_followed) {
                    label.is_selected = is_selected
                        || self.rules.checks_unique_values
                            && may_take_value(&change.table.table, keyed);
                    rows.add_keyed(&change.table, keyed, label)?;
                }
            }
            _ if !is_followed => {}
            Collector::Histories(rows) => rows.add(record, change, role as u8, is_selected)?,
            Collector::Net(rows) => rows.add_change(txn.commit_ts, change, is_selected)?,
        }
        Ok(())
    }

    /// If a range begins with a DROP DATABASE, the reader starts from the schema after it and does
    /// not know the dropped tables. They must still be reported as lost.
    fn add_unknown_losses(&mut self, ddl: &Ddl) {
        let is_first = self.report.selected_changes == 0 && self.report.ddls.is_empty();
        for change in ddl.changes.iter().filter(|_| is_first) {
            if let SchemaChange::DropDatabase { database, tables } = change
                && tables.is_empty()
                && self.selector.filter.needs_database(&database.name)
            {
                let table = binlog_hints::flashback::full_name(&database.name, "*");
                let cause = "was dropped with its database";
                self.report.losses.push(Loss { table, cause, commit_ts: ddl.commit_ts });
            }
        }
    }

    /// Plans the undo. All events up to `through` must have been added.
    /// `masks` apply wherever the report, the script or an error names a row.
    ///
    /// # Errors
    /// If temporary files cannot be read.
    pub fn finish(mut self, through: CommitTs, masks: &Masks) -> Result<UndoPlan, Error> {
        self.report.masks = masks.clone();
        // If the range has no start, only `-txn` or `-where` indicates the time of the mistake.
        self.report.restore_before = match (self.selector.range.after, self.report.first_selected) {
            (CommitTs::ZERO, first) => first.filter(|_| !self.selector.change_filter.selects_all()),
            (after, _) => Some(after.ts().next().into()),
        };
        self.report.conflicts_through = through;
        self.report.cascades = self.cascades.finish();
        if let Collector::Histories(rows) = &mut self.rows {
            self.tables.check_keys(rows, |entry| entry.tag == Role::Selected as u8)?;
        }
        self.tables.add_notes(&mut self.report);
        self.rules.has_unseen_run = !self.selector.unseen_runs.is_empty();
        self.report.included_dependents = self.selector.dependents.iter().copied().collect();
        self.split_updates.end_transaction();
        let sorted = match self.rows {
            Collector::Histories(rows) => SortedRows::Histories(rows),
            Collector::Net(rows) => SortedRows::Net(rows.finish()?),
        };
        let facts = StreamContext {
            tables: self.tables,
            split_updates: self.split_updates,
            dependents: self.selector.dependents,
            rules: self.rules,
            masks: masks.clone(),
        };
        UndoPlan::new(ChangedRows { sorted, facts }, self.report, &self.limits)
    }
}
