//! Adds arriving binlogs to [`Pairing`](super::Pairing), which matches prewrites with their
//! commits.

use std::time::Duration;

use binlog_types::{CommitTs, Range, RecordId, StartTs};
use bytes::Bytes;

use super::actions::{
    CommitAction, LostOutcomeAction, OldCommitAction, PrewriteAction, RollbackAction,
};
use super::record::{FinishedRecord, PrewriteInfo, RecordKind, ShortExtra};
use super::{LostOutcome, Pairing, UnresolvedPrewrite};
use crate::Error;
use crate::format::location::{MarkerLocation, PrewriteLocation};

impl Pairing {
    pub fn add_prewrite(
        &mut self,
        start_ts: StartTs,
        mut info: PrewriteInfo,
        now: Duration,
    ) -> Result<PrewriteAction, Error> {
        let check_repetition = |earlier: &PrewriteInfo| {
            if earlier.has_same_content(&info) {
                return Ok(PrewriteAction::AlreadyStored);
            }
            let problem = "its prewrite arrived twice, with different contents".to_owned();
            Err(Error::Conflict { start_ts, problem })
        };
        if let Some(earlier) = self.unresolved.get(&start_ts) {
            return check_repetition(&earlier.info);
        }
        if let Some(earlier) = self.lost_outcomes.get(&start_ts) {
            return check_repetition(&earlier.info);
        }
        if let Some(commit_ts) = self.commit_ts_of(start_ts) {
            let Some(waiting) = self.waiting.get_mut(&RecordId { commit_ts, start_ts }) else {
                // The record is already in `log`, so this prewrite is a retry.
                return Ok(PrewriteAction::AlreadyStored);
            };
            return match &waiting.kind {
                RecordKind::Transaction(earlier) => check_repetition(earlier),
                RecordKind::Fake => Err(Error::Conflict {
                    start_ts,
                    problem: "a fake binlog already has this timestamp".to_owned(),
                }),
                RecordKind::MissingPrewrite => {
                    cache_payload(&mut info, &mut self.cached_bytes, self.cached_bytes_limit);
                    waiting.kind = RecordKind::Transaction(info);
                    Ok(PrewriteAction::Store)
                }
            };
        }
        if let Some(commit_ts) = self.gap_commit_starts.get(&start_ts) {
            return Err(Error::LateCommit {
                start_ts,
                commit_ts: *commit_ts,
                watermark: self.watermark,
            });
        }
        cache_payload(&mut info, &mut self.cached_bytes, self.cached_bytes_limit);
        let arrival_number = self.next_arrival_number;
        self.arrivals.push_back((arrival_number, start_ts));
        self.unresolved.insert(
            start_ts,
            UnresolvedPrewrite { arrival_number, arrived_at: now, info, rolled_back: false },
        );
        self.next_arrival_number += 1;
        Ok(PrewriteAction::Store)
    }

    /// Adds a commit. `commit_ts` must be above `start_ts`. If this returns
    /// [`CommitAction::Store`], the writer must store a marker with the commit_ts at
    /// `marker_location`.
    pub fn add_commit(
        &mut self,
        start_ts: StartTs,
        commit_ts: CommitTs,
        extra: ShortExtra,
        marker_location: MarkerLocation,
    ) -> Result<CommitAction, Error> {
        // Fast path: most commits match an unresolved prewrite, and need no lookup in the large
        // maps of committed transactions.
        if !self.unresolved.contains_key(&start_ts)
            && let Some(result) = self.repeated_commit(start_ts, commit_ts)
        {
            return result;
        }
        if commit_ts <= self.watermark {
            return Ok(CommitAction::LookIntoLog);
        }
        let unresolved = self.take_unresolved(start_ts).map(|unresolved| unresolved.info);
        // A commit can still arrive after its outcome was declared lost. No reader has passed its
        // commit_ts, so the commit replaces the gap.
        let lost = self.lost_outcomes.remove(&start_ts).map(|lost| lost.info);
        let replaces_lost = lost.is_some();
        let kind = unresolved.or(lost).map_or(RecordKind::MissingPrewrite, RecordKind::Transaction);
        self.insert_commit(FinishedRecord { commit_ts, start_ts, extra, marker_location, kind });
        Ok(CommitAction::Store { replaces_lost })
    }

    /// Handles a second commit of the same transaction. Returns `None` if no earlier commit is
    /// known.
    fn repeated_commit(
        &self,
        start_ts: StartTs,
        commit_ts: CommitTs,
    ) -> Option<Result<CommitAction, Error>> {
        let gap_commit_ts = || self.gap_commit_starts.get(&start_ts).copied();
        let earlier_ts = self.commit_ts_of(start_ts).or_else(gap_commit_ts)?;
        if earlier_ts != commit_ts {
            let problem = format!(
                "it committed at {earlier_ts}, but another commit arrived with commit_ts \
                 {commit_ts}"
            );
            return Some(Err(Error::Conflict { start_ts, problem }));
        }
        let gap_commit = self.gap_commits.get(&RecordId { commit_ts, start_ts });
        Some(if gap_commit.is_some_and(|gap_commit| gap_commit.is_late) {
            Err(Error::LateCommit { start_ts, commit_ts, watermark: self.watermark })
        } else {
            Ok(CommitAction::AlreadyStored)
        })
    }

    /// Adds a commit at or below the watermark, after [`CommitAction::LookIntoLog`]. `was_recorded`
    /// says whether `log` has the record, or had it before GC deleted it.
    pub fn add_old_commit(
        &mut self,
        start_ts: StartTs,
        commit_ts: CommitTs,
        was_recorded: bool,
    ) -> OldCommitAction {
        let unresolved = self.take_unresolved(start_ts);
        if let Some(UnresolvedPrewrite { info, .. }) = &unresolved {
            self.release_payload(info);
        }
        let location = unresolved.map(|unresolved| unresolved.info.location);
        if was_recorded {
            return OldCommitAction::Repeated { prewrite: location };
        }
        let location = location
            .or_else(|| self.lost_outcomes.remove(&start_ts).map(|lost| lost.info.location));
        self.add_late_commit(start_ts, commit_ts, location.unwrap_or(PrewriteLocation::NONE));
        OldCommitAction::RefuseLate
    }

    pub(crate) fn add_fake(&mut self, ts: CommitTs) -> Result<CommitAction, Error> {
        let start_ts = StartTs::from(ts.ts());
        if ts <= self.watermark || self.commit_ts_of(start_ts) == Some(ts) {
            // A fake binlog only reports progress to readers. The watermark or an earlier fake
            // binlog already does that.
            return Ok(CommitAction::AlreadyStored);
        }
        if self.knows(start_ts) {
            return Err(Error::Conflict {
                start_ts,
                problem: "a fake binlog arrived with its start_ts".to_owned(),
            });
        }
        let extra = Some(Bytes::new());
        let marker_location = MarkerLocation::OwnKey;
        let kind = RecordKind::Fake;
        self.insert_commit(FinishedRecord {
            commit_ts: ts,
            start_ts,
            extra,
            marker_location,
            kind,
        });
        Ok(CommitAction::Store { replaces_lost: false })
    }

    pub fn add_rollback(&mut self, start_ts: StartTs) -> Result<RollbackAction, Error> {
        if let Some(unresolved) = self.take_unresolved(start_ts) {
            self.release_payload(&unresolved.info);
            return Ok(RollbackAction::DeletePrewrite(unresolved.info.location));
        }
        if self.lost_outcomes.contains_key(&start_ts) {
            return Ok(RollbackAction::KeepGap);
        }
        match self.commit_ts_of(start_ts).or_else(|| self.gap_commit_starts.get(&start_ts).copied())
        {
            Some(commit_ts) => Err(Error::Conflict {
                start_ts,
                problem: format!("it committed at {commit_ts}, but a rollback arrived"),
            }),
            None => Ok(RollbackAction::NoPrewrite),
        }
    }

    /// Turns an unresolved prewrite into a gap, because its outcome can no longer be determined.
    /// `through` is an upper bound on its commit_ts. The watermark no longer waits for the
    /// prewrite.
    pub fn lose_outcome(&mut self, start_ts: StartTs, through: CommitTs) -> LostOutcomeAction {
        let Some(UnresolvedPrewrite { mut info, .. }) = self.take_unresolved(start_ts) else {
            return LostOutcomeAction::NoPrewrite;
        };
        self.release_payload(&info);
        info.cached_payload = None;
        // The watermark has waited for this transaction, so its commit_ts can only be above the
        // watermark.
        let range = Range { after: CommitTs::from(start_ts.ts()).max(self.watermark), through };
        if range.through <= range.after {
            return LostOutcomeAction::DeletePrewrite(info.location);
        }
        self.lost_outcomes.insert(start_ts, LostOutcome { range, info });
        LostOutcomeAction::StoreMarker(range)
    }
}

/// Drops the payload from `info` if the cache has no room for it.
fn cache_payload(info: &mut PrewriteInfo, cached_bytes: &mut usize, limit: usize) {
    let length = info.cached_payload.as_ref().map_or(0, Bytes::len);
    if *cached_bytes + length > limit {
        info.cached_payload = None;
    } else {
        *cached_bytes += length;
    }
}
