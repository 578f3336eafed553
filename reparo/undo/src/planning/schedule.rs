//! The steps of an undo, in the order in which they run. The order depends only on the binlogs, so
//! the number of finished steps is enough to resume.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::TableRef;
use binlog_error::{Error, damaged_temporary_file};
use binlog_net_changes::codec::{put_optional_row, take_optional_row};
use binlog_net_changes::{MemoryLimits, NetChange, Sorter};
use binlog_row_changes::guarded_change::{Guard, GuardedChange, Phase};
use binlog_types::{CommitTs, TableId};
use bytes::{Buf as _, BufMut as _, Bytes};

use super::rows::halves;
use super::rules::PlanVersion;
use crate::sql::write_zone::WriteZone;

/// The stages of an undo, in execution order. Units are independent of each other, so the order
/// only matters for unique values that reparo cannot compute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Deletes,
    Updates,
    /// The multi-row units, one after another, each ordered by [`Phase`].
    Units,
    Inserts,
}

const STAGES: [Stage; 4] = [Stage::Deletes, Stage::Updates, Stage::Units, Stage::Inserts];

/// Which part of a row's change a step performs. If two rows swap unique values, neither can be
/// updated first, so the undo deletes both (`Removal`) and then reinserts them (`Return`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StepKind {
    Whole,
    Removal,
    Return,
}

/// A bitset of a table's indexes, by position. It holds 64, which is MySQL's limit.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct IndexSet(u64);

impl IndexSet {
    pub(super) fn insert(&mut self, index: usize) {
        self.0 |= 1_u64.unbounded_shl(index as u32);
    }

    pub(crate) fn contains(self, index: usize) -> bool {
        self.0.unbounded_shr(index as u32) & 1 == 1
    }
}

/// How the change of a row relates to the others.
#[derive(Clone, Copy, Debug)]
pub(super) struct Placement {
    /// `None`: the row is a unit by itself.
    pub(super) unit: Option<u64>,
    /// The update is split into a delete and an insert. See [`StepKind`].
    pub(super) is_reinserted: bool,
    /// See [`Label::outside_values`].
    pub(super) outside_values: IndexSet,
}

impl Placement {
    pub(super) fn stage(self, change: &GuardedChange) -> Stage {
        match change.phase() {
            _ if self.unit.is_some() => Stage::Units,
            Phase::Delete => Stage::Deletes,
            Phase::Update => Stage::Updates,
            Phase::Insert => Stage::Inserts,
        }
    }
}

/// The selected changes that a step undoes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Origin {
    pub(crate) changes: u64,
    pub(crate) first: CommitTs,
    pub(crate) last: CommitTs,
    /// A rescue inferred that one of them is a mistake, so the writer saves the current row.
    pub(crate) is_inferred: bool,
}

impl From<&NetChange> for Origin {
    fn from(net: &NetChange) -> Self {
        Origin {
            changes: net.selected_count,
            first: net.first_commit_ts,
            last: net.last_commit_ts,
            is_inferred: false,
        }
    }
}

/// The metadata of a step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Label {
    pub(crate) stage: Stage,
    /// The number of the first row of its unit.
    pub(crate) unit: u64,
    /// The number of its row.
    pub(crate) row: u64,
    /// The number of the steps before it. Each copy of a keyless row counts.
    pub(crate) position: u64,
    pub(crate) share: StepKind,
    /// The unique indexes in which the row needs a value that no row of the plan frees.
    pub(crate) outside_values: IndexSet,
    pub(crate) origin: Origin,
}

impl Label {
    /// The kind of the row's overall change, given that this step performs `change`.
    pub(crate) fn phase_of_row(&self, change: &GuardedChange) -> Phase {
        if self.share == StepKind::Whole { change.phase() } else { Phase::Update }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) label: Label,
    pub(crate) change: GuardedChange,
}

/// The number of steps in each stage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct StepCounts([u64; STAGES.len()]);

impl StepCounts {
    pub(crate) fn total(self) -> u64 {
        self.0.iter().sum()
    }

    pub(crate) fn of(self, stage: Stage) -> u64 {
        self.0[stage as usize]
    }

    /// Returns a sentence about the steps that remain after `done`, or an empty string if none do.
    pub(crate) fn rest_text(self, done: u64) -> String {
        let verbs = ["to delete", "to update", "to change together with others", "to insert again"];
        let mut end = 0;
        let mut texts = Vec::new();
        for (steps, verb) in self.0.into_iter().zip(verbs) {
            end += steps;
            if let rest @ 1.. = steps.min(end.saturating_sub(done)) {
                texts.push(format!("{rest} {verb}"));
            }
        }
        if texts.is_empty() {
            return String::new();
        }
        format!("Rows that are not done yet: {}", texts.join(", "))
    }
}

#[derive(Debug)]
pub(crate) struct Schedule {
    steps: Sorter,
    tables: BTreeMap<TableId, TableRef>,
    reinserted_tables: BTreeSet<TableId>,
    pub(super) planner: PlanVersion,
    /// The zone of `-app-zone`.
    pub(crate) chosen_zone: Option<WriteZone>,
    pub(crate) counts: StepCounts,
    /// Whether any step has [`Origin::is_inferred`].
    pub(crate) has_inferred_steps: bool,
    buffer: Vec<u8>,
}

impl Schedule {
    pub(super) fn new(planner: PlanVersion, limits: &MemoryLimits) -> Self {
        Schedule {
            steps: Sorter::new(limits),
            tables: BTreeMap::new(),
            reinserted_tables: BTreeSet::new(),
            planner,
            chosen_zone: None,
            counts: StepCounts::default(),
            has_inferred_steps: false,
            buffer: Vec::new(),
        }
    }

    /// Adds the change of the row with the number `row`. The numbers must ascend.
    pub(super) fn add(
        &mut self,
        row: usize,
        origin: Origin,
        change: GuardedChange,
        placement: Placement,
    ) -> Result<(), Error> {
        let table = change.table.table.id;
        self.tables.entry(table).or_insert_with(|| change.table.clone());
        self.has_inferred_steps |= origin.is_inferred;
        let label = Label {
            stage: placement.stage(&change),
            unit: placement.unit.unwrap_or(row as u64),
            row: row as u64,
            position: 0,
            share: StepKind::Whole,
            outside_values: placement.outside_values,
            origin,
        };
        if !placement.is_reinserted {
            return self.add_step(&Step { label, change });
        }
        self.reinserted_tables.insert(table);
        for (share, change) in [StepKind::Removal, StepKind::Return].into_iter().zip(halves(change))
        {
            self.add_step(&Step { label: Label { share, ..label }, change })?;
        }
        Ok(())
    }

    fn add_step(&mut self, step: &Step) -> Result<(), Error> {
        let Step { label, change } = step;
        self.counts.0[label.stage as usize] += step.count(self.planner);
        let out = &mut self.buffer;
        out.clear();
        out.put_u8(label.stage as u8);
        out.put_u64(label.unit);
        out.put_u8(change.phase() as u8);
        let key_length = out.len();
        out.put_u64(label.row);
        out.put_u8(label.share as u8);
        out.put_u64(label.outside_values.0);
        out.put_u64(label.origin.changes);
        out.put_u64(label.origin.first.raw());
        out.put_u64(label.origin.last.raw());
        out.put_u8(label.origin.is_inferred.into());
        out.put_i64(change.table.table.id.0);
        put_optional_row(out, change.expected.as_ref());
        put_optional_row(out, change.wanted.as_ref());
        out.put_u64(change.copies);
        out.put_u8(change.guard as u8);
        let (key, value) = out.split_at(key_length);
        Ok(self.steps.add(key, value)?)
    }

    /// The tables that the steps change.
    pub(crate) fn tables(&self) -> impl Iterator<Item = &TableRef> {
        self.tables.values()
    }

    /// The tables in which the undo deletes and reinserts rows.
    pub(crate) fn reinserted_tables(&self) -> Vec<TableRef> {
        self.reinserted_tables.iter().filter_map(|id| self.tables.get(id)).cloned().collect()
    }

    pub(crate) fn for_each(
        &mut self,
        mut each: impl FnMut(Step) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut position = 0;
        self.steps.for_each(|key, value| {
            let mut step = decode(key, value, &self.tables).ok_or_else(damaged_temporary_file)?;
            step.label.position = position;
            position += step.count(self.planner);
            each(step)
        })
    }
}

impl Step {
    /// How far the step advances the saved progress.
    pub(super) fn count(&self, planner: PlanVersion) -> u64 {
        // Earlier releases count a delete and its reinsert as one step.
        let is_free = self.label.share == StepKind::Removal && planner != PlanVersion::Units;
        if is_free { 0 } else { self.change.copies }
    }
}

fn decode(mut key: &[u8], value: &[u8], tables: &BTreeMap<TableId, TableRef>) -> Option<Step> {
    let value = &mut Bytes::copy_from_slice(value);
    let label = Label {
        stage: take_variant(&mut key, &STAGES)?,
        unit: key.try_get_u64().ok()?,
        row: value.try_get_u64().ok()?,
        position: 0,
        share: take_variant(value, &[StepKind::Whole, StepKind::Removal, StepKind::Return])?,
        outside_values: IndexSet(value.try_get_u64().ok()?),
        origin: Origin {
            changes: value.try_get_u64().ok()?,
            first: CommitTs::new(value.try_get_u64().ok()?),
            last: CommitTs::new(value.try_get_u64().ok()?),
            is_inferred: take_variant(value, &[false, true])?,
        },
    };
    let change = GuardedChange {
        table: tables.get(&TableId(value.try_get_i64().ok()?))?.clone(),
        expected: take_optional_row(value)?,
        wanted: take_optional_row(value)?,
        copies: value.try_get_u64().ok()?,
        guard: take_variant(value, &[Guard::Row, Guard::Columns])?,
    };
    Some(Step { label, change })
}

fn take_variant<T: Copy>(input: &mut impl bytes::Buf, variants: &[T]) -> Option<T> {
    variants.get(usize::from(input.try_get_u8().ok()?)).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rest_is_described() {
        let steps = StepCounts([2, 4, 0, 5]);
        assert_eq!(steps.total(), 11);
        let text = steps.rest_text(0);
        assert_eq!(text, "Rows that are not done yet: 2 to delete, 4 to update, 5 to insert again");
        assert!(steps.rest_text(5).ends_with(": 1 to update, 5 to insert again"));
        assert_eq!(steps.rest_text(11), "");
        assert!(
            StepCounts([0, 1, 4, 0]).rest_text(2).ends_with(": 3 to change together with others")
        );
    }
}
