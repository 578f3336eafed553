//! Prints a verdict.
//!
//! JSON and `-v` include every note and difference in full. The default text uses their brief
//! forms, so that it fits in [`MAX_LINES`].

use std::collections::BTreeSet;
use std::fmt;

use binlog_cli::text::{counted, height, wrapped};
use binlog_txn_correlation::Basis;

use super::{Subject, Verdict};

/// The findings are abridged to fit the verdict into this many lines.
const MAX_LINES: usize = 15;

impl Verdict {
    /// Returns `None` if the user selected everything that was reverted, and nothing else ran
    /// concurrently.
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

    /// All lines but the last. Each text uses its brief form at index `brevity`, or its shortest if
    /// it has fewer, or its full form if `brevity` is `None`. The last `omitted` differences are
    /// only counted.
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
        // The answers about groups come first, because they can change the conflicts.
        questions.retain(|_| brevity.is_none() || self.open_groups.is_none());
        // A user who pastes commands should try the answers first, and must see what is being
        // dismissed.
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

    pub(super) fn last_line(&self) -> String {
        let Verdict { returned_rows, left_rows, .. } = self;
        let what = match self.subject {
            Subject::Incident => "The incident",
            Subject::Part => "The selected part of the incident",
            Subject::Revert => "The rescue",
        };
        let was = if *returned_rows == 1 { "was" } else { "were" };
        let fate = match self.deleted_rows > 0 {
            _ if self.subject == Subject::Revert => format!("{was} changed"),
            true => format!("came back or {was} deleted"),
            false => "came back".to_owned(),
        };
        let done = format!("{} {fate} in this run", counted(*returned_rows, "row"));
        match left_rows {
            _ if let count @ 1.. = self.dismissed.len() => {
                format!("{what} is closed: {done}. You dismissed {}.", counted(count, "finding"))
            }
            _ if self.is_complete() && self.basis.contains_key(&Basis::Inferred) => {
                format!("{what} is undone: {done}, partly by inference.")
            }
            _ if self.is_complete() => format!("{what} is undone: {done}."),
            0 => format!("{what} is NOT fully undone: {done}, but see above."),
            1 => format!("{what} is NOT fully undone: {done}, and 1 is left."),
            _ => format!("{what} is NOT fully undone: {done}, and {left_rows} are left."),
        }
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
}
