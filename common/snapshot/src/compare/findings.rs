//! The result of a consistency check: counts the rows that differ between an upstream table and its
//! replica, and keeps the keys of a few for the report.

use std::collections::BTreeSet;

use binlog_sql_client::names::backtick;
use serde::{Deserialize, Serialize};

const MAX_NAMED_ROWS: usize = 10;

/// How the replica's row differs from the source's.
#[derive(Clone, Copy)]
pub(super) enum Difference {
    Missing,
    Extra,
    Changed,
}

/// What a comparison has found in some ranges, or in a whole table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Findings {
    /// The number of upstream rows compared.
    pub source_rows: u64,
    /// The number of downstream rows compared.
    pub replica_rows: u64,
    /// The number of rows that are missing, extra or changed. A checksum comparison may undercount.
    pub wrong_rows: u64,
    /// A line for each of the first wrong rows.
    pub(super) examples: Vec<String>,
    /// The stored generated columns that differ in rows that are otherwise equal.
    pub(super) generated_columns: BTreeSet<String>,
}

impl Findings {
    pub(super) fn add(&mut self, difference: Difference, key_text: impl FnOnce() -> String) {
        self.wrong_rows += 1;
        if self.examples.len() < MAX_NAMED_ROWS {
            let how = match difference {
                Difference::Missing => "missing",
                Difference::Extra => "extra",
                Difference::Changed => "changed",
            };
            self.examples.push(format!("{how}: {}", key_text()));
        }
    }

    pub(super) fn merge(&mut self, later: &Findings) {
        self.source_rows += later.source_rows;
        self.replica_rows += later.replica_rows;
        self.wrong_rows += later.wrong_rows;
        self.examples.extend_from_slice(&later.examples);
        self.examples.truncate(MAX_NAMED_ROWS);
        self.generated_columns.extend(later.generated_columns.iter().cloned());
    }

    /// Describes the differences of a whole table. The result is empty if there are none.
    pub fn differences(&self) -> Vec<String> {
        if self.wrong_rows == 0 {
            return Vec::new();
        }
        self.examples_below(format!(
            "the upstream has {} rows, and the downstream {}",
            self.source_rows, self.replica_rows
        ))
    }

    /// Returns `heading`, followed by the keys of the first differing rows.
    pub fn examples_below(&self, heading: String) -> Vec<String> {
        std::iter::once(heading).chain(self.examples.iter().cloned()).collect()
    }

    /// Describes the differences that no repair can fix. The lines contain no keys or values.
    pub fn notes(&self) -> Vec<String> {
        let note = |name: &String| {
            format!("the generated column {} has other values in the downstream", backtick(name))
        };
        self.generated_columns.iter().map(note).collect()
    }
}
