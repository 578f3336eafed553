//! Matches prewrites with commits by start_ts, and computes the watermark, up to which readers get
//! records.
//!
//! This is a state machine without I/O and without a clock. The writer passes it each binlog, and
//! gets the action to take. `arrivals` handles the binlogs, `actions` defines the results, and
//! `queries` has the lookups. This file holds the state, and advances the watermark.
//!
//! # Why the watermark is right
//!
//! No record at or below the watermark can still arrive, because TiDB fetches a commit_ts only
//! after its prewrite was acknowledged:
//!
//! 1. The pump fetches a timestamp T from the cluster's oracle.
//! 2. Every transaction that commits at or below T had its prewrite acknowledged before T was
//!    issued. So that prewrite has already arrived.
//! 3. Once all of these prewrites have an outcome, nothing at or below T can still arrive. The
//!    watermark can move to T.
//!
//! Each prewrite gets a number in order of arrival. A *candidate* is a timestamp T, paired with the
//! number that the next prewrite will get. The watermark can move to T once no unresolved prewrite
//! has a smaller number (`candidates.rs`).
//!
//! The pump does not trust the commit_ts that a client sends. A commit above the last T waits until
//! the pump has fetched a T at or above it.
//!
//! **Invariant:** the watermark is never above the last timestamp that the oracle is known to have
//! issued.
//!
//! **Invariant:** the watermark is monotonic, and records at or below it never change. A commit
//! that arrives too late is refused with [`Error::LateCommit`](crate::Error::LateCommit) and kept
//! as a gap.
//!
//! **Invariant:** the watermark never stops between two records with the same commit_ts.
//!
//! The writer updates this state before it syncs a batch, and calls [`Pairing::advance`] only after
//! the sync. If the sync fails, the store is poisoned, and the state is never used again.

pub(crate) mod actions;
mod arrivals;
mod candidates;
pub(crate) mod queries;
pub(crate) mod record;

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::ops::Bound;
use std::time::Duration;

use binlog_types::{CommitTs, Range, RecordId, StartTs};
use bytes::Bytes;

use self::actions::{Advance, ForgottenGap};
use self::candidates::Candidates;
use self::record::{FinishedRecord, PrewriteInfo, RecordKind, ShortExtra};
use crate::format::location::{MarkerLocation, PrewriteLocation};

#[derive(Debug)]
struct UnresolvedPrewrite {
    arrival_number: u64,
    /// The arrival time on the monotonic clock.
    arrived_at: Duration,
    info: PrewriteInfo,
    /// Whether the client has reported a rollback that is not confirmed yet.
    rolled_back: bool,
}

#[derive(Debug)]
struct WaitingCommit {
    extra: ShortExtra,
    marker_location: MarkerLocation,
    kind: RecordKind,
}

/// A commit that becomes a gap, not a record: its prewrite never arrived, or the commit itself
/// arrived too late.
#[derive(Debug)]
struct GapCommit {
    is_late: bool,
    /// Where the commit was stored when it arrived. Later, the store moves it to the column family
    /// `commit`.
    marker_location: MarkerLocation,
    /// Where the prewrite of a late commit is. The store keeps this prewrite as long as the gap.
    prewrite_location: PrewriteLocation,
}

/// A prewrite whose outcome can no longer be determined.
#[derive(Debug)]
struct LostOutcome {
    /// The range in which the transaction committed, if it did.
    range: Range,
    info: PrewriteInfo,
}

/// Which prewrites and commits have arrived, and how far the watermark can move.
#[derive(Debug)]
pub struct Pairing {
    watermark: CommitTs,
    /// The largest timestamp that the oracle is known to have issued.
    oracle_ts: CommitTs,
    /// The number of commits above `oracle_ts`.
    commits_ahead: usize,
    max_commit_ts: CommitTs,
    next_arrival_number: u64,
    /// Prewrites with an arrival number below this may have been acknowledged.
    acknowledged_below: u64,
    unresolved: HashMap<StartTs, UnresolvedPrewrite>,
    /// The prewrites in order of arrival, with their numbers. Some of them may be resolved already.
    arrivals: VecDeque<(u64, StartTs)>,
    candidates: Candidates,
    /// Commits that the watermark has not passed yet.
    waiting: BTreeMap<RecordId, WaitingCommit>,
    /// The commit_ts of each transaction in `waiting`, which can grow to millions of entries during
    /// a stall. A hash map would block all writes on every resize, and would not release its
    /// memory.
    waiting_starts: BTreeMap<StartTs, CommitTs>,
    /// Transactions that the watermark has passed since the last flush of `log` began. They are
    /// needed to detect duplicate binlogs.
    passed: HashMap<StartTs, CommitTs>,
    /// The contents of `passed` at the time when the last flush began.
    passed_before_flush: HashMap<StartTs, CommitTs>,
    /// The largest start_ts that was ever in `waiting_starts` or `passed`. A lookup of a newer
    /// transaction can skip the maps.
    max_start_ts: StartTs,
    gap_commits: BTreeMap<RecordId, GapCommit>,
    gap_commit_starts: BTreeMap<StartTs, CommitTs>,
    lost_outcomes: BTreeMap<StartTs, LostOutcome>,
    /// Prewrites with an arrival number below this were recovered when the store was opened.
    recovered_below: u64,
    /// Whether recovered prewrites still wait for the first timestamp from the oracle.
    awaits_first_offer: bool,
    /// See [`Pairing::has_backlog`].
    has_backlog: bool,
    /// The size of all cached payloads.
    cached_bytes: usize,
    cached_bytes_limit: usize,
}

impl Pairing {
    /// Creates the state of a store that has all records up to `watermark`. `oracle_ts` is the last
    /// known timestamp of the oracle. At most `cached_bytes_limit` bytes of payloads are kept in
    /// memory.
    pub fn new(watermark: CommitTs, oracle_ts: CommitTs, cached_bytes_limit: usize) -> Self {
        Pairing {
            watermark,
            oracle_ts: oracle_ts.max(watermark),
            commits_ahead: 0,
            max_commit_ts: watermark,
            next_arrival_number: 0,
            acknowledged_below: 0,
            unresolved: HashMap::new(),
            arrivals: VecDeque::new(),
            candidates: Candidates::new(watermark),
            waiting: BTreeMap::new(),
            waiting_starts: BTreeMap::new(),
            passed: HashMap::new(),
            passed_before_flush: HashMap::new(),
            max_start_ts: StartTs::ZERO,
            gap_commits: BTreeMap::new(),
            gap_commit_starts: BTreeMap::new(),
            lost_outcomes: BTreeMap::new(),
            recovered_below: 0,
            awaits_first_offer: false,
            has_backlog: false,
            cached_bytes: 0,
            cached_bytes_limit,
        }
    }

    /// Marks all prewrites so far as acknowledged. Call this before the writer acknowledges them.
    pub fn mark_acknowledged(&mut self) {
        self.acknowledged_below = self.next_arrival_number;
    }

    /// Adds a timestamp that the oracle issued before this call. All transactions whose prewrites
    /// are not acknowledged yet will commit above this timestamp.
    pub fn offer(&mut self, ts: CommitTs) {
        if ts > self.oracle_ts {
            if self.commits_ahead > 0 {
                let after = Bound::Excluded(RecordId::last_at(self.oracle_ts));
                let through = Bound::Included(RecordId::last_at(ts));
                self.commits_ahead -= self.waiting.range((after, through)).count();
            }
            self.oracle_ts = ts;
        }
        if std::mem::take(&mut self.awaits_first_offer)
            && let Some(oldest) = self.unresolved.keys().min()
        {
            // Recovered prewrites may stay unresolved for a long time, and all candidates wait for
            // them. But each of these transactions commits above its start_ts. So the watermark can
            // move up to the smallest start_ts.
            self.candidates.add_reached(ts.min(oldest.ts().into()));
        }
        self.candidates.add(self.acknowledged_below, ts);
    }

    /// Adds a commit that recovery has found, even if it is at or below the watermark.
    pub fn recover_commit(&mut self, finished: FinishedRecord) {
        self.insert_commit(finished);
    }

    /// Adds a prewrite with a lost outcome that recovery has found.
    pub fn recover_lost_outcome(&mut self, start_ts: StartTs, range: Range, info: PrewriteInfo) {
        self.lost_outcomes.insert(start_ts, LostOutcome { range, info });
    }

    /// Marks all prewrites so far as recovered: an earlier process may have acknowledged them, and
    /// their arrival times are unknown. Call this once recovery has added all unresolved prewrites.
    pub fn mark_prewrites_recovered(&mut self) {
        self.recovered_below = self.next_arrival_number;
        self.awaits_first_offer = !self.unresolved.is_empty();
        self.mark_acknowledged();
    }

    /// Adds a late commit as a gap.
    pub fn add_late_commit(
        &mut self,
        start_ts: StartTs,
        commit_ts: CommitTs,
        prewrite_location: PrewriteLocation,
    ) {
        let marker_location = MarkerLocation::OwnKey;
        let gap_commit = GapCommit { is_late: true, marker_location, prewrite_location };
        self.insert_gap_commit(RecordId { commit_ts, start_ts }, gap_commit);
    }

    /// Advances the watermark, but stops after about `max_bytes` of records. Returns `None` if it
    /// cannot move.
    ///
    /// Call this only after all writes so far are synced, and repeat it until it returns `None`.
    /// The watermark never stops between records with the same commit_ts.
    pub fn advance(&mut self, max_bytes: u64) -> Option<Advance> {
        let target = self.update_target();
        let mut records: Vec<FinishedRecord> = Vec::new();
        let mut bytes = 0;
        let mut reached = target;
        while let Some(entry) = self.waiting.first_entry() {
            let id @ RecordId { commit_ts, start_ts } = *entry.key();
            if commit_ts > target {
                break;
            }
            if bytes >= max_bytes
                && let Some(last) = records.last().filter(|last| last.commit_ts < commit_ts)
            {
                reached = last.commit_ts;
                break;
            }
            let WaitingCommit { extra, marker_location, kind } = entry.remove();
            self.waiting_starts.remove(&start_ts);
            match &kind {
                RecordKind::Transaction(info) => {
                    bytes += info.payload_len + RECORD_OVERHEAD;
                    self.cached_bytes -= info.cached_payload.as_ref().map_or(0, Bytes::len);
                    self.passed.insert(start_ts, commit_ts);
                }
                RecordKind::MissingPrewrite => {
                    bytes += RECORD_OVERHEAD;
                    let prewrite_location = PrewriteLocation::NONE;
                    let gap_commit =
                        GapCommit { is_late: false, marker_location, prewrite_location };
                    self.insert_gap_commit(id, gap_commit);
                }
                RecordKind::Fake => {
                    bytes += RECORD_OVERHEAD;
                    self.passed.insert(start_ts, commit_ts);
                }
            }
            records.push(FinishedRecord { commit_ts, start_ts, extra, marker_location, kind });
        }
        let has_moved = reached > self.watermark;
        self.watermark = self.watermark.max(reached);
        self.has_backlog = self.watermark < target;
        (has_moved || !records.is_empty()).then_some(Advance { watermark: self.watermark, records })
    }

    /// Whether the last [`Pairing::advance`] stopped at its byte limit.
    pub(crate) fn has_backlog(&self) -> bool {
        self.has_backlog
    }

    /// Computes how far the watermark may advance. Call this only after all writes so far are
    /// synced.
    pub(crate) fn update_target(&mut self) -> CommitTs {
        let oldest_unresolved = self.oldest_unresolved_number();
        self.candidates.take_reached(oldest_unresolved)
    }

    /// The last result of [`Pairing::update_target`].
    pub(crate) fn target(&self) -> CommitTs {
        self.candidates.reached()
    }

    /// Removes a gap that [`Pairing::advance`] has added for a commit without a prewrite. Call this
    /// if `log` has the record. That can happen after a restart, because the store deletes a
    /// prewrite before its marker.
    pub fn found_in_log(&mut self, record: RecordId) {
        self.gap_commits.remove(&record);
        self.gap_commit_starts.remove(&record.start_ts);
        self.passed.insert(record.start_ts, record.commit_ts);
    }

    /// Forgets the transactions that the watermark had passed before the previous call, because
    /// their records are flushed by now. Call this when a flush of `log` begins.
    pub fn forget_flushed(&mut self) {
        let next = HashMap::with_capacity(self.passed.len());
        self.passed_before_flush = std::mem::replace(&mut self.passed, next);
    }

    /// Removes the gaps at or below the safe point. Returns them, so that the writer can delete
    /// their entries.
    pub(crate) fn take_gaps_through(&mut self, safe_point: CommitTs) -> Vec<ForgottenGap> {
        let mut forgotten = Vec::new();
        while let Some(entry) = self.gap_commits.first_entry() {
            let RecordId { commit_ts, start_ts } = *entry.key();
            if commit_ts > safe_point {
                break;
            }
            let location = entry.remove().prewrite_location;
            self.gap_commit_starts.remove(&start_ts);
            forgotten.push(ForgottenGap { start_ts, location });
        }
        self.lost_outcomes.retain(|start_ts, lost| {
            let is_above = lost.range.through > safe_point;
            if !is_above {
                forgotten.push(ForgottenGap { start_ts: *start_ts, location: lost.info.location });
            }
            is_above
        });
        forgotten
    }

    /// Lowers the watermark of a read-only store, because records above `readable_through` may be
    /// missing.
    pub(crate) fn lower_watermark(&mut self, readable_through: CommitTs) {
        self.watermark = self.watermark.min(readable_through);
    }

    fn commit_ts_of(&self, start_ts: StartTs) -> Option<CommitTs> {
        if start_ts > self.max_start_ts {
            return None;
        }
        let passed =
            || self.passed.get(&start_ts).or_else(|| self.passed_before_flush.get(&start_ts));
        self.waiting_starts.get(&start_ts).or_else(passed).copied()
    }

    fn insert_commit(&mut self, finished: FinishedRecord) {
        let FinishedRecord { commit_ts, start_ts, extra, marker_location, kind } = finished;
        self.max_commit_ts = self.max_commit_ts.max(commit_ts);
        self.max_start_ts = self.max_start_ts.max(start_ts);
        self.waiting_starts.insert(start_ts, commit_ts);
        self.waiting.insert(
            RecordId { commit_ts, start_ts },
            WaitingCommit { extra, marker_location, kind },
        );
        if commit_ts <= self.oracle_ts {
            // The watermark may stop here. This matters only until the first call of
            // [`Pairing::offer`]: later, there is a candidate at `oracle_ts`, and `add` ignores
            // smaller ones.
            self.candidates.add(self.next_arrival_number, commit_ts);
        } else {
            self.commits_ahead += 1;
        }
    }

    fn insert_gap_commit(&mut self, record: RecordId, gap_commit: GapCommit) {
        self.gap_commit_starts.insert(record.start_ts, record.commit_ts);
        self.gap_commits.insert(record, gap_commit);
    }

    fn take_unresolved(&mut self, start_ts: StartTs) -> Option<UnresolvedPrewrite> {
        let unresolved = self.unresolved.remove(&start_ts)?;
        // Remove resolved prewrites from the middle too. Otherwise one long-running transaction at
        // the front of `arrivals` would keep all later entries in memory.
        if self.arrivals.len() > 2 * self.unresolved.len() + 1024 {
            let unresolved = &self.unresolved;
            self.arrivals.retain(|(number, start)| {
                unresolved.get(start).is_some_and(|p| p.arrival_number == *number)
            });
        }
        Some(unresolved)
    }

    fn release_payload(&mut self, info: &PrewriteInfo) {
        self.cached_bytes -= info.cached_payload.as_ref().map_or(0, Bytes::len);
    }

    /// The number of the oldest unresolved prewrite; `u64::MAX` if there is none.
    fn oldest_unresolved_number(&mut self) -> u64 {
        while let Some((number, start_ts)) = self.arrivals.front() {
            if self
                .unresolved
                .get(start_ts)
                .is_some_and(|unresolved| unresolved.arrival_number == *number)
            {
                return *number;
            }
            self.arrivals.pop_front();
        }
        u64::MAX
    }
}

/// The approximate size of a record without its payload, in bytes.
const RECORD_OVERHEAD: u64 = 64;

#[cfg(test)]
mod tests;
