//! Finds transactions and gaps (commits without a readable record) in [`Pairing`].

use std::ops::Bound;
use std::time::Duration;

use binlog_types::{CommitTs, Gap, GapReason, Range, RecordId, StartTs};

use super::record::RecordKind;
use super::{Pairing, UnresolvedPrewrite};
use crate::Unresolved;
use crate::format::location::{MarkerLocation, PrewriteLocation};

/// The result of [`Pairing::find_commit`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct FoundCommit {
    pub(crate) commit_ts: CommitTs,
    /// Where the commit marker is. `None` if the record is in `log`, and needs no marker.
    pub(crate) marker_location: Option<MarkerLocation>,
}

impl Pairing {
    pub fn watermark(&self) -> CommitTs {
        self.watermark
    }

    /// The largest commit_ts that has arrived; at least the watermark.
    pub(crate) fn max_commit_ts(&self) -> CommitTs {
        self.max_commit_ts.max(self.watermark)
    }

    /// Where the watermark would be if all prewrites had an outcome.
    pub(crate) fn newest_candidate(&self) -> CommitTs {
        self.candidates.newest()
    }

    pub(crate) fn oracle_ts(&self) -> CommitTs {
        self.oracle_ts
    }

    /// The number of commits above the last timestamp that the oracle is known to have issued.
    pub fn commits_ahead(&self) -> usize {
        self.commits_ahead
    }

    pub(crate) fn unresolved_count(&self) -> usize {
        self.unresolved.len()
    }

    pub(crate) fn waiting_commits(&self) -> usize {
        self.waiting.len()
    }

    pub(crate) fn is_unresolved(&self, start_ts: StartTs) -> bool {
        self.unresolved.contains_key(&start_ts)
    }

    /// Whether any binlog of a transaction has arrived. Returns `false` for old transactions, whose
    /// records are already flushed.
    pub(crate) fn knows(&self, start_ts: StartTs) -> bool {
        self.unresolved.contains_key(&start_ts)
            || self.commit_ts_of(start_ts).is_some()
            || self.gap_commit_starts.contains_key(&start_ts)
            || self.lost_outcomes.contains_key(&start_ts)
    }

    /// Where the prewrite of a transaction is stored; `None` if the record is in `log`.
    pub(crate) fn prewrite_location(&self, start_ts: StartTs) -> Option<PrewriteLocation> {
        let id = |commit_ts: &CommitTs| RecordId { commit_ts: *commit_ts, start_ts };
        let waiting = || match &self.waiting.get(&id(self.waiting_starts.get(&start_ts)?))?.kind {
            RecordKind::Transaction(info) => Some(info.location),
            RecordKind::MissingPrewrite | RecordKind::Fake => None,
        };
        let gap_commit = || {
            let commit_ts = self.gap_commit_starts.get(&start_ts)?;
            Some(self.gap_commits.get(&id(commit_ts))?.prewrite_location)
        };
        let unresolved = self.unresolved.get(&start_ts).map(|unresolved| unresolved.info.location);
        let lost = || self.lost_outcomes.get(&start_ts).map(|lost| lost.info.location);
        unresolved.or_else(waiting).or_else(gap_commit).or_else(lost)
    }

    /// Looks up the commit of a transaction that is still tracked.
    pub(crate) fn find_commit(&self, start_ts: StartTs) -> Option<FoundCommit> {
        if let Some(&commit_ts) = self.gap_commit_starts.get(&start_ts) {
            let gap_commit = self.gap_commits.get(&RecordId { commit_ts, start_ts })?;
            let marker_location = Some(gap_commit.marker_location);
            return Some(FoundCommit { commit_ts, marker_location });
        }
        let commit_ts = self.commit_ts_of(start_ts)?;
        let waiting = self.waiting.get(&RecordId { commit_ts, start_ts });
        let marker_location = waiting.map(|waiting| waiting.marker_location);
        Some(FoundCommit { commit_ts, marker_location })
    }

    /// The number of transactions above the watermark, committed or not.
    pub(crate) fn count_above_watermark(&self) -> usize {
        self.unresolved.len() + self.waiting.len()
    }

    pub(crate) fn payload_cache_bytes(&self) -> usize {
        self.cached_bytes
    }

    /// The first `limit` unresolved prewrites, in order of arrival.
    pub fn unresolved(&self, limit: usize, now: Duration) -> Vec<Unresolved> {
        self.arrivals
            .iter()
            .filter_map(|(number, start_ts)| {
                let prewrite =
                    self.unresolved.get(start_ts).filter(|p| p.arrival_number == *number)?;
                Some(self.describe(*start_ts, prewrite, now))
            })
            .take(limit)
            .collect()
    }

    /// Records that a client has reported a rollback of an unresolved prewrite. Returns the
    /// prewrite.
    pub fn report_rollback(&mut self, start_ts: StartTs, now: Duration) -> Option<Unresolved> {
        self.unresolved.get_mut(&start_ts)?.rolled_back = true;
        Some(self.describe(start_ts, self.unresolved.get(&start_ts)?, now))
    }

    fn describe(
        &self,
        start_ts: StartTs,
        prewrite: &UnresolvedPrewrite,
        now: Duration,
    ) -> Unresolved {
        Unresolved {
            start_ts,
            has_key: prewrite.info.has_key,
            age: now.saturating_sub(prewrite.arrived_at),
            recovered: prewrite.arrival_number < self.recovered_below,
            rolled_back: prewrite.rolled_back,
        }
    }

    /// The smallest start_ts of all prewrites that may still become a record.
    pub(crate) fn oldest_unresolved(&self) -> Option<StartTs> {
        self.unresolved.keys().chain(self.lost_outcomes.keys().next()).min().copied()
    }

    /// The number of transactions that became gaps.
    pub(crate) fn gap_count(&self) -> usize {
        self.gap_commits.len() + self.lost_outcomes.len()
    }

    /// Returns up to `limit` gaps in `range` that late commits or missing prewrites caused, in
    /// order. Adjacent gaps with the same reason are merged.
    pub fn commit_gaps(&self, range: Range, limit: usize) -> Vec<Gap> {
        let mut gaps: Vec<Gap> = Vec::new();
        let bounds = (
            Bound::Excluded(RecordId::last_at(range.after)),
            Bound::Included(RecordId::last_at(range.through)),
        );
        for (RecordId { commit_ts, .. }, gap_commit) in self.gap_commits.range(bounds) {
            let previous_ts = CommitTs::from(commit_ts.ts().prev());
            let reason =
                if gap_commit.is_late { GapReason::LateCommit } else { GapReason::MissingPrewrite };
            let is_full = gaps.len() == limit;
            match gaps.last_mut() {
                // Another commit with the same commit_ts.
                Some(last) if last.range.through == *commit_ts => {}
                Some(last) if last.range.through == previous_ts && last.reason == reason => {
                    last.range.through = *commit_ts;
                }
                _ => {
                    if is_full {
                        break;
                    }
                    let range = Range { after: previous_ts, through: *commit_ts };
                    gaps.push(Gap { range, reason });
                }
            }
        }
        gaps
    }

    /// The gaps of lost outcomes that overlap `range`.
    pub fn lost_gaps(&self, range: Range) -> Vec<Gap> {
        let ranges =
            self.lost_outcomes.values().map(|lost| lost.range).filter(|lost| lost.overlaps(range));
        ranges.map(|range| Gap { range, reason: GapReason::LostOutcome }).collect()
    }

    /// The first late commit or commit without a prewrite at `commit_ts`, and the location of its
    /// marker.
    pub(crate) fn gap_commit_at(&self, commit_ts: CommitTs) -> Option<(StartTs, MarkerLocation)> {
        let first = RecordId { commit_ts, start_ts: StartTs::ZERO };
        let mut gap_commits = self.gap_commits.range(first..=RecordId::last_at(commit_ts));
        gap_commits.next().map(|(record, gap_commit)| (record.start_ts, gap_commit.marker_location))
    }
}
