//! Tests which transactions become gaps.

use super::*;

#[test]
fn a_commit_is_a_gap_unless_its_prewrite_arrives_in_time() {
    let mut state = pairing();
    p(&mut state, 1).unwrap();
    c(&mut state, 10, 20).unwrap();
    c(&mut state, 11, 21).unwrap();
    assert_eq!(p(&mut state, 10), Ok(PrewriteAction::Store), "in time");
    state.add_rollback(start(1)).unwrap();
    assert_eq!(advance_fully(&mut state), (vec![20, 21], 21));
    let range = Range { after: commit(20), through: commit(21) };
    assert_eq!(gaps(&state), [Gap { range, reason: GapReason::MissingPrewrite }]);
    assert!(matches!(p(&mut state, 11), Err(Error::LateCommit { .. })), "too late");
    assert_eq!(c(&mut state, 11, 21), Ok(CommitAction::AlreadyStored));
    assert_eq!(state.take_gaps_through(commit(20)), vec![]);
    assert_eq!(
        state.take_gaps_through(commit(21)),
        vec![ForgottenGap { start_ts: start(11), location: PrewriteLocation::NONE }]
    );
    assert!(gaps(&state).is_empty());
}

#[test]
fn adjacent_gaps_are_joined() {
    let mut state = pairing();
    state.offer(commit(100));
    advance_fully(&mut state);
    for (ts, at) in [(10, 21), (11, 20), (12, 22), (13, 24)] {
        c(&mut state, ts, at).unwrap();
        assert_eq!(state.add_old_commit(start(ts), commit(at), false), OldCommitAction::RefuseLate);
    }
    let ranges: Vec<_> =
        gaps(&state).iter().map(|gap| (gap.range.after.raw(), gap.range.through.raw())).collect();
    assert_eq!(ranges, [(19, 22), (23, 24)]);
    assert_eq!(state.gap_count(), 4);
    let part = |after, through, limit| {
        let range = Range { after: commit(after), through: commit(through) };
        let gaps = state.commit_gaps(range, limit);
        gaps.iter().map(|gap| (gap.range.after.raw(), gap.range.through.raw())).collect::<Vec<_>>()
    };
    assert_eq!((part(0, 99, 1), part(22, 99, 1)), (vec![(19, 22)], vec![(23, 24)]));
    assert_eq!(
        (part(20, 21, 9), part(22, 23, 9), part(24, 24, 9)),
        (vec![(20, 21)], vec![], vec![])
    );
}

#[test]
fn commits_above_the_watermark_are_remembered_over_flushes() {
    let mut state = pairing();
    p(&mut state, 1).unwrap();
    p(&mut state, 10).unwrap();
    c(&mut state, 10, 20).unwrap();
    for _ in 0..3 {
        state.forget_flushed();
        assert_eq!(p(&mut state, 10), Ok(PrewriteAction::AlreadyStored));
        assert_eq!(c(&mut state, 10, 20), Ok(CommitAction::AlreadyStored));
        assert!(
            state.passed.is_empty() && state.passed_before_flush.is_empty(),
            "nothing is copied"
        );
    }
    assert_eq!(state.oldest_unresolved(), Some(start(1)));
    state.add_rollback(start(1)).unwrap();
    assert_eq!(advance_fully(&mut state), (vec![20], 20));
    state.forget_flushed();
    assert_eq!(
        c(&mut state, 10, 20),
        Ok(CommitAction::AlreadyStored),
        "two rotations from when it was passed"
    );
    assert_eq!(state.oldest_unresolved(), None);
}

#[test]
fn a_late_commit_is_refused_and_stays_as_a_gap() {
    let mut state = pairing();
    state.offer(commit(100));
    advance_fully(&mut state);
    p(&mut state, 10).unwrap();
    assert_eq!(c(&mut state, 10, 20), Ok(CommitAction::LookIntoLog));
    assert_eq!(state.add_old_commit(start(10), commit(20), false), OldCommitAction::RefuseLate);
    assert_eq!(gaps(&state)[0].reason, GapReason::LateCommit);
    assert_eq!(state.unresolved_count(), 0, "it must not hold the watermark for ever");
    assert!(matches!(c(&mut state, 10, 20), Err(Error::LateCommit { .. })));
    assert_eq!(
        state.take_gaps_through(commit(50)),
        vec![ForgottenGap { start_ts: start(10), location: LOCATION }]
    );
}

#[test]
fn a_lost_outcome_is_a_gap_until_its_commit_arrives() {
    let gap = |after, through| Gap {
        range: Range { after: commit(after), through: commit(through) },
        reason: GapReason::LostOutcome,
    };
    let mut state = pairing();
    for ts in [10, 11, 12, 13] {
        p(&mut state, ts).unwrap();
    }
    p(&mut state, 40).unwrap();
    c(&mut state, 40, 50).unwrap();
    let before = state.payload_cache_bytes();
    for ts in [10, 11, 12, 13] {
        let range = Range { after: commit(ts), through: commit(30) };
        assert_eq!(
            state.lose_outcome(start(ts), commit(30)),
            LostOutcomeAction::StoreMarker(range)
        );
    }
    assert!(state.payload_cache_bytes() < before);
    assert_eq!(state.lose_outcome(start(10), commit(30)), LostOutcomeAction::NoPrewrite);
    assert_eq!(gaps(&state), [gap(10, 30), gap(11, 30), gap(12, 30), gap(13, 30)]);
    // A repeated prewrite changes nothing. A commit that arrives in time closes the gap. A rollback
    // does not.
    assert_eq!(p(&mut state, 10), Ok(PrewriteAction::AlreadyStored));
    assert_eq!(state.add_rollback(start(11)), Ok(RollbackAction::KeepGap));
    assert_eq!(c(&mut state, 12, 20), Ok(CommitAction::Store { replaces_lost: true }));
    assert_eq!(
        advance_fully(&mut state),
        (vec![20, 50], 50),
        "the watermark waits for none of them"
    );
    assert_eq!(gaps(&state), [gap(10, 30), gap(11, 30), gap(13, 30)]);
    // A late commit narrows the gap to its commit_ts.
    assert_eq!(c(&mut state, 13, 25), Ok(CommitAction::LookIntoLog));
    assert_eq!(state.add_old_commit(start(13), commit(25), false), OldCommitAction::RefuseLate);
    assert_eq!(gaps(&state)[2].range, Range { after: commit(24), through: commit(25) });
    let gone = [start(13), start(10), start(11)]
        .map(|start_ts| ForgottenGap { start_ts, location: LOCATION });
    assert_eq!(state.take_gaps_through(commit(30)), gone);
    assert!(gaps(&state).is_empty());
}

#[test]
fn a_prewrite_that_cannot_have_committed_leaves_no_gap() {
    let mut state = pairing();
    state.offer(commit(100));
    advance_fully(&mut state);
    p(&mut state, 90).unwrap();
    assert_eq!(
        state.lose_outcome(start(90), commit(100)),
        LostOutcomeAction::DeletePrewrite(LOCATION),
        "it would be above the watermark"
    );
    p(&mut state, 110).unwrap();
    assert_eq!(
        state.lose_outcome(start(110), commit(110)),
        LostOutcomeAction::DeletePrewrite(LOCATION),
        "it would be above its start"
    );
    assert!(gaps(&state).is_empty());
}
