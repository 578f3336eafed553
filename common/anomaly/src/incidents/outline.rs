//! Summarizes what a transaction does to each table. The incident search groups transactions by the
//! *shape* of this outline: the tables, the kinds of change and the updated columns.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::names::QualifiedName;
use binlog_catalog::{ChangeKind, Row, RowChange, TableRef};
use binlog_types::{RecordId, TableId};

use super::distinct_rows::DistinctRows;
use crate::detector::is_internal;
use crate::sample::copy_if_short;

/// What happens to a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[allow(missing_docs, reason = "the names say it")]
pub enum Verb {
    Delete,
    Update,
    Insert,
}

impl Verb {
    /// The kind of a change.
    pub fn of(change: &RowChange) -> Self {
        match change.kind {
            ChangeKind::Insert(_) => Verb::Insert,
            ChangeKind::Delete(_) => Verb::Delete,
            ChangeKind::Update { .. } => Verb::Update,
        }
    }
}

/// One kind of change in one table.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Effect {
    /// The kind.
    pub verb: Verb,
    /// The table.
    pub table: QualifiedName,
    /// The columns that the updates change, excluding those that the server sets.
    pub columns: BTreeSet<String>,
}

impl Effect {
    /// `changed` has the offsets of the columns that differ in any row.
    pub fn new(verb: Verb, table: &TableRef, changed: impl Iterator<Item = usize>) -> Self {
        let changed = changed.filter_map(|at| table.table.columns.get(at));
        let written = changed.filter(|column| column.is_writable() && !column.updates_itself());
        let columns = written.map(|column| column.name.clone()).collect();
        Effect { verb, table: QualifiedName::of(table), columns }
    }

    /// For rows that were only counted.
    pub fn without_columns(verb: Verb, table: QualifiedName) -> Self {
        Effect { verb, table, columns: BTreeSet::new() }
    }
}

#[derive(Debug)]
pub(super) struct Outline {
    pub(super) record: RecordId,
    /// The sorted effects of the transaction.
    pub(super) shape: Vec<Effect>,
    /// One count per effect.
    pub(super) rows: Vec<u64>,
    pub(super) distinct: DistinctRows,
    first_changes: Vec<RowChange>,
}

impl Outline {
    pub(super) fn of_counts(record: RecordId, counts: BTreeMap<Effect, u64>) -> Self {
        let (shape, rows) = counts.into_iter().unzip();
        Outline { record, shape, rows, distinct: DistinctRows::UNKNOWN, first_changes: Vec::new() }
    }

    /// The deleted and updated rows.
    pub(super) fn lost_rows(&self) -> u64 {
        let effects = self.shape.iter().zip(&self.rows);
        effects.filter(|(effect, _)| effect.verb != Verb::Insert).map(|(_, rows)| rows).sum()
    }

    /// One change for each effect, without long values.
    pub(super) fn samples(&self) -> Vec<RowChange> {
        self.first_changes.iter().map(sample_of).collect()
    }
}

/// Copies a change without its long values.
pub fn sample_of(change: &RowChange) -> RowChange {
    let copy = |row: &Row| row.iter().map(|value| value.as_ref().and_then(copy_if_short)).collect();
    let kind = match &change.kind {
        ChangeKind::Insert(row) => ChangeKind::Insert(copy(row)),
        ChangeKind::Delete(row) => ChangeKind::Delete(copy(row)),
        ChangeKind::Update { before, after } => {
            ChangeKind::Update { before: copy(before), after: copy(after) }
        }
    };
    RowChange { table: change.table.clone(), kind }
}

/// The transaction whose chunks are arriving.
#[derive(Debug, Default)]
pub(super) struct OpenOutline {
    pub(super) record: RecordId,
    effects: BTreeMap<(Verb, TableId), OpenEffect>,
    distinct: DistinctRows,
}

#[derive(Debug)]
struct OpenEffect {
    first: RowChange,
    rows: u64,
    changed: BTreeSet<usize>,
}

impl OpenOutline {
    pub(super) fn add(&mut self, change: &RowChange) {
        let verb = Verb::of(change);
        let effect = self.effects.entry((verb, change.table.table.id));
        let effect = effect.or_insert_with(|| OpenEffect {
            first: change.clone(),
            rows: 0,
            changed: BTreeSet::new(),
        });
        effect.rows += 1;
        self.distinct.add(change);
        if let ChangeKind::Update { before, after } = &change.kind {
            effect.changed.extend((0..before.len()).filter(|at| before.get(*at) != after.get(*at)));
        }
    }

    pub(super) fn finish(self) -> Outline {
        let mut effects = BTreeMap::new();
        for ((verb, _), open) in self.effects {
            let effect = Effect::new(verb, &open.first.table, open.changed.iter().copied());
            if !is_scratch(&effect.table) {
                effects.insert(effect, open);
            }
        }
        let rows = effects.values().map(|open| open.rows).collect();
        let (shape, first_changes) =
            effects.into_iter().map(|(effect, open)| (effect, open.first)).unzip();
        Outline { record: self.record, shape, rows, distinct: self.distinct, first_changes }
    }
}

/// Whether a table belongs to TiDB, TiDB Binlog, gh-ost or pt-online-schema-change.
pub fn is_scratch(name: &QualifiedName) -> bool {
    const SUFFIXES: [&str; 5] = ["_gho", "_ghc", "_del", "_new", "_old"];
    let is_of_a_tool =
        name.table.starts_with('_') && SUFFIXES.iter().any(|suffix| name.table.ends_with(suffix));
    is_of_a_tool || is_internal(&name.database, &name.table)
}
