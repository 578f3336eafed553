//! Finds and resolves the locks that transactions have left in TiKV.

use binlog_proto::kvrpcpb::{
    CheckSecondaryLocksRequest, KeyError, LockInfo, ResolveLockRequest, ScanLockRequest,
};
use binlog_types::{CommitTs, StartTs, Ts};
use bytes::Bytes;
use tonic::transport::Channel;

use super::regions::RegionInfo;
use super::{Grpc, TikvClient, next_possible_key};
use crate::Error;
use crate::error::hex;

const MAX_LOCKS_PER_REQUEST: u32 = 1024;

/// The status of an async commit's secondary keys in one region.
#[derive(Clone, Debug, PartialEq)]
pub enum SecondaryLocks {
    /// Every key has a lock.
    Locked(Vec<LockInfo>),
    /// The transaction has committed.
    Committed(CommitTs),
    /// The transaction was rolled back, now or earlier.
    RolledBack,
}

/// The result of one call of [`TikvClient::scan_locks`].
#[derive(Debug)]
pub struct LockPage {
    /// The locks that were found.
    pub locks: Vec<LockInfo>,
    /// The key at which to continue; `None` at the end of the range.
    pub next_key: Option<Vec<u8>>,
    /// Whether TiKV is in the middle of writing such a lock, for an async commit or 1PC. In that
    /// case it returns no locks: see `scan_lock` in
    /// <https://github.com/tikv/tikv/blob/v8.5.0/src/storage/mod.rs>.
    pub has_running_prewrite: bool,
}

impl TikvClient {
    /// Reads the first locks in `[start, end)` of transactions that started at or before `through`.
    ///
    /// # Errors
    /// When no store has answered in time, or the store refused the request.
    pub async fn scan_locks(
        &self,
        start: &[u8],
        end: &[u8],
        through: Ts,
    ) -> Result<LockPage, Error> {
        const CALL_NAME: &str = "KvScanLock";
        let end_in = |region: &RegionInfo| {
            if region.contains(end) { end.to_vec() } else { region.end.clone() }
        };
        let send = |mut store: Grpc<Channel>, region: &RegionInfo| {
            let request = ScanLockRequest {
                context: Some(region.context()),
                max_version: through.raw(),
                start_key: start.to_vec().into(),
                end_key: end_in(region).into(),
                limit: MAX_LOCKS_PER_REQUEST,
            };
            async move { store.kv_scan_lock(request).await }
        };
        let (answer, region) =
            self.call_region(CALL_NAME, start, send, |a| a.region_error.as_ref()).await?;
        if answer.error.as_ref().is_some_and(|error| error.locked.is_some()) {
            let next_key = Some(start.to_vec());
            return Ok(LockPage { locks: Vec::new(), next_key, has_running_prewrite: true });
        }
        check_refusal(CALL_NAME, start, answer.error.as_ref())?;
        let next = match answer.locks.last() {
            Some(last) if answer.locks.len() >= MAX_LOCKS_PER_REQUEST as usize => {
                next_possible_key(&last.key)
            }
            _ => end_in(&region),
        };
        let has_more = start < next.as_slice() && next.as_slice() < end;
        let next_key = has_more.then_some(next);
        Ok(LockPage { locks: answer.locks, next_key, has_running_prewrite: false })
    }

    /// Checks the secondary keys of an async commit. Returns one answer for each region.
    ///
    /// This can change the transaction: TiKV rolls it back if one of the keys has neither a lock
    /// nor an outcome.
    ///
    /// # Errors
    /// When no store has answered in time, or the store refused the request.
    pub async fn check_secondary_locks(
        &self,
        mut keys: Vec<Bytes>,
        start_ts: StartTs,
    ) -> Result<Vec<SecondaryLocks>, Error> {
        const CALL_NAME: &str = "KvCheckSecondaryLocks";
        let mut answers = Vec::new();
        while let Some(first) = keys.first() {
            let send = |mut store: Grpc<Channel>, region: &RegionInfo| {
                let keys = keys.iter().filter(|key| region.contains(key)).cloned().collect();
                let request = CheckSecondaryLocksRequest {
                    context: Some(region.context()),
                    keys,
                    start_version: start_ts.raw(),
                };
                async move { store.kv_check_secondary_locks(request).await }
            };
            let (answer, region) =
                self.call_region(CALL_NAME, first, send, |a| a.region_error.as_ref()).await?;
            check_refusal(CALL_NAME, first, answer.error.as_ref())?;
            let before = keys.len();
            keys.retain(|key| !region.contains(key));
            answers.push(match answer.commit_ts {
                0 if answer.locks.len() >= before - keys.len() => {
                    SecondaryLocks::Locked(answer.locks)
                }
                0 => SecondaryLocks::RolledBack,
                commit_ts => SecondaryLocks::Committed(CommitTs::new(commit_ts)),
            });
        }
        Ok(answers)
    }

    /// Commits all locks of a transaction in the region of `key`. Without a `commit_ts`, rolls them
    /// back.
    ///
    /// TiKV trusts the caller here. A wrong outcome destroys data.
    ///
    /// # Errors
    /// When no store has answered in time, or the store refused the request.
    pub async fn resolve_locks(
        &self,
        key: &[u8],
        start_ts: StartTs,
        commit_ts: Option<CommitTs>,
    ) -> Result<(), Error> {
        const CALL_NAME: &str = "KvResolveLock";
        let send = |mut store: Grpc<Channel>, region: &RegionInfo| {
            let request = ResolveLockRequest {
                context: Some(region.context()),
                start_version: start_ts.raw(),
                commit_version: commit_ts.map_or(0, CommitTs::raw),
            };
            async move { store.kv_resolve_lock(request).await }
        };
        let (answer, _) =
            self.call_region(CALL_NAME, key, send, |a| a.region_error.as_ref()).await?;
        check_refusal(CALL_NAME, key, answer.error.as_ref())
    }
}

fn check_refusal(call: &'static str, key: &[u8], error: Option<&KeyError>) -> Result<(), Error> {
    let Some(error) = error else { return Ok(()) };
    Err(Error::KeyRefused { call, key: hex(key), why: format!("{error:?}") })
}
