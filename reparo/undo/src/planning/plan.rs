//! The plan of an undo: its report, and its steps.

use std::collections::BTreeSet;

use binlog_catalog::{Row, TableRef};
use binlog_cli::text::counted;
use binlog_error::Error;
use binlog_hints::loss::ttl_warning;
use binlog_net_changes::{MemoryLimits, NetChange};
use binlog_row_changes::guarded_change::{GuardedChange, Phase};
use binlog_selection::request::undo_options::AppZone;
use binlog_sink::zoned_columns;
use binlog_types::TableId;

use super::changed_rows::{ChangedRows, DecidedRow};
use super::digest::PlanDigest;
use super::plan_size::PlanSize;
use super::released::Exchanges;
use super::rows::{Action, can_reinsert, halves};
use super::rules::{PlanVersion, Rules};
use super::schedule::{Placement, Schedule};
use super::units::{SkipReason, Units};
use crate::report::{Conflict, UndoReport};
use crate::sql::write_zone::WriteZone;

/// What an undo would do, row by row.
#[derive(Debug)]
pub struct UndoPlan {
    rows: ChangedRows,
    report: UndoReport,
    size: PlanSize,
    pub(crate) rules: Rules,
    pub(crate) schedule: Schedule,
    pub(crate) keyless: KeylessRows,
    pub(crate) digest: String,
}

/// The plan's effect on keyless tables.
#[derive(Debug, Default)]
pub(crate) struct KeylessRows {
    /// The keyless tables with selected changes.
    pub(crate) tables: BTreeSet<TableId>,
    pub(crate) has_deletes: bool,
    /// Running the undo twice would duplicate rows.
    pub(crate) has_inserts: bool,
}

/// How the rows depend on each other.
enum RowDependencies {
    Units(Units),
    Released(Exchanges),
    Ignored,
}

impl RowDependencies {
    fn find(rows: &mut ChangedRows, limits: &MemoryLimits) -> Result<Self, Error> {
        Ok(match rows.facts.rules.planner {
            PlanVersion::Units => RowDependencies::Units(Units::find(rows, limits)?),
            PlanVersion::Rows | PlanVersion::NetChanges => {
                RowDependencies::Released(Exchanges::find(rows)?)
            }
            PlanVersion::TableCopy => RowDependencies::Ignored,
        })
    }

    fn place(
        &mut self,
        row: usize,
        change: &GuardedChange,
    ) -> Result<Option<Placement>, SkipReason> {
        match self {
            RowDependencies::Units(units) => units.place(row, change).map(Some),
            RowDependencies::Released(exchanges) => Ok(Some(exchanges.place(row, change))),
            RowDependencies::Ignored => Ok(None),
        }
    }
}

impl UndoPlan {
    /// Decides what to do with each row, and adds this to the report.
    pub(super) fn new(
        mut rows: ChangedRows,
        mut report: UndoReport,
        limits: &MemoryLimits,
    ) -> Result<Self, Error> {
        let rules = rows.facts.rules;
        report.overwrites = rules.overwrite_conflicts;
        let mut dependencies = RowDependencies::find(&mut rows, limits)?;
        let mut schedule = Schedule::new(rules.planner, limits);
        schedule.chosen_zone = rules
            .options
            .app_zone
            .map(|zone| if zone == AppZone::Server { WriteZone::Server } else { WriteZone::Utc });
        let mut digest = PlanDigest::new(rules.planner);
        let mut size = PlanSize::default();
        let mut keyless = KeylessRows::default();
        let mut lost_halves = 0_u64;
        rows.for_each(|row| {
            keyless.add(&row);
            let is_settled = matches!(row.action, Action::SettledByOthers);
            lost_halves += u64::from(is_settled && !row.dependencies.is_empty());
            let has_later_changes = row.net.later_unselected.count > 0;
            let is_kept = matches!(row.action, Action::Keep) && row.net.before.is_some();
            report.rows_reset_by_others += u64::from(is_kept && has_later_changes);
            let Some(change) = change_to_make(row.action, &mut report) else { return Ok(()) };
            let placement = match dependencies.place(row.number, &change) {
                Ok(placement) => placement,
                Err(hold) => {
                    report.resists_overwrite |= matches!(
                        hold,
                        SkipReason::ValueTaken
                            | SkipReason::ValueWantedTwice
                            | SkipReason::MovedByOthers
                    );
                    let conflict = Conflict::from_change(&change, hold.reason(), &report.masks);
                    report.add_conflict(conflict, &change);
                    return Ok(());
                }
            };
            size.add(&change);
            report.overwritten_rows +=
                u64::from(rules.overwrite_conflicts && row.history.has_later_values(change.guard));
            *report.row_count(&change.table, change.phase()) += change.copies;
            let Some(placement) = placement else { return Ok(()) };
            digest.add(&change, placement);
            schedule.add(row.number, row.net.into(), change, placement)
        })?;
        if rules.overwrite_conflicts && lost_halves > 0 && report.changed_rows() > 0 {
            report.notes.push(format!(
                "others have deleted or inserted {} whose units -overwrite undoes. If they only \
                 changed their keys, these rows will be there twice",
                counted(lost_halves, "row")
            ));
        }
        report.forget_harmless_losses();
        let digest = digest.finish();
        let mut plan = UndoPlan { rows, report, size, rules, schedule, keyless, digest };
        plan.add_notes();
        Ok(plan)
    }

    pub(super) fn add_notes(&mut self) {
        let notes = &mut self.report.notes;
        for id in &self.keyless.tables {
            let Ok(table) = self.rows.facts.tables.present_version(*id) else { continue };
            let consequence = if self.rules.has_unseen_run {
                "only the first run of this undo changes it"
            } else if self.rules.options.by_column {
                "-by-column reverts whole rows there"
            } else {
                continue;
            };
            notes.push(format!(
                "{}.{} has no key, so {consequence}",
                table.schema, table.table.name
            ));
        }
        for warning in self.schedule.tables().filter_map(ttl_warning) {
            tracing::warn!("{warning}");
            notes.push(warning);
        }
        let treatment = match self.schedule.chosen_zone {
            Some(WriteZone::Server) => "is written in the server's zone (-app-zone)",
            Some(WriteZone::Utc) => "is written in UTC (-app-zone)",
            None => "comes back only with -app-zone server or -app-zone utc",
        };
        for TableRef { schema, table } in self.schedule.tables() {
            for index in self
                .rows
                .facts
                .tables
                .unchecked_indexes(table)
                .filter(|_| self.rules.checks_unique_values)
            {
                notes.push(format!(
                    "{schema}.{}: the binlogs do not tell whether other rows have taken values \
                     of the unique index {}. Then the script fails, unless it has \
                     -leave-conflicts",
                    table.name, index.name
                ));
            }
            for column in zoned_columns(table) {
                let what = if column.hidden {
                    format!("the index on {}", column.generated_expr)
                } else {
                    format!("the generated column {}", column.name)
                };
                notes.push(format!(
                    "{schema}.{}: {what} depends on the time zone. If UTC and the server's zone \
                     give a row different values, and the binlogs do not show which are right, it \
                     {treatment}. Check the table if it is in a replica, or if your application \
                     sets a third zone",
                    table.name
                ));
            }
        }
    }

    /// Returns what the undo changes, and what it cannot undo.
    pub fn report(&self) -> &UndoReport {
        &self.report
    }

    pub(crate) fn report_mut(&mut self) -> &mut UndoReport {
        &mut self.report
    }

    /// Returns a warning if the undo may be too large for one transaction.
    pub fn size_warning(&self) -> Option<String> {
        self.size.warning()
    }

    /// Calls `each` for every row change, ignoring units, which is suitable for a table without
    /// concurrent writers. Deletes come first, then updates, then inserts. A row whose unique value
    /// changes is deleted and reinserted.
    #[doc(hidden)]
    pub fn for_each_change(
        &mut self,
        mut each: impl FnMut(&NetChange, GuardedChange) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let PlanSize { deletes, updates, inserts, .. } = self.size;
        for (phase, count) in
            [(Phase::Delete, deletes), (Phase::Update, 0), (Phase::Insert, inserts)]
        {
            if count + updates == 0 {
                continue;
            }
            self.rows.for_each(|row| {
                let Action::Undo(change) = row.action else { return Ok(()) };
                let changes =
                    if can_reinsert(&change) { halves(change).into() } else { vec![change] };
                let mut in_phase = changes.into_iter().filter(|change| change.phase() == phase);
                in_phase.try_for_each(|change| each(row.net, change))
            })?;
        }
        Ok(())
    }

    /// Calls `each` for every row of a keyed table whose changes cancel out, and that still exists.
    /// The undo does not touch these rows.
    #[doc(hidden)]
    pub fn for_each_unchanged_row(
        &mut self,
        mut each: impl FnMut(&TableRef, Row) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.rows.for_each(|DecidedRow { versions, tables, net, action, .. }| {
            let (Some(image), Action::Keep) = (&net.after, action) else { return Ok(()) };
            let version = versions.get(image.version).filter(|version| version.key.is_some());
            let Some(version) = version else { return Ok(()) };
            let row = tables.convert_image(versions, image, true);
            match (row, tables.present_version(version.table.table.id)) {
                (Ok(row), Ok(table)) => each(table, row),
                _ => Ok(()),
            }
        })
    }
}

impl KeylessRows {
    fn add(&mut self, row: &DecidedRow<'_>) {
        let version = row.net.after.as_ref().and_then(|image| row.versions.get(image.version));
        let Some(version) = version.filter(|version| version.key.is_none()) else { return };
        self.tables.insert(version.table.table.id);
        if let Action::Undo(change) = &row.action {
            self.has_deletes |= change.phase() == Phase::Delete;
            self.has_inserts |= change.phase() == Phase::Insert;
        }
    }
}

/// Returns the change to apply for an action. If there is none, records the action in the report.
fn change_to_make(action: Action, report: &mut UndoReport) -> Option<GuardedChange> {
    match action {
        Action::Undo(change) => return Some(change),
        Action::Keep | Action::SettledByOthers => report.unchanged_rows += 1,
        Action::MovedByOthers => {}
        Action::Impossible { reason, copies, .. } => {
            *report.impossible_rows.entry(reason).or_default() += copies;
        }
        Action::Conflict { conflict, change, dependents, is_in_other_columns } => {
            report.add_conflict(conflict, &change);
            report.add_dependents(dependents);
            report.conflicts_in_other_columns += u64::from(is_in_other_columns);
        }
    }
    None
}
