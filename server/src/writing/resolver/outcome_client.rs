//! Asks TiKV and PD for the outcome of transactions.

use std::sync::Arc;
use std::time::Duration;

use binlog_cluster::{CheckTxnStatus, Error, PdClient, TikvClient, TxnStatus, expiry_time};
use binlog_proto::kvrpcpb::{MvccInfo, Op};
use binlog_storage::Unresolved;
use binlog_types::{CommitTs, StartTs, Ts};
use tokio::sync::Semaphore;

use super::schedule::OutcomeReply;

/// The maximum number of concurrent rollback confirmations.
const MAX_ROLLBACK_QUERIES: usize = 64;
/// TiKV is certain to keep an outcome for this long after the transaction's start. This is half of
/// TiDB's minimum GC lifetime of ten minutes.
const MIN_OUTCOME_LIFETIME: Duration = Duration::from_secs(300);

/// Asks TiKV and PD for outcomes. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct OutcomeClient {
    pub(super) pd: PdClient,
    pub(crate) tikv: TikvClient,
    /// One permit for each rollback that TiKV is asked to confirm.
    pub(super) rollback_permits: Arc<Semaphore>,
    /// How long a lock must have been expired before its transaction is rolled back.
    rollback_after: Duration,
}

impl OutcomeClient {
    pub(crate) fn new(pd: PdClient, rollback_after: Duration) -> Self {
        OutcomeClient {
            tikv: TikvClient::new(pd.clone()),
            pd,
            rollback_after,
            rollback_permits: Arc::new(Semaphore::new(MAX_ROLLBACK_QUERIES)),
        }
    }

    /// Reads the MVCC versions of the transaction's primary key. This has no side effects in TiKV.
    pub(super) async fn query_versions(
        &self,
        start_ts: StartTs,
        key: &[u8],
    ) -> Result<OutcomeReply, Error> {
        let info = self.tikv.mvcc_get_by_key(key).await?;
        Ok(read_versions(&info, start_ts))
    }

    /// Asks TiKV for the transaction's status. As a side effect, TiKV rolls back the transaction if
    /// its lock expired `rollback_after` ago. With `rollback_if_not_exist`, TiKV also rolls back a
    /// transaction that has neither a lock nor an outcome. `now` must have been fetched from PD
    /// after the prewrite arrived.
    pub(super) async fn query_status(
        &self,
        prewrite: &Unresolved,
        key: &[u8],
        watermark: CommitTs,
        now: Ts,
        rollback_if_not_exist: bool,
    ) -> Result<OutcomeReply, Error> {
        let start_ts = prewrite.start_ts;
        // Never query a start_ts in the future. TiKV would write a rollback record at that
        // timestamp, which blocks all writes to the key until then. Newer TiKV versions even panic.
        if start_ts.ts() > now {
            return Ok(OutcomeReply::NeverBegan);
        }
        let lost_through = if rollback_if_not_exist {
            self.lost_through(start_ts, watermark).await?
        } else {
            None
        };
        let query = CheckTxnStatus {
            force_sync_commit: false,
            primary: key.to_vec(),
            start_ts,
            now: expiry_time(now, self.rollback_after),
            rollback_if_not_exist: rollback_if_not_exist && lost_through.is_none(),
        };
        let status = self.tikv.check_txn_status(&query).await?;
        let lost_through = match lost_through {
            None if needs_gc_safe_point(status, prewrite, now) => {
                self.lost_through(start_ts, watermark).await?
            }
            lost_through => lost_through,
        };
        let rollback_after_ms = u64::try_from(self.rollback_after.as_millis()).unwrap_or(u64::MAX);
        let status = match status {
            // The pump treats a lock as live until `rollback_after` past its TTL.
            TxnStatus::Locked { ttl_ms } => {
                TxnStatus::Locked { ttl_ms: ttl_ms.saturating_add(rollback_after_ms) }
            }
            other => other,
        };
        Ok(read_status(status, prewrite, now, lost_through))
    }

    /// If TiKV's GC may have deleted the outcome, returns the GC safe point, an upper bound for the
    /// lost commit_ts.
    async fn lost_through(
        &self,
        start_ts: StartTs,
        watermark: CommitTs,
    ) -> Result<Option<CommitTs>, Error> {
        let gc_safe_point = CommitTs::from(self.pd.gc_safe_point().await?);
        Ok(may_be_lost(start_ts, watermark, gc_safe_point).then_some(gc_safe_point))
    }
}

/// Whether [`read_status`] needs TiKV's GC safe point. `NotFound` normally confirms a reported
/// rollback. But for an old transaction, it can also mean that GC has deleted the outcome.
pub fn needs_gc_safe_point(status: TxnStatus, prewrite: &Unresolved, now: Ts) -> bool {
    status == TxnStatus::NotFound
        && prewrite.rolled_back
        && age(prewrite.start_ts, now) >= MIN_OUTCOME_LIFETIME
}

/// Interprets the response to `CheckTxnStatus`. `lost_through` is TiKV's GC safe point, if GC may
/// have deleted the outcome.
pub fn read_status(
    status: TxnStatus,
    prewrite: &Unresolved,
    now: Ts,
    lost_through: Option<CommitTs>,
) -> OutcomeReply {
    match status {
        TxnStatus::Locked { ttl_ms } => {
            OutcomeReply::Locked { ends_in: lock_ends_in(prewrite.start_ts, ttl_ms, now) }
        }
        TxnStatus::Committed(commit_ts) => OutcomeReply::Committed(commit_ts),
        TxnStatus::RolledBack | TxnStatus::RolledBackUnseen => OutcomeReply::RolledBack,
        TxnStatus::NotFound => match lost_through {
            Some(through) => OutcomeReply::Lost { through },
            // TiDB commits only while it holds the lock. The lock is gone without a commit, so the
            // transaction was rolled back.
            None if prewrite.rolled_back => OutcomeReply::RolledBack,
            None => OutcomeReply::NotFound,
        },
    }
}

/// Whether TiKV's GC may have deleted the outcome. GC keeps outcomes above its safe point, and the
/// commit_ts is above the start_ts and the watermark.
pub fn may_be_lost(start_ts: StartTs, watermark: CommitTs, gc_safe_point: CommitTs) -> bool {
    gc_safe_point.ts() > start_ts.ts() && gc_safe_point > watermark
}

fn age(start_ts: StartTs, now: Ts) -> Duration {
    Duration::from_millis(now.physical().saturating_sub(start_ts.ts().physical()))
}

/// Returns the time until a lock expires. The TTL is measured from `start_ts`.
fn lock_ends_in(start_ts: StartTs, ttl_ms: u64, now: Ts) -> Duration {
    Duration::from_millis(ttl_ms).saturating_sub(age(start_ts, now))
}

fn read_versions(info: &MvccInfo, start_ts: StartTs) -> OutcomeReply {
    let write = info.writes.iter().find(|write| write.start_ts == start_ts.raw());
    match write {
        Some(write) if write.r#type == Op::Rollback as i32 => OutcomeReply::RolledBack,
        Some(write) if write.commit_ts > write.start_ts => {
            OutcomeReply::Committed(CommitTs::new(write.commit_ts))
        }
        Some(_) => OutcomeReply::Unknown,
        None if info.lock.as_ref().is_some_and(|lock| lock.start_ts == start_ts.raw()) => {
            OutcomeReply::Locked { ends_in: Duration::ZERO }
        }
        None => OutcomeReply::NotFound,
    }
}

#[cfg(test)]
mod tests {
    use binlog_proto::kvrpcpb::{MvccLock, MvccWrite};
    use binlog_testkit::{FakeCluster, Outcome};
    use binlog_types::TlsConfig;

    use super::*;

    #[test]
    fn versions_tell_the_outcome_of_this_transaction_only() {
        let write = |op: Op, start_ts, commit_ts| MvccWrite {
            r#type: op as i32,
            start_ts,
            commit_ts,
            ..Default::default()
        };
        let info = |writes| MvccInfo { writes, ..Default::default() };
        let ask = |writes| read_versions(&info(writes), StartTs::new(5));
        assert_eq!(
            ask(vec![write(Op::Put, 3, 4), write(Op::Lock, 5, 8)]),
            OutcomeReply::Committed(CommitTs::new(8))
        );
        assert_eq!(ask(vec![write(Op::Rollback, 5, 5)]), OutcomeReply::RolledBack);
        assert_eq!(ask(vec![write(Op::Put, 6, 7)]), OutcomeReply::NotFound);
        let lock = |start_ts| MvccInfo {
            lock: Some(MvccLock { start_ts, ..Default::default() }),
            ..Default::default()
        };
        assert_eq!(
            read_versions(&lock(5), StartTs::new(5)),
            OutcomeReply::Locked { ends_in: Duration::ZERO }
        );
        assert_eq!(read_versions(&lock(6), StartTs::new(5)), OutcomeReply::NotFound);
    }

    #[test]
    fn an_outcome_that_cannot_have_been_collected_is_not_forgotten() {
        let gone = |start_ts, watermark, gc_safe_point| {
            may_be_lost(
                StartTs::new(start_ts),
                CommitTs::new(watermark),
                CommitTs::new(gc_safe_point),
            )
        };
        assert!(gone(5, 3, 9));
        assert!(!gone(5, 3, 5));
        assert!(!gone(5, 9, 9), "it would have committed above the watermark");
        assert!(!gone(5, 3, 0), "nothing was collected yet");
    }

    #[test]
    fn a_lock_ends_by_the_oracles_time() {
        let start = StartTs::from(Ts::compose(1_000, 7));
        assert_eq!(lock_ends_in(start, 3_000, Ts::compose(1_500, 0)), Duration::from_millis(2_500));
        assert_eq!(lock_ends_in(start, 3_000, Ts::compose(9_000, 0)), Duration::ZERO);
    }

    const fn at(seconds: u64) -> Ts {
        Ts::compose(seconds * 1000, 0)
    }

    fn prewrite(start_ts: Ts) -> Unresolved {
        Unresolved {
            start_ts: StartTs::from(start_ts),
            has_key: true,
            age: Duration::from_secs(600),
            recovered: true,
            rolled_back: false,
        }
    }

    async fn outcomes(cluster: &FakeCluster) -> OutcomeClient {
        let pd = PdClient::connect(&[cluster.url()], &TlsConfig::default()).await.unwrap();
        OutcomeClient::new(pd, binlog_cluster::ROLLBACK_AFTER)
    }

    /// TiDB does not renew the lock while an optimistic COMMIT waits for another session.
    #[tokio::test]
    async fn an_expired_lock_is_left_alone_while_its_tidb_may_wait() {
        let cluster = FakeCluster::without_etcd().unwrap();
        let outcomes = outcomes(&cluster).await;
        let waiting = prewrite(at(1_000));
        cluster.set_txn("k", waiting.start_ts, Outcome::Locked { ttl_ms: 3_000 });
        let ask = async |now| {
            outcomes.query_status(&waiting, b"k", CommitTs::ZERO, now, false).await.unwrap()
        };
        assert_eq!(ask(at(1_202)).await, OutcomeReply::Locked { ends_in: Duration::from_secs(1) });
        assert_eq!(ask(at(1_203)).await, OutcomeReply::RolledBack);
    }

    /// A prewrite from before an outage that was longer than TiKV keeps outcomes.
    #[tokio::test]
    async fn a_collected_outcome_is_no_rollback() {
        let cluster = FakeCluster::without_etcd().unwrap();
        let outcomes = outcomes(&cluster).await;
        let start_ts = StartTs::from(at(1_000));
        let ask = async |key: &str, watermark: Ts| {
            let prewrite = prewrite(at(1_000));
            let watermark = CommitTs::from(watermark);
            outcomes
                .query_status(&prewrite, key.as_bytes(), watermark, at(9_000), true)
                .await
                .unwrap()
        };
        let through = CommitTs::from(at(5_000));
        cluster.set_gc_safe_point(through.ts());
        assert_eq!(ask("gone", at(900)).await, OutcomeReply::Lost { through });
        assert_eq!(cluster.txn(b"gone", start_ts), None, "it was not rolled back besides");
        cluster.set_txn("there", start_ts, Outcome::Committed(CommitTs::from(at(1_001))));
        assert_eq!(ask("there", at(900)).await, OutcomeReply::Committed(CommitTs::from(at(1_001))));
        // It would have committed above the watermark, where GC has deleted nothing yet.
        assert_eq!(ask("passed", at(5_000)).await, OutcomeReply::RolledBack);
        cluster.set_gc_safe_point(at(999));
        assert_eq!(ask("young", at(900)).await, OutcomeReply::RolledBack);
        assert_eq!(cluster.txn(b"young", start_ts), Some(Outcome::RolledBack));
    }

    /// A rollback there would block writes to the key for years.
    #[tokio::test]
    async fn tikv_is_never_asked_about_the_future() {
        let cluster = FakeCluster::without_etcd().unwrap();
        let outcomes = outcomes(&cluster).await;
        let future = prewrite(at(10_000));
        for rollback_if_not_exist in [false, true] {
            let reply = outcomes
                .query_status(&future, b"k", CommitTs::ZERO, at(9_999), rollback_if_not_exist)
                .await;
            assert_eq!(reply.unwrap(), OutcomeReply::NeverBegan);
        }
        assert_eq!(
            (cluster.calls("KvCheckTxnStatus"), cluster.txn(b"k", future.start_ts)),
            (0, None)
        );
    }

    #[tokio::test]
    async fn a_reported_rollback_is_confirmed_unless_gc_has_passed_it() {
        let cluster = FakeCluster::without_etcd().unwrap();
        let outcomes = outcomes(&cluster).await;
        let reported = Unresolved { rolled_back: true, ..prewrite(at(1_000)) };
        let watermark = CommitTs::from(at(900));
        let ask = async |now| {
            outcomes.query_status(&reported, b"k", watermark, now, false).await.unwrap()
        };
        let through = CommitTs::from(at(1_100));
        cluster.set_gc_safe_point(through.ts());
        assert_eq!(ask(at(1_001)).await, OutcomeReply::RolledBack);
        assert_eq!(cluster.calls("GetGCSafePoint"), 0, "GC comes no closer to the present");
        assert_eq!(ask(at(9_000)).await, OutcomeReply::Lost { through });
        cluster.set_gc_safe_point(at(950));
        assert_eq!(ask(at(9_000)).await, OutcomeReply::RolledBack);
        assert_eq!(cluster.txn(b"k", reported.start_ts), None, "the question has changed nothing");
        cluster.set_txn("k", reported.start_ts, Outcome::Committed(CommitTs::from(at(1_001))));
        assert_eq!(ask(at(1_002)).await, OutcomeReply::Committed(CommitTs::from(at(1_001))));
    }
}
