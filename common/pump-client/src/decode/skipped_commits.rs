//! The transactions and DDLs that an operator wants to skip.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use binlog_types::CommitTs;
use parking_lot::RwLock;

/// The commit_ts of the transactions and DDLs to skip. A skipped DDL still changes the schema, if
/// it can be decoded. Clones share the list, so commits can be added while a stream reads.
#[derive(Clone, Debug, Default)]
pub struct SkippedCommits(Arc<RwLock<BTreeSet<CommitTs>>>);

impl SkippedCommits {
    /// Creates the list.
    pub fn new(commits: impl IntoIterator<Item = CommitTs>) -> Self {
        SkippedCommits(Arc::new(RwLock::new(commits.into_iter().collect())))
    }

    /// Adds a commit. Returns false if it was in the list already.
    pub fn add(&self, commit_ts: CommitTs) -> bool {
        self.0.write().insert(commit_ts)
    }

    /// All commits, in ascending order.
    pub fn list(&self) -> Vec<CommitTs> {
        self.0.read().iter().copied().collect()
    }

    /// The first commit above `commit_ts`.
    pub(crate) fn next_above(&self, commit_ts: CommitTs) -> Option<CommitTs> {
        self.0.read().range((Bound::Excluded(commit_ts), Bound::Unbounded)).next().copied()
    }

    /// Whether to skip the records at this commit_ts.
    pub fn contains(&self, commit_ts: CommitTs) -> bool {
        let commits = self.0.read();
        !commits.is_empty() && commits.contains(&commit_ts)
    }
}
