//! TiKV's gRPC service.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use binlog_proto::errorpb;
use binlog_proto::kvrpcpb::{
    CheckSecondaryLocksRequest, CheckSecondaryLocksResponse, CheckTxnStatusRequest,
    CheckTxnStatusResponse, Context, GetRequest, GetResponse, KeyError, KvPair, LockInfo,
    MvccGetByKeyRequest, MvccGetByKeyResponse, Op, ResolveLockRequest, ResolveLockResponse,
    ScanLockRequest, ScanLockResponse, ScanRequest, ScanResponse,
};
use binlog_proto::tikvpb::tikv_server::Tikv;
use binlog_types::Ts;
use bytes::Bytes;
use tonic::{Request, Response, Status};

use super::regions::RegionFault;
use super::state::State;

pub(super) struct TikvService {
    pub(super) state: Arc<State>,
}

impl TikvService {
    /// Starts a call: counts it, applies the next fault, and checks the region. Returns the end of
    /// the region, or the error to send.
    async fn enter(
        &self,
        method: &'static str,
        context: Option<&Context>,
        key: &[u8],
    ) -> Result<Result<Vec<u8>, errorpb::Error>, Status> {
        self.state.count(method);
        let (fault, delay) = self.state.faults.lock().take_region();
        if let Some(delay) = delay {
            tokio::time::sleep(delay).await;
        }
        let regions = self.state.regions.lock();
        match fault {
            Some(RegionFault::Unavailable) => Err(Status::unavailable("test")),
            Some(fault) => Ok(Err(*regions.fault(fault, key))),
            None => Ok(regions.check(context, key).map_err(|error| *error)),
        }
    }

    /// Refuses timestamps that PD has not returned yet.
    ///
    /// TiKV remembers the highest timestamp in requests, and gives async commits higher ones. A
    /// wrong timestamp could therefore break transactions. Newer TiKV versions return an error or
    /// crash, older ones accept it.
    fn refuse_the_future(&self, request: &CheckTxnStatusRequest) -> Option<errorpb::Error> {
        let asked = request.lock_ts.max(request.caller_start_ts).max(request.current_ts);
        let now = self.state.oracle.reached().raw();
        let message = format!("invalid max_ts update: {asked} exceeds the limit {now}");
        (asked > now).then(|| errorpb::Error { message, ..Default::default() })
    }

    /// The first key of `start..end` whose lock stops a read at `version`.
    fn locked(&self, start: &[u8], end: &[u8], version: u64) -> Option<(Bytes, KeyError)> {
        let inside = |key: &[u8]| key >= start && (end.is_empty() || key < end);
        let locks = [self.prewrite_lock(inside, version), self.passing_lock(inside, version)];
        locks.into_iter().flatten().min_by(|left, right| left.0.cmp(&right.0))
    }

    fn prewrite_lock(
        &self,
        inside: impl Fn(&[u8]) -> bool,
        version: u64,
    ) -> Option<(Bytes, KeyError)> {
        let txns = self.state.txns.lock();
        let lock = txns.prewrites.values().find(|lock| {
            let changes_value = matches!(Op::try_from(lock.lock_type), Ok(Op::Put | Op::Del));
            changes_value && inside(&lock.key) && lock.lock_version <= version
        })?;
        Some((lock.key.clone(), KeyError { locked: Some(lock.clone()), ..KeyError::default() }))
    }

    /// See [`FakeCluster::lock`](crate::FakeCluster::lock).
    fn passing_lock(
        &self,
        inside: impl Fn(&[u8]) -> bool,
        version: u64,
    ) -> Option<(Bytes, KeyError)> {
        let mut locks = self.state.locks.lock();
        let (key, lock) =
            locks.iter_mut().find(|(key, lock)| inside(key) && lock.start_ts.raw() <= version)?;
        let error = KeyError {
            locked: Some(LockInfo {
                primary_lock: key.clone(),
                lock_version: lock.start_ts.raw(),
                key: key.clone(),
                lock_ttl: 3000,
                txn_size: 1,
                ..LockInfo::default()
            }),
            ..Default::default()
        };
        let key = key.clone();
        if let Some(left) = &mut lock.reads {
            *left = left.saturating_sub(1);
            if *left == 0 {
                locks.remove(&key);
            }
        }
        Some((key, error))
    }
}

/// The smallest key above `key`.
fn next_key(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

#[tonic::async_trait]
impl Tikv for TikvService {
    async fn kv_get(&self, request: Request<GetRequest>) -> Result<Response<GetResponse>, Status> {
        let request = request.into_inner();
        let mut answer = GetResponse::default();
        match self.enter("KvGet", request.context.as_ref(), &request.key).await? {
            Err(error) => answer.region_error = Some(error),
            Ok(_) => match self.locked(&request.key, &next_key(&request.key), request.version) {
                Some((_, error)) => answer.error = Some(error),
                None => match self.state.map.lock().get(&request.key, Ts::new(request.version)) {
                    Some(value) => answer.value = value,
                    None => answer.not_found = !self.state.unistore.load(Ordering::Relaxed),
                },
            },
        }
        Ok(Response::new(answer))
    }

    async fn kv_scan(
        &self,
        request: Request<ScanRequest>,
    ) -> Result<Response<ScanResponse>, Status> {
        let request = request.into_inner();
        let region_end =
            match self.enter("KvScan", request.context.as_ref(), &request.start_key).await? {
                Err(error) => {
                    return Ok(Response::new(ScanResponse {
                        region_error: Some(error),
                        ..Default::default()
                    }));
                }
                Ok(end) => end,
            };
        // TiKV returns only keys of one region, even if the request goes further.
        let within =
            !request.end_key.is_empty() && (region_end.is_empty() || request.end_key < region_end);
        let end = if within { request.end_key.to_vec() } else { region_end };
        let limit = request.limit as usize;
        let lock = self.locked(&request.start_key, &end, request.version);
        let stop = lock.as_ref().map_or(end.as_slice(), |(key, _)| key);
        let found =
            self.state.map.lock().scan(&request.start_key, stop, limit, Ts::new(request.version));
        let mut pairs: Vec<KvPair> =
            found.into_iter().map(|(key, value)| KvPair { error: None, key, value }).collect();
        if let Some((key, error)) = lock
            && pairs.len() < limit
        {
            pairs.push(KvPair { error: Some(error), key, value: Bytes::new() });
        }
        Ok(Response::new(ScanResponse { region_error: None, pairs, error: None }))
    }

    async fn kv_check_txn_status(
        &self,
        request: Request<CheckTxnStatusRequest>,
    ) -> Result<Response<CheckTxnStatusResponse>, Status> {
        let request = request.into_inner();
        let answer = match self
            .enter("KvCheckTxnStatus", request.context.as_ref(), &request.primary_key)
            .await?
        {
            Err(error) => {
                CheckTxnStatusResponse { region_error: Some(error), ..Default::default() }
            }
            Ok(_) => match self.refuse_the_future(&request) {
                Some(error) => {
                    CheckTxnStatusResponse { region_error: Some(error), ..Default::default() }
                }
                None => self.state.txns.lock().check(&request),
            },
        };
        Ok(Response::new(answer))
    }

    async fn kv_scan_lock(
        &self,
        request: Request<ScanLockRequest>,
    ) -> Result<Response<ScanLockResponse>, Status> {
        let request = request.into_inner();
        let mut answer = ScanLockResponse::default();
        match self.enter("KvScanLock", request.context.as_ref(), &request.start_key).await? {
            Err(error) => answer.region_error = Some(error),
            Ok(region_end) => {
                let txns = self.state.txns.lock();
                let keys = request.start_key..request.end_key;
                if let Some(lock) = &txns.running_prewrite
                    && keys.contains(&lock.key)
                    && lock.lock_version <= request.max_version
                {
                    answer.error =
                        Some(KeyError { locked: Some(lock.clone()), ..KeyError::default() });
                    return Ok(Response::new(answer));
                }
                let locks = txns.prewrites.range(keys).map(|(_, lock)| lock);
                let locks = locks.filter(|lock| {
                    lock.lock_version <= request.max_version
                        && (region_end.is_empty() || lock.key < region_end)
                });
                answer.locks = locks.take(request.limit as usize).cloned().collect();
            }
        }
        Ok(Response::new(answer))
    }

    async fn kv_check_secondary_locks(
        &self,
        request: Request<CheckSecondaryLocksRequest>,
    ) -> Result<Response<CheckSecondaryLocksResponse>, Status> {
        let request = request.into_inner();
        let mut answer = CheckSecondaryLocksResponse::default();
        for key in &request.keys {
            if let Err(error) =
                self.enter("KvCheckSecondaryLocks", request.context.as_ref(), key).await?
            {
                return Ok(Response::new(CheckSecondaryLocksResponse {
                    region_error: Some(error),
                    ..Default::default()
                }));
            }
            let txns = self.state.txns.lock();
            match txns.prewrites.get(key).filter(|lock| lock.lock_version == request.start_version)
            {
                Some(lock) => answer.locks.push(lock.clone()),
                None => {
                    let commit_ts = txns.resolved.get(key).copied().unwrap_or(0);
                    return Ok(Response::new(CheckSecondaryLocksResponse {
                        commit_ts,
                        ..Default::default()
                    }));
                }
            }
        }
        Ok(Response::new(answer))
    }

    async fn kv_resolve_lock(
        &self,
        request: Request<ResolveLockRequest>,
    ) -> Result<Response<ResolveLockResponse>, Status> {
        let request = request.into_inner();
        let regions = self.state.regions.lock();
        let mut txns = self.state.txns.lock();
        let is_in_region = |key: &Bytes| regions.check(request.context.as_ref(), key).is_ok();
        let locks =
            txns.prewrites.values().filter(|lock| lock.lock_version == request.start_version);
        for key in locks.map(|lock| lock.key.clone()).filter(is_in_region).collect::<Vec<_>>() {
            txns.prewrites.remove(&key);
            txns.resolved.insert(key, request.commit_version);
        }
        Ok(Response::new(ResolveLockResponse::default()))
    }

    async fn mvcc_get_by_key(
        &self,
        request: Request<MvccGetByKeyRequest>,
    ) -> Result<Response<MvccGetByKeyResponse>, Status> {
        let request = request.into_inner();
        let mut answer = MvccGetByKeyResponse::default();
        match self.enter("MvccGetByKey", request.context.as_ref(), &request.key).await? {
            Err(error) => answer.region_error = Some(error),
            Ok(_) => answer.info = Some(self.state.txns.lock().mvcc(&request.key)),
        }
        Ok(Response::new(answer))
    }
}
