//! Prepares the parts of a plan on a background thread while the server executes an earlier part.

use std::sync::Arc;

use binlog_row_changes::guarded_change::Phase;
use binlog_runner::producer::Producer;
use parking_lot::Mutex;

use crate::planning::parts::{Part, SplitOptions, for_each_part};
use crate::planning::plan::UndoPlan;
use crate::sql::guarded_group::RowState;

/// One thread at a time reads the plan.
pub(super) type SharedPlan = Arc<Mutex<UndoPlan>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Read,
    /// The thread also generates the SQL.
    Write,
}

pub(super) fn parts(plan: &SharedPlan, cut: SplitOptions, purpose: Purpose) -> Producer<Part, ()> {
    let position = plan.lock().report().conflicts_through;
    let plan = Arc::clone(plan);
    Producer::start(position, move |send| {
        for_each_part(&mut plan.lock().schedule, cut, |part| {
            if purpose == Purpose::Write {
                prepare(&part);
            }
            send(part)
        })
    })
}

fn prepare(part: &Part) {
    for group in part.groups.iter().filter(|group| !group.is_search()) {
        group.statement();
        if group.phase() != Phase::Delete {
            group.state_query(RowState::Wanted);
        }
    }
}
