//! Counts targets by what happens to them, for the plan and for the verdict.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use binlog_catalog::internals::QualifiedName;
use binlog_catalog::{ChangeKind, RowChange, TableRef};
use binlog_targets::{Conflict, Fate, PlanSet, Removal, Target, Targets};
use binlog_task::output::masks::Masks;
use binlog_task::output::row_text::values_text;
use sha2::{Digest as _, Sha256};

use super::same_values::SameValues;

const MAX_SAMPLES: usize = 5;
/// Without `-v`.
const SHOWN_SAMPLES: usize = 2;
const MAX_SAMPLE_CHARS: usize = 300;

/// The columns for which each of these flags would bring more rows back.
#[derive(Clone, Debug, Default)]
pub(crate) struct ColumnQuestions {
    pub(crate) counters: BTreeSet<String>,
    pub(crate) keep_newer: BTreeSet<String>,
    /// The columns of these for which an answer also accepts the delete of rows.
    pub(crate) of_deleted_rows: BTreeSet<String>,
}

#[derive(Debug)]
pub(crate) struct TableTally {
    pub(crate) table: TableRef,
    pub(crate) inserts: u64,
    pub(crate) updates: u64,
    pub(crate) deletes: u64,
    /// The writes of these three that revert inferred transactions.
    pub(crate) inferred: u64,
    /// The old rows that the undo of a DDL moves back, whole or as values of some columns.
    pub(crate) moved_rows: u64,
    pub(crate) moved_values: u64,
    /// Whether the targets cover the old rows of its DDLs.
    pub(crate) has_old_rows: bool,
    pub(crate) removed: BTreeMap<Removal, u64>,
}

#[derive(Debug, Default)]
pub(crate) struct Tally {
    pub(crate) tables: Vec<TableTally>,
    /// The rows to write that an answer has freed, and how many of these rows have counters.
    pub(crate) answered: u64,
    pub(crate) with_counters: u64,
    /// The plans with labels in any of the rows.
    pub(crate) shared: PlanSet,
    pub(crate) left: u64,
    /// The sum of the hashes of their keys.
    pub(crate) left_keys: u64,
    /// The rows of `left` that also wait in a side table.
    pub(crate) left_in_side_tables: u64,
    pub(crate) has_old_rows: bool,
    pub(crate) reset_by_others: u64,
    pub(crate) only_loaded: u64,
    pub(crate) questions: ColumnQuestions,
    pub(crate) same_values: SameValues,
    /// Some left rows, with their reasons. The rows that block others come first.
    samples: BTreeSet<(bool, u64, String)>,
}

/// Why a row is left. `has_failed`: the writer has not got the rows to their targets.
pub(crate) fn why_left(target: &Target, has_failed: bool) -> Option<String> {
    let refusal = "the table refuses it, or it is not as the binlogs say";
    target.why_left().or_else(|| (has_failed && target.fate == Fate::Write).then(|| refusal.into()))
}

impl Tally {
    pub(crate) fn of(targets: &mut Targets, has_failed: bool, masks: &Masks) -> Result<Self> {
        let mut tally = Tally::default();
        targets.for_each(|target| {
            tally.add(&target, masks);
            if let Some(why) = why_left(&target, has_failed) {
                tally.add_left(&target, &why, masks);
            }
            Ok(())
        })?;
        Ok(tally)
    }

    pub(crate) fn writes(&self) -> u64 {
        self.tables.iter().map(|rows| rows.inserts + rows.updates + rows.deletes).sum()
    }

    fn add(&mut self, target: &Target, masks: &Masks) {
        let Target { table, copies, .. } = target;
        if self.tables.last().is_none_or(|last| last.table.table.id != table.table.id) {
            let table = table.clone();
            self.tables.push(TableTally {
                table,
                inserts: 0,
                updates: 0,
                deletes: 0,
                inferred: 0,
                moved_rows: 0,
                moved_values: 0,
                has_old_rows: false,
                removed: BTreeMap::new(),
            });
        }
        let Some(rows) = self.tables.last_mut() else { return };
        if let Some(removal) = target.removal {
            *rows.removed.entry(removal).or_default() += copies;
        }
        self.has_old_rows |= target.fate != Fate::Move && !target.old_rows.is_empty();
        self.shared.extend(&target.plans);
        self.questions.counters.extend(target.reset_numbers.iter().cloned());
        self.only_loaded += copies * u64::from(target.is_only_loaded);
        self.reset_by_others += u64::from(target.is_reset_by_others && target.fate == Fate::Stays);
        rows.has_old_rows |= !target.old_rows.is_empty();
        for row in target.old_rows.iter().filter(|_| target.fate == Fate::Move) {
            *(if row.is_whole { &mut rows.moved_rows } else { &mut rows.moved_values }) += 1;
        }
        if target.fate != Fate::Write {
            return;
        }
        rows.inferred += copies * u64::from(target.is_inferred);
        match (&target.now, &target.wanted) {
            (None, _) => rows.inserts += copies,
            (_, None) => rows.deletes += copies,
            _ => rows.updates += copies,
        }

        self.with_counters += u64::from(!target.counters.is_empty());
        if !target.answered.is_empty() {
            self.answered += 1;
            self.same_values.add_corrected(target, masks);
        }
    }

    fn add_left(&mut self, target: &Target, why: &str, masks: &Masks) {
        self.left += target.copies;
        let hash = Sha256::digest(target.name(&Masks::default()));
        let hash = u64::from_be_bytes(*hash.first_chunk().expect("SHA-256 has 32 bytes"));
        self.left_keys = self.left_keys.wrapping_add(hash);
        self.left_in_side_tables += target.copies.min(target.old_rows.len() as u64);
        for question in target.questions() {
            if matches!(target.conflict, Some(Conflict::Deleted(_))) {
                self.questions.of_deleted_rows.insert(question.column.clone());
            }
            self.questions.keep_newer.insert(question.column.clone());
            self.questions
                .counters
                .extend(question.may_be_counter.then(|| question.column.clone()));
        }
        let only_follows = matches!(&target.fate, Fate::Left(obstacle) if obstacle.only_follows());
        let has_room = self.samples.len() < MAX_SAMPLES;
        if has_room || !only_follows && self.samples.last().is_some_and(|last| last.0) {
            let values = later_update(target, &masks.with_secrets()).unwrap_or_default();
            let text = format!("such as {}: {why}{values}", target.name(masks));
            self.samples.insert((
                only_follows,
                self.left,
                text.chars().take(MAX_SAMPLE_CHARS).collect(),
            ));
            if !has_room {
                self.samples.pop_last();
            }
        }
    }

    pub(crate) fn samples(&self, is_verbose: bool) -> impl Iterator<Item = &String> {
        let count = if is_verbose { MAX_SAMPLES } else { SHOWN_SAMPLES };
        self.samples.iter().take(count).map(|(.., text)| text)
    }

    /// Says which rows need no rescue, and why.
    pub(crate) fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for TableTally { table, removed, .. } in &self.tables {
            notes.extend(removed.iter().map(|(removal, rows)| {
                format!(
                    "NOTE: {rows} rows of {} do NOT return, because {removal} would have taken \
                     them anyway. If that was a mistake, too, its rescue brings them back",
                    QualifiedName::of(table)
                )
            }));
        }
        if let rows @ 1.. = self.reset_by_others {
            notes.push(format!(
                "{rows} rows were back already, by somebody's writes. In a counter, that may be \
                 chance: then add -counters."
            ));
        }
        notes
    }
}

fn later_update(target: &Target, masks: &Masks) -> Option<String> {
    let update = |before: &Option<_>, after: &Option<_>| {
        let kind = ChangeKind::Update { before: before.clone()?, after: after.clone()? };
        (before != after)
            .then(|| values_text(&RowChange { table: target.table.clone(), kind }, masks))
    };
    let mistake = update(&target.original, &target.damaged)?;
    Some(format!(". The mistake: {mistake}; since then {}", update(&target.damaged, &target.now)?))
}
