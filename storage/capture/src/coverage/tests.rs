//! Subscriptions of regions that change.

use std::time::Duration;

use binlog_proto::metapb::RegionEpoch;
use binlog_types::{CommitTs, StartTs, Ts};
use bytes::Bytes;

use super::{Action, Coverage, EndReason, MAX_SCANS, Region, Request};
use crate::key_range::KeyRange;

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn ts(ts: u64) -> CommitTs {
    CommitTs::new(ts)
}

fn range(start: &'static str, end: &'static str) -> KeyRange {
    KeyRange {
        start: Bytes::from_static(start.as_bytes()),
        end: Bytes::from_static(end.as_bytes()),
    }
}

fn region(id: u64, start: &'static str, end: &'static str) -> Region {
    Region { id, epoch: RegionEpoch::default(), range: range(start, end), store: 1 }
}

fn actions(coverage: &mut Coverage, now: Duration) -> Vec<Action> {
    std::iter::from_fn(|| coverage.next_action(now)).collect()
}

/// Returns (region, request id, start, end, after) of all requests for a subscription.
fn requests(coverage: &mut Coverage, now: Duration) -> Vec<(u64, u64, Bytes, Bytes, u64)> {
    let request = |action| match action {
        Action::Subscribe(Request { region, request_id, range, after, .. }) => {
            Some((region, request_id, range.start, range.end, after.raw()))
        }
        _ => None,
    };
    actions(coverage, now).into_iter().filter_map(request).collect()
}

/// Subscribes all wanted keys. PD knows only these regions.
fn subscribed(wanted: Vec<KeyRange>, regions: Vec<Region>) -> Coverage {
    let mut coverage = Coverage::new(wanted, ts(10));
    assert!(matches!(actions(&mut coverage, seconds(0))[..], [Action::FindRegions(_)]));
    let ids: Vec<u64> = regions.iter().map(|region| region.id).collect();
    coverage.regions_found(regions, seconds(0));
    assert_eq!(requests(&mut coverage, seconds(0)).len(), ids.len());
    ids.iter().for_each(|id| coverage.scan_ended(*id, seconds(0)));
    coverage
}

#[test]
fn a_region_that_splits_and_merges_keeps_its_resolved_timestamp() {
    let mut coverage =
        subscribed(vec![range("b", "y")], vec![region(1, "", "k"), region(2, "k", "z")]);
    coverage.advance(1, ts(50), seconds(1));
    coverage.advance(2, ts(40), seconds(1));
    assert_eq!(coverage.resolved(), ts(40));

    coverage.ended(1, EndReason::Moved, seconds(1));
    coverage.advance(2, ts(90), seconds(2));
    assert_eq!(coverage.resolved(), ts(50), "the keys of region 1 have no subscription");
    assert_eq!(actions(&mut coverage, seconds(2)), [Action::FindRegions(range("b", "k"))]);
    coverage.regions_found(vec![region(1, "", "d"), region(3, "d", "k")], seconds(2));
    let halves = [(1, 2, "b".into(), "d".into(), 50), (3, 1, "d".into(), "k".into(), 50)];
    assert_eq!(requests(&mut coverage, seconds(2)), halves);

    coverage.advance(1, ts(70), seconds(3));
    coverage.ended(3, EndReason::Moved, seconds(3));
    let merged = || vec![region(1, "", "k")];
    assert_eq!(actions(&mut coverage, seconds(4)), [Action::FindRegions(range("d", "k"))]);
    coverage.regions_found(merged(), seconds(4));
    assert_eq!(actions(&mut coverage, seconds(4)), [], "region 1 still has its old subscription");
    coverage.ended(1, EndReason::Moved, seconds(4));
    assert_eq!(actions(&mut coverage, seconds(5)), [Action::FindRegions(range("b", "k"))]);
    coverage.regions_found(merged(), seconds(5));
    assert_eq!(requests(&mut coverage, seconds(5)), [(1, 3, "b".into(), "k".into(), 50)]);
    assert_eq!(coverage.resolved(), ts(50));
}

#[test]
fn one_subscription_has_all_wanted_keys_of_its_region() {
    let wanted = vec![range("b", "c"), range("e", "f"), range("x", "y")];
    let mut coverage = subscribed(wanted, vec![region(1, "", "m"), region(2, "m", "z")]);
    coverage.advance(1, ts(20), seconds(1));
    coverage.ended(1, EndReason::Moved, seconds(1));
    assert_eq!(actions(&mut coverage, seconds(2)), [Action::FindRegions(range("b", "f"))]);
    coverage.regions_found(vec![region(1, "", "m")], seconds(2));
    assert_eq!(requests(&mut coverage, seconds(2)), [(1, 2, "b".into(), "f".into(), 20)]);
}

#[test]
fn pd_is_asked_again_for_keys_that_it_does_not_know() {
    let mut coverage = Coverage::new(vec![range("b", "y")], ts(10));
    assert_eq!(actions(&mut coverage, seconds(0)), [Action::FindRegions(range("b", "y"))]);
    // PD returns the first regions, and one is missing.
    coverage.regions_found(vec![region(1, "", "d"), region(3, "f", "k")], seconds(0));
    assert_eq!(requests(&mut coverage, seconds(0)).len(), 2);
    coverage.regions_found(Vec::new(), seconds(0));
    assert_eq!(actions(&mut coverage, seconds(0)), [], "all keys wait for the end of a pause");
    assert_eq!(actions(&mut coverage, seconds(1)), [Action::FindRegions(range("d", "y"))]);
    assert_eq!(coverage.resolved(), ts(10));
}

#[test]
fn regions_without_the_requested_keys_do_not_cause_requests_without_a_pause() {
    for wrong in [region(1, "", "a"), region(1, "b", "b"), region(1, "k", "a")] {
        let mut coverage = Coverage::new(vec![range("b", "y")], ts(10));
        actions(&mut coverage, seconds(0));
        coverage.regions_found(vec![wrong.clone()], seconds(0));
        assert_eq!(actions(&mut coverage, seconds(0)), [], "{wrong:?}");
        coverage.regions_found(Vec::new(), seconds(0));
        assert_eq!(
            actions(&mut coverage, seconds(1)),
            [Action::FindRegions(range("b", "y"))],
            "{wrong:?}"
        );
        // An answer with the same region twice.
        coverage.regions_found(vec![region(1, "", "z"), region(1, "", "z")], seconds(1));
        assert_eq!(requests(&mut coverage, seconds(1)), [(1, 1, "b".into(), "y".into(), 10)]);
    }
}

#[test]
fn a_busy_store_and_a_new_leader_get_the_same_region() {
    let mut coverage = subscribed(vec![range("b", "y")], vec![region(1, "", "z")]);
    coverage.ended(1, EndReason::Busy { pause: seconds(3) }, seconds(1));
    assert_eq!(actions(&mut coverage, seconds(3)), []);
    assert_eq!(requests(&mut coverage, seconds(4)), [(1, 2, "b".into(), "y".into(), 10)]);
    coverage.ended(1, EndReason::NewLeader { store: 7 }, seconds(4));
    let again = actions(&mut coverage, seconds(5));
    assert!(matches!(&again[..], [Action::Subscribe(request)] if request.store == 7), "{again:?}");
    assert!(coverage.store_failed(1, seconds(5)).is_empty(), "the region has moved");
    assert_eq!(coverage.store_failed(7, seconds(5)), [1]);
    assert_eq!(actions(&mut coverage, seconds(6)), [Action::FindRegions(range("b", "y"))]);
}

#[test]
fn a_silent_region_is_searched_for_locks_and_then_subscribed_again() {
    let mut coverage = subscribed(vec![range("b", "y")], vec![region(1, "", "z")]);
    assert_eq!(actions(&mut coverage, seconds(3)), []);
    let is_lock_check =
        |actions: &[Action]| matches!(actions, [Action::ResolveLocks { region: 1, .. }]);
    assert!(is_lock_check(&actions(&mut coverage, seconds(4))));
    assert_eq!(actions(&mut coverage, seconds(30)), [], "the check still runs");
    coverage.locks_resolved(1, true, seconds(30));
    assert!(coverage.waits_for().contains("may still commit"), "{}", coverage.waits_for());
    assert!(is_lock_check(&actions(&mut coverage, seconds(40))));
    coverage.locks_resolved(1, false, seconds(41));
    assert!(is_lock_check(&actions(&mut coverage, seconds(89))));
    let again = actions(&mut coverage, seconds(90));
    assert_eq!(again, [Action::Unsubscribe { store: 1, region: 1, request_id: 1 }]);
    assert_eq!(actions(&mut coverage, seconds(91)), [Action::FindRegions(range("b", "y"))]);
}

#[test]
fn a_large_transaction_keeps_its_subscription_but_new_ones_do_not() {
    let ends_at = |start_second: fn(u64) -> u64| {
        let mut coverage = subscribed(vec![range("b", "y")], vec![region(1, "", "z")]);
        (1..1000).find(|now| {
            let start_ts = StartTs::from(Ts::compose(start_second(*now) * 1000, 0));
            coverage.changes_arrived(1, start_ts, seconds(*now));
            actions(&mut coverage, seconds(*now));
            coverage.subscriptions.is_empty()
        })
    };
    assert_eq!(ends_at(|_| 1), None);
    assert_eq!(ends_at(|now| now), Some(119));
}

/// If messages take longer than the limit, a new subscription must not end before the first one
/// arrives.
#[test]
fn a_region_that_was_silent_gets_more_time() {
    let mut coverage = subscribed(vec![range("b", "y")], vec![region(1, "", "z")]);
    let mut now = Duration::ZERO;
    for attempts in 1..9 {
        let began = now;
        while coverage.subscriptions.contains_key(&1) {
            now += Duration::from_secs(1);
            actions(&mut coverage, now);
            coverage.locks_resolved(1, false, now);
        }
        assert_eq!(now - began, seconds(60 * u64::min(attempts, 6)));
        now += seconds(2);
        assert_eq!(actions(&mut coverage, now), [Action::FindRegions(range("b", "y"))]);
        coverage.regions_found(vec![region(1, "", "z")], now);
        assert_eq!(requests(&mut coverage, now).len(), 1);
        coverage.scan_ended(1, now);
    }
}

#[test]
fn a_store_gets_a_limited_number_of_scans() {
    let first = u64::from(b'a');
    let rest = MAX_SCANS as u64;
    let key = |number: u64| Bytes::from(vec![b'k', (first + number) as u8]);
    let region = |number| Region {
        range: KeyRange { start: key(number), end: key(number + 1) },
        ..region(number, "", "")
    };
    let mut coverage = Coverage::new(vec![range("k", "l")], ts(10));
    actions(&mut coverage, seconds(0));
    coverage.regions_found((0..rest + 2).map(region).collect(), seconds(0));
    assert_eq!(requests(&mut coverage, seconds(0)).len(), MAX_SCANS);
    coverage.scan_ended(0, seconds(1));
    assert_eq!(requests(&mut coverage, seconds(1)).len(), 1);
}
