//! Capture mode: fills the store from TiKV's change feed. The `binlog-capture` crate builds the
//! records.
//!
//! At startup, `settings`, `start` and `tables` check the configuration against the store and the
//! cluster, and choose the start position. This file runs the capture loop, while `safe_point`
//! keeps TiKV's GC from overtaking it.

mod safe_point;
pub(crate) mod settings;
pub(crate) mod start;
pub(crate) mod tables;

use std::time::Duration;

use binlog_capture::{BatchWriter, Capture, CrashRisk, MemoryLimit, everything};
use binlog_cluster::{NodeState, PdClient};
use binlog_types::{CommitTs, Range, utc};
use tokio::time::{Instant, sleep, timeout};

use self::safe_point::SafePoint;
use self::settings::CaptureSettings;
use crate::context::SharedContext;
use crate::writing::timestamps;

const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(5);
/// A capture that has not advanced for this long counts as stalled.
const STALL_TIME: Duration = Duration::from_secs(30);
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);

/// Why capture has to restart.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    Capture(#[from] binlog_capture::Error),
    #[error("cannot make TiKV keep old versions: {0}")]
    SafePoint(#[from] binlog_cluster::Error),
    #[error("TiKV's GC has passed the capture")]
    PassedByGc,
    #[error("{0}")]
    DiskFull(String),
}

/// Captures until the pump stops. Blocks the calling thread.
///
/// After a failure, capture restarts from the watermark. Meanwhile, the pump keeps serving the
/// records that it has.
pub(crate) async fn run(context: SharedContext, pd: PdClient, settings: CaptureSettings) {
    let mut safe_point = SafePoint::new(pd.clone(), context.node.id(), settings.gc_ttl);
    let keep_capturing = async {
        CrashRisk::warn(&pd).await;
        loop {
            let Err(failure) = capture(&context, &pd, &mut safe_point).await else { continue };
            let failure = tables::with_way_out(&context, failure.to_string());
            tracing::error!(error = %failure, watermark = %context.store.watermark(), "the capture \
                has failed; it begins again at the watermark");
            context.metrics.store_errors.with_label_values(&["capture"]).inc();
            *context.capture_problem.lock() = Some(failure);
            sleep(PAUSE_AFTER_FAILURE).await;
        }
    };
    context.stop.run_until_cancelled(keep_capturing).await;
    // A paused pump will return, so its safe point stays until it expires.
    if context.node.state() == NodeState::Closing
        && !matches!(timeout(RELEASE_TIMEOUT, safe_point.release()).await, Ok(Ok(())))
    {
        tracing::warn!(
            "cannot remove this pump's safe point from PD; TiKV keeps old versions until it expires"
        );
    }
}

/// Captures from the watermark to the next change of the selection, or the next reload of the
/// schema.
async fn capture(
    context: &SharedContext,
    pd: &PdClient,
    safe_point: &mut SafePoint,
) -> Result<(), Failure> {
    let store = &context.store;
    let after = start_position(context, safe_point).await?;
    check_disk(context)?;
    let rollback_after = context.settings.rollback_after;
    let snapshot = Capture::read_schema(pd, after, rollback_after).await?;
    let list = context.captured_tables.list_after(after);
    let jobs = Capture::read_jobs(pd, after, rollback_after).await?;
    if safe_point.renew(store.stored_watermark(), after).await? > after {
        return Err(Failure::PassedByGc);
    }
    let mut writer = BatchWriter::begin(store.clone(), &snapshot)?;
    writer.correct_history(&snapshot, &jobs)?;
    context.schema.notify_readers(store);
    let limit = MemoryLimit::new(context.settings.data_dir.clone());
    if list.through == CommitTs::MAX {
        tables::finish_change(store).map_err(binlog_capture::Error::from)?;
    }
    let capture = match list.tables.filter() {
        Some(tables) => Capture::of_tables(pd.clone(), &snapshot, &jobs, tables, limit)?,
        None => Capture::new(pd.clone(), &snapshot, everything(), limit)?,
    };
    let mut capture = capture
        .with_rollback_after(rollback_after)
        .continuing(store.clone())
        .ending_at(list.through);
    drop(snapshot);
    tracing::info!(
        %after, time = utc(after.ts()), tables = %list.tables,
        "capturing the changes from TiKV"
    );
    let mut advanced_at = Instant::now();
    let mut end = list.through;
    while writer.complete_through() < end {
        let batch = timeout(STALL_TIME, capture.next()).await.ok().transpose()?;
        let position = writer.complete_through();
        if safe_point.is_renewal_due() || !safe_point.is_in_force() {
            // After a crash, the pump captures again from the stored watermark.
            match safe_point.renew(store.stored_watermark(), position).await {
                Ok(oldest) if oldest > position => return Err(Failure::PassedByGc),
                Ok(_) => {}
                Err(error) if safe_point.is_in_force() => {
                    tracing::warn!(%error, "cannot renew the safe point at PD; trying again")
                }
                Err(error) => return Err(error.into()),
            }
        }
        check_disk(context)?;
        if let Some(batch) = batch {
            let changes_schema =
                !batch.schema_objects.is_empty() || batch.schema_version > store.schema_version();
            // If PD's time jumps, the change feed may show the jump before this pump fetches its
            // next timestamp. Record it before the watermark moves.
            timestamps::record_timestamp(context, batch.complete_through.ts()).await;
            writer.reload_for(&batch, pd, rollback_after).await?;
            end = batch.reload_at.unwrap_or(end);
            writer.write(batch)?;
            if changes_schema {
                context.schema.notify_readers(store);
            }
            if writer.complete_through() > position {
                *context.capture_problem.lock() = None;
            }
            advanced_at = Instant::now();
        } else {
            let waits_for = tables::with_way_out(context, capture.waits_for());
            let seconds = advanced_at.elapsed().as_secs();
            tracing::warn!(
                seconds, watermark = %position, waits_for,
                "the capture does not advance"
            );
            *context.capture_problem.lock() = Some(format!("it waits for {waits_for}"));
        }
    }
    Ok(())
}

/// Returns the watermark if TiKV still has all later versions. Otherwise returns a later position,
/// which leaves a gap.
async fn start_position(
    context: &SharedContext,
    safe_point: &mut SafePoint,
) -> Result<CommitTs, Failure> {
    let watermark = context.store.watermark();
    let oldest = safe_point.renew(context.store.stored_watermark(), watermark).await?;
    if oldest <= watermark {
        return Ok(watermark);
    }
    let gap = Range { after: watermark, through: safe_point.restart_position(oldest).await? };
    tracing::error!(
        %gap, from = utc(gap.after.ts()), to = utc(gap.through.ts()),
        "TiKV has deleted changes before this pump captured them, so the pump records a gap. \
         Unless another pump has them, drainers stop there, and need a new copy of the data"
    );
    Ok(gap.through)
}

fn check_disk(context: &SharedContext) -> Result<(), Failure> {
    context.disk.shortage().map_or(Ok(()), |shortage| Err(Failure::DiskFull(shortage.to_string())))
}
