//! Per-row replay: computes each row's target in isolation, by skipping the mistakes and the writes
//! of rescues and applying all other changes. Cross-row constraints are checked afterward, in
//! `constraints`.
//!
//! `keyed` tracks the successive rows under one key, and `row_state` tracks the columns of each
//! row, using `counter` for delta arithmetic. `actions` replays referential actions on a child row,
//! and `keyless` counts the copies of a row in a keyless table.

mod actions;
mod counter;
mod keyed;
mod keyless;
mod row_state;

use std::collections::{BTreeSet, HashSet};

use binlog_catalog::Value;
use binlog_catalog::names::QualifiedName;
use binlog_error::Error;
use binlog_net_changes::equal_values::key_index;
use binlog_row_changes::fit::fit_columns;
use binlog_row_changes::split_updates::Link;

pub(crate) use self::actions::assign;
use self::keyed::KeyedRow;
use self::keyless::Copies;
use self::row_state::Scope;
use crate::labels::LabelledChanges;
use crate::labels::change::{Change, Role};
use crate::labels::derived::{DerivedColumn, Staleness};
use crate::labels::halves::Halves;
use crate::target::{Fate, Obstacle, Target};

/// Calls `each` with the target of every row in the history, in a deterministic order.
pub(crate) fn for_each_target(
    labelled: &mut LabelledChanges,
    mut each: impl FnMut(Target) -> Result<(), Error>,
) -> Result<(), Error> {
    let LabelledChanges {
        inputs,
        lineages,
        altered,
        changes,
        halves,
        references,
        derived,
        shifts,
        reasons,
    } = labelled;
    let mut targets = Vec::new();
    let mut open: Option<OpenRow<'_>> = None;
    changes.for_each(|change, is_first| {
        if let Some(row) = open.take_if(|_| is_first) {
            row.finish(&mut targets);
        }
        let number = change.lineage;
        let scope =
            Scope { inputs, lineage: &lineages[number], number, all_references: references };
        if change.role == Role::Untraceable {
            targets.push(untraceable(scope, change, reasons));
        } else {
            let table =
                TableFacts { halves, shifts, altered: &altered[number], derived: &derived[number] };
            let new = || OpenRow::new(scope, &change, table);
            open.get_or_insert_with(new).add(change);
        }
        targets.drain(..).try_for_each(&mut each)
    })?;
    if let Some(row) = open {
        row.finish(&mut targets);
    }
    targets.into_iter().try_for_each(each)
}

fn untraceable(scope: Scope<'_>, change: Change, reasons: &[String]) -> Target {
    Target {
        fate: Fate::Left(Obstacle::Definition(reasons[change.link as usize].clone())),
        original: change.before,
        damaged: change.after,
        plans: change.plans,
        ..Target::new(&scope.lineage.present().table, None, None)
    }
}

#[expect(clippy::large_enum_variant, reason = "there is one at a time")]
enum Replay<'a> {
    Keyed(KeyedRow<'a>),
    Keyless(Copies),
}

/// The net effect of one transaction on a row.
struct NetChange {
    change: Change,
    added_copies: i64,
    links: Vec<Link>,
}

/// The parts of [`LabelledChanges`] that concern the rows of one table.
#[derive(Clone, Copy)]
struct TableFacts<'a> {
    halves: &'a Halves,
    shifts: &'a HashSet<(usize, u64)>,
    altered: &'a BTreeSet<usize>,
    derived: &'a [DerivedColumn],
}

/// The row currently being replayed.
struct OpenRow<'a> {
    scope: Scope<'a>,
    table: TableFacts<'a>,
    /// One entry per derived column.
    staleness: Vec<Staleness>,
    replay: Replay<'a>,
    last: Option<NetChange>,
    is_inferred: bool,
}

impl<'a> OpenRow<'a> {
    fn new(scope: Scope<'a>, first: &Change, table: TableFacts<'a>) -> Self {
        let replay = match key_index(scope.table()) {
            Some(_) => Replay::Keyed(KeyedRow::new(scope, first)),
            None => Replay::Keyless(Copies::new(scope)),
        };
        let staleness = vec![Staleness::default(); table.derived.len()];
        OpenRow { scope, table, staleness, replay, last: None, is_inferred: false }
    }

    fn add(&mut self, change: Change) {
        let mut plans = change.plans.iter().map(|at| &self.scope.inputs.plans[*at]);
        self.is_inferred |= plans.any(|plan| plan.inferred.contains(&change.record));
        for (state, column) in self.staleness.iter_mut().zip(self.table.derived) {
            column.add(state, &change, self.scope.inputs.has_own(&change.plans));
        }
        if let Replay::Keyless(copies) = &mut self.replay {
            copies.note(&change);
        }
        let added_copies = i64::from(change.after.is_some()) - i64::from(change.before.is_some());
        let links = self.table.halves.links(&change);
        match &mut self.last {
            Some(last)
                if (last.change.position, last.change.role) == (change.position, change.role) =>
            {
                last.change.after = change.after;
                last.change.plans.extend(change.plans);
                last.change.is_copied |= change.is_copied;
                last.added_copies += added_copies;
                last.links.extend(links);
            }
            _ => {
                self.end_transaction();
                self.last = Some(NetChange { change, added_copies, links });
            }
        }
    }

    fn end_transaction(&mut self) {
        let Some(NetChange { change, added_copies, mut links }) = self.last.take() else { return };
        links.dedup();
        let is_torn = self.table.halves.are_partly_labelled(&links);
        let shifts_keys = self.table.shifts.contains(&(change.lineage, change.position));
        match &mut self.replay {
            Replay::Keyed(row) => row.add(change, links, is_torn, shifts_keys),
            Replay::Keyless(copies) => {
                copies.add(self.scope, &change, added_copies, links, is_torn)
            }
        }
    }

    fn finish(mut self, targets: &mut Vec<Target>) {
        self.end_transaction();
        match self.replay {
            Replay::Keyed(row) => row.finish(targets),
            Replay::Keyless(copies) => copies.finish(self.scope, targets),
        }
        for (state, column) in self.staleness.iter().zip(self.table.derived) {
            for target in targets.iter_mut().filter(|_| column.is_stale(state, u64::MAX)) {
                target.stale_columns.push(column.finding.clone());
            }
        }
        for target in targets.iter_mut().filter(|target| target.fate != Fate::Stays) {
            target.is_inferred = self.is_inferred;
            if let Err(reason) = fit(self.scope, self.table.altered, target) {
                target.fate = Fate::Left(Obstacle::Definition(reason));
            }
        }
    }
}

/// Checks that the table can hold the target.
fn fit(scope: Scope<'_>, altered: &BTreeSet<usize>, target: &mut Target) -> Result<(), String> {
    if scope.lineage.present().step.is_drop {
        return Err(format!("{} is dropped", QualifiedName::of(&target.table)));
    }
    if altered.is_empty() && target.counters.is_empty() {
        return Ok(());
    }
    for column in target.counters.iter().map(|at| &scope.table().columns[*at]) {
        let sum = target.wanted.as_ref().and_then(|row| row[column.offset].as_ref());
        if column.ty.is_integer() && matches!(sum, Some(Value::Decimal(_))) {
            return Err(format!("the corrected counter does not fit the column {}", column.name));
        }
    }
    let mut change = target.change();
    fit_columns(&mut change, &Vec::from_iter(altered.iter().chain(&target.counters).copied()))?;
    target.wanted = change.wanted;
    Ok(())
}
