//! Determines up to which commit_ts the pumps are complete, and waits until they reach the end of a
//! range.

use std::time::Duration;

use binlog_types::{Backoff, CommitTs, Range, SystemClock, Ts, local_time};
use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use super::Pumps;
use crate::error::Error;
use crate::feed::pump_info::{PumpInfo, unreachable_error};
use crate::feed::replicas::Wanted;
use crate::settings::ClusterAccess;

/// How long to wait until all running pumps are complete through the end of the range.
const WATERMARK_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for a capture to reach the present. It is usually one or two seconds behind.
const PRESENT_TIMEOUT: Duration = Duration::from_secs(5);
/// After this time, log that the command is waiting.
const LOG_WAIT_AFTER: Duration = Duration::from_secs(1);
const FIRST_POLL_PAUSE: Duration = Duration::from_millis(2);
const MAX_POLL_PAUSE: Duration = Duration::from_millis(100);

impl Pumps {
    /// The tables whose replicas must reach the end of a range.
    fn awaited(&self) -> &Wanted {
        self.with_related.as_ref().unwrap_or(&self.wanted)
    }

    /// Returns notes for the user if lagging or late-starting replicas make `range` shorter than
    /// what other replicas hold.
    pub(crate) fn notes_on_ends(&self, range: Range) -> impl Iterator<Item = String> {
        let start = self.replicas.note_on_start(&self.wanted, range);
        start.into_iter().chain(self.replicas.note_on_end(self.awaited(), range))
    }

    /// Returns where a range ends if the user gave no stop: at the highest watermark of the running
    /// pumps, which the others will reach shortly. If no pump is running, the stores determine the
    /// end. For replicas, it is the last point at which all requested tables are complete.
    pub(crate) fn newest_watermark(&self) -> CommitTs {
        if self.are_replicas() {
            return self.replicas.end(&self.wanted).min(self.replicas.end(self.awaited()));
        }
        let newest = self.running.iter().map(|pump| pump.watermark).max();
        newest.unwrap_or_else(|| self.stores.lowest_watermark())
    }

    /// Whether `through` is so far in the future that no watermark can reach it before the timeout.
    fn is_in_future(&self, through: CommitTs) -> bool {
        let watermarks = self.running.iter().map(|pump| pump.watermark.ts().physical());
        // The local clock may be behind, so also consider the pumps' watermarks.
        let now_millis = watermarks.fold(SystemClock::handle().unix_millis(), u64::max);
        through.ts().physical() > now_millis + WATERMARK_TIMEOUT.as_millis() as u64
    }

    /// Waits until the capture includes everything that has committed so far. A lagging pump must
    /// not prevent the undo of an older mistake, so a timeout only causes a warning.
    ///
    /// # Errors
    /// [`Error::EndsAboveWatermark`] if the pump does not even reach `transaction`.
    pub(crate) async fn wait_for_present(
        &self,
        cluster: &ClusterAccess,
        transaction: Option<CommitTs>,
    ) -> Result<(), Error> {
        let present = present(cluster).await?;
        if let Some(transaction) = transaction {
            self.wait_for_watermark(transaction).await?;
        }
        match timeout(PRESENT_TIMEOUT, self.wait_for_watermark(present)).await {
            Ok(Err(Error::EndsAboveWatermark { .. })) | Err(_) => {
                tracing::warn!(
                    "the capture has not reached the present, {}: the newest changes are not read",
                    local_time(present.ts())
                );
                Ok(())
            }
            Ok(result) => result,
        }
    }

    /// Waits until the watermarks of all running pumps have reached `through`. Among replicas, only
    /// the most advanced one for each requested table counts.
    ///
    /// # Errors
    /// [`Error::EndsAboveWatermark`] on a timeout. Either the range ends in the future, or
    /// something such as an unresolved prewrite is holding a watermark back.
    pub(crate) async fn wait_for_watermark(&self, through: CommitTs) -> Result<(), Error> {
        let started = Instant::now();
        let is_in_future = self.is_in_future(through);
        let mut watermarks: Vec<CommitTs> =
            self.running.iter().map(|pump| pump.watermark).collect();
        let mut backoff = Backoff::new(FIRST_POLL_PAUSE, MAX_POLL_PAUSE);
        let mut is_announced = false;
        loop {
            let late = self.late_pumps(&watermarks, through);
            let Some(slowest) = self.slowest_pump(&watermarks, &late) else { return Ok(()) };
            let ends_too_late = |pump: usize| Error::EndsAboveWatermark {
                holder: format!("pump {}", self.running[pump].member.id),
                watermark: watermarks[pump],
                through,
            };
            // A Go pump cannot be polled. Its `watermark` is PD's time when the source was opened,
            // so a range that ends above it ended in the future.
            let original = late.iter().copied().find(|pump| self.running[*pump].is_original);
            if is_in_future || original.is_some() {
                return Err(ends_too_late(original.unwrap_or(slowest)));
            }
            let id = &self.running[slowest].member.id;
            let complete = local_time(watermarks[slowest].ts());
            if started.elapsed() >= WATERMARK_TIMEOUT {
                tracing::warn!(
                    pump = %id,
                    watermark = %complete,
                    "stopped waiting: the pump is not complete through the end of the range"
                );
                return Err(ends_too_late(slowest));
            }
            if !is_announced && started.elapsed() >= LOG_WAIT_AFTER {
                is_announced = true;
                tracing::info!(
                    "the range ends at {}, but pump {id} is complete only up to {complete}: \
                     waiting for up to {} s",
                    local_time(through.ts()),
                    WATERMARK_TIMEOUT.as_secs()
                );
            }
            let pause = backoff.next_pause();
            let polls = late.iter().map(|pump| poll(&self.running[*pump], through, pause));
            let answers = join_all(polls).await;
            // Another replica may cover the tables of one that has stopped responding.
            let may_go_on = self.are_replicas() && answers.iter().any(Result::is_ok);
            for (pump, answer) in late.into_iter().zip(answers) {
                match answer {
                    Ok(watermark) => watermarks[pump] = watermark,
                    Err(_) if may_go_on => {}
                    Err(error) => return Err(error),
                }
            }
        }
    }

    /// Among the `late` pumps, the one at whose watermark a range could end now.
    fn slowest_pump(&self, watermarks: &[CommitTs], late: &[usize]) -> Option<usize> {
        let is_reached = |pump: &&usize| self.late_pumps(watermarks, watermarks[**pump]).is_empty();
        let slowest = late.iter().filter(is_reached).max_by_key(|pump| watermarks[**pump]);
        slowest.or(late.first()).copied()
    }

    /// The running pumps to wait for, if they have these `watermarks`.
    fn late_pumps(&self, watermarks: &[CommitTs], through: CommitTs) -> Vec<usize> {
        if !self.are_replicas() {
            return (0..watermarks.len()).filter(|pump| watermarks[*pump] < through).collect();
        }
        let mut replicas = self.replicas.clone();
        for (replica, watermark) in replicas.read.iter_mut().zip(watermarks) {
            replica.holding.range.through = *watermark;
        }
        let mut late = replicas.behind(self.awaited(), through);
        late.retain(|pump| replicas.read[*pump].is_running);
        late
    }
}

/// Asks a pump to advance to `through`, and returns the watermark that it has after `pause`.
async fn poll(pump: &PumpInfo, through: CommitTs, pause: Duration) -> Result<CommitTs, Error> {
    let Some(client) = &pump.client else { return Ok(pump.watermark) };
    if !pump.member.is_replica {
        client.request_advance(through).await;
    }
    sleep(pause).await;
    let hello = client.hello().await.map_err(|e| unreachable_error(&pump.member.host, &e))?;
    Ok(CommitTs::new(hello.watermark))
}

/// The current time according to PD, or the local clock if the user named only pumps.
async fn present(cluster: &ClusterAccess) -> Result<CommitTs, Error> {
    if cluster.pd_urls.is_empty() {
        return Ok(Ts::compose(SystemClock::handle().unix_millis(), 0).into());
    }
    let pd = cluster.pd().await?;
    Ok(pd.ts().await?.into())
}
