//! The progress of a range-based comparison. This format is persisted.

use binlog_types::CommitTs;
use serde::{Deserialize, Serialize};

use super::findings::Findings;
use crate::ranges::Bound;

pub(super) const VERSION: u32 = 1;

/// The accumulated result of all ranges before some key. It contains keys, which are user data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompareProgress {
    pub(super) version: u32,
    /// A hash of all that must stay the same for the ranges to remain valid.
    pub(super) fingerprint: u64,
    pub(super) cursor: Cursor,
    /// A row counts once for the walk of the source, and once for the walk of the replica.
    pub(super) walked_rows: u64,
    /// The oldest position at which any range was compared.
    pub as_of: CommitTs,
    /// The findings so far.
    pub findings: Findings,
    /// The rows that repairs have written.
    pub repaired_rows: u64,
    /// Whether some differing rows were not submitted for repair.
    pub has_skipped_repairs: bool,
    /// The reason for the first rejected repair.
    pub refusal: Option<String>,
}

/// Where the next range begins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Cursor {
    /// The index of the current pass.
    pub(super) pass: usize,
    /// The current pass has come this far.
    pub(super) after: Option<Bound>,
    /// The later passes begin here, because both sides are compared through this key.
    pub(super) floor: Option<Bound>,
}

impl CompareProgress {
    /// Returns the amount of work done, in rows. At the end, this approximates the table's row
    /// count.
    pub fn rows(&self) -> u64 {
        self.walked_rows / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_keeps_its_form() {
        let path = binlog_testkit::fixtures::testdata_dir().join("formats/compare-progress-1.json");
        let text = std::fs::read_to_string(path).unwrap();
        let progress: CompareProgress = serde_json::from_str(&text).unwrap();
        assert_eq!(progress.version, VERSION);
        assert_eq!(progress.findings.differences()[1], "missing: id = 7");
        assert_eq!(serde_json::to_string(&progress).unwrap(), text.trim_end());
    }
}
