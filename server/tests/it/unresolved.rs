//! Prewrites whose outcome never arrived. The fake TiKV answers as real ones do: with elections,
//! moved regions, and locks that are alive or expired.

use std::time::Duration;

use binlog_proto::binlog::{Binlog, BinlogType};
use binlog_proto::store::{StatsRequest, StatsResponse};
use binlog_testkit::{FakeCluster, Outcome, RegionFault};
use binlog_types::{CommitTs, StartTs, TlsConfig, Ts};
use prost::Message;
use tokio::time::{sleep, timeout};

use crate::harness::{Client, TestPump, commit, prewrite, rollback};
use crate::http::request;
use crate::replay;

const PATIENCE: Duration = Duration::from_secs(90);

/// Sends a prewrite without an outcome. Returns it with its primary key.
async fn unresolved_prewrite(
    cluster: &FakeCluster,
    client: &mut Client,
) -> (Binlog, Vec<u8>, StartTs) {
    let p = prewrite(cluster.now().as_i64(), 1, 10);
    client.send(&p).await.unwrap();
    let key = p.prewrite_key.clone().unwrap().to_vec();
    let start_ts = StartTs::new(p.start_ts as u64);
    (p, key, start_ts)
}

/// What a drainer receives: start_ts and commit_ts of each transaction.
async fn pull_transactions(client: &mut Client, through: i64) -> Vec<(i64, i64)> {
    let payloads = timeout(PATIENCE, client.pull(0, through)).await.expect("the stream stands");
    let decode = |payload| Binlog::decode(payload).unwrap();
    payloads.into_iter().map(decode).map(|b: Binlog| (b.start_ts, b.commit_ts)).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn outcomes_are_learnt_through_elections_and_moved_regions() {
    let cluster = FakeCluster::start().unwrap();
    let mut pump = replay::start(&cluster, 0).await;
    let mut expected = Vec::new();
    for n in 0..20 {
        let (p, key, start_ts) = unresolved_prewrite(&cluster, &mut pump.client).await;
        if n % 4 == 3 {
            cluster.set_txn(key, start_ts, Outcome::RolledBack);
        } else {
            let commit_ts = cluster.now().as_i64();
            cluster.set_txn(key, start_ts, Outcome::Committed(CommitTs::new(commit_ts as u64)));
            expected.push((p.start_ts, commit_ts));
        }
    }
    cluster.fail_regions([
        RegionFault::NotLeader { hint: true },
        RegionFault::NotLeader { hint: false },
        RegionFault::EpochNotMatch,
        RegionFault::RegionNotFound,
        RegionFault::ServerIsBusy,
        RegionFault::Unknown,
        RegionFault::Unavailable,
    ]);
    // One store answers late. This delays only the question to it.
    cluster.delay_store(Duration::from_secs(3));
    cluster.cut_regions(&[b"key-", b"key-47"]);
    cluster.move_leaders();
    cluster.fail_pd(2);
    let last = cluster.now().as_i64();
    assert_eq!(pull_transactions(&mut pump.client, last).await, expected);
    assert_eq!(cluster.calls("KvCheckTxnStatus"), 0, "a write record says it all");
    binlog_testkit::eventually("a fault has hit no call", async || cluster.pending_faults() == 0)
        .await;
    pump.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn live_locks_stay_and_expired_locks_are_rolled_back() {
    let cluster = FakeCluster::start().unwrap();
    let mut pump = replay::start(&cluster, 0).await;
    let (dead, dead_key, dead_ts) = unresolved_prewrite(&cluster, &mut pump.client).await;
    cluster.set_txn(dead_key.clone(), dead_ts, Outcome::Locked { ttl_ms: 4_000 });
    let (live, live_key, live_ts) = unresolved_prewrite(&cluster, &mut pump.client).await;
    cluster.set_txn(live_key.clone(), live_ts, Outcome::Locked { ttl_ms: 3_600_000 });
    let rolled_back = async {
        while cluster.txn(&dead_key, dead_ts) != Some(Outcome::RolledBack) {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(PATIENCE, rolled_back).await.expect("the dead lock stands");
    assert!(cluster.calls("KvCheckTxnStatus") >= 2);
    assert_eq!(cluster.txn(&live_key, live_ts), Some(Outcome::Locked { ttl_ms: 3_600_000 }));
    // While there are unresolved prewrites, a service safe point keeps TiKV from deleting their
    // outcome.
    let protected = async {
        while cluster.service_safe_points().values().next().copied() != Some(live_ts.ts().prev()) {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(PATIENCE, protected).await.expect("no safe point is held");
    let commit_ts = cluster.now().as_i64();
    cluster.set_txn(live_key, live_ts, Outcome::Committed(CommitTs::new(commit_ts as u64)));
    assert_eq!(pull_transactions(&mut pump.client, commit_ts).await, [(live.start_ts, commit_ts)]);
    let released = async {
        while !cluster.service_safe_points().is_empty() {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(PATIENCE, released).await.expect("the safe point is held for nobody");
    // TiDB sends a late rollback, which changes nothing.
    let late = Binlog { tp: BinlogType::Rollback as i32, ..commit(&dead, 0) };
    pump.client.send(&late).await.unwrap();
    pump.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn debug_binlog_shows_the_lock_in_tikv() {
    let cluster = FakeCluster::start().unwrap();
    let mut pump = replay::start(&cluster, 0).await;
    let (p, key, start_ts) = unresolved_prewrite(&cluster, &mut pump.client).await;
    cluster.set_txn(key, start_ts, Outcome::Locked { ttl_ms: 60_000 });
    let reply = request(&pump.addr, "GET", &format!("/debug/binlog/{}", p.start_ts)).await;
    assert!(reply.contains("PrewriteValue: \nschema_version:3"), "{reply}");
    let expected = format!("GetMvccByEncodedKey: \ninfo:<lock:<start_ts:{start_ts} primary:");
    assert!(reply.contains(&expected), "{reply}");
    pump.client.send(&commit(&p, cluster.now().as_i64())).await.unwrap();
    pump.stop().await;
}

/// PD and its etcd stop while the pump serves. The pump continues to serve, and registers again by
/// itself.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_pump_survives_an_outage_of_pd() {
    let mut cluster = FakeCluster::start().unwrap();
    let mut pump = replay::start(&cluster, 0).await;
    let start = |cluster: &FakeCluster| prewrite(cluster.now().as_i64(), 1, 10);
    let p = start(&cluster);
    pump.client.send(&p).await.unwrap();
    cluster.etcd().unwrap().kill9();
    cluster.fail_pd(5);
    let c = commit(&p, cluster.now().as_i64());
    pump.client.send(&c).await.unwrap();
    let during = start(&cluster);
    pump.client.send(&during).await.unwrap();
    cluster.etcd().unwrap().restart().unwrap();
    let done = commit(&during, cluster.now().as_i64());
    pump.client.send(&done).await.unwrap();
    let expected = [(p.start_ts, c.commit_ts), (during.start_ts, done.commit_ts)];
    assert_eq!(pull_transactions(&mut pump.client, done.commit_ts).await, expected);
    binlog_testkit::eventually("a fault has hit no call", async || cluster.pending_faults() == 0)
        .await;
    let registry =
        binlog_cluster::Registry::etcd(&[cluster.url()], &TlsConfig::default()).await.unwrap();
    let back = async {
        loop {
            let nodes = registry.list_readable(binlog_cluster::NodeKind::Pump).await;
            if nodes.is_ok_and(|nodes| nodes[0].max_commit_ts >= done.commit_ts)
                && registry
                    .live_nodes(binlog_cluster::NodeKind::Pump)
                    .await
                    .is_ok_and(|lives| lives.len() == 1)
            {
                return;
            }
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(PATIENCE, back).await.expect("the registry does not hear of it again");
    pump.stop().await;
}

/// PD's leader changes, and the member that the pump was given is removed. Writes, timestamps and
/// the registry continue to work.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_pump_follows_a_new_pd_leader() {
    let mut cluster = FakeCluster::start().unwrap();
    let first = cluster.url();
    let second = cluster.add_member().unwrap();
    let third = cluster.add_member().unwrap();
    let mut pump = replay::start(&cluster, 0).await;
    for leader in [&second, &third] {
        cluster.elect(leader);
        if *leader == third {
            cluster.stop_member(&first);
            cluster.stop_member(&second);
        }
        let (p, key, start_ts) = unresolved_prewrite(&cluster, &mut pump.client).await;
        let commit_ts = cluster.now().as_i64();
        if *leader == second {
            cluster.set_txn(key, start_ts, Outcome::Committed(CommitTs::new(commit_ts as u64)));
        } else {
            // TiKV stopped with the first member.
            pump.client.send(&commit(&p, commit_ts)).await.unwrap();
        }
        let found = pull_transactions(&mut pump.client, commit_ts).await;
        assert_eq!(found.last(), Some(&(p.start_ts, commit_ts)));
    }
    let registry = binlog_cluster::Registry::etcd(&[third], &TlsConfig::default()).await.unwrap();
    pump.stop().await;
    let nodes = registry.list_readable(binlog_cluster::NodeKind::Pump).await.unwrap();
    assert_eq!(nodes[0].state, binlog_cluster::NodeState::Paused);
}

/// The age of a prewrite is measured by this machine's monotonic clock, so a jump of PD's clock
/// does not make it older.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_jump_of_pds_clock_rolls_nothing_back() {
    let cluster = FakeCluster::start().unwrap();
    let mut pump = replay::start(&cluster, 0).await;
    let (p, key, start_ts) = unresolved_prewrite(&cluster, &mut pump.client).await;
    let before = cluster.now();
    cluster.set_tso_floor(Ts::compose(before.physical() + 7_200_000, 0));
    assert!(cluster.now().physical() > before.physical() + 7_000_000);
    // TiDB has not locked the key yet, and the pump asks about it more than once.
    let asked = async {
        while cluster.calls("MvccGetByKey") < 3 {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(PATIENCE, asked).await.expect("nobody asks");
    assert_eq!(cluster.calls("KvCheckTxnStatus"), 0);
    assert_eq!(cluster.txn(&key, start_ts), None);
    let commit_ts = cluster.now().as_i64();
    pump.client.send(&commit(&p, commit_ts)).await.unwrap();
    assert_eq!(pull_transactions(&mut pump.client, commit_ts).await, [(p.start_ts, commit_ts)]);
    pump.stop().await;
}

async fn stats(client: &mut Client) -> StatsResponse {
    let request = StatsRequest { cluster_id: client.hello.cluster_id };
    client.store.stats(request).await.unwrap().into_inner()
}

/// Waits until every prewrite of the pump has an outcome.
async fn wait_until_resolved(client: &mut Client) -> StatsResponse {
    let resolved = async {
        loop {
            let stats = stats(client).await;
            if stats.pending == 0 {
                return stats;
            }
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(PATIENCE, resolved).await.expect("a prewrite stays unresolved")
}

/// TiDB reports a rollback whenever its commit returns an error, even if the commit succeeded.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_transaction_that_committed_survives_the_rollback_that_tidb_reports() {
    let cluster = FakeCluster::start().unwrap();
    let mut pump = replay::start(&cluster, 0).await;
    let (done, key, start_ts) = unresolved_prewrite(&cluster, &mut pump.client).await;
    let first = cluster.now();
    cluster.set_txn(key, start_ts, Outcome::Committed(CommitTs::from(first)));
    pump.client.send(&rollback(&done)).await.unwrap();
    assert_eq!(stats(&mut pump.client).await.pending, 0, "the answer waits for TiKV");

    // The commit is still on its way to TiKV.
    let (late, key, start_ts) = unresolved_prewrite(&cluster, &mut pump.client).await;
    cluster.set_txn(key.clone(), start_ts, Outcome::Locked { ttl_ms: 60_000 });
    let mut other = pump.client.clone();
    let report = rollback(&late);
    let reported = tokio::spawn(async move { other.send(&report).await });
    sleep(Duration::from_millis(200)).await;
    let second = cluster.now();
    cluster.set_txn(key, start_ts, Outcome::Committed(CommitTs::from(second)));
    reported.await.unwrap().unwrap();

    let expected = [(done.start_ts, first.as_i64()), (late.start_ts, second.as_i64())];
    assert_eq!(pull_transactions(&mut pump.client, second.as_i64()).await, expected);
    pump.stop().await;
}

/// Conflicts are frequent in some workloads. A rollback may delay readers only until TiKV has
/// answered.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn ordinary_rollbacks_are_confirmed_at_once() {
    let cluster = FakeCluster::start().unwrap();
    let mut pump = replay::start(&cluster, 0).await;
    let start = tokio::time::Instant::now();
    let mut reports = tokio::task::JoinSet::new();
    for _ in 0..200 {
        let (p, ..) = unresolved_prewrite(&cluster, &mut pump.client).await;
        let mut client = pump.client.clone();
        reports.spawn(async move { client.send(&rollback(&p)).await });
    }
    while let Some(reported) = reports.join_next().await {
        reported.unwrap().unwrap();
    }
    let (p, ..) = unresolved_prewrite(&cluster, &mut pump.client).await;
    pump.client.send(&rollback(&p)).await.unwrap();
    assert_eq!(stats(&mut pump.client).await.pending, 0);
    assert!(start.elapsed() < Duration::from_secs(30), "{:?}", start.elapsed());
    assert_eq!(cluster.txn(&p.prewrite_key.unwrap(), StartTs::new(p.start_ts as u64)), None);
    assert_eq!(cluster.calls("GetGCSafePoint"), 0);
    pump.stop().await;
}

/// TiKV answers only after TiDB has given up waiting. The pump remembers the reported rollback.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_reported_rollback_is_confirmed_also_when_its_client_is_gone() {
    let cluster = FakeCluster::start().unwrap();
    let mut pump = replay::start(&cluster, 0).await;
    let (p, ..) = unresolved_prewrite(&cluster, &mut pump.client).await;
    // The schema follower uses some of them.
    for _ in 0..5 {
        cluster.delay_store(Duration::from_secs(1));
    }
    let report = rollback(&p);
    let gone = timeout(Duration::from_millis(200), pump.client.send(&report)).await;
    assert!(gone.is_err(), "{gone:?}");
    let start = tokio::time::Instant::now();
    assert!(wait_until_resolved(&mut pump.client).await.gaps.is_empty());
    assert!(start.elapsed() < Duration::from_secs(20), "{:?}", start.elapsed());
    pump.stop().await;
}

/// If TiKV rolled back such a transaction, nobody could write the key until that time.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_prewrite_from_the_future_delays_no_reader_and_is_not_sent_to_tikv() {
    let cluster = FakeCluster::start().unwrap();
    let mut pump = replay::start(&cluster, 0).await;
    let ten_years = 315_360_000_000;
    let future = Ts::compose(cluster.now().physical() + ten_years, 0);
    let p = prewrite(future.as_i64(), 1, 10);
    pump.client.send(&p).await.unwrap();
    let (behind, ..) = unresolved_prewrite(&cluster, &mut pump.client).await;
    let done = commit(&behind, cluster.now().as_i64());
    pump.client.send(&done).await.unwrap();
    assert_eq!(
        pull_transactions(&mut pump.client, done.commit_ts).await,
        [(behind.start_ts, done.commit_ts)]
    );
    assert_eq!(cluster.calls("KvCheckTxnStatus"), 0);
    assert_eq!(cluster.txn(&p.prewrite_key.unwrap(), StartTs::from(future)), None);
    assert!(stats(&mut pump.client).await.gaps.is_empty());
    pump.stop().await;
}

/// Nobody could ever find the outcome of such a prewrite, so readers and TiKV's GC would wait for
/// it for ever.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_prewrite_without_a_key_is_refused() {
    let cluster = FakeCluster::start().unwrap();
    let mut pump = replay::start(&cluster, 0).await;
    for key in [None, Some(bytes::Bytes::new())] {
        let p = Binlog { prewrite_key: key, ..prewrite(cluster.now().as_i64(), 1, 10) };
        let refused = pump.client.send(&p).await.unwrap_err();
        assert!(refused.message().contains("has no prewrite_key"), "{refused}");
    }
    assert_eq!(stats(&mut pump.client).await.pending, 0);
    pump.stop().await;
}

/// A prewrite is delayed on its way to the first pump, so TiDB commits through the second one. Then
/// the delayed prewrite arrives.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_late_prewrite_is_no_gap_if_another_pump_has_the_transaction() {
    let cluster = FakeCluster::start().unwrap();
    let mut first = replay::start(&cluster, 0).await;
    let mut second = replay::start(&cluster, 1).await;
    let (p, key, start_ts) = unresolved_prewrite(&cluster, &mut second.client).await;
    let done = commit(&p, cluster.now().as_i64());
    cluster.set_txn(key, start_ts, Outcome::Committed(CommitTs::new(done.commit_ts as u64)));
    second.client.send(&done).await.unwrap();
    wait_for_watermark(&mut first, done.commit_ts).await;
    first.client.send(&p).await.unwrap();
    assert_eq!(wait_until_resolved(&mut first.client).await.gaps, []);
    assert_eq!(
        pull_transactions(&mut second.client, done.commit_ts).await,
        [(p.start_ts, done.commit_ts)]
    );

    // If no pump has the transaction, it is a gap.
    let start_ts = cluster.now();
    let commit_ts = cluster.now();
    let lost = prewrite(start_ts.as_i64(), 1, 10);
    let key = lost.prewrite_key.clone().unwrap();
    cluster.set_txn(key, StartTs::from(start_ts), Outcome::Committed(CommitTs::from(commit_ts)));
    wait_for_watermark(&mut first, commit_ts.as_i64()).await;
    first.client.send(&lost).await.unwrap();
    let gaps = wait_until_resolved(&mut first.client).await.gaps;
    assert_eq!(gaps.iter().map(|gap| gap.through).collect::<Vec<_>>(), [commit_ts.raw()]);
    first.stop().await;
    second.stop().await;
}

/// Waits until the watermark of an idle pump has passed `ts`.
async fn wait_for_watermark(pump: &mut TestPump, ts: i64) {
    let passed = async {
        while stats(&mut pump.client).await.watermark < ts as u64 {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(PATIENCE, passed).await.expect("the watermark of an idle pump stands");
}
