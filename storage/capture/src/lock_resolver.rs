//! Resolves the transactions that dead TiDB servers have left open. [`LockResolution`] makes the
//! decisions, and this module sends the requests to TiKV.

use std::collections::BTreeMap;
use std::time::Duration;

use binlog_cluster::{CheckTxnStatus, Error, PdClient, SecondaryLocks, TikvClient, TxnStatus};
use binlog_proto::kvrpcpb::{LockInfo, Op};
use binlog_types::{CommitTs, StartTs, Ts};
use bytes::Bytes;

use crate::key_range::KeyRange;
use crate::locks::{
    AsyncCommit, Lock, LockResolution, Outcome, PrimaryStatus, Question, SecondaryStatus,
};

/// Resolves the locks in `range` whose transactions started at or before `through`, and have either
/// finished or been expired for `rollback_after`. Returns true if a transaction may still commit,
/// in which case the scan stops after the current page of locks.
///
/// # Errors
/// When PD or TiKV fails.
pub async fn resolve_locks(
    pd: &PdClient,
    tikv: &TikvClient,
    range: &KeyRange,
    through: Ts,
    rollback_after: Duration,
) -> Result<bool, Error> {
    let Some((start, end)) = range.decode() else { return Ok(false) };
    // TiKV rejects timestamps that PD has not allocated yet.
    let through = through.min(pd.ts().await?);
    let mut next_key = Some(start);
    while let Some(start) = next_key {
        let page = tikv.scan_locks(&start, &end, through).await?;
        next_key = page.next_key;
        // Other locks, such as pessimistic ones, do not hold back the resolved timestamp.
        let prewrites = page
            .locks
            .iter()
            .filter(|lock| matches!(Op::try_from(lock.lock_type), Ok(Op::Put | Op::Del)));
        let transactions: BTreeMap<u64, &LockInfo> =
            prewrites.map(|lock| (lock.lock_version, lock)).collect();
        let mut any_alive = page.has_running_prewrite;
        for (start_ts, lock) in transactions {
            let start_ts = StartTs::new(start_ts);
            let commit_ts = match find_outcome(pd, tikv, start_ts, lock, rollback_after).await? {
                Outcome::Alive => {
                    any_alive = true;
                    continue;
                }
                Outcome::Committed(commit_ts) => Some(commit_ts),
                Outcome::RolledBack => None,
            };
            tikv.resolve_locks(&lock.key, start_ts, commit_ts).await?;
            tracing::info!(
                %start_ts,
                committed = commit_ts.is_some(),
                "resolved locks that TiDB had left behind"
            );
        }
        if any_alive {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn find_outcome(
    pd: &PdClient,
    tikv: &TikvClient,
    start_ts: StartTs,
    lock: &LockInfo,
    rollback_after: Duration,
) -> Result<Outcome, Error> {
    let ttl = Duration::from_millis(lock.lock_ttl);
    let mut resolution = LockResolution::new(
        Lock { start_ts, primary: lock.primary_lock.clone(), ttl },
        rollback_after,
    );
    loop {
        let outcome = match resolution.question().clone() {
            Question::Primary { rollback_if_not_exist, force_sync_commit } => {
                let primary = lock.primary_lock.to_vec();
                let now = pd.ts().await?;
                let check = CheckTxnStatus {
                    primary,
                    start_ts,
                    now: resolution.expiry_time(now),
                    rollback_if_not_exist,
                    force_sync_commit,
                };
                let (status, async_lock) = tikv.check_primary_lock(&check).await?;
                resolution.primary_checked(primary_status(status, async_lock), now)
            }
            Question::Prewrites(keys) => {
                resolution.prewrites_checked(have_prewrites(tikv, &keys, start_ts).await?)
            }
            Question::Secondaries(keys) => {
                let answers = tikv.check_secondary_locks(keys, start_ts).await?;
                resolution
                    .secondaries_checked(&answers.iter().map(secondary_status).collect::<Vec<_>>())
            }
        };
        if let Some(outcome) = outcome {
            return Ok(outcome);
        }
    }
}

/// Whether each key has a prewrite or an outcome of the transaction. This check is read-only.
async fn have_prewrites(
    tikv: &TikvClient,
    keys: &[Bytes],
    start_ts: StartTs,
) -> Result<bool, Error> {
    for key in keys {
        let versions = tikv.mvcc_get_by_key(key).await?;
        let own_lock = versions.lock.filter(|lock| lock.start_ts == start_ts.raw());
        let is_prewritten = own_lock.is_some_and(|lock| lock.r#type != Op::PessimisticLock as i32);
        if !is_prewritten && versions.writes.iter().all(|write| write.start_ts != start_ts.raw()) {
            return Ok(false);
        }
    }
    Ok(true)
}

fn primary_status(status: TxnStatus, async_lock: Option<LockInfo>) -> PrimaryStatus {
    let async_commit = async_lock.map(|lock| AsyncCommit {
        min_commit_ts: CommitTs::new(lock.min_commit_ts),
        secondaries: lock.secondaries,
    });
    match status {
        TxnStatus::Locked { ttl_ms } => {
            PrimaryStatus::Locked { ttl: Duration::from_millis(ttl_ms), async_commit }
        }
        TxnStatus::Committed(commit_ts) => PrimaryStatus::Committed(commit_ts),
        // `RolledBackUnseen` cannot hide a commit here: TiDB's GC resolves all locks before it
        // deletes an outcome, and this transaction still has a lock.
        TxnStatus::RolledBack | TxnStatus::RolledBackUnseen => PrimaryStatus::RolledBack,
        TxnStatus::NotFound => PrimaryStatus::NotFound,
    }
}

fn secondary_status(answer: &SecondaryLocks) -> SecondaryStatus {
    match answer {
        SecondaryLocks::Locked(locks) => {
            let highest = locks.iter().map(|lock| CommitTs::new(lock.min_commit_ts)).max();
            let all_async = locks.iter().all(|lock| lock.use_async_commit);
            SecondaryStatus::Locked { min_commit_ts: if all_async { highest } else { None } }
        }
        SecondaryLocks::Committed(commit_ts) => SecondaryStatus::Committed(*commit_ts),
        SecondaryLocks::RolledBack => SecondaryStatus::RolledBack,
    }
}
