//! Compares the pairing state with a simulated cluster.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::sample::Index;

use super::*;

/// What happens next in the simulated cluster. An index chooses one of the possible transactions.
#[derive(Clone, Debug)]
enum Event {
    Begin,
    SendPrewrite(Index),
    TakeCommitTs(Index, u8),
    SendCommit(Index),
    Rollback(Index),
    Repeat(Index),
    FetchTs,
    OfferTs(Index),
    SendFake(Index),
    /// A commit with a commit_ts far above the oracle.
    SendAhead,
    Sync,
    Rotate,
}

fn event() -> impl Strategy<Value = Event> {
    let at = any::<Index>;
    prop_oneof![
        3 => Just(Event::Begin),
        3 => at().prop_map(Event::SendPrewrite),
        3 => (at(), prop_oneof![Just(1), 1..4_u8])
            .prop_map(|(at, count)| Event::TakeCommitTs(at, count)),
        3 => at().prop_map(Event::SendCommit),
        1 => at().prop_map(Event::Rollback),
        2 => at().prop_map(Event::Repeat),
        1 => Just(Event::FetchTs),
        1 => at().prop_map(Event::OfferTs),
        1 => at().prop_map(Event::SendFake),
        1 => Just(Event::SendAhead),
        3 => Just(Event::Sync),
        1 => Just(Event::Rotate),
    ]
}

/// The simulated cluster. It computes the watermark in the slow way, from the whole history.
#[derive(Default)]
struct Cluster {
    tso: u64,
    started: Vec<u64>,
    prewritten: Vec<u64>,
    /// start_ts → commit_ts of commits that are not sent yet.
    committing: BTreeMap<u64, u64>,
    fetched: Vec<u64>,
    /// All prewrites and offered timestamps, in order of arrival.
    history: Vec<Arrival>,
    resolved: BTreeSet<u64>,
    sent: Vec<(u64, Option<u64>)>,
    /// (commit_ts, start_ts) of all commits, sent or not.
    taken: BTreeSet<(u64, u64)>,
    emitted: BTreeSet<(u64, u64)>,
}

enum Arrival {
    Prewrite(u64),
    Offer(u64),
}

impl Cluster {
    fn next_ts(&mut self) -> u64 {
        self.tso += 1;
        self.tso
    }

    fn watermark(&self) -> u64 {
        let mut best = 0;
        for arrival in &self.history {
            match arrival {
                Arrival::Prewrite(ts) if !self.resolved.contains(ts) => break,
                Arrival::Prewrite(_) => {}
                Arrival::Offer(ts) => best = best.max(*ts),
            }
        }
        best
    }
}

fn take(list: &mut Vec<u64>, at: &Index) -> Option<u64> {
    (!list.is_empty()).then(|| list.remove(at.index(list.len())))
}

fn run_events(events: Vec<Event>) -> Result<(), TestCaseError> {
    let mut cluster = Cluster::default();
    let mut state = Pairing::new(CommitTs::ZERO, CommitTs::ZERO, 10);
    let mut last_w = 0;
    for event in events {
        match event {
            Event::Begin => {
                let ts = cluster.next_ts();
                cluster.started.push(ts);
            }
            Event::SendPrewrite(at) => {
                if let Some(ts) = take(&mut cluster.started, &at) {
                    prop_assert_eq!(p(&mut state, ts), Ok(PrewriteAction::Store));
                    cluster.history.push(Arrival::Prewrite(ts));
                    cluster.prewritten.push(ts);
                    cluster.sent.push((ts, None));
                }
            }
            Event::TakeCommitTs(at, count) => {
                let commit_ts = cluster.next_ts();
                for _ in 0..count {
                    if let Some(ts) = take(&mut cluster.prewritten, &at) {
                        cluster.committing.insert(ts, commit_ts);
                        cluster.taken.insert((commit_ts, ts));
                    }
                }
            }
            Event::SendCommit(at) => {
                if !cluster.committing.is_empty() {
                    let nth = at.index(cluster.committing.len());
                    let (&ts, &at) = cluster.committing.iter().nth(nth).expect("in range");
                    cluster.committing.remove(&ts);
                    prop_assert_eq!(
                        c(&mut state, ts, at),
                        Ok(CommitAction::Store { replaces_lost: false })
                    );
                    cluster.resolved.insert(ts);
                    cluster.sent.push((ts, Some(at)));
                }
            }
            Event::Rollback(at) => {
                if let Some(ts) = take(&mut cluster.prewritten, &at) {
                    prop_assert_eq!(
                        state.add_rollback(start(ts)),
                        Ok(RollbackAction::DeletePrewrite(LOCATION))
                    );
                    cluster.resolved.insert(ts);
                    cluster.sent.retain(|(sent, _)| *sent != ts);
                }
            }
            Event::Repeat(at) => {
                if !cluster.sent.is_empty() {
                    // If the state has forgotten the transaction, the repeated prewrite stays until
                    // its outcome is repeated, too.
                    let (ts, outcome) = cluster.sent[at.index(cluster.sent.len())];
                    let outcome = outcome.or_else(|| {
                        cluster
                            .sent
                            .iter()
                            .find_map(|(other, outcome)| outcome.filter(|_| *other == ts))
                    });
                    prop_assert!(p(&mut state, ts).is_ok());
                    if let Some(at) = outcome {
                        match c(&mut state, ts, at) {
                            Ok(CommitAction::AlreadyStored) => {}
                            Ok(CommitAction::LookIntoLog) => {
                                prop_assert!(cluster.emitted.contains(&(at, ts)));
                                state.add_old_commit(start(ts), commit(at), true);
                            }
                            other => prop_assert!(false, "{:?}", other),
                        }
                    }
                }
            }
            Event::FetchTs => {
                let ts = cluster.next_ts();
                cluster.fetched.push(ts);
            }
            Event::OfferTs(at) => {
                if let Some(ts) = take(&mut cluster.fetched, &at) {
                    state.offer(commit(ts));
                    cluster.history.push(Arrival::Offer(ts));
                }
            }
            Event::SendAhead => {
                let ts = cluster.next_ts();
                let at = (1 << 60) + ts;
                prop_assert_eq!(
                    c(&mut state, ts, at),
                    Ok(CommitAction::Store { replaces_lost: false })
                );
                cluster.taken.insert((at, ts));
            }
            Event::SendFake(at) => {
                if let Some(ts) = take(&mut cluster.fetched, &at) {
                    if state.add_fake(commit(ts))
                        == Ok(CommitAction::Store { replaces_lost: false })
                    {
                        cluster.taken.insert((ts, ts));
                    } else {
                        prop_assert!(ts <= state.watermark().raw());
                    }
                }
            }
            Event::Sync => {
                while let Some(advance) = state.advance(3) {
                    for finished in &advance.records {
                        let at = finished.commit_ts.raw();
                        prop_assert!(at > last_w && at <= advance.watermark.raw());
                        let record = (at, finished.start_ts.raw());
                        prop_assert!(cluster.taken.contains(&record));
                        prop_assert!(!matches!(finished.kind, RecordKind::MissingPrewrite));
                        prop_assert!(cluster.emitted.insert(record), "twice");
                    }
                    prop_assert!(advance.records.is_sorted_by(|a, b| a.id() < b.id()));
                    last_w = advance.watermark.raw();
                    // No commit at or below the watermark is still on its way.
                    let missing = cluster
                        .taken
                        .range(..=(last_w, last_w))
                        .find(|record| !cluster.emitted.contains(record));
                    prop_assert_eq!(missing, None);
                }
                prop_assert_eq!(
                    last_w,
                    cluster.watermark(),
                    "not as high as it may be, or too high"
                );
            }
            Event::Rotate => state.forget_flushed(),
        }
    }
    prop_assert!(state.waiting_commits() <= cluster.taken.len());
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]
    #[test]
    fn the_watermark_is_right_in_an_honest_cluster(
        events in proptest::collection::vec(event(), 1..200),
    ) {
        run_events(events)?;
    }
}
