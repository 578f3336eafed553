//! The results of a drainer's copies and consistency checks for one downstream table.

use binlog_types::{CommitTs, local_time};
use serde::{Deserialize, Serialize};

/// An element of `Tables` in a drainer's `GET /status`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TableReport {
    /// `DATABASE.TABLE`, as named upstream.
    pub table: String,
    /// Whether the table is a view. For a view, a consistency check verifies only that it works
    /// downstream.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_view: bool,
    /// The last position at which it was found to be consistent.
    pub equal_as_of: Option<CommitTs>,
    /// The position of the last consistency check, if that found a difference.
    pub differs_as_of: Option<CommitTs>,
    /// The position of its last copy.
    pub copied_as_of: Option<CommitTs>,
    /// The position of the last consistency check that made it consistent by repairing rows.
    pub repaired_as_of: Option<CommitTs>,
    /// The number of rows that this repair wrote.
    pub repaired_rows: u64,
    /// Observations from the last check or copy that do not count as differences.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// The first few differences. Only `GET /tables` includes them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<String>,
    /// Why the last copy or consistency check failed.
    pub problem: Option<String>,
    /// Why the drainer leaves the table inconsistent, and the command that fixes it.
    pub advice: Option<String>,
    /// Whether a copy that an operator requested is waiting for confirmation.
    pub is_suspended: bool,
    /// What the drainer is doing with it.
    pub activity: Option<String>,
    /// Whether a copy is requested or running.
    pub awaits_copy: bool,
    /// The earliest position for the consistency check that is requested or running.
    pub awaits_comparison: Option<CommitTs>,
}

impl TableReport {
    /// The prefix of `problem` after a failed copy.
    pub const NOT_COPIED: &str = "not copied";
    /// The prefix of `problem` after a failed consistency check.
    pub const NOT_COMPARED: &str = "not compared";

    /// The newest result, such as `equal as of 2026-01-31T08:30:00Z`.
    pub fn result(&self) -> String {
        let equal = if self.is_view { "the view works (definition not compared)" } else { "equal" };
        let unit = if self.repaired_rows == 1 { "row" } else { "rows" };
        let repaired = format!("differed, {} {unit} repaired", self.repaired_rows);
        let results = [
            (self.differs_as_of, "differs"),
            (self.copied_as_of, "copied"),
            (self.equal_as_of, equal),
            (self.repaired_as_of, &repaired),
        ];
        match results.into_iter().max_by_key(|(at, _)| *at) {
            Some((Some(at), result)) => format!("{result} as of {}", local_time(at.ts())),
            _ => "never compared".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_view_is_never_called_equal() {
        let table = TableReport { equal_as_of: Some(CommitTs::new(1)), ..TableReport::default() };
        assert!(table.result().starts_with("equal as of"));
        assert!(TableReport { is_view: true, ..table }.result().starts_with("the view works"));
    }
}
