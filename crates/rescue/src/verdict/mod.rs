//! What a rescue has brought back, and what still differs.
//!
//! `tally` counts the targets, and `saved_rows` keeps the rows that are left. `orphans` and
//! `unwritten_rows` ask the database, `questions` asks the user, and `same_values` warns of what no
//! binlog shows.
//!
//! JSON and `-v` have every note and every difference in full. The usual text has their brief
//! forms, so that it fits [`MAX_LINES`].

pub(crate) mod orphans;
mod questions;
mod same_values;
pub(crate) mod saved_rows;
pub(crate) mod tally;
pub(crate) mod unwritten_rows;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use binlog_cli::text::{counted, height, wrapped};
use binlog_groups::Basis;
use binlog_targets::Remarks;
use binlog_undo::UndoReport;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

pub(crate) use self::questions::Questions;
use self::tally::Tally;

/// The findings are abridged to fit the verdict into this many lines.
const MAX_LINES: usize = 15;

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
    /// The kept transactions of the incident's time.
    pub(crate) kept_transactions: usize,
    /// Whether `undo_rows_1` has rows that were overwritten by inference.
    pub(crate) has_overwritten_rows: bool,
    /// The part of `returned_rows` that was deleted, because the incident had inserted it.
    deleted_rows: u64,
    /// The lost indexes and constraints that the tables have again.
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
                "{table}: deleted {} rows, which tidb_binlog_reparo.undo_rows_1 keeps",
                rows.deleted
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
        if self.subject != Subject::Revert {
            self.notes.extend(remarks.notes.iter().cloned().chain(tally.notes()));
            self.differences.extend(remarks.doubts.iter().cloned());
        }
        self.left_rows += tally.left;
        self.left_keys = tally.left_keys;
        self.questions.columns.counters.extend(tally.questions.counters.clone());
        self.questions.columns.keep_newer.extend(tally.questions.keep_newer.clone());
        self.questions.columns.of_deleted_rows.extend(tally.questions.of_deleted_rows.clone());
        if let rows @ 1.. = tally.left {
            let first = format!("{rows} rows have changed since, or cannot return");
            let text = |is_verbose, why: &str| {
                let query = query.map(|query| format!("{why}: {query}")).unwrap_or_default();
                // The questions name the columns of the conflicts.
                let samples = tally.samples(is_verbose);
                let samples = samples.filter(|_| is_verbose || tally.unanswerable > 0);
                samples.fold(first.clone() + &query, |text, sample| text + "\n  " + sample)
            };
            let full = text(true, ". This shows why, with their values");
            self.add_difference(full, vec![text(false, ". This shows why")]);
        }
    }

    /// Adds the rows that may be wrong at their targets. `query` shows them.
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
            self.questions.clear();
        }
        matches
    }

    fn dismiss_command(&self) -> Option<String> {
        Some(format!("{} -dismiss {}", self.questions.command, self.digest()?))
    }

    /// `None`: the user has selected everything that was reverted, and nothing else ran meanwhile.
    fn basis_line(&self) -> Option<String> {
        let has_others = self.basis.keys().any(|basis| *basis != Basis::Selected);
        if self.basis.is_empty() || !has_others && self.kept_transactions == 0 {
            return None;
        }
        let parts = self.basis.iter().map(|(basis, count)| match basis {
            Basis::Selected => format!("{count} selected by you"),
            Basis::Declared => format!("{count} implied by foreign keys"),
            Basis::Inferred => format!("{count} inferred"),
        });
        let parts = Vec::from_iter(parts).join(", ");
        Some(format!("Reverted transactions: {parts}. Kept: {}.", self.kept_transactions))
    }

    fn saved_line(&self) -> Option<String> {
        let deleted = counted(self.deleted_rows, "deleted row");
        let rows = match (self.deleted_rows, self.has_overwritten_rows) {
            (0, false) => return None,
            (0, true) => "the rows overwritten by inference".to_owned(),
            (_, false) => deleted,
            (_, true) => deleted + ", and the rows overwritten by inference",
        };
        Some(format!("tidb_binlog_reparo.undo_rows_1 has {rows}."))
    }

    /// All lines but the last. Each text has its form number `brevity`, or its shortest. `None`:
    /// its full form. The last `omitted` differences are only counted.
    fn lines(&self, brevity: Option<usize>, omitted: usize) -> Vec<String> {
        let with = |marker: &str, texts: &[String]| {
            let forms = texts.iter().map(|text| {
                let briefs = self.briefs.get(text).zip(brevity);
                briefs.and_then(|(all, at)| all.get(at).or(all.last())).unwrap_or(text)
            });
            Vec::from_iter(
                forms.filter(|text| !text.is_empty()).map(|text| format!("{marker}{text}")),
            )
        };
        // Open questions and the next command come last, and are never left out.
        let (last, others) = match self.differences.split_last() {
            Some((last, others)) => (std::slice::from_ref(last), &others[..others.len() - omitted]),
            None => Default::default(),
        };
        let mut findings = with("NOT UNDONE: ", others);
        findings.extend(
            (omitted > 0).then(|| {
                format!("NOT UNDONE: {}, which -v lists.", counted(omitted, "more finding"))
            }),
        );
        findings.extend(with("NOT UNDONE: ", last));
        let mut questions = self.questions.lines();
        // Whoever pastes commands should try the answers first, and must see what they dismiss.
        if let Some(command) = self.dismiss_command() {
            questions.push(match questions.is_empty() && omitted == 0 || brevity.is_none() {
                true => {
                    format!("Only after you have checked each finding, dismiss them: {command}")
                }
                false => "-v shows the details, and how to dismiss a finding.".to_owned(),
            });
        }
        let parts = (self.restored_parts > 0)
            .then(|| format!("Restored indexes and constraints: {}.", self.restored_parts));
        let summary = [self.basis_line(), self.saved_line(), parts].into_iter().flatten().collect();
        let dismissed = with("DISMISSED: ", &self.dismissed);
        let mut lines = [summary, with("", &self.notes), dismissed, findings, questions].concat();
        let mut seen = BTreeSet::new();
        lines.retain(|line| seen.insert(line.clone()));
        lines
    }

    /// The longest form that fits [`MAX_LINES`] together with the last line, or else the shortest.
    fn abridged_lines(&self) -> Vec<String> {
        let shortest = self.briefs.values().map(Vec::len).max().unwrap_or(0);
        let omissions = (1..self.differences.len()).map(|omitted| (shortest, omitted));
        let mut lines = Vec::new();
        for (brevity, omitted) in (0..=shortest).map(|brevity| (brevity, 0)).chain(omissions) {
            lines = self.lines(Some(brevity), omitted);
            if height(&lines) < MAX_LINES {
                break;
            }
        }
        lines
    }

    fn last_line(&self) -> String {
        let Verdict { returned_rows, left_rows, .. } = self;
        let what = match self.subject {
            Subject::Incident => "The incident",
            Subject::Part => "The selected part of the incident",
            Subject::Revert => "The rescue",
        };
        let fate = match self.deleted_rows > 0 {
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
        let lines =
            if self.questions.is_verbose { self.lines(None, 0) } else { self.abridged_lines() };
        lines.iter().try_for_each(|line| writeln!(f, "{}", wrapped(line)))?;
        f.write_str(&self.last_line())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plans store the digest, so a change would reopen closed incidents.
    #[test]
    fn the_digest_of_a_dismissal_is_frozen() {
        let differences = vec!["a gap".to_owned(), "1 rows\n  such as v = 1".to_owned()];
        let verdict = Verdict { differences, left_keys: 7, ..Verdict::default() };
        let frozen = include_str!("../../../../testdata/formats/rescue-plans-1-dismissed.json");
        let plan: binlog_targets::Plan = serde_json::from_str(frozen).unwrap();
        assert_eq!(verdict.digest(), plan.dismissed);
        assert_eq!(plan.kept_groups.len(), 2);
        assert_eq!(json!(plan), frozen.parse::<Value>().unwrap());
    }

    #[test]
    fn a_long_finding_is_abridged_until_the_verdict_fits() {
        let mut verdict = Verdict::default();
        verdict.add_detail("a detail".to_owned());
        let [full, long, short] = [30, 15, 11].map(|lines| "line\n".repeat(lines));
        verdict.add_difference(full, vec![long, short, "line".to_owned()]);
        let text = verdict.to_string();
        assert!(text.matches("line").count() == 11 && !text.contains("a detail"), "{text}");
        assert!(text.lines().count() <= MAX_LINES, "{text}");
        verdict.differences.extend((0..20).map(|number| format!("index {number} is missing")));
        let text = verdict.to_string();
        assert!(text.contains("9 more findings") && text.contains("index 19"), "{text}");
        assert!(text.lines().count() == MAX_LINES && !text.contains("-dismiss"), "{text}");
        verdict.questions.is_verbose = true;
        let text = verdict.to_string();
        assert!(text.matches("line").count() == 30 && text.contains("a detail"), "{text}");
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
