//! Groups rows that depend on each other into units, and finds the units that must be skipped.
//!
//! Units are the connected components of a graph, computed with union-find. An edge joins a row to
//! a dependency, such as a unique value. Edges are spilled to temporary files and sorted, which
//! makes the edges of each dependency adjacent. Only the forest is kept in memory, at 24 bytes per
//! row up to the last row that is in a unit or skipped.

use binlog_error::{Error, damaged_temporary_file};
use binlog_net_changes::{MemoryLimits, Sorter};
use binlog_row_changes::guarded_change::{GuardedChange, Phase};
use binlog_row_changes::unique_values::{
    UniqueValueChange, unique_byte_changes, unique_value_changes,
};

use super::changed_rows::{ChangedRows, DecidedRow, Dependency, SortedRows, StreamContext};
use super::rows::{Action, can_reinsert};
use super::schedule::{IndexSet, Placement};
use super::taken_values::for_each_present_row;
use crate::report::LEFT_WITH_UNIT;

/// Why a unit is skipped. If several reasons apply, the one declared last is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SkipReason {
    ValueWantedTwice,
    ValueTaken,
    PartlySelected,
    SettledByOthers,
    MovedByOthers,
    LeftRow,
}

impl SkipReason {
    pub(super) fn reason(self) -> &'static str {
        match self {
            SkipReason::PartlySelected => {
                "its change may be a part of an update whose other part is not selected"
            }
            SkipReason::SettledByOthers => {
                "it changes only together with a row that others have inserted or deleted since"
            }
            SkipReason::MovedByOthers => {
                "others have updated what the mistake made of it; only -with-dependents undoes that"
            }
            SkipReason::ValueWantedTwice => {
                "it or a row of its unit wants the same unique value as another row"
            }
            SkipReason::ValueTaken => {
                "another row has taken a unique value that it or its unit needs"
            }
            SkipReason::LeftRow => LEFT_WITH_UNIT,
        }
    }
}

/// How a row takes part in a dependency. The edges of a dependency are sorted in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum EdgeKind {
    /// The row has a change with this dependency, or frees this unique value by a delete.
    Member,
    FreesByUpdate,
    /// Some row currently holds this unique value. The edge does not identify that row.
    Holds,
    Needs,
    /// Like [`EdgeKind::Needs`], for a generated value, which may turn out to be NULL.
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
    is_in_unit: bool,
    /// In a root node, this applies to the whole unit.
    skip_reason: Option<SkipReason>,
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
        if !may_have_dependencies(&rows.facts) {
            return Ok(units);
        }
        let overwrites = rows.facts.rules.overwrite_conflicts;
        let mut edges = Edges::new(limits);
        rows.for_each(|row| {
            if let Some(skip_reason) = skip_reason_of(&row, overwrites) {
                units.node(row.number).skip_reason = Some(skip_reason);
            }
            edges.add_row(&row)
        })?;
        if rows.facts.rules.checks_unique_values
            && let SortedRows::Histories(histories) = &mut rows.sorted
        {
            for_each_present_row(histories, &rows.facts.tables, |row| {
                edges.add_holder(row, ignores_collations)
            })?;
        }
        units.join_edges(&mut edges)?;
        units.skip_duplicate_claims(&mut edges)?;
        Ok(units)
    }

    /// Builds the units from edges alone, for rows that have no skip reason of their own.
    pub(super) fn of_edges(mut edges: Edges, ignores_collations: bool) -> Result<Self, Error> {
        let mut units = Units { nodes: Vec::new(), ignores_collations };
        units.join_edges(&mut edges)?;
        units.skip_duplicate_claims(&mut edges)?;
        Ok(units)
    }

    fn join_edges(&mut self, edges: &mut Edges) -> Result<(), Error> {
        let mut first: Option<Edge> = None;
        edges.0.for_each::<Error>(|key, value| {
            let next = Edge::decode(key, value).ok_or_else(damaged_temporary_file)?;
            let Some(first) = first.filter(|first| first.dependency == next.dependency) else {
                // If no row frees a value, needing it joins no rows.
                first = Some(next).filter(|next| next.kind < EdgeKind::Needs);
                return Ok(());
            };
            if first.kind == EdgeKind::Holds && next.kind == EdgeKind::Needs {
                let root = self.root(next.row);
                let reason = &mut self.node(root).skip_reason;
                *reason = (*reason).max(Some(SkipReason::ValueTaken));
            }
            if first.kind == EdgeKind::Holds || next.kind == EdgeKind::Holds {
                return Ok(());
            }
            self.join(first.row, next.row);
            if next.kind >= EdgeKind::Needs {
                let node = self.node(next.row);
                node.freed.insert(next.index);
                node.waits_for_update |= first.kind == EdgeKind::FreesByUpdate;
            }
            Ok(())
        })
    }

    /// Assigns each unique value to the first row that needs it, and skips the units of the others.
    fn skip_duplicate_claims(&mut self, edges: &mut Edges) -> Result<(), Error> {
        let mut given = None;
        edges.0.for_each::<Error>(|key, value| {
            let next = Edge::decode(key, value).ok_or_else(damaged_temporary_file)?;
            let root = self.root(next.row);
            let is_skipped = self.nodes.get(root).is_some_and(|root| root.skip_reason.is_some());
            if next.kind == EdgeKind::Needs
                && !is_skipped
                && given.replace(next.dependency) == Some(next.dependency)
            {
                self.node(root).skip_reason = Some(SkipReason::ValueWantedTwice);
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
            // Path halving keeps the trees shallow.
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
        child.is_in_unit = true;
        let skip_reason = child.skip_reason;
        let root = self.node(first);
        root.is_in_unit = true;
        root.skip_reason = root.skip_reason.max(skip_reason);
    }

    /// Returns the placement of a row's change, or the reason why its unit is skipped.
    pub(super) fn place(
        &mut self,
        row: usize,
        change: &GuardedChange,
    ) -> Result<Placement, SkipReason> {
        let root = self.root(row);
        if let Some(skip_reason) = self.nodes.get(root).and_then(|root| root.skip_reason) {
            return Err(skip_reason);
        }
        let node = self.nodes.get(row).copied().unwrap_or_default();
        let mut outside_values = IndexSet::default();
        for value in value_changes(change, self.ignores_collations) {
            if value.gained.is_some() && !node.freed.contains(value.index) {
                outside_values.insert(value.index);
            }
        }
        Ok(Placement {
            unit: node.is_in_unit.then_some(root as u64),
            is_reinserted: node.waits_for_update && can_reinsert(change),
            outside_values,
        })
    }
}

fn value_changes(change: &GuardedChange, ignores_collations: bool) -> Vec<UniqueValueChange> {
    if ignores_collations { unique_byte_changes(change) } else { unique_value_changes(change) }
}

fn may_have_dependencies(facts: &StreamContext) -> bool {
    let mut indexes = facts.tables.existing().flat_map(|table| &table.table.indexes);
    indexes.any(|index| index.unique && !index.primary)
        || !facts.split_updates.is_empty()
        || !facts.dependents.is_empty()
}

fn skip_reason_of(row: &DecidedRow<'_>, overwrites: bool) -> Option<SkipReason> {
    let is_partly_selected =
        |dependency: &Dependency| matches!(dependency, Dependency::PartlySelected(_));
    match row.action {
        Action::Conflict { .. } | Action::Impossible { .. } => Some(SkipReason::LeftRow),
        Action::MovedByOthers => Some(SkipReason::MovedByOthers),
        _ if overwrites => None,
        Action::SettledByOthers => Some(SkipReason::SettledByOthers),
        _ => row.dependencies.iter().any(is_partly_selected).then_some(SkipReason::PartlySelected),
    }
}

/// Identifies a dependency: its kind, and two numbers.
type DependencyId = [u8; 17];

fn dependency_id(kind: u8, first: u64, second: u64) -> DependencyId {
    let mut id = [kind; _];
    id[1..9].copy_from_slice(&first.to_be_bytes());
    id[9..].copy_from_slice(&second.to_be_bytes());
    id
}

#[derive(Clone, Copy, Debug)]
struct Edge {
    dependency: DependencyId,
    kind: EdgeKind,
    row: usize,
    /// For a unique value, the position of its index in the table.
    index: usize,
}

impl Edge {
    fn decode(key: &[u8], value: &[u8]) -> Option<Self> {
        let (kind, dependency) = key.split_last()?;
        let (row, index) = value.split_first_chunk()?;
        Some(Edge {
            dependency: dependency.try_into().ok()?,
            kind: *[
                EdgeKind::Member,
                EdgeKind::FreesByUpdate,
                EdgeKind::Holds,
                EdgeKind::Needs,
                EdgeKind::MayNeed,
            ]
            .get(usize::from(*kind))?,
            row: usize::from_be_bytes(*row),
            index: usize::from_be_bytes(index.try_into().ok()?),
        })
    }
}

pub(super) struct Edges(Sorter);

impl Edges {
    pub(super) fn new(limits: &MemoryLimits) -> Self {
        Edges(Sorter::new(limits))
    }

    pub(super) fn add_links(&mut self, row: usize, links: &[u64]) -> Result<(), Error> {
        let mut dependencies = links.iter().map(|link| dependency_id(b'u', *link, 0));
        dependencies.try_for_each(|dependency| {
            self.add(Edge { dependency, kind: EdgeKind::Member, row, index: 0 })
        })
    }

    fn add_row(&mut self, decided: &DecidedRow<'_>) -> Result<(), Error> {
        let row = decided.number;
        for dependency in decided.dependencies {
            let dependency = match *dependency {
                Dependency::Update(link) | Dependency::PartlySelected(link) => {
                    dependency_id(b'u', link, 0)
                }
                Dependency::Dependent(id) => {
                    dependency_id(b'd', id.commit_ts.raw(), id.start_ts.raw())
                }
            };
            self.add(Edge { dependency, kind: EdgeKind::Member, row, index: 0 })?;
        }
        let Some(change) = decided.action.change() else { return Ok(()) };
        self.add_values(row, change, decided.tables.ignores_collations())
    }

    pub(super) fn add_values(
        &mut self,
        row: usize,
        change: &GuardedChange,
        ignores_collations: bool,
    ) -> Result<(), Error> {
        let frees = if change.phase() == Phase::Update {
            EdgeKind::FreesByUpdate
        } else {
            EdgeKind::Member
        };
        for value in value_changes(change, ignores_collations) {
            let table = &change.table.table;
            let mut columns = table.indexes[value.index].columns.iter();
            let is_generated = columns.any(|column| table.columns[column.offset].is_generated());
            let needs = if is_generated { EdgeKind::MayNeed } else { EdgeKind::Needs };
            // Two copies of a keyless row would collide with each other, so each claims the value.
            let second_copy = value.gained.filter(|_| change.copies > 1);
            for (hash, kind) in [(value.lost, frees), (value.gained, needs), (second_copy, needs)] {
                let Some(hash) = hash else { continue };
                self.add(Edge {
                    dependency: dependency_id(b'v', hash, 0),
                    kind,
                    row,
                    index: value.index,
                })?;
            }
        }
        Ok(())
    }

    fn add_holder(
        &mut self,
        insert: &GuardedChange,
        ignores_collations: bool,
    ) -> Result<(), Error> {
        for hash in
            value_changes(insert, ignores_collations).iter().filter_map(|value| value.gained)
        {
            let dependency = dependency_id(b'v', hash, 0);
            self.add(Edge { dependency, kind: EdgeKind::Holds, row: 0, index: 0 })?;
        }
        Ok(())
    }

    fn add(&mut self, Edge { dependency, kind, row, index }: Edge) -> Result<(), Error> {
        let key = [&dependency[..], &[kind as u8]].concat();
        let value = [row.to_be_bytes(), index.to_be_bytes()];
        Ok(self.0.add(&key, value.as_flattened())?)
    }
}
