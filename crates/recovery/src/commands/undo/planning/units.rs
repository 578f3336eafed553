//! Ties rows into units, and finds the units that must be left.
//!
//! The ties wait in temporary files, where sorting brings their ends together. Memory has only a
//! forest of disjoint sets, with 24 bytes for each row up to the last one that is tied or left.

use binlog_changes::{MemoryLimits, Sorter};
use binlog_sink::{GuardedChange, Phase};

use super::changed_rows::{ChangedRows, DecidedRow, Facts, Tie};
use super::rows::{Action, can_reinsert};
use super::schedule::{IndexSet, Placement};
use super::unique_values::{UniqueValueChange, unique_byte_changes, unique_value_changes};
use crate::commands::undo::report::LEFT_WITH_UNIT;
use crate::error::Error;

/// Why a unit is left. If there are several reasons, the report has the last of these.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Hold {
    ValueWantedTwice,
    PartlySelected,
    SettledByOthers,
    MovedByOthers,
    LeftRow,
}

impl Hold {
    pub(super) fn reason(self) -> &'static str {
        match self {
            Hold::PartlySelected => {
                "its change may be a part of an update whose other part is not selected"
            }
            Hold::SettledByOthers => {
                "it changes only together with a row that others have inserted or deleted since"
            }
            Hold::MovedByOthers => {
                "others have updated what the mistake made of it; only -with-dependents undoes that"
            }
            Hold::ValueWantedTwice => {
                "it or a row of its unit wants the same unique value as another row"
            }
            Hold::LeftRow => LEFT_WITH_UNIT,
        }
    }
}

/// What a row has to do with a tie. The ends of a tie are sorted in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum End {
    /// The row has a change with this tie, or frees this unique value by a delete.
    Member,
    FreesByUpdate,
    Needs,
    /// Like [`End::Needs`], for a generated value, which may turn out to be NULL.
    MayNeed,
}

#[derive(Clone, Copy, Debug, Default)]
struct Node {
    /// The root of a tree is its first row, and its own parent.
    parent: usize,
    /// The indexes in which another row of the plan frees the value that this one needs.
    freed: IndexSet,
    /// One of those rows is an update.
    waits_for_update: bool,
    is_tied: bool,
    /// In a root, this holds for the unit.
    hold: Option<Hold>,
}

#[derive(Debug, Default)]
pub(super) struct Units {
    nodes: Vec<Node>,
    ignores_collations: bool,
}

impl Units {
    pub(super) fn find(rows: &mut ChangedRows, limits: &MemoryLimits) -> Result<Self, Error> {
        let ignores_collations = rows.facts.tables.ignores_collations();
        let mut units = Units { nodes: Vec::new(), ignores_collations };
        if !may_have_ties(&rows.facts) {
            return Ok(units);
        }
        let overwrites = rows.facts.rules.overwrite_conflicts;
        let mut ends = Ends(Sorter::new(limits));
        rows.for_each(|row| {
            if let Some(hold) = hold_of(&row, overwrites) {
                units.node(row.number).hold = Some(hold);
            }
            ends.add_row(&row)
        })?;
        units.join_ends(&mut ends)?;
        units.hold_rivals(&mut ends)?;
        Ok(units)
    }

    fn join_ends(&mut self, ends: &mut Ends) -> Result<(), Error> {
        let mut first: Option<TieEnd> = None;
        ends.0.for_each::<Error>(|key, value| {
            let next = TieEnd::decode(key, value).ok_or_else(super::schedule::damaged)?;
            let Some(first) = first.filter(|first| first.tie == next.tie) else {
                // If nobody frees a value, needing it ties nothing.
                first = Some(next).filter(|next| next.end < End::Needs);
                return Ok(());
            };
            self.join(first.row, next.row);
            if next.end >= End::Needs {
                let node = self.node(next.row);
                node.freed.insert(next.index);
                node.waits_for_update |= first.end == End::FreesByUpdate;
            }
            Ok(())
        })
    }

    /// Gives each unique value to the first row that wants it, and leaves the units of the others.
    fn hold_rivals(&mut self, ends: &mut Ends) -> Result<(), Error> {
        let mut given = None;
        ends.0.for_each::<Error>(|key, value| {
            let next = TieEnd::decode(key, value).ok_or_else(super::schedule::damaged)?;
            let root = self.root(next.row);
            let is_held = self.nodes.get(root).is_some_and(|root| root.hold.is_some());
            if next.end == End::Needs && !is_held && given.replace(next.tie) == Some(next.tie) {
                self.node(root).hold = Some(Hold::ValueWantedTwice);
            }
            Ok(())
        })
    }

    fn node(&mut self, row: usize) -> &mut Node {
        let missing = self.nodes.len()..=row;
        self.nodes.extend(missing.map(|parent| Node { parent, ..Node::default() }));
        &mut self.nodes[row]
    }

    fn root(&mut self, mut row: usize) -> usize {
        while let Some(&Node { parent, .. }) = self.nodes.get(row)
            && parent != row
        {
            // Halving the path keeps the trees flat.
            let grandparent = self.nodes[parent].parent;
            self.nodes[row].parent = grandparent;
            row = grandparent;
        }
        row
    }

    fn join(&mut self, one: usize, other: usize) {
        let mut roots = [self.root(one), self.root(other)];
        roots.sort_unstable();
        let [first, last] = roots;
        if first == last {
            return;
        }
        let child = self.node(last);
        child.parent = first;
        child.is_tied = true;
        let hold = child.hold;
        let root = self.node(first);
        root.is_tied = true;
        root.hold = root.hold.max(hold);
    }

    /// Returns where the change of a row belongs, or why its unit is left.
    pub(super) fn place(&mut self, row: usize, change: &GuardedChange) -> Result<Placement, Hold> {
        let root = self.root(row);
        if let Some(hold) = self.nodes.get(root).and_then(|root| root.hold) {
            return Err(hold);
        }
        let node = self.nodes.get(row).copied().unwrap_or_default();
        let mut outside_values = IndexSet::default();
        for value in value_changes(change, self.ignores_collations) {
            if value.gained.is_some() && !node.freed.contains(value.index) {
                outside_values.insert(value.index);
            }
        }
        Ok(Placement {
            unit: node.is_tied.then_some(root as u64),
            is_reinserted: node.waits_for_update && can_reinsert(change),
            outside_values,
        })
    }
}

fn value_changes(change: &GuardedChange, ignores_collations: bool) -> Vec<UniqueValueChange> {
    if ignores_collations { unique_byte_changes(change) } else { unique_value_changes(change) }
}

fn may_have_ties(facts: &Facts) -> bool {
    let mut indexes = facts.tables.existing().flat_map(|table| &table.table.indexes);
    indexes.any(|index| index.unique && !index.primary)
        || !facts.split_updates.is_empty()
        || !facts.dependents.is_empty()
}

fn hold_of(row: &DecidedRow<'_>, overwrites: bool) -> Option<Hold> {
    let is_partly_selected = |tie: &Tie| matches!(tie, Tie::PartlySelected(_));
    match row.action {
        Action::Conflict { .. } | Action::Impossible { .. } => Some(Hold::LeftRow),
        Action::MovedByOthers => Some(Hold::MovedByOthers),
        _ if overwrites => None,
        Action::SettledByOthers => Some(Hold::SettledByOthers),
        _ => row.ties.iter().any(is_partly_selected).then_some(Hold::PartlySelected),
    }
}

/// Identifies a tie: its kind, and two numbers.
type TieId = [u8; 17];

fn tie_id(kind: u8, first: u64, second: u64) -> TieId {
    let mut id = [kind; _];
    id[1..9].copy_from_slice(&first.to_be_bytes());
    id[9..].copy_from_slice(&second.to_be_bytes());
    id
}

#[derive(Clone, Copy, Debug)]
struct TieEnd {
    tie: TieId,
    end: End,
    row: usize,
    /// For a unique value, the position of its index in the table.
    index: usize,
}

impl TieEnd {
    fn decode(key: &[u8], value: &[u8]) -> Option<Self> {
        let (end, tie) = key.split_last()?;
        let (row, index) = value.split_first_chunk()?;
        Some(TieEnd {
            tie: tie.try_into().ok()?,
            end: *[End::Member, End::FreesByUpdate, End::Needs, End::MayNeed]
                .get(usize::from(*end))?,
            row: usize::from_be_bytes(*row),
            index: usize::from_be_bytes(index.try_into().ok()?),
        })
    }
}

struct Ends(Sorter);

impl Ends {
    fn add_row(&mut self, decided: &DecidedRow<'_>) -> Result<(), Error> {
        let row = decided.number;
        for tie in decided.ties {
            let tie = match *tie {
                Tie::Update(link) | Tie::PartlySelected(link) => tie_id(b'u', link, 0),
                Tie::Dependent(id) => tie_id(b'd', id.commit_ts.raw(), id.start_ts.raw()),
            };
            self.add(TieEnd { tie, end: End::Member, row, index: 0 })?;
        }
        let Some(change) = decided.action.change() else { return Ok(()) };
        let frees = if change.phase() == Phase::Update { End::FreesByUpdate } else { End::Member };
        for value in value_changes(change, decided.tables.ignores_collations()) {
            let table = &change.table.table;
            let mut columns = table.indexes[value.index].columns.iter();
            let is_generated = columns.any(|column| table.columns[column.offset].is_generated());
            let needs = if is_generated { End::MayNeed } else { End::Needs };
            let second_copy = value.gained.filter(|_| change.copies > 1);
            for (hash, end) in [(value.lost, frees), (value.gained, needs), (second_copy, needs)] {
                let Some(hash) = hash else { continue };
                self.add(TieEnd { tie: tie_id(b'v', hash, 0), end, row, index: value.index })?;
            }
        }
        Ok(())
    }

    fn add(&mut self, TieEnd { tie, end, row, index }: TieEnd) -> Result<(), Error> {
        let key = [&tie[..], &[end as u8]].concat();
        let value = [row.to_be_bytes(), index.to_be_bytes()];
        Ok(self.0.add(&key, value.as_flattened())?)
    }
}
