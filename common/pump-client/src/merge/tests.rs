//! Compares the merge with a simple model: sort everything that was sent, and drop repetitions.

use std::collections::{BTreeSet, VecDeque};

use binlog_types::{Gap, Range, SchemaVersion, StartTs};
use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::Record;
use crate::pump::budget::Permit;
use crate::pump::inbox::Announcement;

pub(super) fn node(n: usize) -> NodeId {
    NodeId::new(&format!("p{n}")).unwrap()
}

fn record(commit_ts: u64) -> BudgetedRecord {
    record_with_payload(commit_ts - 1, commit_ts, b"payload")
}

pub(super) fn record_with_payload(
    start_ts: u64,
    commit_ts: u64,
    payload: &'static [u8],
) -> BudgetedRecord {
    let record = Record {
        start_ts: StartTs::new(start_ts),
        commit_ts: CommitTs::new(commit_ts),
        schema_version: SchemaVersion(1),
        extra: Bytes::new(),
        payload: Bytes::from_static(payload),
    };
    BudgetedRecord::new(record, Permit::default())
}

pub(super) fn ts(raw: u64) -> CommitTs {
    CommitTs::new(raw)
}

/// The position of a member that has sent everything at or below `commit_ts`.
fn last_at(commit_ts: u64) -> RecordId {
    RecordId::last_at(ts(commit_ts))
}

/// The position of a member whose last record was this one.
pub(super) fn id(commit_ts: u64, start_ts: u64) -> RecordId {
    RecordId { commit_ts: ts(commit_ts), start_ts: StartTs::new(start_ts) }
}

fn ids(batch: &RecordBatch) -> Vec<RecordId> {
    batch.records.iter().map(Record::id).collect()
}

fn commits(batch: &RecordBatch) -> Vec<u64> {
    batch.records.iter().map(|r| r.commit_ts.raw()).collect()
}

#[test]
fn records_wait_for_the_slowest_member() {
    let mut merge = Merge::new(ts(5), None);
    assert!(merge.next_batch(1000).unwrap().is_none(), "no members");
    assert_eq!(merge.add_member(&node(1)), last_at(5));
    merge.add_member(&node(2));
    merge.add_records(&node(1), [record(10), record(20)], last_at(25)).unwrap();
    assert!(merge.next_batch(1000).unwrap().is_none(), "p2 has said nothing");
    merge.add_records(&node(2), [record(15)], last_at(15)).unwrap();
    let batch = merge.next_batch(1000).unwrap().unwrap();
    assert_eq!((commits(&batch), batch.complete_through), (vec![10, 15], ts(15)));
    merge.remove_member(&node(2));
    let batch = merge.next_batch(1000).unwrap().unwrap();
    assert_eq!((commits(&batch), batch.complete_through), (vec![20], ts(25)));
    assert!(merge.next_batch(1000).unwrap().is_none(), "nothing new");
}

#[test]
fn a_range_ends_where_all_are_complete() {
    let mut merge = Merge::new(ts(0), Some(ts(20)));
    merge.add_member(&node(1));
    merge.add_records(&node(1), [record(10), record(30)], last_at(40)).unwrap();
    let batch = merge.next_batch(1000).unwrap().unwrap();
    assert_eq!((commits(&batch), batch.complete_through, batch.is_last), (vec![10], ts(20), true));
}

/// What the merge makes of one record from each of two pumps.
fn merge_pair(first: BudgetedRecord, second: BudgetedRecord) -> Result<Vec<RecordId>, Error> {
    let mut merge = Merge::new(ts(0), None);
    merge.add_member(&node(1));
    merge.add_member(&node(2));
    merge.add_records(&node(1), [first], last_at(100))?;
    merge.add_records(&node(2), [second], last_at(100))?;
    merge.next_batch(1000).map(|batch| ids(&batch.unwrap()))
}

#[test]
fn a_transaction_from_two_pumps_is_returned_once() {
    assert_eq!(merge_pair(record(10), record(10)).unwrap(), [id(10, 9)]);
    assert!(matches!(
        merge_pair(record(10), record_with_payload(9, 10, b"other")),
        Err(Error::PayloadConflict { .. })
    ));
}

#[test]
fn transactions_with_one_commit_ts_all_come_in_order_of_start_ts() {
    for (first, second) in [(7, 8), (8, 7)] {
        let merged = merge_pair(
            record_with_payload(first, 10, b"first"),
            record_with_payload(second, 10, b"second"),
        );
        assert_eq!(merged.unwrap(), [id(10, 7), id(10, 8)]);
    }
}

/// A batch may end between records of one commit_ts. Only the batch with the last of them is
/// complete through that commit_ts.
#[test]
fn a_commit_ts_is_complete_with_its_last_record() {
    let mut merge = Merge::new(ts(0), None);
    merge.add_member(&node(1));
    merge
        .add_records(
            &node(1),
            [record_with_payload(7, 10, b""), record_with_payload(8, 10, b"")],
            id(10, 8),
        )
        .unwrap();
    for (record, complete_through) in [(id(10, 7), 9), (id(10, 8), 9)] {
        let batch = merge.next_batch(1).unwrap().unwrap();
        assert_eq!((ids(&batch), batch.complete_through), (vec![record], ts(complete_through)));
    }
    merge
        .add_records(
            &node(1),
            [record_with_payload(9, 10, b""), record_with_payload(8, 12, b"")],
            last_at(12),
        )
        .unwrap();
    let batch = merge.next_batch(1).unwrap().unwrap();
    assert_eq!((ids(&batch), batch.complete_through), (vec![id(10, 9)], ts(11)));
}

/// The budget of a pump may be full with records of one commit_ts: they must leave before the last
/// of them arrives.
#[test]
fn records_do_not_wait_for_others_of_their_commit_ts() {
    let mut merge = Merge::new(ts(0), None);
    merge.add_member(&node(1));
    merge.add_member(&node(2));
    merge
        .add_records(
            &node(1),
            [record_with_payload(7, 10, b""), record_with_payload(9, 10, b"")],
            id(10, 9),
        )
        .unwrap();
    merge.add_records(&node(2), [record_with_payload(8, 10, b"")], id(10, 8)).unwrap();
    let batch = merge.next_batch(1000).unwrap().unwrap();
    assert_eq!((ids(&batch), batch.complete_through), (vec![id(10, 7), id(10, 8)], ts(9)));
}

#[test]
fn late_records_stop_the_stream() {
    let mut merge = Merge::new(ts(0), None);
    merge.add_member(&node(1));
    merge.add_records(&node(1), [record(10)], last_at(20)).unwrap();
    merge.next_batch(1000).unwrap();
    assert!(matches!(
        merge.add_records(&node(1), [record(20)], last_at(30)),
        Err(Error::LateRecord { .. })
    ));
    merge.add_member(&node(2));
    merge.add_records(&node(2), [record(40), record(50)], last_at(60)).unwrap();
    assert!(matches!(
        merge.add_records(&node(2), [record(60)], last_at(70)),
        Err(Error::InvalidResponse { .. })
    ));
}

#[test]
fn a_returning_member_continues_where_it_stopped() {
    let mut merge = Merge::new(ts(0), None);
    merge.add_member(&node(1));
    merge.add_member(&node(2));
    merge.add_records(&node(1), [], last_at(10)).unwrap();
    merge.add_records(&node(2), [], last_at(50)).unwrap();
    merge.remove_member(&node(1));
    assert_eq!(merge.next_batch(1000).unwrap().unwrap().complete_through, ts(50));
    assert_eq!(merge.add_member(&node(1)), last_at(10));
    assert!(merge.next_batch(1000).unwrap().is_none());
    assert!(matches!(
        merge.add_records(&node(1), [record(30)], last_at(30)),
        Err(Error::LateRecord { .. })
    ));
}

const MEMBERS: usize = 4;

#[derive(Clone, Debug)]
enum Act {
    Feed { member: usize, records: usize, idle: bool },
    Pop { bytes: usize },
    Join(usize),
    Leave(usize),
}

fn act() -> impl Strategy<Value = Act> {
    prop_oneof![
        6 => (0..MEMBERS, 0..6usize, any::<bool>())
            .prop_map(|(member, records, idle)| Act::Feed { member, records, idle }),
        3 => (1..800usize).prop_map(|bytes| Act::Pop { bytes }),
        1 => (0..MEMBERS).prop_map(Act::Join),
        1 => (1..MEMBERS).prop_map(Act::Leave),
    ]
}

/// A member as the model sees it: what it will send, and how far it is.
#[derive(Default)]
struct Sender {
    plan: VecDeque<RecordId>,
    joined: bool,
    left: bool,
}

proptest! {
    /// `owners[i]` are the pumps that hold transaction i, as bits. `shared` transactions in a row
    /// have one commit_ts.
    #[test]
    fn the_merge_returns_all_records_in_order(
        owners in proptest::collection::vec(1u8..16, 1..60),
        shared in 1..6usize,
        acts in proptest::collection::vec(act(), 0..120),
    ) {
        let mut merge = Merge::new(ts(0), None);
        let transaction = |i: usize| id(1000 + 10 * (i / shared) as u64, i as u64 + 1);
        let of_member = |m: usize| {
            let owned = owners.iter().enumerate().filter(|(_, owner)| **owner & (1 << m) != 0);
            owned.map(|(i, _)| transaction(i)).collect()
        };
        let mut senders: Vec<Sender> =
            (0..MEMBERS).map(|m| Sender { plan: of_member(m), ..Sender::default() }).collect();
        let end = id(2000, 1);
        let mut sent = BTreeSet::new();
        let mut got: Vec<RecordId> = Vec::new();
        let mut reached = last_at(0);

        let mut step = |act: Act,
                        senders: &mut Vec<Sender>,
                        got: &mut Vec<RecordId>,
                        merge: &mut Merge|
         -> Result<bool, TestCaseError> {
            match act {
                Act::Join(m) if !senders[m].joined => {
                    senders[m].joined = true;
                    let after = merge.add_member(&node(m));
                    // A new pump holds nothing that was handed out before.
                    senders[m].plan.retain(|record| *record > after);
                }
                Act::Leave(m) if senders[m].joined => {
                    senders[m].left = true;
                    merge.remove_member(&node(m));
                }
                Act::Feed { member, records, idle }
                    if senders[member].joined && !senders[member].left =>
                {
                    let n = records.min(senders[member].plan.len());
                    let now: Vec<RecordId> = senders[member].plan.drain(..n).collect();
                    let next = senders[member].plan.front().copied().unwrap_or(end);
                    let below = RecordId::last_at(next.commit_ts.ts().prev().into());
                    let received =
                        if idle { below } else { now.last().copied().unwrap_or_default() };
                    sent.extend(now.iter().copied());
                    let records = now.iter().map(|id| {
                        record_with_payload(id.start_ts.raw(), id.commit_ts.raw(), b"payload")
                    });
                    merge.add_records(&node(member), records, received).unwrap();
                }
                Act::Pop { bytes } => {
                    let Some(batch) = merge.next_batch(bytes).unwrap() else { return Ok(false) };
                    got.extend(ids(&batch));
                    prop_assert!(merge.returned_through() > reached);
                    prop_assert!(batch.complete_through >= reached.complete_through());
                    reached = merge.returned_through();
                    prop_assert_eq!(batch.complete_through, reached.complete_through());
                    let owed: Vec<RecordId> =
                        sent.iter().copied().filter(|record| *record <= reached).collect();
                    prop_assert_eq!(&owed, &*got);
                    for sender in senders.iter().filter(|s| s.joined && !s.left) {
                        prop_assert!(sender.plan.front().is_none_or(|record| *record > reached));
                    }
                    return Ok(true);
                }
                Act::Join(_) | Act::Leave(_) | Act::Feed { .. } => {}
            }
            Ok(false)
        };

        step(Act::Join(0), &mut senders, &mut got, &mut merge)?;
        for act in acts {
            step(act, &mut senders, &mut got, &mut merge)?;
        }
        for member in 0..MEMBERS {
            let feed_all = Act::Feed { member, records: usize::MAX, idle: true };
            step(feed_all, &mut senders, &mut got, &mut merge)?;
        }
        while step(Act::Pop { bytes: 500 }, &mut senders, &mut got, &mut merge)? {}
        prop_assert_eq!(got.len(), sent.len());
    }
}

/// Adds a replica that has all tables.
fn add_replica(merge: &mut Merge, n: usize) -> RecordId {
    let after = merge.add_replica(&node(n));
    let announcements = vec![Announcement { after, captured: Default::default() }];
    let received =
        Received { records: Vec::new(), gaps: Vec::new(), announcements, through: after };
    merge.add_received(&node(n), received).unwrap();
    after
}

#[test]
fn replicas_that_differ_are_counted_and_stop_nobody() {
    let mut merge = Merge::new(ts(5), None);
    add_replica(&mut merge, 1);
    add_replica(&mut merge, 2);
    merge.add_records(&node(1), [record(10), record(20), record(30)], last_at(30)).unwrap();
    merge.add_records(&node(2), [record_with_payload(9, 10, b"other")], last_at(10)).unwrap();
    assert_eq!(commits(&merge.next_batch(1000).unwrap().unwrap()), [10, 20, 30]);
    let late = [record(20), record_with_payload(29, 30, b"other"), record(40)];
    merge.add_records(&node(2), late, last_at(40)).unwrap();
    assert_eq!(commits(&merge.next_batch(1000).unwrap().unwrap()), [40]);
    assert_eq!(merge.fingerprints.differences, 2);
}

proptest! {
    /// Each replica has a record at every commit_ts up to 40, except in its gaps.
    #[test]
    fn replicas_fill_each_others_gaps(
        gaps in prop::collection::vec(prop::collection::vec((1u64..40, 1u64..15), 0..3), 1..4),
        turns in prop::collection::vec(0usize..3, 0..150),
    ) {
        let lacks = |replica: usize, at: u64| {
            gaps[replica].iter().any(|(after, len)| *after < at && at <= after + len)
        };
        let mut merge = Merge::new(ts(1), Some(ts(40)));
        let mut positions: Vec<u64> =
            (0..gaps.len()).map(|n| add_replica(&mut merge, n).commit_ts.raw()).collect();
        let mut returned = Vec::new();
        let mut reported = Vec::new();
        for replica in turns.into_iter().chain(0..120).map(|turn| turn % gaps.len()) {
            let at = positions[replica] + 1;
            let begun = gaps[replica].iter().filter(|(after, _)| after + 1 == at);
            let begun = begun.map(|(after, len)| {
                Gap::new(Range { after: ts(*after), through: ts(after + len) }, "test")
            });
            let received = Received {
                records: (!lacks(replica, at)).then(|| record(at)).into_iter().collect(),
                gaps: begun.collect(),
                announcements: Vec::new(),
                through: last_at(at),
            };
            merge.add_received(&node(replica), received).unwrap();
            positions[replica] = at;
            loop {
                if let Some((pump, gap)) = merge.next_gap().unwrap() {
                    reported.extend(gap.range.after.raw() + 1..=gap.range.through.raw());
                    merge.accept_gap(&pump, gap.range.through);
                } else if let Some(batch) = merge.next_batch(300).unwrap() {
                    returned.extend(commits(&batch));
                } else {
                    break;
                }
            }
        }
        let (missing, present): (Vec<u64>, Vec<u64>) =
            (2..=40).partition(|at| (0..gaps.len()).all(|n| lacks(n, *at)));
        prop_assert_eq!((returned, reported), (present, missing));
    }
}
