//! Finds how far the pumps are complete, and waits until they reach the end of a range.

use std::time::Duration;

use binlog_types::{CommitTs, SystemClock, Ts, local_time};
use tokio::time::{Instant, sleep, timeout};

use super::Pumps;
use crate::error::Error;
use crate::feed::pump_info::{PumpInfo, unreachable_error};
use crate::settings::ClusterAccess;

/// How long to wait until all running pumps are complete through the end of the range. Without new
/// binlogs, a pump advances its watermark only every few seconds.
const WATERMARK_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for a capture to reach the present. It is usually one or two seconds behind.
const PRESENT_TIMEOUT: Duration = Duration::from_secs(5);
/// After this time, log that the command is waiting.
const LOG_WAIT_AFTER: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

impl Pumps {
    /// Returns where a range ends if the user gave no stop: at the highest watermark of the running
    /// pumps. The other pumps reach it soon. If no pump runs, the stores determine the end.
    pub(crate) fn newest_watermark(&self) -> CommitTs {
        let of_replicas = self.stores.replicas().map(|replica| replica.holding.range.through);
        let newest = self.running.iter().map(|pump| pump.watermark).chain(of_replicas).max();
        newest.unwrap_or_else(|| self.stores.lowest_watermark())
    }

    /// Whether `through` is so far in the future that no watermark can reach it before the timeout.
    fn is_in_future(&self, through: CommitTs) -> bool {
        let watermarks = self.running.iter().map(|pump| pump.watermark.ts().physical());
        // If the clock of this machine is slow, the pumps know the time better.
        let now_millis = watermarks.fold(SystemClock::handle().unix_millis(), u64::max);
        through.ts().physical() > now_millis + WATERMARK_TIMEOUT.as_millis() as u64
    }

    /// Waits until a capturing pump has all that has committed so far. A pump that stays behind
    /// must not prevent the undo of an older mistake, so that is only a warning.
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

    /// Waits until the watermarks of all running pumps have reached `through`. Of replicas, only
    /// the furthest one counts.
    ///
    /// # Errors
    /// [`Error::EndsAboveWatermark`] if a watermark does not get there in time. Then the range ends
    /// in the future, or something holds the watermark back, for example an unresolved prewrite.
    pub(crate) async fn wait_for_watermark(&self, through: CommitTs) -> Result<(), Error> {
        let started = Instant::now();
        let is_in_future = self.is_in_future(through);
        let mut late: Vec<&PumpInfo> =
            self.running.iter().filter(|pump| pump.watermark < through).collect();
        if self.are_replicas() {
            if self.newest_watermark() >= through {
                return Ok(());
            }
            let furthest = late.into_iter().max_by_key(|pump| pump.watermark);
            late = Vec::from_iter(furthest);
        }
        for pump in late {
            let member = &pump.member;
            // An original pump cannot be polled. Its `watermark` is PD's time when the source was
            // opened, so a range that ends above it ended in the future.
            if pump.is_original || is_in_future {
                let holder = format!("pump {}", member.id);
                let watermark = pump.watermark;
                return Err(Error::EndsAboveWatermark { holder, watermark, through });
            }
            let mut is_announced = false;
            while let Some(client) = &pump.client {
                let hello =
                    client.hello().await.map_err(|e| unreachable_error(&member.host, &e))?;
                let watermark = CommitTs::new(hello.watermark);
                if watermark >= through {
                    break;
                }
                if !is_announced && started.elapsed() >= LOG_WAIT_AFTER {
                    is_announced = true;
                    let complete = local_time(watermark.ts());
                    let end = local_time(through.ts());
                    tracing::info!(
                        "the range ends at {end}, but pump {} is complete only up to {complete}: \
                         waiting for up to {} s",
                        member.id,
                        WATERMARK_TIMEOUT.as_secs()
                    );
                }
                if started.elapsed() >= WATERMARK_TIMEOUT {
                    tracing::warn!(
                        pump = %member.id,
                        watermark = %local_time(watermark.ts()),
                        "stopped waiting: the pump is not complete through the end of the range"
                    );
                    let holder = format!("pump {}", member.id);
                    return Err(Error::EndsAboveWatermark { holder, watermark, through });
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }
}

/// The time of PD. If the user has named only pumps, it is that of this machine.
async fn present(cluster: &ClusterAccess) -> Result<CommitTs, Error> {
    if cluster.pd_urls.is_empty() {
        return Ok(Ts::compose(SystemClock::handle().unix_millis(), 0).into());
    }
    let pd = cluster.pd().await?;
    Ok(pd.ts().await?.into())
}
