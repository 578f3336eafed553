//! Holds back TiKV's GC with service safe points: one for future DDLs, one for running DDLs, and
//! one per copy. Each has a TTL in PD, so a dead pump cannot block GC for long.

use std::collections::HashMap;
use std::time::Duration;

use binlog_capture::Capture;
use binlog_catalog::meta::Job;
use binlog_cluster::PdClient;
use binlog_proto::saved::SavedCopy;
use binlog_types::{CommitTs, JobId, Ts};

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
    /// The DDL jobs that were seen running. Some may have ended beyond the pump's read position.
    running: HashMap<JobId, RunningJob>,
    is_new: bool,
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
        GcHolds {
            pd,
            service: format!("binlog-saving-{node}"),
            limit,
            running: HashMap::new(),
            is_new: true,
        }
    }

    pub(crate) fn renewal(&self) -> Duration {
        RENEWAL.min(self.limit / 8)
    }

    pub(crate) fn with_margin(&self, position: CommitTs) -> Ts {
        before(position.ts(), MARGIN.min(self.limit / 4))
    }

    /// Renews the safe points that protect the data of all DDLs above `position`.
    pub(crate) async fn renew(
        &mut self,
        tikv: &Tikv,
        position: CommitTs,
        now: Ts,
    ) -> Result<(), Error> {
        if std::mem::take(&mut self.is_new) {
            // A placeholder for the jobs that ended while the pump was down.
            self.running.insert(JobId(0), RunningJob { start: Ts::ZERO, seen: now });
        }
        let jobs = Capture::read_jobs(&self.pd, now.into(), tikv.rollback_after).await;
        let jobs = jobs.inspect_err(|error| tracing::warn!(%error, "cannot see the running DDLs"));
        for step in jobs.unwrap_or_default() {
            if Job::parse(&step.json).map_or(true, |job| may_remove_data(job.job_type)) {
                self.running
                    .insert(JobId(step.id), RunningJob { start: step.start_ts(), seen: now });
            }
        }
        let unread = self.with_margin(position).max(before(now, self.limit));
        self.running.retain(|_, job| job.seen > unread);
        // A dropped column loses its values long before a slow job ends.
        let first_start = self.running.values().map(|job| job.start).fold(unread, Ts::min);
        self.keep_within_limit(&format!("{}-running", self.service), first_start, now).await?;
        self.keep_within_limit(&self.service, unread, now).await
    }

    async fn keep_within_limit(&self, service: &str, wanted: Ts, now: Ts) -> Result<(), Error> {
        let wanted = wanted.max(before(now, self.limit));
        let ttl = self.limit.saturating_sub(age(wanted, now)).max(3 * self.renewal());
        self.pd.keep_versions_from(service, ttl, wanted).await?;
        Ok(())
    }

    /// Whether a job is running, or has only just ended.
    pub(crate) fn is_running(&self, job: JobId, now: Ts) -> bool {
        self.running.get(&job).is_some_and(|job| age(job.seen, now) < MARGIN)
    }

    /// Sets the copy's safe point. Returns the timestamp from which TiKV still has all versions,
    /// which is `wanted` or later.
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
