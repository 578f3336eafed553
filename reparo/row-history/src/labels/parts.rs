//! Selects the changes of a partial rescue: the rows that match `-table` and `-where`, and their
//! children. This needs one bit of memory per change, while the keys spill to temporary files.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::names::QualifiedName;
use binlog_catalog::{ChangeKind, TableRef};
use binlog_condition::Condition;
use binlog_error::{Error, damaged_temporary_file};
use binlog_net_changes::Sorter;
use fixedbitset::FixedBitSet;

use super::likely_keys::likely_keys;
use crate::equality::{comparable_values, is_named};
use crate::history::History;
use crate::history::spool::images;
use crate::plan::{Part, Plan, Reference};

#[derive(Default)]
pub(super) struct Choice {
    /// Indexed by the sequence number in the spool.
    pub(super) changes: FixedBitSet,
    /// Notes on the inferred references and the excluded changes.
    pub(super) notes: Vec<String>,
}

/// One end of a reference. The parents of a value are sorted before its children.
struct End {
    reference: usize,
    is_child: bool,
    change: usize,
    layout: usize,
    begins_value: bool,
}

struct Chooser<'a> {
    part: &'a Part,
    /// The declared references, followed by the inferred ones.
    references: Vec<Reference>,
    ends: Sorter,
    /// The number of unselected changes per layout.
    left_out: BTreeMap<usize, u64>,
    choice: Choice,
}

pub(super) fn choose(history: &mut History, plan: &Plan, part: &Part) -> Result<Choice, Error> {
    let harmed = history.layouts.iter().map(|one| (QualifiedName::of(&one.table), &one.table));
    // A plan from release 0.3.0 lists no tables.
    let harmed = harmed.filter(|(name, _)| plan.tables.is_empty() || plan.tables.contains(name));
    let harmed = BTreeMap::from_iter(harmed.rev());
    let guessed = likely_keys(&Vec::from_iter(harmed.into_values()), &part.references);
    let mut chooser = Chooser {
        part,
        references: [part.references.clone(), guessed].concat(),
        ends: Sorter::new(&history.inputs.memory),
        left_out: BTreeMap::new(),
        choice: Choice::default(),
    };
    chooser.choose_named(history, plan)?;
    while chooser.choose_children()? {}
    chooser.note_guesses()?;
    for (layout, changes) in chooser.left_out.into_iter().filter(|(_, changes)| *changes > 0) {
        let table = QualifiedName::of(&history.layouts[layout].table);
        let note = format!("{table}: {changes} other changes of the incident are not selected");
        chooser.choice.notes.push(note);
    }
    Ok(chooser.choice)
}

impl Chooser<'_> {
    fn choose_named(&mut self, history: &mut History, plan: &Plan) -> Result<(), Error> {
        let condition = self.part.condition.as_deref().map(Condition::parse).transpose()?;
        let names = history.layouts.iter().map(|layout| QualifiedName::of(&layout.table));
        let is_selected = Vec::from_iter(names.map(|name| self.part.tables.contains(&name)));
        let mut bound = BTreeMap::new();
        history.spool.for_each(|change| {
            if !plan.transactions.contains(&change.origin.record) {
                return Ok(());
            }
            let table = &history.layouts[change.layout].table;
            let mut is_named = is_selected[change.layout];
            if let Some(condition) = condition.as_ref().filter(|_| is_named) {
                let bound = match bound.entry(change.layout) {
                    Entry::Occupied(known) => known.into_mut(),
                    Entry::Vacant(new) => new.insert(condition.bind(&table.schema, &table.table)?),
                };
                is_named = bound.matches(&table.table, &change.kind);
            }
            if is_named {
                self.choice.changes.grow_and_insert(change.number);
            } else {
                *self.left_out.entry(change.layout).or_default() += 1;
            }
            self.add_ends(table, &change.kind, [change.number, change.layout])
        })
    }

    fn add_ends(
        &mut self,
        table: &TableRef,
        kind: &ChangeKind,
        numbers: [usize; 2],
    ) -> Result<(), Error> {
        let Some(row) = images(kind).into_iter().flatten().next() else { return Ok(()) };
        // An inferred reference only links rows that were deleted together.
        let is_delete = matches!(kind, ChangeKind::Delete(_));
        let count = if is_delete { self.references.len() } else { self.part.references.len() };
        for (number, one) in self.references[..count].iter().enumerate() {
            let ends = [(&one.parent, &one.parent_columns), (&one.child, &one.child_columns)];
            for (is_child, (name, columns)) in ends.into_iter().enumerate() {
                if is_named(table, name)
                    && let Some(values) = comparable_values(&table.table, row, columns)
                {
                    let key = [&number.to_be_bytes()[..], &values, &[is_child as u8]].concat();
                    self.ends.add(&key, numbers.map(usize::to_be_bytes).as_flattened())?;
                }
            }
        }
        Ok(())
    }

    /// Returns whether it selected any new children, which may have children of their own.
    fn choose_children(&mut self) -> Result<bool, Error> {
        let chosen = &mut self.choice.changes;
        let mut has_found = false;
        let mut has_parent = false;
        for_each_end(&mut self.ends, |end| {
            has_parent &= !end.begins_value;
            let is_followed =
                self.part.condition.is_some() || end.reference < self.part.references.len();
            if !end.is_child {
                has_parent |= is_followed && chosen.contains(end.change);
            } else if has_parent && !chosen.contains(end.change) {
                chosen.grow_and_insert(end.change);
                self.left_out.entry(end.layout).and_modify(|changes| *changes -= 1);
                has_found = true;
            }
        })?;
        Ok(has_found)
    }

    fn note_guesses(&mut self) -> Result<(), Error> {
        let mut followed = BTreeSet::new();
        let mut missing_parents = BTreeMap::<usize, u64>::new();
        let mut is_parent_chosen = None;
        for_each_end(&mut self.ends, |end| {
            let is_chosen = self.choice.changes.contains(end.change);
            if end.begins_value {
                is_parent_chosen = (!end.is_child).then_some(is_chosen);
            }
            if end.is_child && is_chosen && end.reference >= self.part.references.len() {
                match is_parent_chosen.take() {
                    Some(true) if self.part.condition.is_some() => followed.extend([end.reference]),
                    Some(false) => *missing_parents.entry(end.reference).or_default() += 1,
                    _ => {}
                }
            }
        })?;
        for Reference { child, child_columns, parent, .. } in
            followed.into_iter().map(|at| &self.references[at])
        {
            self.choice.notes.push(format!(
                "NOTE: {child}.{} has no foreign key. By its name, it is taken to refer to {parent}",
                child_columns[0]
            ));
        }
        for (at, rows) in missing_parents {
            let Reference { child, parent, .. } = &self.references[at];
            self.choice.notes.push(format!(
                "WARNING: selected rows of {child} seem to refer to {rows} deleted rows of \
                 {parent}, which are not selected"
            ));
        }
        Ok(())
    }
}

fn for_each_end(ends: &mut Sorter, mut each: impl FnMut(End)) -> Result<(), Error> {
    let mut last_value = Vec::new();
    let mut decode = |key: &[u8], numbers: &[u8]| {
        let (is_child, value) = key.split_last()?;
        let begins_value = value != last_value;
        value.clone_into(&mut last_value);
        Some(End {
            reference: usize::from_be_bytes(*value.first_chunk()?),
            is_child: *is_child == 1,
            change: usize::from_be_bytes(*numbers.first_chunk()?),
            layout: usize::from_be_bytes(*numbers.last_chunk()?),
            begins_value,
        })
    };
    ends.for_each(|key, numbers| {
        decode(key, numbers).map(&mut each).ok_or_else(damaged_temporary_file)
    })
}
