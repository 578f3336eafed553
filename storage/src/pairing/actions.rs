//! The actions that [`Pairing`](super::Pairing) returns: what the writer must store or delete for
//! each binlog.

use binlog_types::{CommitTs, Range, StartTs};

use super::record::FinishedRecord;
use crate::format::location::PrewriteLocation;

/// What to do with a prewrite.
#[derive(Debug, PartialEq, Eq)]
pub enum PrewriteAction {
    Store,
    AlreadyStored,
}

/// What to do with a commit.
#[derive(Debug, PartialEq, Eq)]
pub enum CommitAction {
    /// Store a marker of the commit. If `replaces_lost`, delete the transaction's lost-outcome
    /// marker.
    Store {
        replaces_lost: bool,
    },
    AlreadyStored,
    /// Readers have passed the commit_ts. Check whether `log` has the record, then call
    /// [`Pairing::add_old_commit`](super::Pairing::add_old_commit).
    LookIntoLog,
}

/// What to do with a commit at or below the watermark.
#[derive(Debug, PartialEq, Eq)]
pub enum OldCommitAction {
    /// The commit is a duplicate. If the client also resent the prewrite, delete that copy.
    Repeated { prewrite: Option<PrewriteLocation> },
    /// Store the marker of a late commit, and refuse the commit.
    RefuseLate,
}

/// What to do with a rollback.
#[derive(Debug, PartialEq, Eq)]
pub enum RollbackAction {
    DeletePrewrite(PrewriteLocation),
    /// The outcome was declared lost, and the gap stays. TiDB also reports a rollback when it does
    /// not know whether its commit succeeded, and TiKV can no longer confirm it.
    KeepGap,
    NoPrewrite,
}

/// What to do with a prewrite whose outcome is lost.
#[derive(Debug, PartialEq, Eq)]
pub enum LostOutcomeAction {
    /// Store a marker with the range in which the transaction may have committed.
    StoreMarker(Range),
    /// The transaction cannot have committed.
    DeletePrewrite(PrewriteLocation),
    NoPrewrite,
}

/// The next position of the watermark, and the records to copy into `log` before it is published.
#[derive(Debug, PartialEq, Eq)]
pub struct Advance {
    /// The new watermark. It is valid once the records are in `log`.
    pub watermark: CommitTs,
    /// The records to write into `log`, in order.
    pub records: Vec<FinishedRecord>,
}

/// A gap that [`Pairing::take_gaps_through`](super::Pairing::take_gaps_through) has removed. Its
/// marker and its prewrite can be deleted.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ForgottenGap {
    pub(crate) start_ts: StartTs,
    pub(crate) location: PrewriteLocation,
}
