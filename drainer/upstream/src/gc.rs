//! Holds back TiKV's GC at the oldest snapshot that the drainer is reading.
//!
//! All readers share one service safe point in PD. A new reader lowers it immediately.
//! [`GcHolds::release_unused`] advances it, and removes it after the last reader has finished.

use std::convert::Infallible;
use std::time::Duration;

use binlog_cluster::{Error, PdClient};
use binlog_snapshot::KeptVersions;
use binlog_types::{CommitTs, Ts};
use tokio::sync::Mutex;

use crate::leases::{Lease, Leases};

/// How long TiKV's GC stays held after the drainer has stopped.
const HOLD_FOR: Duration = Duration::from_secs(3600);
const RELEASE_INTERVAL: Duration = Duration::from_millis(500);

/// A guard that protects a snapshot's versions from TiKV's GC until it is dropped.
#[derive(Debug)]
#[must_use]
pub struct GcHold {
    at: CommitTs,
    _lease: Lease,
}

impl GcHold {
    /// The oldest snapshot that is safe to read. It is later than the requested one if GC had
    /// already passed that.
    pub fn at(&self) -> CommitTs {
        self.at
    }
}

/// The service safe point that PD has.
#[derive(Debug)]
enum SafePoint {
    /// An earlier run, or a request without an answer, may have left one.
    Unknown,
    Absent,
    Held {
        wanted: CommitTs,
        granted: CommitTs,
        renewal: KeptVersions,
    },
}

#[derive(Debug)]
pub struct GcHolds {
    pd: PdClient,
    service: String,
    leases: Leases,
    safe_point: Mutex<SafePoint>,
}

impl GcHolds {
    pub(super) fn new(pd: PdClient, service: String) -> Self {
        let safe_point = Mutex::new(SafePoint::Unknown);
        GcHolds { pd, service, leases: Leases::default(), safe_point }
    }

    pub(super) async fn hold(&self, at: CommitTs) -> Result<GcHold, Error> {
        let lease = self.leases.take(at);
        let mut safe_point = self.safe_point.lock().await;
        let granted = match *safe_point {
            SafePoint::Held { wanted, granted, .. } if wanted <= at => granted,
            _ => self.move_to(&mut safe_point, self.leases.lowest().unwrap_or(at)).await?,
        };
        Ok(GcHold { at: at.max(granted), _lease: lease })
    }

    /// Takes over the hold that an earlier run left at `at`. Call this before any other method,
    /// because they replace that hold.
    pub fn inherit(&self, at: CommitTs) -> Lease {
        self.leases.take(at)
    }

    /// Lets GC advance as holds are dropped. Runs forever.
    pub async fn release_unused(&self) -> Infallible {
        loop {
            self.release_now().await;
            tokio::time::sleep(RELEASE_INTERVAL).await;
        }
    }

    /// Lets GC advance past the holds that have been dropped so far.
    pub async fn release_now(&self) {
        if let Err(error) = self.follow_leases().await {
            tracing::warn!(%error, "cannot move or release the hold on TiKV's GC");
        }
    }

    async fn follow_leases(&self) -> Result<(), Error> {
        let mut safe_point = self.safe_point.lock().await;
        match (self.leases.lowest(), &*safe_point) {
            (None, SafePoint::Absent) => Ok(()),
            (Some(lowest), SafePoint::Held { wanted, renewal, .. })
                if lowest == *wanted && renewal.is_renewing() =>
            {
                Ok(())
            }
            (Some(lowest), _) => self.move_to(&mut safe_point, lowest).await.map(drop),
            (None, _) => {
                *safe_point = SafePoint::Unknown;
                self.pd.update_service_safe_point(&self.service, Duration::ZERO, Ts::ZERO).await?;
                *safe_point = SafePoint::Absent;
                Ok(())
            }
        }
    }

    /// Returns the safe point that PD has granted.
    async fn move_to(
        &self,
        safe_point: &mut SafePoint,
        wanted: CommitTs,
    ) -> Result<CommitTs, Error> {
        *safe_point = SafePoint::Unknown;
        let (renewal, granted) =
            KeptVersions::since(self.pd.clone(), self.service.clone(), wanted.ts(), HOLD_FOR)
                .await?;
        let granted = granted.into();
        *safe_point = SafePoint::Held { wanted, granted, renewal };
        Ok(granted)
    }
}

#[cfg(test)]
mod tests {
    use binlog_testkit::FakeCluster;
    use binlog_types::TlsConfig;

    use super::*;

    #[tokio::test]
    #[ignore = "needs a server: ./dev test --all"]
    async fn the_oldest_hold_counts_and_none_is_left() {
        let cluster = FakeCluster::start().unwrap();
        let pd = PdClient::connect(&[cluster.url()], &TlsConfig::default()).await.unwrap();
        cluster.set_gc_safe_point(Ts::new(10));
        let holds = GcHolds::new(pd, "test".to_owned());
        let held_at = || cluster.service_safe_points().get("test").map(|at| at.raw());

        let inherited = holds.inherit(CommitTs::new(20));
        let first = holds.hold(CommitTs::new(30)).await.unwrap();
        let second = holds.hold(CommitTs::new(30)).await.unwrap();
        assert_eq!(held_at(), Some(20));
        assert!(holds.hold(CommitTs::new(5)).await.unwrap().at() >= CommitTs::new(10));

        drop(inherited);
        drop(first);
        holds.follow_leases().await.unwrap();
        assert_eq!(held_at(), Some(30));
        drop(second);
        holds.follow_leases().await.unwrap();
        assert_eq!(held_at(), None);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_renewal_that_has_ended_is_restarted() {
        let cluster = FakeCluster::without_etcd().unwrap();
        let pd = PdClient::connect(&[cluster.url()], &TlsConfig::default()).await.unwrap();
        let holds = GcHolds::new(pd, "test".to_owned());
        // Connect on this runtime, so that only the renewal runs on the other one.
        holds.follow_leases().await.unwrap();
        // The end of its runtime ends the renewal task, as a panic would.
        let _hold = tokio::task::block_in_place(|| {
            let runtime = tokio::runtime::Runtime::new().unwrap();
            runtime.block_on(holds.hold(CommitTs::new(20))).unwrap()
        });
        let is_renewing = async || {
            let safe_point = holds.safe_point.lock().await;
            matches!(&*safe_point, SafePoint::Held { renewal, .. } if renewal.is_renewing())
        };
        assert!(!is_renewing().await);
        cluster.expire_service_safe_points();

        holds.follow_leases().await.unwrap();
        assert!(is_renewing().await);
        assert_eq!(cluster.service_safe_points().get("test"), Some(&Ts::new(20)));
    }
}
