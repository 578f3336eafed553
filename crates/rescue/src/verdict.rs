//! What a rescue has brought back, and what still differs.

use std::collections::BTreeSet;
use std::fmt;

use binlog_cli::shell_word;
use serde_json::{Value, json};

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
    pub(crate) is_partial: bool,
}

/// What only the user knows.
#[derive(Debug, Default)]
pub(crate) struct Questions {
    pub(crate) command: String,
    pub(crate) columns: ColumnQuestions,
    /// After a DDL, `-keep-newer` removes the old values from their side table.
    pub(crate) deletes_old_values: bool,
    pub(crate) new_ids: BTreeSet<String>,
}

/// The columns for which each of these flags would bring more rows back.
#[derive(Clone, Debug, Default)]
pub(crate) struct ColumnQuestions {
    pub(crate) counters: BTreeSet<String>,
    pub(crate) keep_newer: BTreeSet<String>,
}

impl Questions {
    fn command_with(&self, flag: &str, names: &BTreeSet<String>) -> String {
        format!(
            "    {} {flag} {}",
            self.command,
            shell_word(&Vec::from_iter(names.iter().cloned()).join(","))
        )
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let ColumnQuestions { counters, keep_newer } = &self.columns;
        if counters.union(keep_newer).nth(1).is_some() {
            lines.push("Answer for each of these columns. You can combine the flags.".to_owned());
        }
        // Each command answers one question, because a number need not be a counter.
        for name in counters.union(keep_newer) {
            let only = BTreeSet::from([name.clone()]);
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
    /// Whether rows and definitions are as before the incident, besides later changes.
    pub fn is_complete(&self) -> bool {
        self.left_rows == 0 && self.differences.is_empty()
    }

    fn last_line(&self) -> String {
        let Verdict { returned_rows, left_rows, .. } = self;
        let what =
            if self.is_partial { "The selected part of the incident" } else { "The incident" };
        let fate = if self.has_deleted_rows { "came back or were deleted" } else { "came back" };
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
