//! The final report of a rescue: what it restored, and what still differs.
//!
//! `tally` counts the targets, and `saved_rows` saves the rows that were not restored. `orphans`
//! and `unwritten_rows` verify the database, `questions` asks the user about conflicts, and
//! `same_values` warns about writes that no binlog shows. `text` prints the result.

pub(crate) mod orphans;
mod questions;
mod same_values;
pub(crate) mod saved_rows;
pub(crate) mod tally;
mod text;
pub(crate) mod unwritten_rows;

use std::collections::{BTreeMap, BTreeSet};

use binlog_cli::text::{counted, counted_as};
use binlog_row_history::Remarks;
use binlog_txn_correlation::Basis;
use binlog_undo::UndoReport;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

pub(crate) use self::questions::Questions;
use self::tally::Tally;

/// What a command was asked to revert.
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
    /// The number of rows that this run restored.
    pub returned_rows: u64,
    pub(crate) left_rows: u64,
    /// How many of `left_rows` the undos of the DDLs have reported.
    pub(crate) rows_in_side_tables: u64,
    /// See [`Tally::left_keys`].
    left_keys: u64,
    pub(crate) notes: Vec<String>,
    pub(crate) differences: Vec<String>,
    pub(crate) questions: Questions,
    /// The open questions about groups, for scripts.
    pub(crate) open_groups: Option<(Value, String)>,
    /// The incident has continued, or has open questions. Neither can be dismissed.
    pub(crate) needs_another_run: bool,
    /// The number of reverted transactions per basis. Empty if there are no groups.
    pub(crate) basis: BTreeMap<Basis, usize>,
    /// The number of kept transactions in the incident's period.
    pub(crate) kept_transactions: usize,
    /// Whether `undo_rows_1` has rows that were overwritten by inference.
    pub(crate) has_overwritten_rows: bool,
    /// How many of `returned_rows` were deleted, because the incident had inserted them.
    deleted_rows: u64,
    /// The number of lost indexes and constraints that were restored.
    pub(crate) restored_parts: usize,
    /// Shorter forms of notes and differences, longest first. An empty one hides the text.
    briefs: BTreeMap<String, Vec<String>>,
    /// The differences that the user has dismissed.
    dismissed: Vec<String>,
    subject: Subject,
}

impl Verdict {
    pub(crate) fn new(subject: Subject, questions: Questions) -> Self {
        Verdict { subject, questions, ..Verdict::default() }
    }

    /// Adds a note that only `-v` and JSON show.
    pub(crate) fn add_detail(&mut self, note: String) {
        self.briefs.insert(note.clone(), vec![String::new()]);
        self.notes.push(note);
    }

    /// Adds a difference with its shorter forms, longest first.
    pub(crate) fn add_difference(&mut self, full: String, briefs: Vec<String>) {
        self.briefs.insert(full.clone(), briefs);
        self.differences.push(full);
    }

    pub(crate) fn add_written(&mut self, report: &UndoReport) {
        self.returned_rows += report.changed_rows();
        self.notes.extend(report.notes.iter().map(|note| format!("NOTE: {note}")));
        for (table, rows) in report.tables.iter().filter(|(_, rows)| rows.deleted > 0) {
            self.deleted_rows += rows.deleted;
            let mut note = format!(
                "{table}: deleted {}, which tidb_binlog_reparo.undo_rows_1 keeps",
                counted(rows.deleted, "row")
            );
            if rows.inserted > 0 {
                note += ". An updated row with another key, or without one, is deleted and \
                         inserted again, and so counts twice";
            }
            self.add_detail(note);
        }
    }

    pub(crate) fn add_same_values(&mut self, tally: &Tally, keep_newer: &[String]) {
        let set_columns = keep_newer.iter().chain(&tally.questions.keep_newer);
        self.notes.extend(set_columns.filter_map(|column| tally.same_values.note(column)));
    }

    /// Reports from the writer's counts. If the rescue's own writes are missing from the binlogs,
    /// only the writer knows which rows remain.
    pub(crate) fn add_unseen_run(&mut self, report: &UndoReport, tally: &Tally) {
        if let rows @ 1.. =
            tally.writes().saturating_sub(report.changed_rows() + report.unchanged_rows)
        {
            self.left_rows += rows;
            self.differences.push(format!(
                "{} no key to tell. The binlogs are missing what this rescue has written before: \
                 check that -live sends binlogs to these pumps",
                counted_as(
                    rows,
                    "row is not as expected, or has",
                    "rows are not as expected, or have"
                )
            ));
            self.notes
                .extend(report.conflicts.iter().map(|one| format!("{}: {}", one.row, one.history)));
        }
    }

    /// Adds the state after the last write. `query` lists the rows that were not restored. Call it
    /// after the undos of the DDLs have added the rows in their side tables.
    pub(crate) fn add_rows(&mut self, tally: &Tally, remarks: &Remarks, query: Option<&str>) {
        if self.subject != Subject::Revert {
            self.notes.extend(remarks.notes.iter().cloned().chain(tally.notes()));
            self.differences.extend(remarks.doubts.iter().cloned());
        }
        let reported = self.rows_in_side_tables.min(tally.left_in_side_tables);
        self.left_rows += tally.left - reported;
        self.left_keys = tally.left_keys;
        self.questions.columns.counters.extend(tally.questions.counters.clone());
        self.questions.columns.keep_newer.extend(tally.questions.keep_newer.clone());
        self.questions.columns.of_deleted_rows.extend(tally.questions.of_deleted_rows.clone());
        if let rows @ 1.. = tally.left {
            let first =
                format!("skipped {} in all columns, because of conflicts", counted(rows, "row"));
            // On a line of its own, because the first line is part of the digest.
            let overlap = match reported {
                0 => String::new(),
                _ => format!("\n  This includes {} in side tables.", counted(reported, "row")),
            };
            let text = |is_verbose, why: &str| {
                let query = query.map(|query| format!("{why}: {query}")).unwrap_or_default();
                let query = query + &overlap;
                // The questions name the columns of the conflicts.
                let samples = tally.samples(is_verbose);
                let samples = samples.filter(|_| is_verbose || tally.unanswerable > 0);
                samples.fold(first.clone() + &query, |text, sample| text + "\n  " + sample)
            };
            let full = text(true, ". For the reasons and the values, run");
            self.add_difference(full, vec![text(false, ". For the reasons, run")]);
        }
    }

    /// Adds the suspect rows, which may be wrong even at their targets. `query` lists them.
    pub(crate) fn add_suspects(&mut self, tally: &Tally, query: Option<&str>) {
        for (suspicion, rows) in &tally.suspects {
            let brief = format!("{} {suspicion}", counted(*rows, "row"));
            let full =
                query.map_or(brief.clone(), |query| format!("{brief}. This shows them: {query}"));
            self.add_difference(full.clone(), vec![full, brief]);
        }
    }

    /// Whether rows and definitions are as before the incident, apart from later changes and from
    /// the differences that the user has dismissed.
    pub fn is_complete(&self) -> bool {
        (self.left_rows == 0 || !self.dismissed.is_empty()) && self.differences.is_empty()
    }

    /// The digest that `-dismiss` accepts. It covers these differences and the keys of the
    /// unrestored rows, so it cannot hide a later difference. Samples are excluded, because the
    /// application keeps changing those rows.
    fn digest(&self) -> Option<String> {
        let first_lines = self.differences.iter().filter_map(|text| text.lines().next());
        let text = Vec::from_iter(BTreeSet::from_iter(first_lines)).join("\n");
        (!self.differences.is_empty() && !self.needs_another_run)
            .then(|| hex::encode(&Sha256::digest(format!("{} {text}", self.left_keys))[..4]))
    }

    /// Dismisses the differences if their digest matches, and returns whether it did.
    pub(crate) fn dismiss(&mut self, digest: &str) -> bool {
        let matches = self.digest().is_some_and(|own| own == digest);
        if matches {
            self.dismissed = std::mem::take(&mut self.differences);
            self.questions.clear();
        }
        matches
    }

    fn dismiss_command(&self) -> Option<String> {
        Some(format!("{} -dismiss {}", self.questions.command, self.digest()?))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_row_is_singular_in_the_last_line() {
        let verdict = Verdict { returned_rows: 1, left_rows: 1, ..Verdict::default() };
        let line = verdict.last_line();
        assert!(line.ends_with(": 1 row came back in this run, and 1 is left."), "{line}");
    }

    #[test]
    fn rows_that_are_also_in_a_side_table_count_once_and_keep_the_digest() {
        let with = |rows_in_side_tables| {
            let left_rows = rows_in_side_tables;
            let mut verdict = Verdict { left_rows, rows_in_side_tables, ..Verdict::default() };
            let mut tally = Tally::default();
            (tally.left, tally.left_in_side_tables) = (3, 2);
            verdict.add_rows(&tally, &Remarks::default(), None);
            verdict
        };
        let (verdict, without_ddl) = (with(2), with(0));
        assert!(verdict.to_string().contains("This includes 2 rows in side tables."), "{verdict}");
        assert!(!without_ddl.to_string().contains("side tables"), "{without_ddl}");
        assert_eq!((verdict.left_rows, verdict.digest()), (3, without_ddl.digest()));
    }

    /// Plans store the digest, so a change would reopen closed incidents.
    #[test]
    fn the_digest_of_a_dismissal_is_frozen() {
        let differences = vec!["a gap".to_owned(), "1 rows\n  such as v = 1".to_owned()];
        let verdict = Verdict { differences, left_keys: 7, ..Verdict::default() };
        let frozen = include_str!("../../../../testdata/formats/rescue-plans-1-dismissed.json");
        let plan: binlog_row_history::Plan = serde_json::from_str(frozen).unwrap();
        assert_eq!(verdict.digest(), plan.dismissed);
        assert_eq!(plan.kept_groups.len(), 2);
        assert_eq!(json!(plan), frozen.parse::<Value>().unwrap());
    }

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
