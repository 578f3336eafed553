//! Checks the targets against cross-row constraints: unique keys, foreign keys, and the halves of
//! split updates.
//!
//! A blocking row must have changed since the mistake, so it is in the history, and the check needs
//! no database access. Each row emits its `claims`, and the `graph` decides which rows can change.

mod claims;
mod graph;

use std::collections::HashMap;
use std::sync::Arc;

use binlog_catalog::names::QualifiedName;
use binlog_catalog::{IndexColumn, Value, flag};
use binlog_error::Error;
use binlog_net_changes::equal_values::key_index;
use binlog_render::masks::Masks;
use binlog_render::row_text::key_text;
use fixedbitset::FixedBitSet;

use self::claims::{Claims, Tie, unenforced_id};
use self::graph::{Blocker, Graph};
use crate::equality::is_named;
use crate::history::lineage::Lineage;
use crate::inputs::Inputs;
use crate::labels::LabelledChanges;
use crate::replay::{assign, for_each_target};
use crate::target::{Fate, Obstacle, Removal, Target, is_as_wanted};

/// At most this many blocking rows are reported with their keys.
const MAX_NAMES: usize = 100_000;

/// The outcome of the cross-row check for each row.
#[derive(Debug, Default)]
pub(crate) struct Decisions {
    graph: Graph,
    names: HashMap<u32, String>,
    /// The child's column offsets, keyed by the index of the foreign key.
    child_offsets: HashMap<usize, Vec<usize>>,
}

/// Whether rows may have to change in one transaction, or in a certain order.
pub(crate) fn may_have_units(labelled: &LabelledChanges) -> bool {
    let mut tables = labelled.lineages.iter().map(|one| &*one.present().table.table);
    let has_split_rows = |one: &Lineage| {
        key_index(&one.present().table.table).is_none() && !one.returned_columns().is_empty()
    };
    !labelled.halves.is_empty()
        || labelled.lineages.iter().any(has_split_rows)
        || tables.any(|table| {
            table.indexes.iter().any(|one| one.unique && Some(one) != key_index(table))
        })
}

pub(crate) fn decide(labelled: &mut LabelledChanges, masks: &Masks) -> Result<Decisions, Error> {
    let has = |name| labelled.lineages.iter().any(|one| is_named(&one.present().table, name));
    let mut keys = labelled.inputs.foreign_keys.iter();
    let may_reuse_ids = !labelled.inputs.copies.is_empty()
        && labelled.lineages.iter().any(|one| unenforced_id(&one.present().table.table).is_some());
    let has_references = keys.any(|one| has(&one.key.parent) && has(&one.key.child));
    if !has_references && !may_reuse_ids && !may_have_units(labelled) {
        return Ok(Decisions::default());
    }
    let mut graph = graph_of(labelled, FixedBitSet::new())?;
    if !graph.cascaded.is_clear() {
        // Rebuild the graph, because the claims of rows removed by a cascade are now obsolete.
        graph = graph_of(labelled, graph.cascaded)?;
    }
    let blockers = graph.left.ones().filter_map(|row| graph.blockers.get(&(row as u32)));
    let mut names: HashMap<u32, String> =
        blockers.take(MAX_NAMES).map(|one| (one.row, String::new())).collect();
    if !names.is_empty() {
        let mut row = 0;
        for_each_target(labelled, |target| {
            names.entry(row).and_modify(|name| *name = target.name(masks));
            row += 1;
            Ok(())
        })?;
    }
    let child_offsets = labelled.references.iter().map(|one| (one.key, one.child_offsets.clone()));
    Ok(Decisions { graph, names, child_offsets: child_offsets.collect() })
}

fn graph_of(labelled: &mut LabelledChanges, cascaded: FixedBitSet) -> Result<Graph, Error> {
    let inputs = Arc::clone(&labelled.inputs);
    let mut claims = Claims::new(&inputs);
    let mut graph = Graph::default();
    graph.cascaded = cascaded;
    let nulling = labelled.references.iter().filter(|one| one.sets_null_on_delete);
    graph.nulling_keys = nulling.map(|one| one.key).collect();
    let mut row = 0;
    for_each_target(labelled, |mut target| {
        if graph.cascaded.contains(row) {
            remove_by_cascade(&mut target);
        }
        for (set, is_member) in [
            (&mut graph.own, inputs.has_own(&target.plans)),
            (&mut graph.changing, target.fate != Fate::Stays),
            (&mut graph.left, matches!(target.fate, Fate::Left(_))),
            (&mut graph.needed, false),
            (&mut graph.cascaded, target.removal == Some(Removal::Cascade)),
        ] {
            set.grow((row + 1).next_power_of_two());
            set.set(row, is_member);
        }
        let too_many = |_| Error::Config("the history has too many rows: give -table".to_owned());
        claims.add(row.try_into().map_err(too_many)?, &target)?;
        row += 1;
        Ok(())
    })?;
    claims.for_each(|claim, is_first| graph.add(claim, is_first))?;
    graph.decide();
    Ok(graph)
}

fn remove_by_cascade(target: &mut Target) {
    let displaced = target.past.displaced.take().map(|(row, _)| row);
    target.original = target.wanted.take().or(displaced);
    target.conflict = None;
    target.removal = Some(Removal::Cascade);
    target.fate = if target.now.is_some() { Fate::Write } else { Fate::Stays };
}

fn set_null(target: &mut Target, offsets: &[usize]) {
    let (table, Some(wanted)) = (&*target.table.table, &mut target.wanted) else { return };
    assign(table, offsets, wanted, &vec![Some(Value::Null); offsets.len()]);
    target.follows_parent = true;
    if !matches!(target.fate, Fate::Left(_)) {
        let is_there = is_as_wanted(table, target.now.as_ref(), Some(wanted));
        target.fate = if is_there { Fate::Stays } else { Fate::Write };
    }
}

impl Decisions {
    /// Adjusts the target with sequence number `row`. Returns `None` if the row is not part of this
    /// rescue.
    pub(crate) fn apply(&self, row: usize, mut target: Target, inputs: &Inputs) -> Option<Target> {
        if self.graph.cascaded.contains(row) {
            remove_by_cascade(&mut target);
        }
        for key in self.graph.nulled.get(&(row as u32)).into_iter().flatten() {
            set_null(&mut target, &self.child_offsets[&(*key as usize)]);
        }
        if let Some(blocker) = self.graph.blockers.get(&(row as u32)) {
            target.fate = Fate::Left(self.obstacle(row, *blocker, &target, inputs));
        }
        let has_waited = self.graph.own.contains(row) && target.fate == Fate::Write;
        (has_waited || inputs.has_own(&target.plans)).then_some(target)
    }

    fn obstacle(&self, row: usize, blocker: Blocker, target: &Target, inputs: &Inputs) -> Obstacle {
        let other = self.names.get(&blocker.row).map_or("another row", String::as_str).to_owned();
        match blocker.tie {
            Tie::Halves => Obstacle::OtherHalf,
            Tie::GeneratedId => Obstacle::IdTaken { holder: other },
            Tie::Unique(at) => {
                let table = &target.table.table;
                let index = &table.indexes[at as usize];
                let is_id = |part: &IndexColumn| {
                    table.columns[part.offset].ty.flag & flag::AUTO_INCREMENT != 0
                };
                match !target.old_rows.is_empty() && index.columns.iter().any(is_id) {
                    true => Obstacle::IdTaken { holder: other },
                    false => Obstacle::ValueTaken { index: index.name.clone(), holder: other },
                }
            }
            Tie::ForeignKey(at) => {
                let key = inputs.foreign_keys[at as usize].key.name.clone();
                match self.graph.needed.contains(row) {
                    true => Obstacle::HasChild { key, child: other },
                    false => Obstacle::NoParent { key, parent: other },
                }
            }
        }
    }
}

impl Target {
    /// The table and the key.
    pub fn name(&self, masks: &Masks) -> String {
        let table = &self.table.table;
        let key = |row| key_text(table.key_columns().as_deref(), table, row, masks);
        format!(
            "{} {}",
            QualifiedName::of(&self.table),
            self.any_image().map(key).unwrap_or_default()
        )
    }
}
