//! Flags for *suspect* tables: downstream tables that may be inconsistent with the upstream, for
//! example because rows changed without a binlog.
//!
//! The code calls such a flag a *doubt*. It is unrelated to in-doubt transactions in two-phase
//! commit.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{CommitTs, JobId, local_time};

/// Why a table is suspect, that is, why it may be inconsistent with the upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum DoubtCause {
    /// Rows were ingested upstream as files, for example by `IMPORT INTO` or BR.
    Import,
    /// The table was renamed into the replication filter, so its earlier rows were not replicated.
    RenamedIntoFilter,
    /// Rows were written concurrently with a DDL, and the binlogs do not show how it affected them.
    DdlUnderWrites,
    /// The downstream stored or computed a different value than the upstream.
    Value,
    /// The downstream did not apply a DDL, or the DDL produced a different definition there.
    Definition,
    /// An operator has skipped a transaction or a DDL.
    Skip,
    /// An operator has accepted a gap.
    Gap,
    /// The upstream has rows that never reached the downstream, for example after FLASHBACK.
    MissingRows,
    /// A consistency check found a difference.
    Differs,
    /// The downstream converted a column to a new type by its own rules, which may differ from
    /// TiDB's.
    Conversion,
    /// EXCHANGE PARTITION put rows into a partition that does not match their values.
    MisplacedRows,
    /// The downstream refused to create a view.
    View,
    /// The downstream rejected a change, so the table is quarantined: it receives no changes until
    /// it has been copied again.
    SetAside,
    /// The downstream may still have a stale table under a name that is no longer replicated.
    LeftBehind,
    /// The table was renamed upstream, but still has its old name downstream.
    Outdated,
    /// Any other cause, such as one introduced by a later release.
    #[serde(other)]
    Other,
}

/// The flag on a suspect table: one that may be inconsistent with the upstream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Doubt {
    /// The table's database, or [`Doubt::ANY`].
    pub database: String,
    /// The table's name, or [`Doubt::ANY`].
    pub table: String,
    /// The commit_ts from which the table may be inconsistent.
    pub since: CommitTs,
    /// The category of `reason`.
    pub cause: DoubtCause,
    /// A human-readable explanation.
    pub reason: String,
    /// If set, the table becomes suspect only once this DDL job is applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_job: Option<JobId>,
}

impl Doubt {
    /// The wildcard for an unknown name. A flag with this name applies to every table.
    pub const ANY: &str = "*";

    /// Creates a flag for one table.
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

    /// Creates a flag that applies to every table.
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
