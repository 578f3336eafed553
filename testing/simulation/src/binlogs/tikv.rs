//! A model of PD and TiKV, as TiDB and the resolver see them: timestamps, the primary keys of
//! transactions, and GC.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use binlog_cluster::TxnStatus;
use binlog_types::{CommitTs, StartTs, Ts};

/// TiDB's default, and its minimum.
const GC_LIFETIME: Duration = Duration::from_secs(600);
const SERVICE_SAFE_POINT_TTL: Duration = Duration::from_secs(300);

#[derive(Debug, Default)]
pub(super) struct Tikv {
    last_ts: Ts,
    /// What TiKV knows of each transaction. GC deletes this.
    statuses: BTreeMap<StartTs, TxnStatus>,
    /// For the checks. GC does not delete this.
    rolled_back: BTreeSet<StartTs>,
    pub(super) gc_safe_point: CommitTs,
    /// The service safe point of each pump, and when it expires.
    service_safe_points: BTreeMap<usize, (Ts, Duration)>,
}

fn ts_at(time: Duration) -> Ts {
    Ts::compose(time.as_millis() as u64, 0)
}

impl Tikv {
    pub(super) fn next_ts(&mut self, now: Duration) -> Ts {
        self.last_ts = ts_at(now).max(self.last_ts.next());
        self.last_ts
    }

    /// False: the transaction was rolled back.
    pub(super) fn lock(&mut self, start_ts: StartTs, ttl_ms: u64) -> bool {
        *self.statuses.entry(start_ts).or_insert(TxnStatus::Locked { ttl_ms })
            != TxnStatus::RolledBack
    }

    /// False: the transaction was rolled back.
    pub(super) fn commit(&mut self, start_ts: StartTs, commit_ts: CommitTs) -> bool {
        let is_locked = matches!(self.status(start_ts), TxnStatus::Locked { .. });
        if is_locked {
            self.statuses.insert(start_ts, TxnStatus::Committed(commit_ts));
        }
        is_locked
    }

    pub(super) fn roll_back(&mut self, start_ts: StartTs) {
        self.statuses.insert(start_ts, TxnStatus::RolledBack);
        self.rolled_back.insert(start_ts);
    }

    pub(super) fn has_rolled_back(&self, start_ts: StartTs) -> bool {
        self.rolled_back.contains(&start_ts)
    }

    /// What `MvccGetByKey` shows.
    pub(super) fn status(&self, start_ts: StartTs) -> TxnStatus {
        self.statuses.get(&start_ts).copied().unwrap_or(TxnStatus::NotFound)
    }

    pub(super) fn check_txn_status(
        &mut self,
        start_ts: StartTs,
        now: Ts,
        rollback_if_not_exist: bool,
    ) -> TxnStatus {
        match self.status(start_ts) {
            TxnStatus::Locked { ttl_ms } if start_ts.ts().physical() + ttl_ms < now.physical() => {
                self.roll_back(start_ts);
                TxnStatus::RolledBack
            }
            TxnStatus::NotFound if rollback_if_not_exist => {
                // Not `roll_back`: the transaction may have committed before GC deleted its
                // outcome.
                self.statuses.insert(start_ts, TxnStatus::RolledBack);
                TxnStatus::RolledBackUnseen
            }
            status => status,
        }
    }

    pub(super) fn set_service_safe_point(
        &mut self,
        pump: usize,
        safe_point: Option<Ts>,
        now: Duration,
    ) {
        self.service_safe_points.remove(&pump);
        self.service_safe_points
            .extend(safe_point.map(|ts| (pump, (ts, now + SERVICE_SAFE_POINT_TTL))));
    }

    /// Deletes all outcomes up to the safe point. The real GC does so if their keys were written
    /// again.
    pub(super) fn collect_garbage(&mut self, now: Duration) {
        let held = self
            .service_safe_points
            .values()
            .filter(|(_, expires)| *expires > now)
            .map(|(ts, _)| *ts);
        let safe_point = held.fold(ts_at(now.saturating_sub(GC_LIFETIME)), Ts::min);
        self.gc_safe_point = self.gc_safe_point.max(safe_point.into());
        self.statuses.retain(|start_ts, status| match status {
            TxnStatus::Committed(commit_ts) => *commit_ts > self.gc_safe_point,
            _ => start_ts.ts() > self.gc_safe_point.ts(),
        });
    }
}
