//! The replay state of one row: its target and conflicts, column by column. Several rows
//! may hold the same key in succession, and each has its own state.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::{Row, Table, Value};
use binlog_types::CommitTs;

use super::counter::{add_difference, is_flag, is_time_of};
use crate::history::lineage::Lineage;
use crate::inputs::{Inputs, PlanSet};
use crate::labels::change::{Change, Role};
use crate::labels::key_changes::ActiveReference;
use crate::plan::Resolution;
use crate::target::{Conflict, OldRow, Past, Question, Removal, Target, differences};

/// The context shared by all rows of a table.
#[derive(Clone, Copy)]
pub(super) struct Scope<'a> {
    pub(super) inputs: &'a Inputs,
    pub(super) lineage: &'a Lineage,
    /// The index of `lineage` among all lineages.
    pub(super) number: usize,
    pub(super) all_references: &'a [ActiveReference],
}

impl<'a> Scope<'a> {
    pub(super) fn table(self) -> &'a Table {
        &self.lineage.present().table.table
    }

    /// The foreign keys of the table whose actions change its rows.
    pub(super) fn references(self) -> impl Iterator<Item = &'a ActiveReference> {
        self.all_references.iter().filter(move |reference| reference.child == self.number)
    }
}

#[derive(Clone, Default)]
pub(super) struct RowState {
    pub(super) target: Option<Row>,
    /// The plans that label an insert or a delete, and the plans that label a change of a column.
    row_plans: PlanSet,
    column_plans: BTreeMap<usize, PlanSet>,
    /// The columns with an unresolved conflict, each with a question if an answer in one of the own
    /// plans would resolve it.
    conflicts: BTreeMap<usize, Option<Question>>,
    /// Values that override the target for as long as there are conflicts.
    held: BTreeMap<usize, Option<Value>>,
    /// A conflict of the row as a whole.
    pub(super) conflict: Option<Conflict>,
    /// The plans whose labels have led to any of these conflicts.
    conflict_plans: PlanSet,
    /// What was copied to a side table: the whole row, or only `copied_columns`.
    pub(super) is_copied: bool,
    pub(super) copied_columns: BTreeSet<usize>,
    pub(super) old_rows: Vec<OldRow>,
    pub(super) original: Option<Row>,
    pub(super) damaged: Option<Row>,
    pub(super) removal: Option<Removal>,
    pub(super) is_reset_by_others: bool,
    reset_numbers: BTreeSet<String>,
    pub(super) exists_only_in_reload: bool,
    answers: BTreeMap<usize, Resolution>,
    /// The columns answered with `-keep-newer`, until their next mistake. The values that the user
    /// saw include the corrections of earlier rescues.
    kept_as_seen: BTreeSet<usize>,
    /// The wrong values that later mistakes overwrote, as the column, the value, and the target at
    /// that time.
    overwritten: Vec<(usize, Option<Value>, Option<Value>)>,
    pub(super) past: Past,
}

impl RowState {
    /// Records the plans that label a change of `columns`, or of the whole row if `columns` is
    /// `None`.
    pub(super) fn add_labels(&mut self, plans: &PlanSet, columns: Option<&[usize]>) {
        self.kept_as_seen
            .retain(|at| plans.is_empty() || columns.is_some_and(|some| !some.contains(at)));
        match columns {
            _ if plans.is_empty() => {}
            None => self.row_plans.extend(plans),
            Some(columns) => {
                columns
                    .iter()
                    .for_each(|at| self.column_plans.entry(*at).or_default().extend(plans));
            }
        }
    }

    pub(super) fn plans_of(&self, column: usize) -> PlanSet {
        self.column_plans
            .get(&column)
            .into_iter()
            .flatten()
            .chain(&self.row_plans)
            .copied()
            .collect()
    }

    pub(super) fn plans(&self) -> PlanSet {
        self.column_plans.values().flatten().chain(&self.row_plans).copied().collect()
    }

    pub(super) fn add_conflict(&mut self, conflict: Conflict) {
        self.conflict = Some(conflict);
        self.conflict_plans.extend(self.plans());
    }

    pub(super) fn forget_conflicts(&mut self) {
        self.conflict = None;
        self.conflicts.clear();
        self.forget_holds();
    }

    fn forget_holds(&mut self) {
        if self.conflicts.is_empty() {
            self.held.clear();
        }
        if self.conflicts.is_empty() && self.conflict.is_none() {
            self.conflict_plans.clear();
        }
    }

    /// Sets a column of the target unconditionally, and clears its conflict.
    pub(super) fn accept(&mut self, column: usize, value: &Option<Value>) {
        if let Some(target) = &mut self.target {
            target[column].clone_from(value);
        }
        self.conflicts.remove(&column);
        self.held.remove(&column);
        self.forget_holds();
    }

    /// Records a mistaken update, because a plain undo may revert it and leave an earlier mistake
    /// in place.
    pub(super) fn add_mistake(&mut self, table: &Table, [old, new]: [&Row; 2]) {
        let Some(target) = &self.target else { return };
        let wrong = differences(table, old, target).filter(|at| old[*at] != new[*at]);
        self.overwritten.extend(wrong.map(|at| (at, old[at].clone(), target[at].clone())));
    }

    /// Preserves what a rescue with other plans or answers wrote to a held or `-keep-newer` column.
    pub(super) fn add_rescue(&mut self, before: Option<&Row>, after: &Row) {
        if let Some((target, before)) = self.target.as_mut().zip(before) {
            for &at in self.kept_as_seen.iter().filter(|at| before[**at] != after[**at]) {
                target[at].clone_from(&after[at]);
            }
        }
        for (at, value) in &mut self.held {
            if before.is_none_or(|before| before[*at] != after[*at]) {
                value.clone_from(&after[*at]);
            }
        }
    }

    fn resolution(
        &self,
        scope: Scope<'_>,
        column: usize,
        at: CommitTs,
        is_number: bool,
    ) -> Option<Resolution> {
        scope.inputs.resolution(&self.plans_of(column), at, |answer| {
            (is_number || answer.resolution != Resolution::Counter)
                && scope.lineage.had_name(column, &answer.column)
        })
    }

    /// Applies a kept update.
    pub(super) fn update(&mut self, scope: Scope<'_>, [old, new]: [&Row; 2], change: &Change) {
        let Some(mut target) = self.target.take() else { return };
        let mut fresh_plans = PlanSet::new();
        for (offset, column) in scope.table().columns.iter().enumerate() {
            let [wanted, before, after] = [&target[offset].clone(), &old[offset], &new[offset]];
            if before == after || after.is_none() {
                continue;
            }
            if let Some(held) = self.held.get_mut(&offset) {
                held.clone_from(after);
                self.conflict_plans.extend(self.plans_of(offset));
            }
            if change.role == Role::Repair
                && let Some(at) =
                    self.overwritten.iter().rposition(|one| (one.0, &one.1) == (offset, after))
            {
                target[offset] = self.overwritten.remove(at).2;
                continue;
            }
            if before == wanted || column.updates_itself() {
                target[offset].clone_from(after);
                continue;
            }
            if !column.is_writable() {
                target[offset] = None;
                continue;
            }
            let sum = add_difference(&column.ty, [wanted, before, after]);
            let is_reset = after == wanted;
            // The delta of a reparo write that removes the mistake must not be added to the target.
            let is_repair =
                change.role == Role::SettledRescue || change.role != Role::Kept && is_reset;
            let sum = sum.filter(|_| !is_repair);
            let answer = self.resolution(scope, offset, change.record.commit_ts, sum.is_some());
            target[offset] = match (answer, sum) {
                (Some(Resolution::Counter), Some(sum)) => Some(sum),
                (Some(Resolution::KeepNewer), _) => {
                    self.kept_as_seen.extend(change.plans.is_empty().then_some(offset));
                    after.clone()
                }
                (_, sum) if is_reset => {
                    let may_count = sum.is_some() && !is_flag(&column.ty);
                    let question = self.question(scope, offset, true).filter(|_| may_count);
                    self.reset_numbers.extend(question.map(|one| one.column));
                    self.is_reset_by_others = true;
                    self.conflicts.remove(&offset);
                    continue;
                }
                (_, sum) => {
                    let may_be_counter =
                        sum.is_some() && !is_time_of(after.as_ref(), change.record.commit_ts);
                    let question = self.question(scope, offset, may_be_counter);
                    self.conflicts.insert(offset, question);
                    self.held.insert(offset, after.clone());
                    fresh_plans.extend(self.plans_of(offset));
                    continue;
                }
            };
            self.answers.extend(answer.map(|answer| (offset, answer)));
        }
        // The columns that one plan changed in a row are restored together or not at all.
        for offset in differences(scope.table(), new, &target) {
            if !fresh_plans.is_empty() && !fresh_plans.is_disjoint(&self.plans_of(offset)) {
                self.held.entry(offset).or_insert_with(|| new[offset].clone());
                self.conflict_plans.extend(self.plans_of(offset));
            }
        }
        self.target = Some(target);
        self.forget_holds();
    }

    fn question(&self, scope: Scope<'_>, column: usize, may_be_counter: bool) -> Option<Question> {
        let is_own = scope.inputs.has_own(&self.plans_of(column));
        is_own.then(|| Question { column: scope.lineage.column_name(column), may_be_counter })
    }

    /// Returns whether a kept delete of the row with the values `old` is a conflict. A wrong value
    /// may have caused the delete, unless a DDL produced that value.
    pub(super) fn objects_to_delete(
        &mut self,
        scope: Scope<'_>,
        old: &Row,
        at: CommitTs,
        may_move: bool,
    ) -> bool {
        let Some(target) = &self.target else { return false };
        let columns = &scope.table().columns;
        let mut wrong = Vec::from_iter(differences(scope.table(), old, target));
        wrong.retain(|offset| {
            !columns[*offset].updates_itself()
                && !self.copied_columns.contains(offset)
                && (may_move || self.resolution(scope, *offset, at, true).is_none())
        });
        if wrong.is_empty() {
            return false;
        }
        let questions = wrong.iter().filter_map(|offset| {
            let sum = add_difference(&columns[*offset].ty, [&target[*offset]; 3]);
            self.question(scope, *offset, sum.is_some())
        });
        self.conflict =
            Some(if may_move { Conflict::Moved } else { Conflict::Deleted(questions.collect()) });
        for offset in wrong {
            self.conflict_plans.extend(self.plans_of(offset));
        }
        true
    }

    /// Clears the row-level conflict because the row exists again. Only column conflicts remain.
    pub(super) fn resume(&mut self) {
        self.conflict = None;
        self.past.deletion = None;
        self.past.displaced = None;
        self.forget_holds();
    }

    /// Takes the target, with the held values applied.
    pub(super) fn take_wanted(&mut self, table: &Table) -> Option<Row> {
        let mut wanted = self.target.take()?;
        if !self.held.is_empty() {
            for (value, column) in wanted.iter_mut().zip(&table.columns) {
                value.take_if(|_| column.is_generated());
            }
        }
        for (at, value) in std::mem::take(&mut self.held) {
            wanted[at] = value;
        }
        Some(wanted)
    }

    pub(super) fn into_target(
        mut self,
        scope: Scope<'_>,
        now: Option<Row>,
        wanted: Option<Row>,
    ) -> Target {
        let has_columns = !self.conflicts.is_empty();
        let questions = self.conflicts.into_values().flatten();
        let conflict =
            self.conflict.or_else(|| has_columns.then(|| Conflict::Written(questions.collect())));
        let is_own = scope.inputs.has_own(&self.conflict_plans);
        if conflict.is_some() && !is_own {
            self.old_rows.retain(|row| row.is_whole && wanted.is_some());
        }
        let counters = self.answers.iter().filter(|(_, answer)| **answer == Resolution::Counter);
        Target {
            original: self.original,
            damaged: self.damaged,
            conflict: conflict.filter(|_| is_own),
            removal: self.removal.filter(|_| wanted.is_none()),
            old_rows: self.old_rows,
            counters: counters.map(|(at, _)| *at).collect(),
            answered: self.answers.into_keys().collect(),
            is_reset_by_others: self.is_reset_by_others,
            reset_numbers: self.reset_numbers,
            exists_only_in_reload: self.exists_only_in_reload && wanted.is_none(),
            past: self.past,
            ..Target::new(&scope.lineage.present().table, now, wanted)
        }
    }
}
