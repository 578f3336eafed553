//! Reads a range directly from TiKV, without a pump. The changes are captured into a temporary
//! store, which is then read like the store of a stopped pump.

use std::path::Path;
use std::pin::pin;
use std::time::Duration;

use binlog_capture::{
    BatchWriter, Capture, CrashRisk, KeyRange, MemoryLimit, Reach, check_stores, ranges_of_tables,
};
use binlog_cluster::{PdClient, SchemaSnapshot};
use binlog_storage::{Options, Store};
use binlog_types::{CommitTs, NodeId, Range, SystemClock, local_time};
use tempfile::TempDir;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, timeout};

use crate::error::Error;
use crate::settings::RangeSettings;

/// The name of the temporary store's pump.
pub(super) const NODE_NAME: &str = "reparo-from-tikv";
const SERVICE: &str = "reparo-tikv";
/// How long TiKV keeps its old MVCC versions after the last renewal of the safe point. The user's
/// next reparo command usually reads the same range.
const SAFE_POINT_TTL: Duration = Duration::from_secs(1800);
const RENEW_INTERVAL: Duration = Duration::from_secs(60);
/// How often to log the progress of the capture.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Which keys to capture.
pub(crate) enum Keys {
    /// The schema, and the selected tables.
    Tables(Reach),
    /// The schema, and the rows of the selected tables up to the end of the range.
    TablesUntilStop,
    /// Only the rows of these table or partition IDs. The capture sees no DDLs, so it keeps its
    /// initial schema. It stops at the end of the range.
    Ids(Vec<i64>),
}

/// Captures the selected tables from the start of the range until now. Returns the directory of the
/// store.
///
/// Unless `keys` specifies otherwise, the capture continues past the end of the range, because an
/// undo needs the later changes.
pub(super) async fn capture_range(settings: &RangeSettings, keys: Keys) -> Result<TempDir, Error> {
    let pd = settings.cluster.pd().await?;
    // Do this first: TiKV's GC may run at any moment.
    let oldest = CommitTs::from(pd.keep_old_versions(SERVICE, SAFE_POINT_TTL).await?);
    check_stores(&pd).await.map_err(capture_error)?;
    CrashRisk::warn(&pd).await;
    let minutes = SAFE_POINT_TTL.as_secs() / 60;
    match oldest {
        CommitTs::ZERO => {
            tracing::info!(
                "TiKV still has all changes, and keeps them for at least {minutes} minutes"
            )
        }
        _ => tracing::info!(
            "TiKV has the changes after {}, and keeps them for at least {minutes} minutes",
            local_time(oldest.ts())
        ),
    }
    let after = settings.bounds.after;
    if after > CommitTs::ZERO && after < oldest {
        let error = Error::StartsBeforeTikv { after, oldest };
        if !settings.allow_gaps {
            return Err(error);
        }
        tracing::warn!("{error}");
    }
    let through = match (&keys, settings.bounds.through) {
        (Keys::Ids(_), Some(through)) => through,
        _ => CommitTs::from(pd.ts().await?),
    };
    let range = Range { after: after.max(oldest).max(CommitTs::new(1)).min(through), through };
    let directory =
        binlog_fs::private_temp_dir(&settings.spool_dir, "binlog-").map_err(|source| {
            capture_error(binlog_capture::Error::TemporaryFile {
                directory: settings.spool_dir.clone(),
                source,
            })
        })?;
    let runtime = Handle::current();
    let settings = settings.clone();

    // The capture blocks its thread, and is canceled when the caller's future is dropped.
    let (_cancel_on_drop, cancelled) = tokio::sync::oneshot::channel::<()>();
    let captured = tokio::task::spawn_blocking(move || {
        runtime.block_on(async {
            tokio::select! {
                captured = fill_store(&pd, &settings, keys, range, directory.path()) => {
                    captured.map_err(capture_error)?;
                }
                error = keep_versions(&pd, range.after) => return Err(error),
                _ = cancelled => return Ok(()),
            }
            renew_safe_point(&pd, range.after).await
        })?;
        // The thread owns the directory, so that the store is closed before its files are deleted.
        Ok(directory)
    });
    captured.await.unwrap_or(Err(Error::ReaderPanicked { position: range.after }))
}

async fn fill_store(
    pd: &PdClient,
    settings: &RangeSettings,
    keys: Keys,
    range: Range,
    path: &Path,
) -> Result<(), binlog_capture::Error> {
    let limit = MemoryLimit::new(settings.spool_dir.clone());
    let snapshot = Capture::read_schema(pd, range.after, binlog_cluster::ROLLBACK_AFTER).await?;
    let rows_end = settings.bounds.through.filter(|_| matches!(keys, Keys::TablesUntilStop));
    let ranges = match keys {
        Keys::TablesUntilStop => {
            find_ranges(pd, settings, &snapshot, Reach::Named, range.through).await?
        }
        Keys::Tables(reach) => find_ranges(pd, settings, &snapshot, reach, range.through).await?,
        Keys::Ids(mut ids) => {
            ids.sort_unstable();
            ids.into_iter().map(KeyRange::of_table).collect()
        }
    };
    let node = NodeId::new(NODE_NAME).expect("a constant that is a valid id");
    let open =
        || Store::open(path, Options::new(pd.cluster_id(), node.clone(), SystemClock::handle()));
    open()?.switch_to_capture(range.after)?;
    let store = open()?;
    let mut writer = BatchWriter::begin(store.clone(), &snapshot)?;
    let mut capture = Capture::new(pd.clone(), &snapshot, ranges, limit)?;
    if let Some(end) = rows_end {
        capture = capture.without_rows_after(end);
    }
    let mut reported_at = Instant::now();
    while writer.complete_through() < range.through {
        if let Ok(batch) = timeout(PROGRESS_INTERVAL, capture.next()).await {
            let batch = batch?;
            writer.reload_for(&batch, pd, binlog_cluster::ROLLBACK_AFTER).await?;
            writer.write(batch)?;
        }
        if reported_at.elapsed() >= PROGRESS_INTERVAL {
            reported_at = Instant::now();
            let position = local_time(writer.complete_through().ts());
            tracing::info!("read from TiKV up to {position}; waiting for {}", capture.waits_for());
        }
    }
    Ok(store.close()?)
}

async fn find_ranges(
    pd: &PdClient,
    settings: &RangeSettings,
    snapshot: &SchemaSnapshot,
    reach: Reach,
    through: CommitTs,
) -> Result<Vec<KeyRange>, binlog_capture::Error> {
    let limit = MemoryLimit::new(settings.spool_dir.clone());
    let tables = settings.tables.clone();
    let mut finding = pin!(ranges_of_tables(pd.clone(), snapshot, through, tables, reach, limit));
    loop {
        match timeout(PROGRESS_INTERVAL, &mut finding).await {
            Ok(ranges) => return ranges,
            Err(_) => tracing::info!("still reading the changes of the schema from TiKV"),
        }
    }
}

/// Renews the safe point periodically. Returns only if that fails.
async fn keep_versions(pd: &PdClient, after: CommitTs) -> Error {
    loop {
        sleep(RENEW_INTERVAL).await;
        if let Err(error) = renew_safe_point(pd, after).await {
            return error;
        }
    }
}

/// Renews the safe point, and checks that TiKV still has the versions above `after`.
async fn renew_safe_point(pd: &PdClient, after: CommitTs) -> Result<(), Error> {
    let oldest = CommitTs::from(pd.keep_old_versions(SERVICE, SAFE_POINT_TTL).await?);
    if oldest > after { Err(Error::StartsBeforeTikv { after, oldest }) } else { Ok(()) }
}

fn capture_error(error: binlog_capture::Error) -> Error {
    Error::CaptureFailed(Box::new(error))
}
