//! Replays foreign key actions, such as ON UPDATE CASCADE, against the *target* of one child row:
//! its state without a rescue's mistakes. A mistake can make an action miss a row that it should
//! have changed, or change one that it should have missed.

use binlog_catalog::{Row, Table};

use super::row_state::{RowState, Scope};
use crate::inputs::PlanSet;
use crate::labels::key_changes::{ActiveReference, KeyEventKind, KeyValues};

/// Tracks how far the referential actions have been replayed for a row.
#[derive(Default)]
pub(super) struct Actions {
    /// The first position whose actions have not been applied yet.
    next: u64,
    /// An action has changed the target.
    pub(super) has_acted: bool,
}

impl Actions {
    /// Applies the actions before `end` that did not match the row because a mistake had changed or
    /// deleted it.
    pub(super) fn catch_up(
        &mut self,
        scope: Scope<'_>,
        row_state: &mut RowState,
        now: Option<&Row>,
        end: u64,
    ) {
        let start = std::mem::replace(&mut self.next, end);
        let (Some(target), Some(wrong)) = (&mut row_state.target, &row_state.past.wrong) else {
            return;
        };
        for reference in scope.references() {
            let mut next = start;
            loop {
                let is_elsewhere = now.is_none_or(|now| !refer_alike(reference, now, target));
                let events = reference.events_of(scope.table(), target).iter();
                let missed = events.filter(|event| {
                    // A transaction that began before the row was restored did not see it either.
                    let was_open = (event.record.start_ts.raw()..u64::MAX).contains(wrong.end());
                    (next..end).contains(&event.position) && (is_elsewhere || was_open)
                });
                let mut actions = missed.filter_map(|event| match &event.kind {
                    KeyEventKind::Replaced(values) => Some((event, values)),
                    _ => None,
                });
                let Some((event, values)) = actions.next() else { break };
                assign(scope.table(), &reference.child_offsets, target, values);
                self.has_acted = true;
                row_state.past.written_at = event.record.commit_ts.raw();
                next = event.position + 1;
            }
        }
    }

    /// An action that matched only because of a mistaken reference must not change the target. This
    /// applies such an action to `now`, which removes it from the kept update.
    pub(super) fn skip_misdirected(
        scope: Scope<'_>,
        target: &Row,
        now: &mut Row,
        after: &Row,
        position: u64,
    ) {
        for reference in scope.references() {
            let offsets = || reference.child_offsets.iter().copied();
            let is_action = reference.events_of(scope.table(), now).iter().any(|event| {
                event.position == position
                    && matches!(&event.kind, KeyEventKind::Replaced(values)
                        if offsets().map(|at| &after[at]).eq(values))
            });
            if is_action && !refer_alike(reference, now, target) {
                offsets().for_each(|at| now[at].clone_from(&after[at]));
            }
        }
    }

    /// If a kept change refers to a parent by a mistaken key, gives the target that parent's
    /// correct key. Returns the plans of these mistakes.
    pub(super) fn follow_misnamed(
        &mut self,
        scope: Scope<'_>,
        row_state: &mut RowState,
        [before, after]: [Option<&Row>; 2],
        position: u64,
    ) -> PlanSet {
        let mut all = PlanSet::new();
        let Some(after) = after else { return all };
        for reference in scope.references() {
            if before.is_some_and(|before| refer_alike(reference, before, after)) {
                continue;
            }
            let events = reference.events_of(scope.table(), after);
            let mut counts = true;
            for (old, _, plans) in reference.misnamings(events, position) {
                all.extend(plans);
                row_state.add_labels(plans, Some(&reference.child_offsets));
                counts &= scope.inputs.any_counts(plans);
                if let Some(target) = row_state.target.as_mut().filter(|_| counts) {
                    assign(scope.table(), &reference.child_offsets, target, old);
                    self.has_acted = true;
                }
            }
        }
        all
    }
}

fn refer_alike(reference: &ActiveReference, one: &Row, other: &Row) -> bool {
    reference.child_offsets.iter().all(|at| one[*at] == other[*at])
}

/// Sets the columns at `offsets`, and marks the values of generated columns as unknown.
pub(crate) fn assign(table: &Table, offsets: &[usize], row: &mut Row, values: &KeyValues) {
    for (value, column) in row.iter_mut().zip(&table.columns) {
        value.take_if(|_| column.is_generated());
    }
    for (at, value) in offsets.iter().zip(values) {
        row[*at].clone_from(value);
    }
}
