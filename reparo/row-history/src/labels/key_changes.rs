//! Records how the referenced keys of parents have changed, for `ON DELETE SET NULL`, `ON UPDATE
//! CASCADE` and `ON UPDATE SET NULL`.
//!
//! A referential action is a predicate write: `UPDATE child SET fk = new WHERE fk = old`. The
//! binlogs contain only the rows that it matched, and a mistake changes which rows match. The
//! replay of each child therefore looks the action up here and reevaluates it.

use std::collections::HashMap;

use binlog_catalog::{Row, Table, Value};
use binlog_net_changes::equal_values::key_index;

use binlog_types::RecordId;

use super::change::{Change, Role};
use crate::equality::{comparable_values, is_named, other_values};
use crate::history::lineage::Lineage;
use crate::inputs::{Inputs, PlanSet};
use crate::plan::Reference;

/// Bounds the memory per foreign key. The children of any further parents are left unchanged and
/// reported.
const MAX_KEYS: usize = 200_000;

/// The values of the columns of a key.
pub(crate) type KeyValues = Vec<Option<Value>>;

/// An event that affects one value of a referenced key.
#[derive(Debug)]
pub(crate) struct KeyEvent {
    pub(crate) position: u64,
    pub(crate) record: RecordId,
    pub(crate) kind: KeyEventKind,
}

#[derive(Clone, Debug)]
pub(crate) enum KeyEventKind {
    /// A kept change assigned these values to all children.
    Replaced(KeyValues),
    /// A mistake of these plans moved a parent and its children from the `old` key to this one.
    Misnamed { old: KeyValues, old_key: Vec<u8>, plans: PlanSet },
    /// No parent has the value anymore, and no referential action follows.
    Released,
}

/// A referenced key in one image of a parent.
#[derive(Debug)]
struct Key {
    comparable: Vec<u8>,
    values: KeyValues,
}

/// The deletes and inserts of parents in one transaction. TiDB logs an update of a clustered key
/// that way.
#[derive(Debug, Default)]
struct OpenTransaction {
    /// The current change, without its images.
    change: Change,
    /// The deleted keys and the inserted keys, grouped by the other values of the row.
    halves: HashMap<Vec<u8>, [Vec<Key>; 2]>,
    /// The numbers of deletes and of inserts.
    counts: [usize; 2],
}

/// A foreign key with an action that changes the child.
#[derive(Debug)]
pub(crate) struct ActiveReference {
    /// The index into [`Inputs::foreign_keys`].
    pub(crate) key: usize,
    /// Indexes into the lineages.
    parent: usize,
    pub(crate) child: usize,
    columns: Reference,
    pub(crate) child_offsets: Vec<usize>,
    pub(crate) sets_null_on_delete: bool,
    on_update: String,
    /// In the order of the history.
    events: HashMap<Vec<u8>, Vec<KeyEvent>>,
    open: OpenTransaction,
}

impl ActiveReference {
    /// Excludes a child table that is keyless or whose own key contains a referencing column,
    /// because there an action changes the row's identity.
    pub(super) fn all(inputs: &Inputs, lineages: &[Lineage]) -> Vec<Self> {
        let find = |name| lineages.iter().rposition(|one| is_named(&one.present().table, name));
        let references = inputs.foreign_keys.iter().enumerate().filter_map(|(key, actions)| {
            let columns = Reference::from(&actions.key);
            let (parent, child) = (find(&actions.key.parent)?, find(&actions.key.child)?);
            let table = &lineages[child].present().table.table;
            let child_offsets = offsets(table, &columns.child_columns)?;
            let sets_null_on_delete = actions.on_delete == "SET NULL";
            let is_active =
                sets_null_on_delete || ["CASCADE", "SET NULL"].contains(&&*actions.on_update);
            let mut own_key = key_index(table)?.columns.iter();
            (is_active && !own_key.any(|part| child_offsets.contains(&part.offset))).then(|| Self {
                key,
                parent,
                child,
                columns,
                child_offsets,
                sets_null_on_delete,
                on_update: actions.on_update.clone(),
                events: HashMap::new(),
                open: OpenTransaction::default(),
            })
        });
        references.collect()
    }

    /// The events of the key to which a row of the child table refers.
    pub(crate) fn events_of(&self, child: &Table, row: &Row) -> &[KeyEvent] {
        let key = (!self.events.is_empty())
            .then(|| comparable_values(child, row, &self.columns.child_columns));
        self.events_at(key.flatten().as_deref())
    }

    fn events_at(&self, key: Option<&[u8]>) -> &[KeyEvent] {
        key.and_then(|key| self.events.get(key)).map_or(&[], Vec::as_slice)
    }

    /// The mistakes that moved a parent to the key of these `events`, newest first.
    pub(crate) fn misnamings<'a>(
        &'a self,
        events: &'a [KeyEvent],
        before: u64,
    ) -> impl Iterator<Item = (&'a KeyValues, &'a [u8], &'a PlanSet)> {
        let mut next = (events, before);
        std::iter::from_fn(move || {
            let last = next.0.iter().rfind(|event| event.position < next.1)?;
            let KeyEventKind::Misnamed { old, old_key, plans } = &last.kind else { return None };
            next = (self.events_at(Some(old_key)), last.position);
            Some((old, old_key.as_slice(), plans))
        })
    }

    /// Must receive every change in history order, converted to the current columns. If its
    /// transaction shifts keys (`is_shift`), the two images of an update may belong to different
    /// rows.
    pub(super) fn add(
        &mut self,
        change: &Change,
        is_shift: bool,
        lineages: &[Lineage],
        inputs: &Inputs,
    ) {
        if change.lineage != self.parent {
            return;
        }
        if (self.open.change.position, self.open.change.role) != (change.position, change.role) {
            self.end_transaction(inputs);
            let Change { position, record, role, ref plans, .. } = *change;
            self.open.change =
                Change { position, record, role, plans: plans.clone(), ..Change::default() };
        }
        let table = &*lineages[self.parent].present().table.table;
        let names = &self.columns.parent_columns;
        let Some(offsets) = offsets(table, names) else { return };
        let key = |row: &Option<Row>| {
            let row = row.as_ref()?;
            let values = offsets.iter().map(|at| row[*at].clone()).collect();
            Some(Key { comparable: comparable_values(table, row, names)?, values })
        };
        let is_update = change.before.is_some() && change.after.is_some() && !is_shift;
        let can_act = change.role == Role::Kept
            || change.role == Role::Mistake && self.on_update == "CASCADE";
        match (key(&change.before), key(&change.after)) {
            (Some(old), Some(new)) if is_update => self.add_update(old, new, inputs),
            (Some(old), _) if is_update || !can_act => self.release(&old),
            (old, new) if can_act && !is_update => {
                for (side, half) in
                    [old.zip(change.before.as_ref()), new.zip(change.after.as_ref())]
                        .into_iter()
                        .enumerate()
                {
                    let Some((key, row)) = half else { continue };
                    self.open.counts[side] += 1;
                    if self.open.counts[side] <= MAX_KEYS {
                        let halves = self.open.halves.entry(other_values(table, row, &offsets));
                        halves.or_default()[side].push(key);
                    } else if side == 0 {
                        self.release(&key);
                    }
                }
            }
            _ => {}
        }
    }

    /// Pairs a delete and an insert as an update if their other values are not empty and are shared
    /// by no other row. The remaining deletes trigger an action only if the transaction has no
    /// unpaired inserts, because otherwise they may be updates too.
    pub(super) fn end_transaction(&mut self, inputs: &Inputs) {
        let is_whole = std::mem::take(&mut self.open.counts).iter().all(|count| *count <= MAX_KEYS);
        let mut deletes = Vec::new();
        let mut are_deletes = is_whole;
        for (values, [mut deleted, mut inserted]) in std::mem::take(&mut self.open.halves) {
            if is_whole && !values.is_empty() && deleted.len() == 1 && inserted.len() == 1 {
                self.add_update(deleted.remove(0), inserted.remove(0), inputs);
            }
            are_deletes &= inserted.is_empty();
            deletes.append(&mut deleted);
        }
        for old in deletes {
            match are_deletes && self.sets_null_on_delete && self.open.change.role == Role::Kept {
                true => self.replace(&old, nulls(&old), inputs),
                false => self.release(&old),
            }
        }
    }

    fn add_update(&mut self, old: Key, new: Key, inputs: &Inputs) {
        if old.values == new.values {
            return;
        }
        match (self.open.change.role, &*self.on_update) {
            (Role::Kept, "CASCADE") => self.replace(&old, new.values, inputs),
            (Role::Kept, "SET NULL") => self.replace(&old, nulls(&old), inputs),
            _ => self.release(&old),
        }
        // After a revert the change is kept, but still labels the children.
        let Change { role, ref plans, .. } = self.open.change;
        if self.on_update == "CASCADE" && role != Role::SettledRescue && !plans.is_empty() {
            let plans = plans.clone();
            let kind = KeyEventKind::Misnamed { old: old.values, old_key: old.comparable, plans };
            self.push(new.comparable, kind);
        }
    }

    /// The action also applies to the children whose targets still have an earlier key of this
    /// parent.
    fn replace(&mut self, old: &Key, values: KeyValues, inputs: &Inputs) {
        let events = self.events_at(Some(&old.comparable));
        let earlier = self.misnamings(events, self.open.change.position);
        let earlier = earlier.take_while(|(.., plans)| inputs.any_counts(plans));
        let mut keys = Vec::from_iter(earlier.map(|(_, key, _)| key.to_vec()));
        keys.push(old.comparable.clone());
        for key in keys {
            self.push(key, KeyEventKind::Replaced(values.clone()));
        }
    }

    fn release(&mut self, old: &Key) {
        if self.events.contains_key(&old.comparable) {
            self.push(old.comparable.clone(), KeyEventKind::Released);
        }
    }

    fn push(&mut self, key: Vec<u8>, kind: KeyEventKind) {
        if self.events.len() >= MAX_KEYS && !self.events.contains_key(&key) {
            return;
        }
        let Change { position, record, .. } = self.open.change;
        let events = self.events.entry(key).or_default();
        events.push(KeyEvent { position, record, kind });
        // In a key shift, one parent vacates a value before the next one takes it.
        if let [.., arrival, last] = &mut events[..]
            && arrival.position == position
            && matches!(arrival.kind, KeyEventKind::Misnamed { .. })
        {
            std::mem::swap(arrival, last);
        }
    }
}

fn offsets(table: &Table, names: &[String]) -> Option<Vec<usize>> {
    names.iter().map(|name| Some(table.column(name)?.offset)).collect()
}

fn nulls(key: &Key) -> KeyValues {
    vec![Some(Value::Null); key.values.len()]
}
