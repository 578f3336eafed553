//! Tests the pairing state.

mod cluster;
mod gaps;

use binlog_types::{Gap, GapReason, SchemaVersion};

use super::actions::{
    CommitAction, LostOutcomeAction, OldCommitAction, PrewriteAction, RollbackAction,
};
use super::*;
use crate::{Error, ErrorKind};

const LOCATION: PrewriteLocation = PrewriteLocation::Fragments(1);

fn start(raw: u64) -> StartTs {
    StartTs::new(raw)
}

fn commit(raw: u64) -> CommitTs {
    CommitTs::new(raw)
}

fn info(of: u64) -> PrewriteInfo {
    let payload = Bytes::from(of.to_string());
    PrewriteInfo {
        schema_version: SchemaVersion(1),
        ddl: false,
        has_key: true,
        location: LOCATION,
        payload_len: payload.len() as u64,
        checksum: of as u32,
        cached_payload: Some(payload),
    }
}

/// A state that trusts every commit_ts.
fn pairing() -> Pairing {
    Pairing::new(CommitTs::ZERO, CommitTs::MAX, 100)
}

fn p(pairing: &mut Pairing, ts: u64) -> Result<PrewriteAction, Error> {
    let action = pairing.add_prewrite(start(ts), info(ts), Duration::ZERO);
    pairing.mark_acknowledged();
    action
}

fn c(pairing: &mut Pairing, ts: u64, at: u64) -> Result<CommitAction, Error> {
    pairing.add_commit(start(ts), commit(at), Some(Bytes::new()), MarkerLocation::OwnKey)
}

fn gaps(pairing: &Pairing) -> Vec<Gap> {
    let all = Range { after: CommitTs::ZERO, through: CommitTs::MAX };
    let mut gaps = pairing.commit_gaps(all, usize::MAX);
    gaps.extend(pairing.lost_gaps(all));
    gaps.sort_by_key(|gap| gap.range.after);
    gaps
}

/// Advances as far as possible. Returns the commit_ts of the records, and the watermark.
fn advance_fully(pairing: &mut Pairing) -> (Vec<u64>, u64) {
    let mut seen = Vec::new();
    while let Some(advance) = pairing.advance(10) {
        seen.extend(advance.records.iter().map(|finished| finished.commit_ts.raw()));
    }
    (seen, pairing.watermark().raw())
}

#[test]
fn an_older_prewrite_holds_the_watermark() {
    let mut state = pairing();
    p(&mut state, 10).unwrap();
    p(&mut state, 11).unwrap();
    c(&mut state, 11, 20).unwrap();
    assert_eq!(advance_fully(&mut state), (vec![], 0));
    p(&mut state, 21).unwrap();
    c(&mut state, 10, 15).unwrap();
    // 21 arrived after both commits, so neither waits for it.
    assert_eq!(advance_fully(&mut state), (vec![15, 20], 20));
    assert_eq!(state.unresolved_count(), 1);
}

#[test]
fn a_stuck_watermark_keeps_few_candidates_and_catches_up() {
    let mut state = pairing();
    p(&mut state, 1).unwrap();
    let last = candidates::MAX_CANDIDATES as u64 + 5000;
    for ts in 2..last {
        p(&mut state, 10 * ts).unwrap();
        c(&mut state, 10 * ts, 10 * ts + 5).unwrap();
        assert!(state.candidates.len() <= candidates::MAX_CANDIDATES);
    }
    assert_eq!(advance_fully(&mut state), (vec![], 0));
    // This prewrite stays unresolved. The remaining candidates must not skip it.
    let open = 10 * last;
    p(&mut state, open).unwrap();
    for ts in last + 1..last + 1000 {
        p(&mut state, 10 * ts).unwrap();
        c(&mut state, 10 * ts, 10 * ts + 5).unwrap();
    }
    state.add_rollback(start(1)).unwrap();
    let reached = advance_fully(&mut state).1;
    assert!(reached <= 10 * (last - 1) + 5, "{reached} is past an undecided prewrite");
    state.add_rollback(start(open)).unwrap();
    assert_eq!(advance_fully(&mut state).1, 10 * (last + 999) + 5);
}

#[test]
fn a_commit_above_the_oracle_waits_for_it() {
    let mut state = Pairing::new(CommitTs::ZERO, CommitTs::ZERO, 100);
    for (ts, at) in [(1, 1 << 60), (2, 20)] {
        p(&mut state, ts).unwrap();
        c(&mut state, ts, at).unwrap();
    }
    assert_eq!((advance_fully(&mut state), state.commits_ahead()), ((vec![], 0), 2));
    // This prewrite is not acknowledged yet, so it will commit above 25.
    state.add_prewrite(start(21), info(21), Duration::ZERO).unwrap();
    state.offer(commit(25));
    assert_eq!((advance_fully(&mut state), state.commits_ahead()), ((vec![20], 25), 1));
    state.mark_acknowledged();
    state.offer(commit(30));
    assert_eq!(advance_fully(&mut state), (vec![], 25));
    c(&mut state, 21, 29).unwrap();
    assert_eq!(advance_fully(&mut state), (vec![29], 30));
    state.offer(commit(1 << 61));
    assert_eq!((advance_fully(&mut state), state.commits_ahead()), ((vec![1 << 60], 1 << 61), 0));
}

#[test]
fn after_a_restart_the_watermark_moves_up_to_the_oldest_unresolved_prewrite() {
    let mut state = Pairing::new(commit(5), commit(5), 100);
    for ts in [30, 20] {
        state.add_prewrite(start(ts), info(ts), Duration::ZERO).unwrap();
    }
    state.mark_prewrites_recovered();
    for commit_ts in [10, 25] {
        state.recover_commit(FinishedRecord {
            commit_ts: commit(commit_ts),
            start_ts: start(commit_ts - 1),
            extra: Some(Bytes::new()),
            marker_location: MarkerLocation::OwnKey,
            kind: RecordKind::Transaction(PrewriteInfo {
                cached_payload: None,
                ..info(commit_ts - 1)
            }),
        });
    }
    assert_eq!(advance_fully(&mut state), (vec![], 5));
    state.offer(commit(40));
    assert_eq!(advance_fully(&mut state), (vec![10], 20));
    // Later timestamps wait for both prewrites.
    state.offer(commit(50));
    c(&mut state, 20, 45).unwrap();
    assert_eq!(advance_fully(&mut state), (vec![], 20));
    c(&mut state, 30, 46).unwrap();
    assert_eq!(advance_fully(&mut state), (vec![25, 45, 46], 50));
}

#[test]
fn a_rollback_lets_the_watermark_pass() {
    let mut state = pairing();
    p(&mut state, 10).unwrap();
    p(&mut state, 11).unwrap();
    c(&mut state, 11, 20).unwrap();
    assert_eq!(state.add_rollback(start(10)), Ok(RollbackAction::DeletePrewrite(LOCATION)));
    assert_eq!(advance_fully(&mut state), (vec![20], 20));
    assert_eq!(state.add_rollback(start(10)), Ok(RollbackAction::NoPrewrite));
    assert_eq!(state.add_rollback(start(11)).unwrap_err().kind(), ErrorKind::Corrupted);
}

#[test]
fn an_offered_timestamp_waits_only_for_earlier_prewrites() {
    let mut state = pairing();
    state.offer(commit(5));
    assert_eq!(advance_fully(&mut state), (vec![], 5));
    p(&mut state, 6).unwrap();
    state.offer(commit(7));
    assert_eq!(advance_fully(&mut state), (vec![], 5));
    p(&mut state, 8).unwrap();
    state.add_rollback(start(6)).unwrap();
    assert_eq!(advance_fully(&mut state), (vec![], 7));
    state.offer(commit(3));
    assert_eq!(advance_fully(&mut state), (vec![], 7));
}

#[test]
fn repeated_binlogs_are_duplicates_and_different_ones_conflict() {
    let mut state = pairing();
    p(&mut state, 10).unwrap();
    assert_eq!(p(&mut state, 10), Ok(PrewriteAction::AlreadyStored));
    let other = state.add_prewrite(start(10), info(99), Duration::ZERO);
    assert_eq!(other.unwrap_err().kind(), ErrorKind::Corrupted);
    c(&mut state, 10, 20).unwrap();
    for _ in 0..2 {
        assert_eq!(p(&mut state, 10), Ok(PrewriteAction::AlreadyStored));
        assert_eq!(c(&mut state, 10, 20), Ok(CommitAction::AlreadyStored));
        assert!(matches!(c(&mut state, 10, 21), Err(Error::Conflict { .. })));
        advance_fully(&mut state);
    }
}

/// The watermark stops before a commit_ts or after all of its records, however many there are.
#[test]
fn transactions_with_one_commit_ts_pass_the_watermark_together() {
    let mut state = Pairing::new(CommitTs::ZERO, CommitTs::ZERO, 100);
    for start in 10..15 {
        p(&mut state, start).unwrap();
    }
    for start in [12, 10, 11, 14] {
        assert_eq!(c(&mut state, start, 20), Ok(CommitAction::Store { replaces_lost: false }));
        assert_eq!(c(&mut state, start, 20), Ok(CommitAction::AlreadyStored));
    }
    assert_eq!(state.add_fake(commit(20)), Ok(CommitAction::Store { replaces_lost: false }));
    state.offer(commit(30));
    assert_eq!(state.advance(1), None, "13 may commit at 20, too");
    c(&mut state, 13, 21).unwrap();
    let action = state.advance(1).unwrap();
    let starts: Vec<_> = action.records.iter().map(|finished| finished.start_ts.raw()).collect();
    assert_eq!((starts, action.watermark.raw()), (vec![10, 11, 12, 14, 20], 20));
    assert_eq!(advance_fully(&mut state), (vec![21], 30));
    // Another commit arrives too late. It leaves a gap, and the other records stay.
    assert_eq!(c(&mut state, 9, 20), Ok(CommitAction::LookIntoLog));
    assert_eq!(state.add_old_commit(start(9), commit(20), false), OldCommitAction::RefuseLate);
    assert_eq!(gaps(&state)[0].range, Range { after: commit(19), through: commit(20) });
    assert!(matches!(c(&mut state, 9, 20), Err(Error::LateCommit { .. })));
    assert_eq!(c(&mut state, 10, 20), Ok(CommitAction::AlreadyStored));
}

#[test]
fn missing_prewrites_with_one_commit_ts_are_one_gap() {
    let mut state = pairing();
    p(&mut state, 1).unwrap();
    for start in [10, 11, 12] {
        c(&mut state, start, 20).unwrap();
    }
    assert_eq!(p(&mut state, 11), Ok(PrewriteAction::Store));
    state.add_rollback(start(1)).unwrap();
    assert_eq!(advance_fully(&mut state), (vec![20, 20, 20], 20));
    assert_eq!((gaps(&state).len(), state.gap_count()), (1, 2));
    assert_eq!(state.gap_commit_at(commit(20)), Some((start(10), MarkerLocation::OwnKey)));
    state.found_in_log(RecordId { commit_ts: commit(20), start_ts: start(10) });
    assert_eq!(state.take_gaps_through(commit(20)).len(), 1);
    assert!(gaps(&state).is_empty());
}

#[test]
fn duplicates_are_recognised_until_the_second_flush_and_then_looked_up() {
    let mut state = pairing();
    p(&mut state, 10).unwrap();
    c(&mut state, 10, 20).unwrap();
    advance_fully(&mut state);
    state.forget_flushed();
    assert_eq!(p(&mut state, 10), Ok(PrewriteAction::AlreadyStored));
    state.forget_flushed();
    assert_eq!(p(&mut state, 10), Ok(PrewriteAction::Store), "forgotten: an undecided prewrite");
    assert_eq!(c(&mut state, 10, 20), Ok(CommitAction::LookIntoLog));
    assert_eq!(
        state.add_old_commit(start(10), commit(20), true),
        OldCommitAction::Repeated { prewrite: Some(LOCATION) }
    );
    assert_eq!((state.unresolved_count(), state.payload_cache_bytes()), (0, 0));
    assert!(gaps(&state).is_empty());
}

#[test]
fn payloads_are_cached_within_the_limit() {
    let mut state = Pairing::new(CommitTs::ZERO, CommitTs::MAX, 5);
    for ts in 100..104 {
        p(&mut state, ts).unwrap();
    }
    assert_eq!(state.payload_cache_bytes(), 3, "one of three bytes fits");
    for ts in 100..104 {
        c(&mut state, ts, ts + 100).unwrap();
    }
    advance_fully(&mut state);
    assert_eq!(state.payload_cache_bytes(), 0);
}
