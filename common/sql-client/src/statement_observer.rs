//! Callbacks for timing a sink's statements and counting skipped changes.

use std::fmt::Debug;
use std::time::Duration;

/// What a statement does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatementKind {
    /// Writes rows.
    WriteRows,
    /// Commits a transaction of several statements.
    Commit,
    /// Updates the loopback mark, by which two clusters in bidirectional replication recognize
    /// their own transactions.
    UpdateLoopbackMark,
}

/// What a sink skipped, because the downstream differs from the upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotApplied {
    /// A DDL for a database, table, column or index that the downstream does not have.
    Ddl,
    /// A change of a row that a keyless table does not have. Another drainer may have applied it
    /// before a crash.
    Row,
}

/// Receives a call for each statement that writes rows, and for each skipped change. Not used for
/// SQLite.
pub trait StatementObserver: Debug + Send + Sync {
    /// A statement succeeded or failed after `duration`.
    fn statement_finished(&self, kind: StatementKind, duration: Duration);

    /// The sink skipped a change.
    fn change_skipped(&self, change: NotApplied);
}
