//! Which rows are undone together: "Units" in docs/design/undo.md.

use std::collections::{BTreeMap, BTreeSet};

use super::definition::Row;
use super::history::{Author, Changes, History, RowId, Transaction};
use super::rows::{Decision, Decisions, Role};
use super::table::Change;
use crate::site::Mode;

pub(super) type Unit = BTreeSet<RowId>;

pub(super) fn units(history: &History, decisions: &Decisions) -> Vec<Unit> {
    let mut ties: Vec<Unit> = decisions.rows.keys().map(|id| Unit::from([id.clone()])).collect();
    ties.extend(selected_updates(history, decisions));
    for dependent in with_role(history, decisions, Role::Dependent) {
        let tables = dependent.changes.iter();
        ties.push(tables.flat_map(|(table, all)| rows_of(history, table, all)).collect());
    }
    for (id, row) in &decisions.rows {
        for (other_id, other) in &decisions.rows {
            if id.table == other_id.table && needs_value_of(history, &id.table, row, other) {
                ties.push(Unit::from([id.clone(), other_id.clone()]));
            }
        }
    }
    let mut units = merge(ties);
    // A row whose changes cancel out only connects others.
    units.iter_mut().for_each(|unit| unit.retain(|id| decisions.rows.contains_key(id)));
    units
}

/// The rows that are, or may be, the halves of one update.
pub(super) fn selected_updates(history: &History, decisions: &Decisions) -> Vec<Unit> {
    let mut ties = Vec::new();
    for transaction in with_role(history, decisions, Role::Selected) {
        let is_net = history.mode == Mode::Capture || transaction.author == Author::Undo;
        for (table, changes) in &transaction.changes {
            ties.extend(halves(history, table, changes, is_net));
        }
    }
    ties.retain(|tie| tie.len() > 1);
    ties
}

fn with_role<'a>(history: &'a History, decisions: &Decisions, role: Role) -> Vec<&'a Transaction> {
    let all = history.transactions.iter().zip(&decisions.roles);
    all.filter(|(_, own)| **own == role).map(|(transaction, _)| transaction).collect()
}

fn halves(history: &History, table: &str, changes: &[Change], is_net: bool) -> Vec<Unit> {
    let mut groups: Vec<&[Change]> = changes.chunks(1).collect();
    if !is_net {
        let definition = history.definition(table);
        let inserts_first = !definition.is_clustered && !definition.partitions.is_empty();
        let is_move = |old: &Change, new: &Change| old.after.is_none() && new.before.is_none();
        groups.extend(changes.windows(2).filter(|pair| {
            is_move(&pair[0], &pair[1]) || (inserts_first && is_move(&pair[1], &pair[0]))
        }));
    } else if has_deletes_and_inserts(history, table, changes) {
        groups.push(changes);
    }
    groups.into_iter().map(|group| rows_of(history, table, group)).collect()
}

/// Whether both kinds remain after those of equal keys are paired.
fn has_deletes_and_inserts(history: &History, table: &str, changes: &[Change]) -> bool {
    let others = changes.iter().filter(|change| change.as_update().is_none()).cloned().collect();
    let effects = history.effects(&Changes::from([(table.to_owned(), others)]));
    effects.values().any(|effect| effect.added_copies < 0)
        && effects.values().any(|effect| effect.added_copies > 0)
}

/// Whether `row` wants a unique value that `holder` has, and would give up.
pub(super) fn needs_value_of(
    history: &History,
    table: &str,
    row: &Decision,
    holder: &Decision,
) -> bool {
    let definition = history.definition(table);
    let (Some(wanted), Some(held)) = (&row.change.after, &holder.change.before) else {
        return false;
    };
    let is_traded = |index| {
        let keeps = holder.change.after.iter().any(|next| definition.collide(index, held, next));
        definition.collide(index, wanted, held) && !keeps
    };
    row.copies > 0 && holder.copies > 0 && definition.indexes.iter().any(is_traded)
}

/// Whether the binlogs show that another row has a unique value that this one wants, and keeps it.
pub(super) fn needs_taken_value(history: &History, decisions: &Decisions, id: &RowId) -> bool {
    let row = &decisions.rows[id];
    let Some(wanted) = row.change.after.as_ref().filter(|_| row.copies > 0) else { return false };
    let mut present = BTreeMap::new();
    let read = history.transactions.iter().zip(&decisions.roles);
    for (transaction, _) in read.skip_while(|(_, role)| **role != Role::Selected) {
        let effects = history.effects(&transaction.changes).into_iter();
        present.extend(effects.map(|(id, effect)| (id, effect.change.after)));
        present.extend(history.effects(&transaction.lost).into_keys().map(|id| (id, None)));
    }
    present.retain(|other, _| other.table == id.table);
    let definition = history.definition(&id.table);
    definition.indexes.iter().any(|index| {
        let has_value = |image: &Option<Row>| {
            image.iter().any(|image| definition.collide(index, wanted, image))
        };
        let frees = |holder: &Decision| {
            holder.copies > 0
                && has_value(&holder.change.before)
                && !has_value(&holder.change.after)
        };
        let mut holders = present.iter().filter(|(_, image)| has_value(image));
        !has_value(&row.change.before)
            && holders.any(|(other, _)| !decisions.rows.get(other).is_some_and(frees))
    })
}

fn rows_of(history: &History, table: &str, changes: &[Change]) -> Unit {
    changes.iter().flat_map(Change::images).map(|row| history.id(table, row)).collect()
}

fn merge(ties: Vec<Unit>) -> Vec<Unit> {
    let mut units = Vec::<Unit>::new();
    for tie in ties {
        let mut merged: Unit =
            units.extract_if(.., |own| !own.is_disjoint(&tie)).flatten().collect();
        merged.extend(tie);
        units.push(merged);
    }
    units
}
