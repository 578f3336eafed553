//! The outcome of a consistency check.

use binlog_sql_client::error_class::{MISSING_OBJECT, server_code};
use binlog_types::CommitTs;
use binlog_upstream::Failure;

/// InnoDB's error for a table that was rebuilt after the snapshot.
const TABLE_DEFINITION_CHANGED: u32 = 1412;

#[derive(Debug)]
pub(crate) struct Verdict {
    /// The position of the oldest range.
    pub(crate) as_of: CommitTs,
    pub(crate) outcome: Outcome,
    /// These lines contain keys, which are user data.
    pub(crate) differences: Vec<String>,
    /// Remarks that do not affect the outcome. They contain no keys or values.
    pub(crate) notes: Vec<String>,
    pub(crate) repaired_rows: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Equal,
    /// All rows that differed are equal now.
    Repaired,
    /// Some rows still differ. Without a `refusal`, their repair was not tried.
    Differs {
        refusal: Option<String>,
    },
    /// The table differs, and single rows cannot mend it.
    NeedsCopy,
}

impl Verdict {
    /// Returns the verdict on a view or a table that can only be replaced as a whole.
    pub(super) fn on_whole(as_of: CommitTs, differences: Vec<String>) -> Self {
        let outcome = if differences.is_empty() { Outcome::Equal } else { Outcome::NeedsCopy };
        Verdict { as_of, outcome, differences, notes: Vec::new(), repaired_rows: 0 }
    }
}

/// Why an attempt has ended without a verdict.
#[derive(Debug, thiserror::Error)]
pub(super) enum Interruption {
    /// The comparison has ended its own reads, to do no harm.
    #[error("{0}")]
    GaveWay(&'static str),
    #[error(transparent)]
    Failed(#[from] Failure),
}

impl From<binlog_snapshot::Error> for Interruption {
    fn from(error: binlog_snapshot::Error) -> Self {
        // After a DDL of the destination's own, the next attempt reads the new definition.
        let follows_ddl = |code| code == TABLE_DEFINITION_CHANGED || MISSING_OBJECT.contains(&code);
        if error.cause().and_then(server_code).is_some_and(follows_ddl) {
            return Failure::Outdated(error.to_string()).into();
        }
        Failure::from(error).into()
    }
}
