//! The transactions that TiKV knows.

use std::collections::BTreeMap;

use binlog_proto::kvrpcpb::{
    Action, CheckTxnStatusRequest, CheckTxnStatusResponse, KeyError, LockInfo, MvccInfo, MvccLock,
    MvccWrite, Op, TxnNotFound,
};
use binlog_types::{CommitTs, StartTs, Ts};
use bytes::Bytes;

/// The state of a transaction in TiKV.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Its primary key is locked. The lock expires this long after the start_ts.
    Locked {
        /// Milliseconds.
        ttl_ms: u64,
    },
    /// It committed.
    Committed(CommitTs),
    /// It was rolled back.
    RolledBack,
}

/// Transactions by primary key and start_ts. Others are unknown to TiKV.
#[derive(Debug, Default)]
pub(super) struct Txns {
    outcomes: BTreeMap<Bytes, BTreeMap<StartTs, Outcome>>,
    answers: BTreeMap<Bytes, MvccInfo>,
    /// The locks of prewrites, by key.
    pub(super) prewrites: BTreeMap<Bytes, LockInfo>,
    /// The lock of an async commit that TiKV has only in memory so far.
    pub(super) running_prewrite: Option<LockInfo>,
    /// The commit_ts with which each lock was resolved; 0: rolled back.
    pub(super) resolved: BTreeMap<Bytes, u64>,
}

impl Txns {
    pub(super) fn set(&mut self, primary: Bytes, start_ts: StartTs, outcome: Outcome) {
        self.outcomes.entry(primary).or_default().insert(start_ts, outcome);
    }

    pub(super) fn get(&self, primary: &[u8], start_ts: StartTs) -> Option<Outcome> {
        self.outcomes.get(primary)?.get(&start_ts).copied()
    }

    /// Sets the complete response to `MvccGetByKey` for a key.
    pub(super) fn set_answer(&mut self, key: Bytes, info: MvccInfo) {
        self.answers.insert(key, info);
    }

    pub(super) fn mvcc(&self, key: &[u8]) -> MvccInfo {
        let mut info = self.answers.get(key).cloned().unwrap_or_default();
        for (start_ts, outcome) in self.outcomes.get(key).into_iter().flatten() {
            let start_ts = start_ts.raw();
            match outcome {
                Outcome::Locked { .. } => {
                    let primary = Bytes::copy_from_slice(key);
                    info.lock = Some(MvccLock {
                        r#type: Op::Put as i32,
                        start_ts,
                        primary,
                        short_value: Bytes::new(),
                    });
                }
                Outcome::Committed(commit_ts) => info.writes.push(MvccWrite {
                    r#type: Op::Put as i32,
                    start_ts,
                    commit_ts: commit_ts.raw(),
                    short_value: Bytes::new(),
                }),
                Outcome::RolledBack => info.writes.push(MvccWrite {
                    r#type: Op::Rollback as i32,
                    start_ts,
                    commit_ts: start_ts,
                    short_value: Bytes::new(),
                }),
            }
        }
        if let Some(lock) = self.prewrites.get(key) {
            let start_ts = lock.lock_version;
            let primary = lock.primary_lock.clone();
            info.lock = Some(MvccLock {
                r#type: lock.lock_type,
                start_ts,
                primary,
                short_value: Bytes::new(),
            });
        }
        // TiKV lists the newest write first.
        info.writes.sort_by_key(|write| std::cmp::Reverse(write.commit_ts));
        info
    }

    /// Responds to `CheckTxnStatus`. Like TiKV, this rolls back a transaction if its lock has
    /// expired. If the request says so, it also rolls back an unknown transaction.
    pub(super) fn check(&mut self, request: &CheckTxnStatusRequest) -> CheckTxnStatusResponse {
        let start_ts = StartTs::new(request.lock_ts);
        let mut answer = CheckTxnStatusResponse::default();
        match self.get(&request.primary_key, start_ts) {
            Some(Outcome::Committed(commit_ts)) => answer.commit_version = commit_ts.raw(),
            Some(Outcome::RolledBack) => {}
            Some(Outcome::Locked { ttl_ms }) => {
                let expired =
                    Ts::new(request.current_ts).physical() >= start_ts.ts().physical() + ttl_ms;
                // TiKV never rolls back an async commit by itself.
                let is_async =
                    |lock: &&LockInfo| lock.use_async_commit && !request.force_sync_commit;
                answer.lock_info =
                    self.prewrites.get(&request.primary_key).filter(is_async).cloned();
                if expired && answer.lock_info.is_none() {
                    self.set(request.primary_key.clone(), start_ts, Outcome::RolledBack);
                    answer.action = Action::TtlExpireRollback as i32;
                } else {
                    answer.lock_ttl = ttl_ms;
                }
            }
            None => match self.committed_in_answers(&request.primary_key, start_ts) {
                Some(commit_version) => answer.commit_version = commit_version,
                None if request.rollback_if_not_exist => {
                    self.set(request.primary_key.clone(), start_ts, Outcome::RolledBack);
                    answer.action = Action::LockNotExistRollback as i32;
                }
                None => {
                    let not_found = TxnNotFound {
                        start_ts: start_ts.raw(),
                        primary_key: request.primary_key.clone(),
                    };
                    answer.error =
                        Some(KeyError { txn_not_found: Some(not_found), ..Default::default() });
                }
            },
        }
        answer
    }

    fn committed_in_answers(&self, key: &[u8], start_ts: StartTs) -> Option<u64> {
        let writes = &self.answers.get(key)?.writes;
        writes
            .iter()
            .find(|w| w.start_ts == start_ts.raw() && w.r#type() != Op::Rollback)
            .map(|w| w.commit_ts)
    }
}
