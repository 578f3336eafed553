//! Asks TiKV for the outcome of transactions.

use std::time::Duration;

use binlog_proto::kvrpcpb::{
    Action, CheckTxnStatusRequest, CheckTxnStatusResponse, LockInfo, MvccGetByKeyRequest, MvccInfo,
};
use binlog_types::{CommitTs, StartTs, Ts};
use tonic::transport::Channel;

use super::regions::RegionInfo;
use super::{Grpc, TikvClient};
use crate::Error;
use crate::error::hex;

/// The default for how long a lock must have been expired before a pump rolls its transaction back.
///
/// An expired lock does not prove that its TiDB server is dead, because TiDB does not renew the
/// locks of a small optimistic transaction. It retries the prewrite for 40 s (for example, behind
/// another session's lock), the timestamp request for 15 s, and the commit for 41 s. The default
/// `tidb_backoff_weight` doubles each of these limits, so a live TiDB server waits for at most 192
/// s. See `PrewriteMaxBackoff`, `TsoMaxBackoff` and `CommitMaxBackoff` in
/// <https://github.com/tikv/client-go/blob/3f7860f10959/txnkv/transaction/2pc.go>.
pub const ROLLBACK_AFTER: Duration = Duration::from_secs(200);

/// The time to put into [`CheckTxnStatus::now`], so that TiKV rolls back only locks that expired
/// `rollback_after` ago.
pub fn expiry_time(now: Ts, rollback_after: Duration) -> Ts {
    now.minus_millis(u64::try_from(rollback_after.as_millis()).unwrap_or(u64::MAX))
}

/// The request of [`TikvClient::check_txn_status`].
///
/// It can change the transaction: TiKV rolls back a transaction whose lock has expired.
#[derive(Clone, Debug)]
pub struct CheckTxnStatus {
    /// The transaction's primary key.
    pub primary: Vec<u8>,
    /// The transaction's start_ts.
    pub start_ts: StartTs,
    /// TiKV rolls the transaction back if its lock has expired at this time. See [`expiry_time`].
    /// Never pass [`Ts::MAX`], which expires every lock.
    pub now: Ts,
    /// Also roll back a transaction that has neither a lock nor an outcome. This also kills a live
    /// transaction that has not locked its key yet.
    pub rollback_if_not_exist: bool,
    /// Treat an async commit like any other transaction: roll it back if its primary lock has
    /// expired.
    pub force_sync_commit: bool,
}

/// The status of a transaction, by its primary key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TxnStatus {
    /// The transaction still holds a lock, so it has no outcome yet.
    Locked {
        /// The lock's TTL in milliseconds, measured from the start of the transaction.
        ttl_ms: u64,
    },
    /// The transaction committed.
    Committed(CommitTs),
    /// The transaction was rolled back, now or earlier.
    RolledBack,
    /// TiKV found neither a lock nor an outcome, and wrote a rollback as requested. The transaction
    /// may still have committed, if TiKV's GC has deleted the outcome: see
    /// [`PdClient::gc_safe_point`](crate::PdClient::gc_safe_point).
    RolledBackUnseen,
    /// There is neither a lock nor an outcome.
    NotFound,
}

impl TikvClient {
    /// Reads all MVCC versions of a key, and its lock. This has no side effects.
    ///
    /// # Errors
    /// When no store has answered in time.
    pub async fn mvcc_get_by_key(&self, key: &[u8]) -> Result<MvccInfo, Error> {
        const CALL_NAME: &str = "MvccGetByKey";
        let send = |mut store: Grpc<Channel>, region: &RegionInfo| {
            let request =
                MvccGetByKeyRequest { context: Some(region.context()), key: key.to_vec().into() };
            async move { store.mvcc_get_by_key(request).await }
        };
        let answer =
            self.call_region(CALL_NAME, key, send, |answer| answer.region_error.as_ref()).await;
        let (answer, _) = answer?;
        if !answer.error.is_empty() {
            return Err(Error::KeyRefused { call: CALL_NAME, key: hex(key), why: answer.error });
        }
        Ok(answer.info.unwrap_or_default())
    }

    /// Asks for the status of a transaction. This can change the transaction, see
    /// [`CheckTxnStatus`].
    ///
    /// # Errors
    /// When no store has answered in time, or the store refused the request.
    pub async fn check_txn_status(&self, check: &CheckTxnStatus) -> Result<TxnStatus, Error> {
        Ok(self.check_primary_lock(check).await?.0)
    }

    /// Like [`TikvClient::check_txn_status`]. Also returns the primary lock of an async commit.
    ///
    /// # Errors
    /// When no store has answered in time, or the store refused the request.
    pub async fn check_primary_lock(
        &self,
        check: &CheckTxnStatus,
    ) -> Result<(TxnStatus, Option<LockInfo>), Error> {
        const CALL_NAME: &str = "CheckTxnStatus";
        let key = &check.primary;
        let send = |mut store: Grpc<Channel>, region: &RegionInfo| {
            let request = CheckTxnStatusRequest {
                context: Some(region.context()),
                primary_key: key.clone().into(),
                lock_ts: check.start_ts.raw(),
                caller_start_ts: check.start_ts.raw(),
                current_ts: check.now.raw(),
                rollback_if_not_exist: check.rollback_if_not_exist,
                force_sync_commit: check.force_sync_commit,
                ..Default::default()
            };
            async move { store.kv_check_txn_status(request).await }
        };
        let answer =
            self.call_region(CALL_NAME, key, send, |answer| answer.region_error.as_ref()).await;
        let (answer, _) = answer?;
        let status = parse_status(&answer).map_err(|why| Error::KeyRefused {
            call: CALL_NAME,
            key: hex(key),
            why,
        })?;
        Ok((status, answer.lock_info.filter(|lock| lock.use_async_commit)))
    }
}

fn parse_status(answer: &CheckTxnStatusResponse) -> Result<TxnStatus, String> {
    if let Some(error) = &answer.error {
        return match (&error.txn_not_found, &error.locked) {
            (Some(_), _) => Ok(TxnStatus::NotFound),
            (None, Some(lock)) => Ok(TxnStatus::Locked { ttl_ms: lock.lock_ttl }),
            (None, None) => Err(format!("{error:?}")),
        };
    }
    if answer.lock_ttl > 0 || answer.lock_info.is_some() {
        return Ok(TxnStatus::Locked { ttl_ms: answer.lock_ttl });
    }
    if answer.commit_version > 0 {
        return Ok(TxnStatus::Committed(CommitTs::new(answer.commit_version)));
    }
    Ok(match answer.action() {
        Action::LockNotExistDoNothing => TxnStatus::NotFound,
        Action::LockNotExistRollback => TxnStatus::RolledBackUnseen,
        _ => TxnStatus::RolledBack,
    })
}

#[cfg(test)]
mod tests {
    use binlog_proto::kvrpcpb::{KeyError, TxnNotFound};

    use super::*;

    #[test]
    fn answers_mean_what_tikv_means() {
        let answer = CheckTxnStatusResponse::default;
        assert_eq!(parse_status(&answer()), Ok(TxnStatus::RolledBack));
        assert_eq!(
            parse_status(&CheckTxnStatusResponse { lock_ttl: 7, ..answer() }),
            Ok(TxnStatus::Locked { ttl_ms: 7 })
        );
        assert_eq!(
            parse_status(&CheckTxnStatusResponse { commit_version: 9, ..answer() }),
            Ok(TxnStatus::Committed(CommitTs::new(9)))
        );
        let nothing = Action::LockNotExistDoNothing as i32;
        assert_eq!(
            parse_status(&CheckTxnStatusResponse { action: nothing, ..answer() }),
            Ok(TxnStatus::NotFound)
        );
        let unseen = Action::LockNotExistRollback as i32;
        assert_eq!(
            parse_status(&CheckTxnStatusResponse { action: unseen, ..answer() }),
            Ok(TxnStatus::RolledBackUnseen)
        );
        let missing =
            KeyError { txn_not_found: Some(TxnNotFound::default()), ..KeyError::default() };
        assert_eq!(
            parse_status(&CheckTxnStatusResponse { error: Some(missing), ..answer() }),
            Ok(TxnStatus::NotFound)
        );
        let abort = KeyError { abort: "no".to_owned(), ..KeyError::default() };
        let aborted = CheckTxnStatusResponse { error: Some(abort), ..answer() };
        let error = parse_status(&aborted).unwrap_err();
        assert!(error.contains(r#"abort: "no""#), "{error}");
    }
}
