//! Cuts the changes of a plan into parts, and the parts into statements, on a thread of its own.

use std::sync::Arc;

use binlog_database::DbKind;
use binlog_sink::{GuardedChange, GuardedGroup, GuardedGroups};
use parking_lot::Mutex;

use super::part_plan::{PartPlan, Step};
use super::plan::is_half;
use super::rows::{change_size, split_copies};
use crate::error::Error;
use crate::reading::producer::Producer;

/// A part ends when its rows take this much memory, even if it has fewer than `-batch` allows.
const MAX_PART_BYTES: usize = 16 << 20;

/// One thread at a time reads the plan.
pub(super) type SharedPlan = Arc<Mutex<PartPlan>>;

/// Some consecutive changes of the plan.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) groups: Vec<GuardedGroup>,
    pub(super) rows: u64,
    /// The part has all rows of [`Step::Exchange`].
    pub(super) is_exchange: bool,
    /// Each change is the DELETE or the INSERT of a split UPDATE. Skipping one could lose the row.
    pub(super) has_split_updates: bool,
}

/// What the parts are for.
#[derive(Clone, Copy, Debug)]
pub(super) enum Purpose {
    /// Look at the changes after the first `done` rows.
    Check { done: u64 },
    /// Commit the changes after the first `done` rows, with at most so many `rows` in a
    /// transaction.
    Commit { done: u64, rows: u64 },
    /// Write all changes in one transaction.
    OneTransaction,
}

pub(super) fn parts(plan: &SharedPlan, server: DbKind, purpose: Purpose) -> Producer<Part, ()> {
    let (plan, position) = (Arc::clone(plan), plan.lock().plan.report().conflicts_through);
    Producer::start(position, move |send| {
        let mut plan = plan.lock();
        let (done, max_rows) = match purpose {
            Purpose::Check { done } => (done, u64::MAX),
            Purpose::Commit { done, rows } => (done, rows),
            Purpose::OneTransaction => (0, u64::MAX),
        };
        let writes = !matches!(purpose, Purpose::Check { .. });
        let mut cutter = Cutter {
            send,
            server,
            writes,
            max_rows,
            kind: PartKind::default(),
            changes: Vec::new(),
            rows: 0,
            bytes: 0,
        };
        let may_skip = plan.plan.rules.skip_conflicts || plan.plan.rules.has_unseen_run;
        if matches!(purpose, Purpose::OneTransaction) && !(may_skip && plan.has_small_exchange) {
            plan.plan.for_each_change(|net, change| {
                let has_split_updates = may_skip && is_half(net, &change);
                cutter.add(PartKind { step: None, has_split_updates }, change)
            })?;
        } else {
            plan.for_each(done, |step, change| {
                cutter.add(
                    PartKind { step: writes.then_some(step), has_split_updates: false },
                    change,
                )
            })?;
        }
        cutter.end_part()
    })
}

/// What all changes of a part have in common.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct PartKind {
    step: Option<Step>,
    has_split_updates: bool,
}

struct Cutter<'a> {
    send: &'a dyn Fn(Part) -> Result<(), Error>,
    server: DbKind,
    writes: bool,
    max_rows: u64,
    /// The kind of the open part.
    kind: PartKind,
    changes: Vec<GuardedChange>,
    rows: u64,
    bytes: usize,
}

impl Cutter<'_> {
    fn add(&mut self, kind: PartKind, change: GuardedChange) -> Result<(), Error> {
        split_copies(change, self.max_rows, |change| {
            let is_full = self.rows + change.copies > self.max_rows || self.bytes >= MAX_PART_BYTES;
            // Rows that exchange unique values must change together.
            if kind != self.kind || is_full && kind.step != Some(Step::Exchange) {
                self.end_part()?;
            }
            self.kind = kind;
            self.rows += change.copies;
            self.bytes += change_size(&change);
            self.changes.push(change);
            Ok(())
        })
    }

    fn end_part(&mut self) -> Result<(), Error> {
        if self.changes.is_empty() {
            return Ok(());
        }
        let groups = grouped(self.server, self.changes.drain(..));
        // Write the SQL while the server works on the part before this one.
        for group in groups.iter().filter(|group| self.writes && !group.is_search()) {
            group.statement();
        }
        self.bytes = 0;
        let PartKind { step, has_split_updates } = self.kind;
        (self.send)(Part {
            groups,
            rows: std::mem::take(&mut self.rows),
            is_exchange: step == Some(Step::Exchange),
            has_split_updates,
        })
    }
}

pub(super) fn grouped(
    server: DbKind,
    changes: impl IntoIterator<Item = GuardedChange>,
) -> Vec<GuardedGroup> {
    let mut open = GuardedGroups::new(Some(server));
    let mut groups = Vec::new();
    for change in changes {
        let bytes = change_size(&change);
        groups.extend(open.add(change, bytes));
    }
    groups.extend(open.finish());
    groups
}
