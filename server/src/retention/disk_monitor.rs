//! Rejects prewrites and triggers GC while the data directory's disk is nearly full, and detects
//! when a completely full disk has free space again.

use std::time::Duration;

use binlog_status_page::Disk;

use crate::context::{Context, DiskShortage, SharedContext};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How often GC runs while the disk is full.
const GC_INTERVAL: Duration = Duration::from_secs(60);
/// The free space that a restart needs in addition to what recovery writes. RocksDB reserves 704
/// MiB for a new write-ahead log.
const SPARE_BYTES: u64 = 1 << 30;

/// Runs until the pump stops.
pub(crate) async fn run(context: SharedContext) {
    let measured = context.clone();
    let measuring =
        context.samples.disk.keep_reading_blocking("the disk", move || measure(&measured));
    context
        .stop
        .run_until_cancelled(async { tokio::join!(measuring, watch_shortage(&context)) })
        .await;
}

fn measure(context: &Context) -> Result<Disk, String> {
    let path = context.settings.data_dir.clone();
    let space = context.settings.space_probe.measure(&path).map_err(|error| {
        tracing::error!(%error, "get storage size failed");
        error.to_string()
    })?;
    context.disk.record(space.available);
    let spare_bytes = SPARE_BYTES.min(space.capacity / 2);
    if context.store.can_recover_with(space.available.saturating_sub(spare_bytes)) {
        context.disk.has_room_again.cancel();
    }
    for (kind, bytes) in [("available", space.available), ("capacity", space.capacity)] {
        context
            .metrics
            .storage_size
            .with_label_values(&[kind])
            .set(i64::try_from(bytes).unwrap_or(i64::MAX));
    }
    Ok(Disk { path, space, reserve: context.settings.min_free_bytes })
}

/// While there is too little space, runs GC every minute.
async fn watch_shortage(context: &Context) {
    let mut is_full = false;
    let mut gc_requested_at = None;
    loop {
        match context.disk.shortage() {
            Some(DiskShortage { available, limit }) => {
                if !is_full {
                    tracing::warn!(
                        available,
                        limit,
                        "no available space: the pump refuses prewrites until the disk has more \
                         than the limit; free space, or shorten gc"
                    );
                }
                is_full = true;
                if gc_requested_at.is_none_or(|at| context.elapsed_since(at) >= GC_INTERVAL)
                    && context.gc.request()
                {
                    gc_requested_at = Some(context.clock.monotonic());
                }
            }
            None if is_full => {
                is_full = false;
                gc_requested_at = None;
                tracing::info!("there is enough space again: the pump accepts prewrites");
            }
            None => {}
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}
