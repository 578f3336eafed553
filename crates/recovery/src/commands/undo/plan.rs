//! Plans what an undo does to each row.

use std::collections::{BTreeSet, HashSet};

use binlog_catalog::{Row, TableRef};
use binlog_changes::{NetChange, NetChanges, RowHistories, TableVersions};
use binlog_sink::{Guard, GuardedChange};

use super::digest::PlanDigest;
use super::history::RowHistory;
use super::plan_size::PlanSize;
use super::report::UndoReport;
use super::rows::{self, Action, Phase, Rules, changes_unique_key, halves};
use super::tables::FollowedTables;
use super::unique_values::unique_value_changes;
use crate::error::Error;
use crate::output::masks::Masks;

/// The changed rows.
#[derive(Debug)]
pub(super) enum PlanRows {
    Histories(RowHistories),
    /// See [`UndoBuilder::with_net_changes`](super::UndoBuilder::with_net_changes).
    Net(NetChanges),
}

impl PlanRows {
    /// Calls `each` for every row with a selected change. The order is the same each time.
    fn for_each(
        &mut self,
        tables: &FollowedTables,
        rules: Rules,
        masks: &Masks,
        mut each: impl FnMut(&TableVersions, &NetChange, Action) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut decide = |versions: &TableVersions, row: RowHistory| {
            if row.net.selected_count == 0 && !row.came_back {
                return Ok(());
            }
            each(versions, &row.net, rows::action(versions, tables, &row, rules, masks))
        };
        let histories = match self {
            PlanRows::Histories(histories) => histories,
            PlanRows::Net(rows) => {
                return rows.for_each(|versions, net| {
                    decide(versions, RowHistory { net: net.clone(), ..RowHistory::default() })
                });
            }
        };
        let mut row = RowHistory::default();
        histories.for_each::<Error>(|versions, entry| {
            if entry.is_first {
                decide(versions, std::mem::take(&mut row))?;
            }
            row.add(versions, tables, entry, !rules.options.with_dependents);
            Ok(())
        })?;
        decide(&histories.versions, row)
    }
}

/// What an undo would do, row by row.
#[derive(Debug)]
pub struct UndoPlan {
    rows: PlanRows,
    tables: FollowedTables,
    report: UndoReport,
    pub(super) rules: Rules,
    pub(super) size: PlanSize,
    /// Hashes of the unique values that updates free.
    lost_values: HashSet<u64>,
    /// Some updates change a unique value.
    pub(super) changes_unique_values: bool,
    /// Running the undo twice would duplicate rows.
    pub(super) inserts_keyless_rows: bool,
    /// `None`: the rows are in the order of the digest's version 1.
    pub(super) digest: Option<String>,
}

impl UndoPlan {
    /// Decides what to do with each row, and adds this to the report.
    pub(super) fn new(
        mut rows: PlanRows,
        tables: FollowedTables,
        mut report: UndoReport,
        rules: Rules,
    ) -> Result<Self, Error> {
        let mut size = PlanSize::default();
        let mut lost_values = HashSet::new();
        let mut keyless_tables = BTreeSet::new();
        let mut changes_unique_values = false;
        let mut inserts_keyless_rows = false;
        let mut digest = matches!(rows, PlanRows::Histories(_)).then(PlanDigest::default);
        let masks = report.masks.clone();
        rows.for_each(&tables, rules, &masks, |versions, net, action| {
            let version = net.after.as_ref().and_then(|image| versions.get(image.version));
            let keyless = version.filter(|version| version.key.is_none());
            keyless_tables.extend(keyless.map(|version| version.table.table.id));
            if let Action::Undo(change) = &action {
                size.add(change);
                digest.iter_mut().for_each(|digest| digest.add(change));
                inserts_keyless_rows |= keyless.is_some() && change.wanted.is_some();
                changes_unique_values |= can_reinsert(change);
                if Phase::of(change) == Phase::Update {
                    lost_values
                        .extend(unique_value_changes(change).iter().filter_map(|value| value.lost));
                }
            }
            add_action(&mut report, action);
            Ok(())
        })?;
        for TableRef { schema, table } in
            keyless_tables.into_iter().filter_map(|id| tables.present_version(id).ok())
        {
            let name = &table.name;
            if rules.has_unseen_run {
                report.notes.push(format!(
                    "{schema}.{name} has no key, so only the first run of this undo changes it"
                ));
            } else if rules.options.by_column {
                report.notes.push(format!(
                    "{schema}.{name} has no key, so -by-column takes back whole rows there"
                ));
            }
        }
        let digest = digest.map(PlanDigest::finish);
        Ok(UndoPlan {
            rows,
            tables,
            report,
            rules,
            size,
            lost_values,
            changes_unique_values,
            inserts_keyless_rows,
            digest,
        })
    }

    /// Returns what the undo changes, and what it cannot undo.
    pub fn report(&self) -> &UndoReport {
        &self.report
    }

    pub(super) fn report_mut(&mut self) -> &mut UndoReport {
        &mut self.report
    }

    /// Returns a warning if the undo may be too large for one transaction.
    pub fn size_warning(&self) -> Option<String> {
        self.size.warning()
    }

    /// Calls `each` once for every row that changes, in the same order each time. The last argument
    /// says whether the row needs a unique value that another update frees.
    pub(super) fn for_each_row(
        &mut self,
        mut each: impl FnMut(&NetChange, GuardedChange, bool) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let is_lost = |hash| self.lost_values.contains(&hash);
        self.rows.for_each(&self.tables, self.rules, &self.report.masks, |_, net, action| {
            let Action::Undo(change) = action else { return Ok(()) };
            let is_exchange = can_reinsert(&change)
                && unique_value_changes(&change)
                    .iter()
                    .any(|value| value.gained.is_some_and(is_lost));
            each(net, change, is_exchange)
        })
    }

    /// Calls `each` for every change of a row: first the deletes, then the updates, then the
    /// inserts. So no row gets a key that another row still has. A row that may need another one's
    /// unique value is deleted and inserted again.
    pub(crate) fn for_each_change(
        &mut self,
        mut each: impl FnMut(&NetChange, GuardedChange) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let PlanSize { deletes, updates, inserts, .. } = self.size;
        let rules = self.rules;
        for (phase, count) in Phase::ALL.into_iter().zip([deletes, updates, inserts]) {
            if count == 0 && !self.changes_unique_values {
                continue;
            }
            self.for_each_row(|net, change, is_exchange| {
                let mut in_phase = |change: GuardedChange| {
                    if Phase::of(&change) == phase { each(net, change) } else { Ok(()) }
                };
                if is_exchange || is_reinserted_anyway(&change, rules) {
                    halves(change).into_iter().try_for_each(in_phase)
                } else {
                    in_phase(change)
                }
            })?;
        }
        Ok(())
    }

    /// Calls `each` for every row of a keyed table whose changes cancel out, and that still exists.
    /// The undo does not touch these rows.
    pub(crate) fn for_each_unchanged_row(
        &mut self,
        mut each: impl FnMut(&TableRef, Row) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let tables = &self.tables;
        self.rows.for_each(tables, self.rules, &self.report.masks, |versions, net, action| {
            let (Some(image), Action::Keep) = (&net.after, action) else { return Ok(()) };
            let Some(version) = versions.get(image.version).filter(|version| version.key.is_some())
            else {
                return Ok(());
            };
            match (
                tables.convert_image(versions, image, true),
                tables.present_version(version.table.table.id),
            ) {
                (Ok(row), Ok(table)) => each(table, row),
                _ => Ok(()),
            }
        })
    }
}

fn can_reinsert(change: &GuardedChange) -> bool {
    let rows = change.expected.as_ref().zip(change.wanted.as_ref());
    rows.is_some_and(|(expected, wanted)| changes_unique_key(&change.table.table, expected, wanted))
}

/// Whether [`UndoPlan::for_each_change`] deletes and inserts a row, although it knows no other row
/// with its unique value. It cannot know that of generated columns. But the delete would fail if
/// somebody changed any column of the row.
pub(super) fn is_reinserted_anyway(change: &GuardedChange, rules: Rules) -> bool {
    change.guard == Guard::Row
        && !rules.skip_conflicts
        && !rules.has_unseen_run
        && can_reinsert(change)
}

/// Whether a change of [`UndoPlan::for_each_change`] is one half of an update. Skipping it could
/// lose the row.
pub(super) fn is_half(net: &NetChange, change: &GuardedChange) -> bool {
    net.before.is_some() && net.after.is_some() && Phase::of(change) != Phase::Update
}

fn add_action(report: &mut UndoReport, action: Action) {
    match action {
        Action::Keep => report.unchanged_rows += 1,
        Action::Impossible(reason) => *report.impossible_rows.entry(reason).or_default() += 1,
        Action::Conflict { conflict, dependents, is_in_other_columns } => {
            report.add_conflict(conflict);
            report.add_dependents(dependents);
            report.conflicts_in_other_columns += u64::from(is_in_other_columns);
        }
        Action::Undo(change) => *report.rows_like(&change) += change.copies,
    }
}
