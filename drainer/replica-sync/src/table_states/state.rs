//! The requests and results of one table.

use binlog_catalog::names::QualifiedName;
use binlog_snapshot::CompareProgress;
use binlog_status_page::{TableReport, without_values};
use binlog_types::CommitTs;
use serde::{Deserialize, Serialize};

/// Who has requested a copy: an operator, or the drainer itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum CopyRequest {
    Operator,
    Repair,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CompareRequest {
    /// The comparison must be at this position or a later one.
    pub(crate) at: CommitTs,
    /// Repair the table if it differs.
    pub(crate) repairs: bool,
}

/// A comparison that has made a table equal by writing rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RepairedRows {
    pub(crate) as_of: CommitTs,
    pub(crate) rows: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TableState {
    pub(crate) name: QualifiedName,
    pub(crate) is_view: bool,

    pub(crate) copy: Option<CopyRequest>,
    /// The copy's snapshot must be at this position or a later one.
    #[serde(rename = "copy_ordered_at")]
    pub(crate) copy_requested_at: CommitTs,
    /// The commit_ts of the skips that existed when an operator requested the copy.
    pub(crate) overridden_skips: Vec<CommitTs>,
    /// Whether an operator's copy waits for a confirmation. `problem` says why.
    pub(crate) is_suspended: bool,
    pub(crate) comparison: Option<CompareRequest>,
    /// Where the comparison resumes.
    pub(crate) progress: Option<CompareProgress>,

    pub(crate) equal_as_of: Option<CommitTs>,
    pub(crate) copied_as_of: Option<CommitTs>,
    pub(crate) repaired: Option<RepairedRows>,
    /// The position of the last comparison, and the differences that it has left.
    pub(crate) differences: Option<(CommitTs, Vec<String>)>,
    /// What the last comparison or copy has noticed, but does not count as a difference.
    pub(crate) notes: Vec<String>,
    /// Why the last comparison could not repair the differences.
    pub(crate) refusal: Option<String>,
    /// Why the last copy or comparison has failed.
    pub(crate) problem: Option<String>,
    /// Whether the destination coerced values in the last copy. Copying again would not help.
    pub(crate) is_lossy: bool,

    /// When the drainer last tried to resolve a suspect flag for the table by a comparison.
    pub(crate) tried_at: CommitTs,
    /// When the drainer requested copies of the table by itself, within the last 24 hours.
    pub(crate) repairs: Vec<CommitTs>,
    /// When the source created the table. Set only while a new table waits for its first comparison
    /// to be requested.
    pub(crate) created_at: Option<CommitTs>,

    /// The commit_ts of the table's last DDL in this run.
    #[serde(skip)]
    pub(crate) changed_at: CommitTs,
    /// When the drainer last tried a copy in this run.
    #[serde(skip)]
    pub(crate) copy_tried_at: CommitTs,
    /// Whether the comparison is to repair a suspect table, so that it goes before others.
    #[serde(skip)]
    pub(crate) is_urgent: bool,
    /// The progress of the running copy or comparison, as a text for operators.
    #[serde(skip)]
    pub(crate) activity: Option<String>,
    #[serde(skip)]
    pub(crate) advice: Option<Advice>,
}

/// Why a table is left unequal, and the command that helps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Advice {
    /// May quote values of rows.
    pub(crate) reason: String,
    pub(crate) remedy: String,
}

/// The level of detail in a report of the differences of a table.
#[derive(Clone, Copy, Debug)]
pub enum Detail {
    /// Only counts.
    Summary,
    /// Also lists the keys of the rows that differ. Keys are user data, so only access-controlled
    /// endpoints may request them.
    WithKeys,
}

impl TableState {
    pub(crate) fn new(name: &QualifiedName) -> Self {
        TableState { name: name.clone(), ..TableState::default() }
    }

    /// Requests a comparison. Merges the request with one that is still waiting.
    pub(crate) fn request_comparison(&mut self, request: CompareRequest) {
        let earlier = self.comparison.unwrap_or_default();
        self.comparison = Some(CompareRequest {
            at: request.at.max(earlier.at),
            repairs: request.repairs || earlier.repairs,
        });
    }

    pub(crate) fn request_copy(&mut self, request: CopyRequest, at: CommitTs) {
        self.copy = Some(request);
        self.copy_requested_at = at;
        self.advice = None;
        self.is_suspended = false;
    }

    /// Ends the request of a copy that has not replaced the table.
    pub(crate) fn fail_copy(&mut self, why: &str) {
        self.copy = None;
        self.is_suspended = false;
        self.set_problem(TableReport::NOT_COPIED, why);
    }

    /// Keeps an operator's copy from running until it is requested again.
    pub(crate) fn suspend_copy(&mut self, why: &str) {
        self.fail_copy(&format!("the order is suspended, because {why}"));
        self.is_suspended = true;
    }

    /// Ends the request of a comparison that has no result.
    pub(crate) fn fail_comparison(&mut self, why: &str) {
        self.comparison = None;
        self.set_problem(TableReport::NOT_COMPARED, why);
    }

    fn set_problem(&mut self, prefix: &str, why: &str) {
        let problem = format!("{prefix}: {why}");
        tracing::warn!(table = %self.name, "{problem}");
        self.problem = Some(problem);
    }

    /// Makes the drainer wait with its next attempt of either kind.
    pub(crate) fn postpone_repairs(&mut self, now: CommitTs) {
        self.tried_at = self.tried_at.max(now);
        self.copy_tried_at = self.copy_tried_at.max(now);
    }

    pub(crate) fn has_request(&self) -> bool {
        self.copy.is_some() || self.comparison.is_some()
    }

    fn differs_as_of(&self) -> Option<CommitTs> {
        self.differences.as_ref().map(|(at, _)| *at)
    }

    /// Whether the last comparison has left differences, and no copy has followed it.
    pub(crate) fn differs(&self) -> bool {
        self.differs_as_of() > self.copied_as_of
    }

    /// The last position at which the table was found equal, or copied.
    pub(crate) fn sound_as_of(&self) -> Option<CommitTs> {
        self.equal_as_of.max(self.copied_as_of)
    }

    /// The position of the last result of any kind.
    pub(crate) fn checked_as_of(&self) -> Option<CommitTs> {
        self.sound_as_of().max(self.differs_as_of())
    }

    pub(super) fn report(&self, detail: Detail) -> TableReport {
        let differences = match (detail, &self.differences) {
            (Detail::WithKeys, Some((_, lines))) => lines.clone(),
            _ => Vec::new(),
        };
        let shown = |text: &str| match detail {
            Detail::WithKeys => text.to_owned(),
            Detail::Summary => without_values(text),
        };
        let advice = |Advice { reason, remedy }: &Advice| format!("{}. {remedy}", shown(reason));
        TableReport {
            table: self.name.to_string(),
            is_view: self.is_view,
            equal_as_of: self.equal_as_of,
            copied_as_of: self.copied_as_of,
            differs_as_of: self.differs_as_of(),
            repaired_as_of: self.repaired.map(|repaired| repaired.as_of),
            repaired_rows: self.repaired.map_or(0, |repaired| repaired.rows),
            differences,
            notes: self.notes.clone(),
            problem: self.problem.as_deref().map(shown),
            advice: self.advice.as_ref().map(advice),
            activity: self.activity.as_deref().map(shown),
            is_suspended: self.is_suspended,
            awaits_copy: self.copy.is_some(),
            awaits_comparison: self.comparison.map(|request| request.at),
        }
    }
}
