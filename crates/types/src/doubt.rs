//! Doubts: a table may differ from the source, because something changed rows that no record
//! carries.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{CommitTs, JobId, local_time};

/// Why a table may differ from the source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum DoubtCause {
    /// The source got rows as files, for example from `IMPORT INTO` or BR.
    Import,
    /// The table got a name that the filter selects. Its earlier rows were not replicated.
    RenamedIntoFilter,
    /// Rows were written during a DDL, and the binlogs do not tell what the DDL did to them.
    DdlUnderWrites,
    /// The destination has stored or computed another value than the source.
    Value,
    /// The destination did not apply a DDL, or got another table from it.
    Definition,
    /// An operator has skipped a transaction or a DDL.
    Skip,
    /// An operator has accepted a gap.
    Gap,
    /// The source has rows that the destination never got, for example after FLASHBACK.
    MissingRows,
    /// A comparison has found a difference.
    Differs,
    /// The destination has converted a column to a new type by its own rules, which may differ from
    /// TiDB's.
    Conversion,
    /// An exchange has put rows into a partition where their values do not belong.
    MisplacedRows,
    /// The destination has refused to create a view.
    View,
    /// The destination has refused a change. The table gets no rows until it has been copied.
    SetAside,
    /// The destination may still have an outdated table under a name that is no longer replicated.
    LeftBehind,
    /// The source has renamed the table, and the destination keeps it under its old name.
    Outdated,
    /// Any other cause, such as one that only a later version knows.
    #[serde(other)]
    Other,
}

/// A table that may differ from the source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Doubt {
    /// The table's database, or [`Doubt::ANY`].
    pub database: String,
    /// The table's name, or [`Doubt::ANY`].
    pub table: String,
    /// The table may differ from this commit_ts on.
    pub since: CommitTs,
    /// The category of `reason`.
    pub cause: DoubtCause,
    /// What happened, for people.
    pub reason: String,
    /// If set, the table differs only once this DDL job is applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_job: Option<JobId>,
}

impl Doubt {
    /// Stands for a name that is not known. The doubt then concerns every table.
    pub const ANY: &str = "*";

    /// Makes a doubt about one table.
    pub fn new(
        (database, table): (&str, &str),
        since: CommitTs,
        cause: DoubtCause,
        reason: impl Into<String>,
    ) -> Self {
        let database = database.to_owned();
        let table = table.to_owned();
        Doubt { database, table, since, cause, reason: reason.into(), after_job: None }
    }

    /// Makes a doubt that concerns every table.
    pub fn about_all(since: CommitTs, cause: DoubtCause, reason: impl Into<String>) -> Self {
        Doubt::new((Doubt::ANY, Doubt::ANY), since, cause, reason)
    }

    /// The table as `DATABASE.TABLE`.
    pub fn name(&self) -> String {
        format!("{}.{}", self.database, self.table)
    }
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = local_time(self.since.ts());
        write!(f, "{}, since commit_ts {} ({time}): {}", self.name(), self.since, self.reason)
    }
}
