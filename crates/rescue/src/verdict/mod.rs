//! What a rescue has brought back, and what still differs.
//!
//! `tally` counts the targets, and `saved_rows` keeps the rows that are left. `orphans` asks the
//! database, `questions` asks the user, and `same_values` warns of what no binlog shows.

pub(crate) mod orphans;
mod questions;
mod same_values;
pub(crate) mod saved_rows;
pub(crate) mod tally;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use binlog_cli::text::{counted, wrapped};
use binlog_groups::Basis;
use binlog_targets::Remarks;
use binlog_undo::UndoReport;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

pub(crate) use self::questions::Questions;
use self::tally::Tally;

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
    /// See [`Tally::left_keys`].
    left_keys: u64,
    pub(crate) notes: Vec<String>,
    pub(crate) differences: Vec<String>,
    pub(crate) questions: Questions,
    /// The open questions about groups, for scripts.
    pub(crate) open_groups: Option<(Value, String)>,
    /// The incident has gone on, or has open questions. That cannot be dismissed.
    pub(crate) needs_another_run: bool,
    /// The reverted transactions. Empty: there are no groups.
    pub(crate) basis: BTreeMap<Basis, usize>,
    /// The differences that the user has dismissed.
    dismissed: Vec<String>,
    subject: Subject,
}

impl Verdict {
    pub(crate) fn new(subject: Subject, questions: Questions) -> Self {
        Verdict { subject, questions, ..Verdict::default() }
    }

    pub(crate) fn is_verbose(&self) -> bool {
        self.questions.is_verbose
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
        self.left_keys = tally.left_keys;
        self.questions.columns.counters.extend(tally.questions.counters.clone());
        self.questions.columns.keep_newer.extend(tally.questions.keep_newer.clone());
        self.questions.columns.of_deleted_rows.extend(tally.questions.of_deleted_rows.clone());
        if let rows @ 1.. = tally.left {
            let query = query.map(|query| format!(". This shows why, with their values: {query}"));
            let first = format!(
                "{rows} rows have changed since, or cannot return{}",
                query.unwrap_or_default()
            );
            self.differences.push(
                tally
                    .samples(self.questions.is_verbose)
                    .fold(first, |text, sample| text + "\n  " + sample),
            );
        }
    }

    /// Whether rows and definitions are as before the incident, apart from later changes and from
    /// the differences that the user has dismissed.
    pub fn is_complete(&self) -> bool {
        (self.left_rows == 0 || !self.dismissed.is_empty()) && self.differences.is_empty()
    }

    /// What `-dismiss` takes. It covers these differences and the keys of the left rows, so it hides
    /// no later one. Samples do not count, because the application keeps changing those rows.
    fn digest(&self) -> Option<String> {
        let first_lines = self.differences.iter().filter_map(|text| text.lines().next());
        let text = Vec::from_iter(BTreeSet::from_iter(first_lines)).join("\n");
        (!self.differences.is_empty() && !self.needs_another_run)
            .then(|| format!("{:.8x}", Sha256::digest(format!("{} {text}", self.left_keys))))
    }

    /// Dismisses the differences if they have this digest. Returns whether they have.
    pub(crate) fn dismiss(&mut self, digest: &str) -> bool {
        let matches = self.digest().is_some_and(|own| own == digest);
        if matches {
            self.dismissed = std::mem::take(&mut self.differences);
            self.questions = Questions::default();
        }
        matches
    }

    fn dismiss_command(&self) -> Option<String> {
        Some(format!("{} -dismiss {}", self.questions.command, self.digest()?))
    }

    /// `None`: the user has selected everything that was reverted.
    fn basis_line(&self) -> Option<String> {
        self.basis.keys().find(|basis| **basis != Basis::Selected)?;
        let parts = self.basis.iter().map(|(basis, count)| match basis {
            Basis::Selected => format!("{count} selected by you"),
            Basis::Declared => format!("{count} implied by foreign keys"),
            Basis::Inferred => format!("{count} inferred"),
        });
        Some(format!("Reverted transactions: {}.", Vec::from_iter(parts).join(", ")))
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
            _ if let count @ 1.. = self.dismissed.len() => {
                format!("{what} is closed: {done}. You dismissed {}.", counted(count, "finding"))
            }
            _ if self.is_complete() && self.basis.contains_key(&Basis::Inferred) => {
                format!("{what} is undone: {done}, partly by inference.")
            }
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
            "basis": BTreeMap::from_iter(self.basis.iter().map(|(basis, count)| (basis.to_string(), count))),
            "dismissed": self.dismissed,
            "dismiss_command": self.dismiss_command(),
            "verdict": self.last_line(),
        })
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let differences = self.differences.iter().map(|text| format!("NOT UNDONE: {text}"));
        let dismissed = self.dismissed.iter().map(|text| format!("DISMISSED: {text}"));
        let dismissal = self.dismiss_command().map(|command| {
            format!(
                "Only after you have checked each of these findings, dismiss them with: {command}"
            )
        });
        let notes = self.basis_line().into_iter().chain(self.notes.iter().cloned());
        let findings = dismissed.chain(differences).chain(self.questions.lines()).chain(dismissal);
        let mut seen = BTreeSet::new();
        for line in notes.chain(findings).filter(|line| seen.insert(line.clone())) {
            writeln!(f, "{}", wrapped(&line))?;
        }
        f.write_str(&self.last_line())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dismissal_covers_only_the_findings_that_were_shown() {
        let with = |texts: &[&str]| Verdict {
            differences: texts.iter().map(|text| (*text).to_owned()).collect(),
            left_rows: 1,
            ..Verdict::default()
        };
        let digest = with(&["1 rows\n  such as v = 1"]).digest().unwrap();
        let mut same = with(&["1 rows\n  such as v = 2"]);
        assert!(same.dismiss(&digest) && same.is_complete());
        assert!(!same.to_string().contains("is undone"), "{same}");
        let open = Verdict { needs_another_run: true, ..with(&["1 rows"]) };
        let another_row = Verdict { left_keys: 1, ..with(&["1 rows"]) };
        for mut other in [another_row, with(&["2 rows"]), with(&["1 rows", "a gap"]), open] {
            assert!(!other.dismiss(&digest) && !other.is_complete());
        }
    }
}
