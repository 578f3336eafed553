//! Compares what reparo and its script say with the model's prediction.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};

use super::model::{History, Prediction, RowId, parse_value};
use super::source::DATABASE;

/// A report shows only so many columns of a row without a key.
const SHOWN_COLUMNS: usize = 4;

/// What a program has printed for its user.
pub(super) struct Report {
    pub(super) text: String,
    pub(super) exit_code: Option<i32>,
}

impl Report {
    fn lines_after(&self, start: &str) -> impl Iterator<Item = &str> {
        self.text.lines().filter_map(move |line| line.strip_prefix(start))
    }

    /// Checks a run with `-into`.
    pub(super) fn check_run(&self, history: &History, model: &Prediction) -> Result<()> {
        self.check_result(model)?;
        if model.stops {
            return Ok(());
        }
        self.check_exit_code(model.left())?;
        // Of the rows that it has skipped before an interruption, a run knows only the number.
        let may_omit = self.lines_after("  of these, the undo skipped ").next().is_some();
        let rows = model.conflicts.keys().chain(model.refused.keys());
        self.check_conflicts(history, rows, may_omit)?;
        self.check_announcements(model)
    }

    /// Checks the run that writes a script. It cannot know what the database will refuse.
    pub(super) fn check_plan(&self, history: &History, model: &Prediction) -> Result<()> {
        let refused: usize = model.refused.values().sum();
        let left = model.left() - refused;
        self.check_last_line(model.came_back() + refused, "can come", left)?;
        self.check_exit_code(left)?;
        self.check_conflicts(history, model.conflicts.keys(), false)?;
        self.check_announcements(model)
    }

    /// Checks the end of a script, or of a run with `-into`.
    pub(super) fn check_result(&self, model: &Prediction) -> Result<()> {
        if model.stops {
            ensure!(self.exit_code == Some(1), "the undo does not stop");
            ensure!(!self.text.contains("rows came back"), "the undo does not stop");
            return Ok(());
        }
        self.check_last_line(model.came_back(), "came", model.left())
    }

    fn check_last_line(&self, back: usize, verb: &str, left: usize) -> Result<()> {
        let line = format!("{back} rows {verb} back, {left} are left");
        ensure!(outcome(&self.text) == line, "the last line is wrong: the model says {line:?}");
        Ok(())
    }

    fn check_exit_code(&self, left: usize) -> Result<()> {
        let code = self.exit_code;
        ensure!(code == Some(i32::from(left > 0)), "the exit code is wrong: {code:?}");
        Ok(())
    }

    fn check_conflicts<'a>(
        &self,
        history: &History,
        rows: impl Iterator<Item = &'a RowId>,
        may_omit: bool,
    ) -> Result<()> {
        let expected: BTreeSet<RowId> = rows.cloned().map(shortened).collect();
        let named = self.lines_after("CONFLICT: ").map(|line| {
            named_row(history, line).with_context(|| format!("a conflict names no row: {line}"))
        });
        let named: BTreeSet<RowId> = named.collect::<Result<_>>()?;
        ensure!(
            named == expected || (may_omit && named.is_subset(&expected)),
            "other conflicts are named: {:?}",
            named.symmetric_difference(&expected).collect::<Vec<_>>()
        );
        Ok(())
    }

    fn check_announcements(&self, model: &Prediction) -> Result<()> {
        let count = |line: &str| line.split_once(" row")?.0.parse::<usize>().ok();
        let impossible: usize = self.lines_after("CANNOT UNDO: ").filter_map(count).sum();
        let expected = model.impossible;
        ensure!(impossible == expected, "CANNOT UNDO is wrong: the model has {expected} rows");
        let named: BTreeSet<&str> = self.lines_after("DEPENDENT, taken back too: ").collect();
        let expected = model.dependents;
        ensure!(named.len() == expected, "other dependents are named: the model has {expected}");
        Ok(())
    }
}

/// The counts in the last line of a report or of a script's result.
pub(super) fn outcome(text: &str) -> &str {
    let line = text.lines().last().unwrap_or_default();
    let (counts, _) = line.split_once("; not undone: ").unwrap_or((line, ""));
    counts.rsplit(['\t', '.']).next().unwrap_or_default().trim_start()
}

/// Reads `shop.t (w = 0, k = a): …`.
fn named_row(history: &History, line: &str) -> Option<RowId> {
    let (table, rest) = line.strip_prefix(DATABASE)?.strip_prefix('.')?.split_once(" (")?;
    let definition = &history.tables.get(table)?.definition;
    let mut row = vec![None; definition.columns.len()];
    for part in rest.split_once("): ")?.0.split(", ") {
        let (column, value) = part.split_once(" = ")?;
        row[definition.position(column).ok()?] = parse_value(value);
    }
    Some(shortened(history.id(table, &row)))
}

fn shortened(mut id: RowId) -> RowId {
    id.identity.truncate(SHOWN_COLUMNS);
    id
}
