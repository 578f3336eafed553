//! Holds TiKV's GC with service safe points: one for the DDLs to come, and one for each copy. PD
//! ends each by itself, so a dead pump holds nothing for long.

use std::collections::VecDeque;
use std::time::Duration;

use binlog_capture::Capture;
use binlog_catalog::meta::Job;
use binlog_cluster::PdClient;
use binlog_proto::saved::SavedCopy;
use binlog_types::{CommitTs, Ts};

use crate::ddls::may_remove_data;
use crate::error::Error;
use crate::tikv::Tikv;

/// TiDB's GC stays at least ten minutes behind, so this margin costs nothing.
const MARGIN: Duration = Duration::from_mins(3);
const RENEWAL: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct GcHolds {
    pd: PdClient,
    service: String,
    limit: Duration,
    /// These jobs may have ended, but the pump has not read that far.
    running: VecDeque<RunningJob>,
}

#[derive(Debug)]
struct RunningJob {
    start: Ts,
    seen: Ts,
}

pub(crate) fn age(ts: Ts, now: Ts) -> Duration {
    Duration::from_millis(now.physical().saturating_sub(ts.physical()))
}

fn before(ts: Ts, time: Duration) -> Ts {
    ts.minus_millis(time.as_millis() as u64)
}

impl GcHolds {
    pub(crate) fn new(pd: PdClient, node: &str, limit: Duration) -> Self {
        GcHolds { pd, service: format!("binlog-saving-{node}"), limit, running: VecDeque::new() }
    }

    pub(crate) fn renewal(&self) -> Duration {
        RENEWAL.min(self.limit / 8)
    }

    pub(crate) fn with_margin(&self, position: CommitTs) -> Ts {
        before(position.ts(), MARGIN.min(self.limit / 4))
    }

    /// Keeps the data of all DDLs above `position`.
    pub(crate) async fn renew(
        &mut self,
        tikv: &Tikv,
        position: CommitTs,
        now: Ts,
    ) -> Result<(), Error> {
        // A dropped column loses its values long before a slow job ends.
        match Capture::read_jobs(&self.pd, now.into(), tikv.rollback_after).await {
            Ok(mut jobs) => {
                jobs.retain(|step| {
                    Job::parse(&step.json).map_or(true, |job| may_remove_data(job.job_type))
                });
                let start = jobs.iter().map(|job| job.start_ts()).min();
                self.running.extend(start.map(|start| RunningJob { start, seen: now }));
            }
            Err(error) => tracing::warn!(%error, "cannot see which DDLs are running"),
        }
        let oldest = before(now, self.limit);
        let unread = self.with_margin(position).max(oldest);
        self.running.retain(|job| job.seen > unread);
        let wanted = self.running.iter().map(|job| job.start).fold(unread, Ts::min).max(oldest);
        let ttl = self.limit.saturating_sub(age(wanted, now)).max(3 * self.renewal());
        self.pd.keep_versions_from(&self.service, ttl, wanted).await?;
        Ok(())
    }

    /// Returns the timestamp from which TiKV has all versions: `wanted`, or a later one.
    pub(crate) async fn keep(&self, copy: &SavedCopy, wanted: Ts, now: Ts) -> Result<Ts, Error> {
        let ttl =
            self.limit.saturating_sub(age(Ts::new(copy.began_ts), now)).max(Duration::from_secs(1));
        Ok(self.pd.keep_versions_from(&self.service_of(copy), ttl, wanted).await?)
    }

    pub(crate) async fn release(&self, copy: &SavedCopy) -> Result<(), Error> {
        self.pd.update_service_safe_point(&self.service_of(copy), Duration::ZERO, Ts::ZERO).await?;
        Ok(())
    }

    fn service_of(&self, copy: &SavedCopy) -> String {
        format!("{}-job-{}", self.service, copy.job_id)
    }
}
