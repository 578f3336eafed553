//! Collects the row changes and DDLs since the first mistake.
//!
//! Row images can only be compared once they are converted to their table's final columns, which
//! are unknown until the whole history has been read. The changes that pass the `relevance_filter`
//! are therefore buffered in the `spool`. Meanwhile, `lineage` tracks the tables across DDLs,
//! `old_rows` collects the rows that DDLs removed, and `backfills` and `shifts` analyze whole
//! transactions. `forecast` simulates what a DDL undo has yet to write.

pub(crate) mod backfills;
mod forecast;
pub(crate) mod lineage;
pub(crate) mod old_rows;
mod relevance_filter;
mod shifts;
pub(crate) mod spool;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use binlog_catalog::names::QualifiedName;
use binlog_catalog::undo_marks::{
    DDL_UNDO_COPYING, DDL_UNDO_PREFIX, REPARO_SCHEMA, SCRATCH_PREFIX, UndoMark,
};
use binlog_catalog::{Chunk, Event, RowChange, SYSTEM_SCHEMAS, TableRef, Transaction};
use binlog_error::Error;
use binlog_row_changes::uncertain_tables::UncertainTables;
use binlog_types::{CommitTs, Doubt, RecordId};

use self::backfills::Backfills;
use self::lineage::{Lineages, Split};
use self::old_rows::{OldRows, Writer};
use self::relevance_filter::Sieve;
use self::shifts::Shifts;
use self::spool::{Author, Origin, Spool};
use crate::inputs::{Inputs, PlanSet};
use crate::plan::Run;

/// Accumulates the events from before the first mistake of [`Inputs::plans`] up to the present.
#[derive(Debug)]
pub struct History {
    pub(crate) inputs: Arc<Inputs>,
    pub(crate) lineages: Lineages,
    pub(crate) layouts: Vec<Layout>,
    pub(crate) spool: Spool,
    pub(crate) old_rows: OldRows,
    pub(crate) runs: Vec<KnownRun>,
    pub(crate) backfills: Backfills,
    pub(crate) shifts: Shifts,
    /// The position of the last transaction of any DDL undo.
    pub(crate) last_ddl_undo: u64,
    /// The position of the first transaction of each DDL undo, keyed by the ID in its marker rows.
    ddl_undos: HashMap<String, u64>,
    /// The layouts of each lineage.
    layouts_of: HashMap<usize, Vec<usize>>,
    /// For each table, the first suspect-table flag that affects a write of one of this command's
    /// plans.
    pub(crate) uncertain_writes: BTreeMap<String, Doubt>,
    own_writes: UncertainTables,
    sieve: Sieve,
    missing: BTreeSet<RecordId>,
    /// These three fields describe the transaction whose chunks are currently arriving.
    origin: Origin,
    plans: PlanSet,
    side_writer: Writer,
}

/// The column layout of a set of row images, and the version of their table at the time.
#[derive(Debug)]
pub(crate) struct Layout {
    pub(crate) table: TableRef,
    pub(crate) lineage: usize,
    pub(crate) version: usize,
    pub(crate) first_commit_ts: CommitTs,
}

/// A [`Run`] of any plan.
#[derive(Debug)]
pub(crate) struct KnownRun {
    id: String,
    pub(crate) shared: PlanSet,
    /// Whether all the inputs from which it computed its targets are still available.
    pub(crate) is_explained: bool,
    is_seen: bool,
}

impl History {
    /// Creates an empty history.
    pub fn new(inputs: Inputs) -> Self {
        let inputs = Arc::new(inputs);
        let own = inputs.own.iter().map(|plan| &inputs.plans[*plan]);
        History {
            lineages: Lineages::default(),
            layouts: Vec::new(),
            spool: Spool::new(&inputs.memory),
            old_rows: OldRows::new(&inputs),
            runs: known_runs(&inputs),
            backfills: Backfills::default(),
            shifts: Shifts::default(),
            last_ddl_undo: 0,
            ddl_undos: HashMap::new(),
            layouts_of: HashMap::new(),
            uncertain_writes: BTreeMap::new(),
            own_writes: UncertainTables::default(),
            sieve: Sieve::default(),
            missing: own.flat_map(|plan| &plan.transactions).copied().collect(),
            origin: Origin::default(),
            plans: PlanSet::new(),
            side_writer: Writer::User,
            inputs,
        }
    }

    /// Adds the next event. Transactions must still contain the marker rows of undos.
    ///
    /// # Errors
    /// If temporary files cannot be written.
    pub fn add_event(&mut self, event: &Event) -> Result<(), Error> {
        match event {
            Event::Ddl(ddl) => {
                self.origin = Origin { position: self.origin.position + 1, ..Origin::default() };
                self.lineages.add_ddl(ddl, self.origin.position, &self.inputs);
                std::mem::take(&mut self.lineages.splits)
                    .into_iter()
                    .for_each(|one| self.split(one));
                self.old_rows.add_ddl(ddl);
                Ok(())
            }
            Event::Transaction(txn) => {
                self.begin(txn);
                for changes in
                    txn.changes.chunk_by(|one, next| one.table.table.id == next.table.table.id)
                {
                    let is_alone = changes.len() == 1 && txn.chunk == Chunk::WHOLE;
                    let may_shift = self.inputs.is_captured && !is_alone;
                    changes.iter().try_for_each(|change| self.add_change(change, may_shift))?;
                }
                Ok(())
            }
        }
    }

    /// Adds a suspect-table flag from the stream. Call this after adding the events of its batch.
    pub fn add_doubt(&mut self, doubt: &Doubt) {
        let own = self.inputs.own.iter().map(|plan| &self.inputs.plans[*plan]);
        let mut mistakes = own.flat_map(|plan| &plan.transactions);
        let is_own = mistakes.any(|record| record.commit_ts == doubt.since);
        if self.own_writes.is_affected_by(doubt, is_own) {
            self.uncertain_writes.entry(doubt.name()).or_insert_with(|| doubt.clone());
        }
    }

    /// A transaction of one of this command's plans that has not appeared in the history.
    pub fn missing_transaction(&self) -> Option<RecordId> {
        self.missing.first().copied()
    }

    /// Additional tables that are needed because of a RENAME. Add them to [`Inputs::tables`], and
    /// read the history again.
    pub fn missing_tables(&self) -> BTreeSet<QualifiedName> {
        &self.lineages.needed_tables(&self.inputs) - &self.inputs.tables
    }

    /// The plans' runs for which the history contains no transaction.
    pub fn unseen_runs(&self) -> impl Iterator<Item = &Run> {
        let runs = self.inputs.plans.iter().flat_map(|plan| &plan.runs);
        let is_seen = |run: &Run| self.runs.iter().any(|known| known.is_seen && known.id == run.id);
        runs.filter(move |run| !run.lacks_answers && !is_seen(run))
    }

    /// The position of the first write of a DDL undo.
    pub(crate) fn start_of_undo(&self, copy: usize) -> u64 {
        let id = format!("{DDL_UNDO_PREFIX}{}", self.inputs.copies[copy].commit_ts);
        self.ddl_undos.get(&id).copied().unwrap_or(u64::MAX)
    }

    fn split(&mut self, Split { old, version, new }: Split) {
        let known = self.layouts_of.entry(old).or_default();
        let later = Vec::from_iter(known.extract_if(.., |at| self.layouts[*at].version >= version));
        for at in &later {
            self.layouts[*at].lineage = new;
            self.layouts[*at].version -= version;
        }
        self.layouts_of.insert(new, later);
    }

    fn begin(&mut self, txn: &Transaction) {
        let record = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
        if record == self.origin.record {
            return;
        }
        let position = self.origin.position + 1;
        self.backfills.begin(position);
        self.shifts.begin(position);
        self.missing.remove(&record);
        self.plans = self.inputs.plans_with(record);
        self.side_writer = Writer::User;
        let mut author = Author::Application;
        for mark in UndoMark::of(txn) {
            if let Some(run) = self.runs.iter().position(|run| run.id == mark.id) {
                self.runs[run].is_seen = true;
                if !matches!(author, Author::Run(first) if first < run) {
                    author = Author::Run(run);
                }
            } else if mark.id.starts_with(DDL_UNDO_PREFIX) {
                author = Author::DdlUndo;
                self.last_ddl_undo = position;
                self.ddl_undos.entry(mark.id.to_owned()).or_insert(position);
                let is_copying = mark.state == DDL_UNDO_COPYING;
                self.side_writer = if is_copying { Writer::Copier } else { Writer::Mover };
            } else if author == Author::Application {
                author = Author::Undo;
            }
        }
        self.origin = Origin { position, record, author };
    }

    fn add_change(&mut self, change: &RowChange, may_shift: bool) -> Result<(), Error> {
        let table = &change.table;
        if OldRows::is_side_table(table) {
            return self.old_rows.add(change, self.side_writer);
        }
        if self.inputs.has_own(&self.plans) {
            self.own_writes.add_selected(table, self.origin.record.commit_ts);
        }
        let has_label = !self.plans.is_empty() && is_users(table);
        let Some(at) = self.lineages.find(table, has_label, &self.inputs) else { return Ok(()) };
        let lineage = &mut self.lineages.all[at];
        lineage.add_labels(&self.plans, self.origin.position, &self.inputs);
        lineage.is_new_and_empty = false;
        let version = lineage.versions.len() - 1;
        let is_original = version == 0 && lineage.recovered.is_none();

        let known = self.layouts_of.entry(at).or_default();
        let is_same = |layout: &usize| {
            let layout = &self.layouts[*layout];
            layout.version == version && Arc::ptr_eq(&layout.table.table, &table.table)
        };
        let layout = known.iter().copied().rfind(is_same).unwrap_or(self.layouts.len());
        if layout == self.layouts.len() {
            known.push(layout);
            let first_commit_ts = self.origin.record.commit_ts;
            self.layouts.push(Layout {
                table: table.clone(),
                lineage: at,
                version,
                first_commit_ts,
            });
        }
        let is_first_layout = is_original && known.len() == 1;
        if self.origin.author == Author::Application && self.plans.is_empty() {
            let versions = &self.lineages.all[at].versions;
            let is_added = |offset: usize| {
                version > 0
                    && versions[0].table.table.column(&table.table.columns[offset].name).is_none()
            };
            self.backfills.add(layout, change, is_added);
            if may_shift {
                self.shifts.add(layout, change);
            }
        }
        if is_first_layout && !self.sieve.passes(layout, change, has_label, may_shift, &self.inputs)
        {
            return Ok(());
        }
        self.spool.add(self.origin, layout, &change.kind)
    }
}

fn is_users(table: &TableRef) -> bool {
    let mut others = SYSTEM_SCHEMAS.iter().chain([&REPARO_SCHEMA]);
    !others.any(|schema| schema.eq_ignore_ascii_case(&table.schema))
        && !table.schema.starts_with(SCRATCH_PREFIX)
}

fn known_runs(inputs: &Inputs) -> Vec<KnownRun> {
    let mut runs = Vec::new();
    for (at, plan) in inputs.plans.iter().chain(&inputs.settled).enumerate() {
        for run in &plan.runs {
            let shared = inputs.plans_where(|other| run.shared.contains(&other.id));
            let has_plans = at < inputs.plans.len() && shared.len() == run.shared.len();
            let is_explained = has_plans && (!run.lacks_answers || plan.is_reverted);
            runs.push(KnownRun { id: run.id.clone(), shared, is_explained, is_seen: false });
        }
    }
    runs
}
