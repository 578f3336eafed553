//! The findings of the health checks, and their remedies.

use std::fmt;

use serde::Serialize;

/// How urgent a finding is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Informational. Nothing is broken.
    Note,
    /// Needs attention soon.
    Warning,
    /// Changes are being lost, or are not being recorded or replicated. Needs immediate action.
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

/// An issue found by a health check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// How urgent it is.
    pub severity: Severity,
    /// The name of the check, for scripts. `docs/reference/monitoring.md` lists all.
    pub check: &'static str,
    /// The affected component, for example `pump p1`.
    pub subject: String,
    /// What is wrong, in complete sentences. A list of tables has one line per table.
    pub text: String,
    /// The remedy, in complete sentences. Commands are enclosed in backticks.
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
