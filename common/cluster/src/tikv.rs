//! A client of TiKV, for reads at a timestamp and the outcome of transactions.
//!
//! Every request goes through `call_region`, which retries it when a region moves. `regions` caches
//! the regions and connections, and `codec` encodes keys for PD. This file has the reads, `outcome`
//! asks for the status of a transaction, and `locks` scans and resolves locks.

mod codec;
mod locks;
mod outcome;
mod regions;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use binlog_proto::errorpb;
use binlog_proto::kvrpcpb::{GetRequest, KeyError, ScanRequest};
use binlog_proto::tikvpb::tikv_client::TikvClient as Grpc;
use binlog_types::{StartTs, Ts};
use bytes::Bytes;
use tokio::time::timeout;
use tonic::transport::Channel;
use tonic::{Code, Response, Status};
use tracing::debug;

pub use self::locks::{LockPage, SecondaryLocks};
pub use self::outcome::{CheckTxnStatus, ROLLBACK_AFTER, TxnStatus, expiry_time};
use self::regions::{Connection, RegionInfo, Regions};
use crate::attempts::Attempts;
use crate::error::hex;
use crate::{Error, PdClient};

/// The time limit of a call to one store.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// The time limit of a call with all its attempts.
const TOTAL_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a read waits for a lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(20);
/// How many pairs to read with one request, so that answers stay small.
const MAX_PAIRS_PER_REQUEST: u32 = 256;

/// A key and its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyValue {
    /// The key, not encoded.
    pub key: Bytes,
    /// The value at the timestamp of the read.
    pub value: Bytes,
}

/// Reads transactional keys, such as TiDB's `m…`. Cheap to clone.
#[derive(Clone, Debug)]
pub struct TikvClient {
    regions: Arc<Regions>,
}

impl TikvClient {
    /// Finds regions and stores through `pd`.
    pub fn new(pd: PdClient) -> Self {
        TikvClient { regions: Arc::new(Regions::new(pd)) }
    }

    /// Reads the value of a key at the timestamp `read_ts`.
    ///
    /// # Errors
    /// When no store has answered in time, or the key was locked for too long.
    pub async fn get(&self, key: &[u8], read_ts: Ts) -> Result<Option<Bytes>, Error> {
        const CALL_NAME: &str = "KvGet";
        let mut attempts = attempts_for_locks();
        loop {
            let send = |mut store: Grpc<Channel>, region: &RegionInfo| {
                let context = Some(region.context());
                let version = read_ts.raw();
                let request = GetRequest { context, key: key.to_vec().into(), version };
                async move { store.kv_get(request).await }
            };
            let answer =
                self.call_region(CALL_NAME, key, send, |answer| answer.region_error.as_ref()).await;
            let (answer, _) = answer?;
            match &answer.error {
                // Treat an empty value as a missing key. Transactions never store empty values, and
                // TiDB's built-in storage returns one for a missing key.
                None => {
                    return Ok(
                        (!answer.not_found && !answer.value.is_empty()).then_some(answer.value)
                    );
                }
                Some(error) => wait_for_lock(CALL_NAME, key, error, &mut attempts).await?,
            }
        }
    }

    /// Reads up to `limit` pairs of `[start, end)` in order. If it returns fewer, the range has no
    /// more. An empty `end` means no limit.
    ///
    /// # Errors
    /// Like [`Self::get`].
    pub async fn scan(
        &self,
        start: &[u8],
        end: &[u8],
        limit: u32,
        read_ts: Ts,
    ) -> Result<Vec<KeyValue>, Error> {
        let mut pairs_read: Vec<KeyValue> = Vec::new();
        let mut next_key = start.to_vec();
        let mut attempts = attempts_for_locks();
        while (pairs_read.len() as u64) < u64::from(limit)
            && (end.is_empty() || next_key.as_slice() < end)
        {
            let batch_limit = MAX_PAIRS_PER_REQUEST.min(limit - pairs_read.len() as u32);
            let RegionScan { pairs, region_end } =
                self.scan_region(&next_key, end, batch_limit, read_ts).await?;
            let mut lock_error = None;
            let count = pairs.len();
            for pair in pairs {
                match pair {
                    Ok(pair) => pairs_read.push(pair),
                    Err(error) => {
                        lock_error = Some(error);
                        break;
                    }
                }
            }
            if let Some(error) = lock_error {
                // Everything before the lock was read. Continue there when the lock is gone.
                next_key = pairs_read.last().map_or(next_key, |last| next_possible_key(&last.key));
                wait_for_lock("KvScan", &next_key, &error, &mut attempts).await?;
            } else if count as u64 >= u64::from(batch_limit) {
                next_key = pairs_read.last().map_or(next_key, |last| next_possible_key(&last.key));
            } else if region_end.is_empty() {
                break;
            } else {
                next_key = region_end;
            }
        }
        Ok(pairs_read)
    }

    /// Reads the part of the range that is in one region.
    async fn scan_region(
        &self,
        start: &[u8],
        end: &[u8],
        limit: u32,
        read_ts: Ts,
    ) -> Result<RegionScan, Error> {
        const CALL_NAME: &str = "KvScan";
        let send = |mut store: Grpc<Channel>, region: &RegionInfo| {
            let ends_in_region =
                !end.is_empty() && (region.end.is_empty() || end < region.end.as_slice());
            let end_key = if ends_in_region { end.to_vec() } else { region.end.clone() };
            let request = ScanRequest {
                context: Some(region.context()),
                start_key: start.to_vec().into(),
                end_key: end_key.into(),
                limit,
                version: read_ts.raw(),
                ..Default::default()
            };
            async move { store.kv_scan(request).await }
        };
        let answer =
            self.call_region(CALL_NAME, start, send, |answer| answer.region_error.as_ref()).await;
        let (answer, region) = answer?;
        if let Some(error) = answer.error {
            return Ok(RegionScan { pairs: vec![Err(error)], region_end: region.end });
        }
        let mut pairs = Vec::with_capacity(answer.pairs.len());
        let mut last_key = start.to_vec();
        for pair in answer.pairs {
            if let Some(error) = pair.error {
                pairs.push(Err(error));
                break;
            }
            // Without this check, a store that repeats its answer would cause an endless loop.
            if pair.key.as_ref() < last_key.as_slice()
                || (!pairs.is_empty() && pair.key.as_ref() == last_key.as_slice())
            {
                let key = hex(&pair.key);
                let last_key = hex(&last_key);
                let why = format!("the answer is not in order: key {key} after {last_key}");
                return Err(Error::KeyRefused { call: CALL_NAME, key: hex(start), why });
            }
            last_key = pair.key.to_vec();
            pairs.push(Ok(KeyValue { key: pair.key, value: pair.value }));
        }
        Ok(RegionScan { pairs, region_end: region.end })
    }

    /// Sends a request to the region of `key`. Retries, following region moves, until it succeeds
    /// or times out.
    async fn call_region<R, Fut>(
        &self,
        call: &'static str,
        key: &[u8],
        send: impl Fn(Grpc<Channel>, &RegionInfo) -> Fut,
        region_error: fn(&R) -> Option<&errorpb::Error>,
    ) -> Result<(R, RegionInfo), Error>
    where
        Fut: Future<Output = Result<Response<R>, Status>>,
    {
        let mut attempts =
            Attempts::new(Duration::from_millis(10), Duration::from_secs(1), TOTAL_TIMEOUT);
        loop {
            let (last_error, min_pause) = match self.attempt(call, key, &send, region_error).await?
            {
                Attempt::Served(answer, region) => return Ok((answer, region)),
                Attempt::Failed { why, min_pause } => (why, min_pause),
            };
            debug!(call, key = %hex(key), last_error, "trying the region again");
            if !attempts.wait(min_pause).await {
                let key = hex(key);
                let waited = attempts.elapsed();
                return Err(Error::RegionUnavailable { call, key, waited, last_error });
            }
        }
    }

    async fn attempt<R, Fut>(
        &self,
        call: &'static str,
        key: &[u8],
        send: impl Fn(Grpc<Channel>, &RegionInfo) -> Fut,
        region_error: fn(&R) -> Option<&errorpb::Error>,
    ) -> Result<Attempt<R>, Error>
    where
        Fut: Future<Output = Result<Response<R>, Status>>,
    {
        let retry = |why| Ok(Attempt::Failed { why, min_pause: Duration::ZERO });
        let region = match self.regions.locate(key).await? {
            Ok(region) => region,
            Err(why) => return retry(why),
        };
        let Connection { url, grpc } = match self.regions.connection(&region).await? {
            Ok(connection) => connection,
            Err(why) => {
                self.regions.forget(&region);
                return retry(why);
            }
        };
        let no_answer =
            |_| Err(Status::deadline_exceeded(format!("no answer within {CALL_TIMEOUT:?}")));
        match timeout(CALL_TIMEOUT, Box::pin(send(grpc, &region))).await.unwrap_or_else(no_answer) {
            Ok(answer) => {
                let answer = answer.into_inner();
                match region_error(&answer) {
                    None => Ok(Attempt::Served(answer, region)),
                    Some(error) => {
                        let why = format!("{url}: {}", describe_region_error(error));
                        Ok(Attempt::Failed { why, min_pause: self.update_region(&region, error) })
                    }
                }
            }
            Err(status) if status.code() == Code::Unimplemented => {
                let waited = Duration::ZERO;
                let status = Box::new(status);
                Err(Error::CallFailed { call, endpoint: url, waited, status })
            }
            Err(status) => {
                self.regions.forget_store(&region);
                retry(format!("{url}: {status}"))
            }
        }
    }

    /// Updates the cached region after an error. Returns how long its store asks us to wait.
    fn update_region(&self, region: &RegionInfo, error: &errorpb::Error) -> Duration {
        if let Some(busy) = &error.server_is_busy {
            return Duration::from_millis(busy.backoff_ms.min(5_000));
        }
        match error.not_leader.as_ref().map(|e| e.leader) {
            Some(Some(leader)) if leader.store_id != 0 => self.regions.set_leader(region, leader),
            Some(_) => self.regions.forget(region),
            None if error.epoch_not_match.is_some()
                || error.region_not_found.is_some()
                || error.key_not_in_region.is_some() =>
            {
                self.regions.forget(region);
            }
            // An unknown error may mean that another store has this address now.
            None => self.regions.forget_store(region),
        }
        Duration::ZERO
    }
}

/// The result of one scan request to a region.
struct RegionScan {
    /// The pairs in key order. An error, such as a lock conflict, ends the list.
    pairs: Vec<Result<KeyValue, KeyError>>,
    /// The first key of the next region; empty for the last region.
    region_end: Vec<u8>,
}

enum Attempt<R> {
    Served(R, RegionInfo),
    /// The call failed, but the next attempt may succeed.
    Failed {
        why: String,
        min_pause: Duration,
    },
}

fn describe_region_error(error: &errorpb::Error) -> String {
    let kind = if error.not_leader.is_some() {
        "not leader"
    } else if error.epoch_not_match.is_some() {
        "epoch not match"
    } else if error.region_not_found.is_some() {
        "region not found"
    } else if error.key_not_in_region.is_some() {
        "key not in region"
    } else if error.server_is_busy.is_some() {
        "server is busy"
    } else {
        "region error"
    };
    format!("{kind}: {}", error.message)
}

/// The next possible key after `key`.
fn next_possible_key(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

fn attempts_for_locks() -> Attempts {
    Attempts::new(Duration::from_millis(20), Duration::from_millis(500), LOCK_TIMEOUT)
}

/// If `error` is a lock conflict, backs off before the next attempt. Fails on any other error, or
/// on timeout.
async fn wait_for_lock(
    call: &'static str,
    key: &[u8],
    error: &KeyError,
    attempts: &mut Attempts,
) -> Result<(), Error> {
    let Some(lock) = &error.locked else {
        return Err(Error::KeyRefused { call, key: hex(key), why: format!("{error:?}") });
    };
    if !attempts.wait(Duration::ZERO).await {
        return Err(Error::KeyLocked {
            key: hex(if lock.key.is_empty() { key } else { &lock.key }),
            start_ts: StartTs::new(lock.lock_version),
            waited: attempts.elapsed(),
        });
    }
    debug!(call, key = %hex(&lock.key), start_ts = lock.lock_version, "waiting for a lock");
    Ok(())
}
