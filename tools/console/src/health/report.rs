//! The result of the health checks, as human-readable text and as JSON.

use std::cmp::Reverse;
use std::fmt;

use binlog_types::{CommitTs, Ts, utc};
use serde_json::json;

use crate::health::checks;
use crate::health::finding::{Finding, Severity};
use crate::health::restore::Restore;
use crate::health::state::State;
use crate::health::words::counted;

/// The findings for a cluster, and whether a restore is currently possible.
#[derive(Clone, Debug)]
pub struct Report {
    /// When the cluster was queried.
    pub time: Ts,
    /// Whether a restore is currently possible.
    pub restore: Restore,
    /// The findings, most urgent first.
    pub findings: Vec<Finding>,
    tidb_count: usize,
    pump_count: usize,
    drainer_count: usize,
}

impl Report {
    /// Runs all checks on `state`.
    pub fn of(state: &State) -> Self {
        let restore = Restore::of_cluster(state);
        let mut findings = checks::run(state, &restore);
        findings.sort_by_key(|finding| Reverse(finding.severity));
        Report {
            time: state.now,
            restore,
            findings,
            tidb_count: state.tidb.len(),
            pump_count: state.pumps.len(),
            drainer_count: state.drainers.len(),
        }
    }

    /// The exit code, following the convention of monitoring plugins: 0 if healthy, 1 for warnings,
    /// 2 for problems.
    pub fn exit_code(&self) -> u8 {
        match self.findings.iter().map(|finding| finding.severity).max() {
            None | Some(Severity::Note) => 0,
            Some(Severity::Warning) => 1,
            Some(Severity::Problem) => 2,
        }
    }

    /// What was checked and found, in one line.
    pub fn summary(&self) -> String {
        let count =
            |severity| self.findings.iter().filter(|finding| finding.severity == severity).count();
        format!(
            "Checked {}, {} and {}: {}, {}.",
            counted(self.tidb_count, "TiDB server"),
            counted(self.pump_count, "pump"),
            counted(self.drainer_count, "drainer"),
            counted(count(Severity::Problem), "problem"),
            counted(count(Severity::Warning), "warning"),
        )
    }

    /// The report as one JSON object.
    pub fn to_json(&self) -> serde_json::Value {
        let Restore { verdict, text, range } = &self.restore;
        // TSOs are strings, because many JSON parsers round large numbers.
        let known = |ts: CommitTs| (ts != CommitTs::ZERO).then(|| ts.to_string());
        json!({
            "time": utc(self.time),
            "status": match self.exit_code() { 0 => "ok", 1 => "warning", _ => "problem" },
            "restore": {
                "verdict": verdict,
                "text": text,
                "after": range.and_then(|range| known(range.after)),
                "through": range.and_then(|range| known(range.through)),
            },
            "findings": self.findings,
        })
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Remove control characters: texts from the registry or the network could hold escape
        // codes.
        let plain = |text: &str| text.replace(char::is_control, " ");
        writeln!(f, "{} {}\n", self.restore.verdict.headline(), plain(&self.restore.text))?;
        for Finding { severity, subject, text, advice, .. } in &self.findings {
            let severity = severity.to_string().to_uppercase();
            writeln!(
                f,
                "{severity:<8} {}: {}\n         {}\n",
                plain(subject),
                text.lines().map(plain).collect::<Vec<_>>().join("\n           "),
                plain(advice)
            )?;
        }
        writeln!(f, "{}", self.summary())
    }
}
