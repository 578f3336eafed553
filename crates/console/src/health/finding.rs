//! What the doctor has found, and what to do about it.

use std::fmt;

use serde::Serialize;

/// How urgent a finding is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Good to know. Nothing is broken.
    Note,
    /// Somebody should look at it soon.
    Warning,
    /// Changes are lost, or are not recorded or replicated. Somebody must act now.
    Problem,
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Severity::Note => "note",
            Severity::Warning => "warning",
            Severity::Problem => "problem",
        })
    }
}

/// Something that is not as it should be.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// How urgent it is.
    pub severity: Severity,
    /// The name of the check, for scripts. `docs/reference/monitoring.md` lists all.
    pub check: &'static str,
    /// What it is about, for example `pump p1`.
    pub subject: String,
    /// What is wrong, in whole sentences. A list of tables has a line for each.
    pub text: String,
    /// What to do, in whole sentences. Commands are between backticks.
    pub advice: String,
}

/// Collects the findings about one subject.
pub(crate) struct Findings<'a> {
    pub(crate) all: &'a mut Vec<Finding>,
    pub(crate) subject: String,
}

impl Findings<'_> {
    pub(crate) fn add(
        &mut self,
        severity: Severity,
        check: &'static str,
        text: impl Into<String>,
        advice: impl Into<String>,
    ) {
        let subject = self.subject.clone();
        let text = text.into();
        let advice = advice.into();
        self.all.push(Finding { severity, check, subject, text, advice });
    }
}
