//! Counts the rows of a rescue by what happens to them, for the preview and for the final report
//! (the *verdict*). A row's *target* is its state without the mistakes. A *suspect* row may be
//! incorrect even at its target.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use binlog_catalog::names::QualifiedName;
use binlog_catalog::{ChangeKind, RowChange, Table, TableRef};
use binlog_cli::text::{counted, truncated};
use binlog_render::masks::Masks;
use binlog_render::row_text::values_text;
use binlog_row_history::{Conflict, Fate, Obstacle, PlanSet, Removal, Target, Targets};
use binlog_undo_ddl::generated_id_column;
use sha2::{Digest as _, Sha256};

use super::same_values::SameValues;
use super::unwritten_rows::expectation;

const MAX_SAMPLES: usize = 5;
const MAX_SAMPLE_CHARS: usize = 300;

/// The columns for which each of these flags would restore more rows.
#[derive(Clone, Debug, Default)]
pub(crate) struct ColumnQuestions {
    pub(crate) counters: BTreeSet<String>,
    pub(crate) keep_newer: BTreeSet<String>,
    /// The subset for which an answer also accepts that rows stay deleted.
    pub(crate) of_deleted_rows: BTreeSet<String>,
}

#[derive(Debug)]
pub(crate) struct TableTally {
    pub(crate) table: TableRef,
    pub(crate) inserts: u64,
    pub(crate) updates: u64,
    pub(crate) deletes: u64,
    /// How many of these inserts, updates and deletes revert inferred transactions.
    pub(crate) inferred: u64,
    /// How many of them are needed only because of a referential action.
    pub(crate) declared: u64,
    /// The old rows that the undo of a DDL moves back, whole or as values of some columns.
    pub(crate) moved_rows: u64,
    pub(crate) moved_values: u64,
    /// Whether the targets cover the old rows of its DDLs.
    pub(crate) has_old_rows: bool,
    /// The old rows that are not restored because a newer row has their generated ID.
    pub(crate) reused_ids: u64,
    pub(crate) removed: BTreeMap<Removal, u64>,
}

#[derive(Debug, Default)]
pub(crate) struct Tally {
    pub(crate) tables: Vec<TableTally>,
    /// The rows to write that an answer has unblocked, and how many of them have counters.
    pub(crate) answered: u64,
    pub(crate) with_counters: u64,
    /// The plans that label a change of any of the rows as a mistake.
    pub(crate) shared: PlanSet,
    /// The rows that are not restored, because they are blocked or could not be written.
    pub(crate) left: u64,
    /// The rows in `left` that no answer about a column would unblock.
    pub(crate) unanswerable: u64,
    /// The sum of the hashes of their keys, and of the keys of the suspect rows.
    pub(crate) left_keys: u64,
    /// The rows in `left` that are also still in a side table.
    pub(crate) left_in_side_tables: u64,
    pub(crate) has_old_rows: bool,
    /// The rows that need no write because a later change happened to restore them.
    pub(crate) reset_by_others: u64,
    /// The rows that need no write, and that a query can check.
    pub(crate) unwritten: u64,
    /// The rows to write whose references follow a referential action.
    following_parents: u64,
    /// The number of suspect rows that are not in `left`, keyed by their [`Target::suspicions`].
    pub(crate) suspects: BTreeMap<String, u64>,
    /// The rows that exist only because a dropped table was reloaded, for example from a dump.
    pub(crate) only_loaded: u64,
    pub(crate) questions: ColumnQuestions,
    pub(crate) same_values: SameValues,
    /// A sample of the rows in `left` with their reasons, starting with the rows that block others.
    /// Each has a brief text, and one with values.
    samples: BTreeSet<(bool, u64, [String; 2])>,
}

/// Why a row is not restored. `has_failed` means that the writer did not get the rows to their
/// targets.
pub(crate) fn why_not_restored(target: &Target, has_failed: bool) -> Option<String> {
    let refusal = "the table refuses it, or it is not as the binlogs say";
    target
        .why_not_restored()
        .or_else(|| (has_failed && target.fate == Fate::Write).then(|| refusal.into()))
}

/// Whether a row is blocked because a newer row has its AUTO_INCREMENT or AUTO_RANDOM value.
fn has_reused_id(table: &Table, fate: &Fate, conflict: Option<&Conflict>) -> bool {
    match (fate, conflict) {
        (Fate::Left(Obstacle::IdTaken { .. }), _) => true,
        (Fate::Stays, Some(Conflict::KeyTaken)) => {
            let id = generated_id_column(table).zip(table.key_columns());
            id.is_some_and(|(id, key)| key.contains(&id.offset))
        }
        _ => false,
    }
}

impl Tally {
    pub(crate) fn of(targets: &mut Targets, has_failed: bool, masks: &Masks) -> Result<Self> {
        let mut tally = Tally::default();
        targets.for_each(|target| {
            tally.add(&target, masks);
            if let Some(why) = why_not_restored(&target, has_failed) {
                tally.add_left(&target, &why, masks);
            } else {
                tally.add_suspect(&target);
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
                declared: 0,
                moved_rows: 0,
                moved_values: 0,
                has_old_rows: false,
                reused_ids: 0,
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
        self.questions.keep_newer.extend(target.reset_numbers.iter().cloned());
        self.unwritten += u64::from(expectation(target).is_some());
        self.only_loaded += copies * u64::from(target.exists_only_in_reload);
        let is_repaired = target.is_reset_by_others && target.reset_numbers.is_empty();
        self.reset_by_others += u64::from(is_repaired && target.fate == Fate::Stays);
        rows.has_old_rows |= !target.old_rows.is_empty();
        rows.reused_ids += u64::from(
            target.old_rows.iter().any(|row| row.is_whole)
                && has_reused_id(&table.table, &target.fate, target.conflict.as_ref()),
        );
        for row in target.old_rows.iter().filter(|_| target.fate == Fate::Move) {
            *(if row.is_whole { &mut rows.moved_rows } else { &mut rows.moved_values }) += 1;
        }
        if target.fate != Fate::Write {
            return;
        }
        rows.inferred += copies * u64::from(target.is_inferred);
        rows.declared += u64::from(target.is_only_a_child());
        self.following_parents += u64::from(target.follows_parent);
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

    fn add_key(&mut self, target: &Target) {
        let hash = Sha256::digest(target.name(&Masks::default()));
        let hash = u64::from_be_bytes(*hash.first_chunk().expect("SHA-256 has 32 bytes"));
        self.left_keys = self.left_keys.wrapping_add(hash);
    }

    fn add_suspect(&mut self, target: &Target) {
        for text in target.suspicions() {
            *self.suspects.entry(text).or_default() += target.copies;
            self.add_key(target);
        }
    }

    fn add_left(&mut self, target: &Target, why: &str, masks: &Masks) {
        self.left += target.copies;
        self.add_key(target);
        self.left_in_side_tables += target.copies.min(target.old_rows.len() as u64);
        self.unanswerable += u64::from(target.questions().is_empty());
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
            let brief = format!("such as {}: {why}", target.name(masks));
            let texts =
                [brief.clone(), brief + &values].map(|text| truncated(&text, MAX_SAMPLE_CHARS));
            self.samples.insert((only_follows, self.left, texts));
            if !has_room {
                self.samples.pop_last();
            }
        }
    }

    /// Without `-v`, one sample without its values.
    pub(crate) fn samples(&self, is_verbose: bool) -> impl Iterator<Item = &String> {
        let count = if is_verbose { MAX_SAMPLES } else { 1 };
        self.samples.iter().take(count).map(move |(.., texts)| &texts[usize::from(is_verbose)])
    }

    /// Describes which rows need no rescue, and why.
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
            notes.push(format!("Later writes had already restored {}.", counted(rows, "row")));
        }
        if let rows @ 1.. = self.following_parents {
            notes.push(format!(
                "In {}, a foreign key's action changes the reference to the parent.",
                counted(rows, "row")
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

#[cfg(test)]
mod tests {
    use binlog_catalog::{ColumnType, TableBuilder, flag};
    use binlog_types::{SchemaVersion, TableId};

    use super::*;

    #[test]
    fn a_new_id_frees_a_key_only_if_the_key_contains_the_id() {
        let helps = |key: &[&str], conflict| {
            let id = ColumnType { flag: flag::AUTO_INCREMENT, ..ColumnType::bigint() };
            let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
                .column("id", id)
                .column("code", ColumnType::bigint());
            has_reused_id(&table.primary_key(key).build(), &Fate::Stays, Some(&conflict))
        };
        assert!(helps(&["id"], Conflict::KeyTaken));
        assert!(helps(&["code", "id"], Conflict::KeyTaken));
        assert!(!helps(&["code"], Conflict::KeyTaken));
        assert!(!helps(&["id"], Conflict::InsertInUse));
    }
}
