//! Resolves the locks that dead TiDB servers have left in a TiKV with several regions.

use std::time::Duration;

use binlog_capture::{KeyRange, resolve_locks};
use binlog_cluster::{PdClient, ROLLBACK_AFTER, TikvClient};
use binlog_proto::kvrpcpb::{LockInfo, Op};
use binlog_testkit::{FakeCluster, Outcome};
use binlog_types::{CommitTs, StartTs, TlsConfig, Ts};

const SHORT: u64 = 3_000;
const LONG: u64 = 3_600_000;

fn lock(key: &'static str, primary: &'static str, start_ts: Ts, ttl: u64) -> LockInfo {
    LockInfo {
        key: key.into(),
        primary_lock: primary.into(),
        lock_version: start_ts.raw(),
        lock_ttl: ttl,
        ..LockInfo::default()
    }
}

#[tokio::test]
async fn a_prewrite_that_tikv_is_just_writing_is_a_live_transaction() {
    let cluster = FakeCluster::without_etcd().unwrap();
    let pd = PdClient::connect(&[cluster.url()], &TlsConfig::default()).await.unwrap();
    let tikv = TikvClient::new(pd.clone());
    let range = KeyRange::between(b"t", b"u");
    let any_alive =
        async || resolve_locks(&pd, &tikv, &range, Ts::MAX, ROLLBACK_AFTER).await.unwrap();
    let start_ts = pd.ts().await.unwrap();

    cluster.set_running_prewrite(Some(lock("ta", "ta", start_ts, SHORT)));
    assert!(any_alive().await);
    cluster.set_running_prewrite(None);
    assert!(!any_alive().await);
    assert!(cluster.resolved_locks().is_empty());
}

#[tokio::test]
async fn expired_transactions_get_their_true_outcome_and_live_ones_stay() {
    let cluster = FakeCluster::without_etcd().unwrap();
    cluster.cut_regions(&[b"tb", b"tc"]);
    let pd = PdClient::connect(&[cluster.url()], &TlsConfig::default()).await.unwrap();
    let ts = |number| Ts::compose(cluster.now().physical() / 1000 * 1000 - 60_000, number);
    let [committed, expired, complete, incomplete, alive, pessimistic, commit_ts] =
        [1, 2, 3, 4, 5, 6, 50].map(ts);
    let set = |primary: &'static str, start_ts: Ts, outcome| {
        cluster.set_txn(primary, StartTs::new(start_ts.raw()), outcome)
    };

    set("x1", committed, Outcome::Committed(CommitTs::from(commit_ts)));
    cluster.add_prewrite_lock(lock("ta1", "x1", committed, SHORT));
    set("x2", expired, Outcome::Locked { ttl_ms: SHORT });
    cluster.add_prewrite_lock(lock("ta2", "x2", expired, SHORT));
    // An async commit has committed if all its keys have a lock, at the highest of their
    // timestamps.
    let async_lock =
        |key, primary, start_ts, min_commit_ts: u64, secondaries: &[&'static str]| LockInfo {
            use_async_commit: true,
            min_commit_ts: commit_ts.raw() + min_commit_ts,
            secondaries: secondaries.iter().map(|key| (*key).into()).collect(),
            ..lock(key, primary, start_ts, SHORT)
        };
    set("ta3", complete, Outcome::Locked { ttl_ms: SHORT });
    cluster.add_prewrite_lock(async_lock("ta3", "ta3", complete, 1, &["tb3", "z3"]));
    cluster.add_prewrite_lock(async_lock("tb3", "ta3", complete, 2, &[]));
    cluster.add_prewrite_lock(async_lock("z3", "ta3", complete, 7, &[]));
    set("tb4", incomplete, Outcome::Locked { ttl_ms: SHORT });
    cluster.add_prewrite_lock(async_lock("tb4", "tb4", incomplete, 1, &["never written"]));
    cluster.add_prewrite_lock(LockInfo {
        lock_type: Op::PessimisticLock as i32,
        ..lock("tb6", "x6", pessimistic, SHORT)
    });
    // The lock in the range has expired, but TiDB renews only the primary one.
    set("x5", alive, Outcome::Locked { ttl_ms: LONG });
    cluster.add_prewrite_lock(lock("tc5", "x5", alive, SHORT));
    // The first key of this transaction has its lock, its primary key not yet.
    cluster.add_prewrite_lock(lock("tc7", "x7", ts(7), LONG));
    let tikv = TikvClient::new(pd.clone());
    let range = |start, end| KeyRange::between(start, end);
    let resolve = async |start, end, wait| {
        resolve_locks(&pd, &tikv, &range(start, end), Ts::MAX, wait).await.unwrap()
    };
    let at = commit_ts.raw();

    // The locks expired less than a minute ago, so their TiDB may be alive. Only what has committed
    // is finished.
    assert!(resolve(b"t", b"tb", ROLLBACK_AFTER).await);
    // After the primary lock is gone, TiKV reports the outcome.
    set("ta3", complete, Outcome::Committed(CommitTs::new(at + 7)));
    assert!(resolve(b"tb", b"u", ROLLBACK_AFTER).await);
    let expected = [("ta1", at), ("ta3", at + 7), ("tb3", at + 7)];
    assert_eq!(
        cluster.resolved_locks(),
        expected.map(|(key, commit_ts)| (key.into(), commit_ts)).into()
    );
    assert_eq!(
        cluster.txn(b"x2", StartTs::new(expired.raw())),
        Some(Outcome::Locked { ttl_ms: SHORT })
    );

    let half_a_minute = Duration::from_secs(30);
    assert!(!resolve(b"t", b"tb", half_a_minute).await);
    assert!(resolve(b"t", b"u", half_a_minute).await);
    let expected = [("ta1", at), ("ta2", 0), ("ta3", at + 7), ("tb3", at + 7), ("tb4", 0)];
    assert_eq!(
        cluster.resolved_locks(),
        expected.map(|(key, commit_ts)| (key.into(), commit_ts)).into()
    );
    assert_eq!(cluster.txn(b"x7", StartTs::new(ts(7).raw())), None);
}
