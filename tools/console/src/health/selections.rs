//! Determines whether pumps in capture mode are redundant, so that others can replace one.

use binlog_catalog::captured::{Coverage, Held};
use binlog_catalog::{CapturedTables, TableList};
use binlog_cluster::NodeStatus;
use binlog_types::{CommitTs, Range};

use crate::health::state::{Node, Pump, State};

/// The last position, where each pump has its newest list.
const FROM_NOW_ON: Range =
    Range { after: CommitTs::new(CommitTs::MAX.raw() - 1), through: CommitTs::MAX };

/// The tables that a pump captures, or will capture when it is back. A pump whose label cannot be
/// read may have any table.
pub(crate) fn selection(node: &Node<Pump>) -> TableList {
    match node.server.answer.given() {
        Some(pump) => pump.captured.list_after(FROM_NOW_ON.after).tables,
        None => TableList::from_label(node.entry.captured_tables()).unwrap_or_default(),
    }
}

/// Whether the other pumps that answer and are `usable` together capture all tables of `node`.
pub(crate) fn is_replaceable(
    state: &State,
    node: &Node<Pump>,
    usable: impl Fn(&NodeStatus, &Pump) -> bool,
) -> bool {
    state.captures() && lacking_without(state, node, usable).is_none()
}

/// Names tables of `node` that the other pumps which answer and are `usable` do not capture.
pub(crate) fn lacking_without(
    state: &State,
    node: &Node<Pump>,
    usable: impl Fn(&NodeStatus, &Pump) -> bool,
) -> Option<String> {
    let others: Vec<_> = state
        .answering_pumps()
        .filter(|(entry, pump)| entry.node_id != node.entry.node_id && usable(entry, pump))
        .map(|(_, pump)| &pump.captured)
        .collect();
    Some(Coverage::new(&selection(node).lists(), &others).never_captured(FROM_NOW_ON)?.tables)
}

/// Whether pumps without a gap in `range` have all that `pump` would have captured in it.
pub(crate) fn others_have(state: &State, pump: &NodeStatus, range: Range) -> bool {
    let pumps: Vec<_> = state.answering_pumps().collect();
    let captured: Vec<_> = pumps.iter().map(|(_, other)| &other.captured).collect();
    let mut held = Vec::new();
    for (index, (_, other)) in pumps.iter().enumerate() {
        if !other.gaps.iter().any(|gap| gap.range.overlaps(range)) {
            let range = Range { after: other.safe_point, through: other.watermark };
            held.push(Held { pump: index, range });
        }
    }
    let holes = Coverage::of_captured(&captured).holes(range, &held);
    holes.iter().flat_map(|hole| &hole.pumps).all(|index| pumps[*index].0.node_id != pump.node_id)
}

/// A pump that has deleted changes after `position` which no other pump has. A pump that does not
/// answer is taken to have deleted nothing.
pub(crate) fn purged_after(state: &State, position: CommitTs) -> Option<(&NodeStatus, &Pump)> {
    let first = state.answering_pumps().find(|(_, pump)| pump.safe_point > position)?;
    if !state.captures() {
        return Some(first);
    }
    let mut captured = Vec::new();
    let mut held = Vec::new();
    for (index, node) in state.pumps.iter().enumerate() {
        let (periods, after) = match node.server.answer.given() {
            Some(pump) => (pump.captured.clone(), pump.safe_point),
            None => (CapturedTables::always(&selection(node)), CommitTs::ZERO),
        };
        captured.push(periods);
        held.push(Held { pump: index, range: Range { after, through: CommitTs::MAX } });
    }
    let coverage = Coverage::of_captured(&captured.iter().collect::<Vec<_>>());
    let holes = coverage.holes(Range { after: position, through: CommitTs::MAX }, &held);
    let node = &state.pumps[*holes.first()?.pumps.first()?];
    Some((&node.entry, node.server.answer.given()?))
}
