//! What a rescue has brought back, and what still differs.
//!
//! `tally` counts the targets, and `saved_rows` keeps the rows that are left. `orphans` asks the
//! database, and `same_values` warns of what no binlog shows.

pub(crate) mod orphans;
mod same_values;
pub(crate) mod saved_rows;
pub(crate) mod tally;

use std::collections::BTreeSet;
use std::fmt;

use binlog_catalog::internals::SqlName as _;
use binlog_cli::shell_word;
use binlog_database::names::backtick;
use binlog_targets::Remarks;
use binlog_undo::UndoReport;
use serde_json::{Value, json};

use self::tally::{ColumnQuestions, Tally};

/// What a command was to take back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Subject {
    #[default]
    Incident,
    Part,
    Revert,
}

/// The result for a whole incident, or for its selected part.
#[derive(Debug, Default)]
pub struct Verdict {
    /// The rows that this run has brought back.
    pub returned_rows: u64,
    /// Whether `returned_rows` also counts deleted rows, which the incident had inserted.
    pub(crate) has_deleted_rows: bool,
    pub(crate) left_rows: u64,
    pub(crate) notes: Vec<String>,
    pub(crate) differences: Vec<String>,
    pub(crate) questions: Questions,
    /// The open questions about groups, for scripts.
    pub(crate) open_groups: Option<(Value, String)>,
    subject: Subject,
}

/// What only the user knows.
#[derive(Debug, Default)]
pub(crate) struct Questions {
    command: String,
    /// The `-counters` of that command.
    given_counters: Vec<String>,
    pub(crate) columns: ColumnQuestions,
    /// After a DDL, `-keep-newer` removes the old values from their side table.
    pub(crate) deletes_old_values: bool,
    pub(crate) new_ids: BTreeSet<String>,
}

/// Backticks keep a name whole that the flag would split or trim.
fn flag_value(names: &BTreeSet<String>) -> String {
    let quoted = names.iter().map(|name| {
        if name.contains([',', '`']) || name.trim() != name { backtick(name) } else { name.clone() }
    });
    shell_word(&Vec::from_iter(quoted).join(","))
}

/// Whether `DB.TABLE.COLUMN` is named like `num_stars` or `comment_count`.
fn is_named_like_a_count(name: &str) -> bool {
    let column = name.rsplit('.').next().unwrap_or(name).to_lowercase();
    column.split('_').any(|word| ["num", "count", "counter", "cnt", "total"].contains(&word))
}

impl Questions {
    pub(crate) fn new(command: &str, given_counters: &[String]) -> Self {
        Questions {
            command: command.to_owned(),
            given_counters: given_counters.to_vec(),
            ..Questions::default()
        }
    }

    fn command_with(&self, flag: &str, names: &BTreeSet<String>) -> String {
        format!("    {} {flag} {}", self.command, flag_value(names))
    }

    /// One command for many columns, of whose `numbers` some are flags, times or percentages.
    fn offer_by_names(
        &self,
        numbers: &BTreeSet<String>,
        others: &BTreeSet<String>,
    ) -> Option<[String; 2]> {
        let counters =
            BTreeSet::from_iter(numbers.iter().filter(|one| is_named_like_a_count(one)).cloned());
        let rest = &(&(numbers - &counters) & &self.columns.keep_newer) | others;
        if counters.is_empty() || counters == *numbers || rest.is_empty() {
            return None;
        }
        let counted = self.command_with("-counters", &counters);
        Some([
            "If only the columns that are named like counts are counters, and the other newer \
             values are right:"
                .to_owned(),
            format!("{counted} -keep-newer {}", flag_value(&rest)),
        ])
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let ColumnQuestions { counters, keep_newer, of_deleted_rows } = &self.columns;
        if counters.union(keep_newer).nth(1).is_some() {
            lines.push("Answer for each of these columns. You can combine the flags.".to_owned());
        }
        // Each command answers one question, because a number need not be a counter.
        for name in counters.union(keep_newer) {
            let only = BTreeSet::from([name.clone()]);
            if of_deleted_rows.contains(name) {
                lines.push(format!(
                    "Rows were deleted while their {name} was wrong. With any answer, they STAY \
                     DELETED. To get them back, rescue that DELETE instead: -table lists it."
                ));
            }
            if self.given_counters.iter().any(|given| given.is_same_name(name)) {
                lines.push(format!(
                    "Some changes of {name} are no difference, such as one to NULL. If their values \
                     are right, run this once more, with -keep-newer in the place of -counters."
                ));
                continue;
            }
            if counters.contains(name) {
                lines.push(format!(
                    "Does your application only add to and subtract from {name}, and has nobody \
                     repaired it by hand? Then this gives it now + before - after:"
                ));
                lines.push(self.command_with("-counters", &only));
            }
            if keep_newer.contains(name) {
                let effect = if self.deletes_old_values {
                    "DELETES the saved old values of these rows"
                } else {
                    "brings the rest of these rows back"
                };
                lines.push(format!(
                    "Are the newer values of {name} right, and not computed from the damaged \
                     ones? Then this keeps them, and {effect}:"
                ));
                lines.push(self.command_with("-keep-newer", &only));
            }
        }
        let is_new =
            |name: &&String| !self.given_counters.iter().any(|given| given.is_same_name(name));
        let all_counters = BTreeSet::from_iter(counters.iter().filter(is_new).cloned());
        let others = BTreeSet::from_iter(keep_newer.difference(counters).filter(is_new).cloned());
        lines.extend(self.offer_by_names(&all_counters, &others).into_iter().flatten());
        if all_counters.len() > 1 {
            lines.push("If all of these numbers are such counters:".to_owned());
            lines.push(self.command_with("-counters", &all_counters));
        }
        if !all_counters.is_empty() && !others.is_empty() {
            lines.push(
                "If the numbers are counters, and the other newer values are right:".to_owned(),
            );
            let counted = self.command_with("-counters", &all_counters);
            lines.push(format!("{counted} -keep-newer {}", flag_value(&others)));
        } else if others.len() > 1 {
            lines.push("If the newer values of all these columns are right:".to_owned());
            lines.push(self.command_with("-keep-newer", &others));
        }
        if !self.new_ids.is_empty() {
            lines.push(
                "May old rows get new ids where newer rows have taken theirs? References \
                 without a foreign key would keep the old ids. Then run:"
                    .to_owned(),
            );
            lines.push(self.command_with("-new-ids", &self.new_ids));
        }
        lines
    }
}

impl Verdict {
    pub(crate) fn new(subject: Subject, questions: Questions) -> Self {
        Verdict { subject, questions, ..Verdict::default() }
    }

    pub(crate) fn add_written(&mut self, report: &UndoReport) {
        self.returned_rows += report.changed_rows();
        self.notes.extend(report.notes.iter().map(|note| format!("NOTE: {note}")));
        for (table, rows) in report.tables.iter().filter(|(_, rows)| rows.deleted > 0) {
            self.has_deleted_rows = true;
            let mut note = format!(
                "{table}: deleted {} rows, which tidb_binlog_reparo.undo_rows_1 keeps",
                rows.deleted
            );
            if rows.inserted > 0 {
                note += ". An updated row with another key, or without one, is deleted and \
                         inserted again, and so counts twice";
            }
            self.notes.push(note);
        }
    }

    pub(crate) fn add_same_values(&mut self, tally: &Tally, keep_newer: &[String]) {
        let set_columns = keep_newer.iter().chain(&tally.questions.keep_newer);
        self.notes.extend(set_columns.filter_map(|column| tally.same_values.note(column)));
    }

    /// Without the binlogs of the rescue's own writes, only the writer knows what is left.
    pub(crate) fn add_unseen_run(&mut self, report: &UndoReport, tally: &Tally) {
        if let rows @ 1.. =
            tally.writes().saturating_sub(report.changed_rows() + report.unchanged_rows)
        {
            self.left_rows += rows;
            self.differences.push(format!(
                "{rows} rows are not as expected, or have no key to tell. The binlogs lack what \
                 this rescue has written before: check that -live sends binlogs to these pumps"
            ));
            self.notes
                .extend(report.conflicts.iter().map(|one| format!("{}: {}", one.row, one.history)));
        }
    }

    /// Adds the state after the last write. `query` shows the rows that are left.
    pub(crate) fn add_rows(&mut self, tally: &Tally, remarks: &Remarks, query: Option<&str>) {
        if self.subject == Subject::Revert {
            self.differences.extend(remarks.unjudged.iter().map(|table| {
                format!("the old rows of {table} stay, because the binlogs lack their side table")
            }));
        } else {
            self.notes.extend(remarks.notes.iter().cloned().chain(tally.notes()));
            self.differences.extend(remarks.doubts.iter().cloned());
        }
        self.left_rows += tally.left;
        self.questions.columns.counters.extend(tally.questions.counters.clone());
        self.questions.columns.keep_newer.extend(tally.questions.keep_newer.clone());
        self.questions.columns.of_deleted_rows.extend(tally.questions.of_deleted_rows.clone());
        if let rows @ 1.. = tally.left {
            let query = query.map(|query| format!(". This shows why, with their values: {query}"));
            let first = format!(
                "{rows} rows have changed since, or cannot return{}",
                query.unwrap_or_default()
            );
            self.differences
                .push(tally.samples().fold(first, |text, sample| text + "\n  " + sample));
        }
    }

    /// Whether rows and definitions are as before the incident, besides later changes.
    pub fn is_complete(&self) -> bool {
        self.left_rows == 0 && self.differences.is_empty()
    }

    fn last_line(&self) -> String {
        let Verdict { returned_rows, left_rows, .. } = self;
        let what = match self.subject {
            Subject::Incident => "The incident",
            Subject::Part => "The selected part of the incident",
            Subject::Revert => "The rescue",
        };
        let fate = match self.has_deleted_rows {
            _ if self.subject == Subject::Revert => "were changed",
            true => "came back or were deleted",
            false => "came back",
        };
        let done = format!("{returned_rows} rows {fate} in this run");
        match left_rows {
            _ if self.is_complete() => format!("{what} is undone: {done}."),
            0 => format!("{what} is NOT fully undone: {done}, but see NOT UNDONE."),
            _ => format!("{what} is NOT fully undone: {done}, and {left_rows} are left."),
        }
    }

    /// The report for scripts.
    pub fn to_json(&self) -> Value {
        json!({
            "complete": self.is_complete(),
            "returned_rows": self.returned_rows,
            "left_rows": self.left_rows,
            "notes": self.notes,
            "differences": self.differences,
            "counters": self.questions.columns.counters,
            "keep_newer": self.questions.columns.keep_newer,
            "new_ids": self.questions.new_ids,
            "questions": self.open_groups.as_ref().map_or(&json!([]), |(questions, _)| questions),
            "proposed_command": self.open_groups.as_ref().map(|(_, command)| command),
            "verdict": self.last_line(),
        })
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let differences = self.differences.iter().map(|text| format!("NOT UNDONE: {text}"));
        let mut seen = BTreeSet::new();
        for line in self.notes.iter().cloned().chain(differences).chain(self.questions.lines()) {
            if seen.insert(line.clone()) {
                writeln!(f, "{line}")?;
            }
        }
        f.write_str(&self.last_line())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_command_answers_for_counts_and_for_other_numbers() {
        let names = |list: &str| list.split(' ').map(|column| format!("d.t.{column}")).collect();
        let mut questions = Questions::new("R", &[]);
        questions.columns.counters = names("num_open discount is_closed");
        questions.columns.keep_newer = names("num_open discount title");
        let offer = "    R -counters d.t.num_open -keep-newer d.t.discount,d.t.title";
        assert!(questions.lines().contains(&offer.to_owned()), "{:#?}", questions.lines());
    }
}
