//! Opens the archive at startup, and then uploads segments sequentially.

use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::Duration;

use binlog_archive::{Archiver, History, Upload};
use binlog_index::IndexDirectory;
use binlog_object_store::Bucket;
use binlog_storage::Store;
use binlog_types::{Backoff, CommitTs};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::settings::ArchiveSettings;
use crate::background_thread::Priority;
use crate::context::SharedContext;
use crate::data_dir::DataDir;
use crate::error::Error;
use crate::settings::checked::Settings;

/// How long the first start waits for the bucket, so that a bad configuration fails early.
const FIRST_START_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a later start waits. Listing an archive takes longer as it grows, and TiDB needs the
/// pump even while the bucket is down.
const START_TIMEOUT: Duration = Duration::from_secs(2);
/// The size of a segment before compression. A reader downloads whole segments.
const SEGMENT_BYTES: usize = 128 << 20;
/// A segment ends this long before the watermark. By then, the pump has the schema of its records.
const SCHEMA_DELAY: Duration = Duration::from_secs(10);
/// Bounds of the exponential backoff after an error.
const MIN_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// The initial connection to the archive, which may still be in progress.
pub(crate) struct FirstConnection {
    connection: oneshot::Receiver<Result<Archiver, binlog_archive::Error>>,
    started_at: CommitTs,
}

/// Combines the store with its archive, if one is configured.
///
/// # Errors
/// When the bucket rejects a pump that has never written to it. Any other problem only delays the
/// uploads.
pub(crate) async fn open(
    store: &Store,
    data_dir: &DataDir,
    settings: &Settings,
    now: CommitTs,
) -> Result<(History, Option<FirstConnection>), Error> {
    let history =
        History::new(store.clone(), IndexDirectory::of_store(&data_dir.store_path(), store.uuid()));
    let Some(archive) = &settings.archive else { return Ok((history, None)) };
    let bucket = Bucket::open(&archive.url).map_err(|error| Error::Archive(error.into()))?;
    let history = history.with_archive(&bucket, &data_dir.reset_archive_cache()?);
    let is_first_use = history.last_archived_range().is_none();
    let connecting = history.clone();
    let owner = owner(data_dir.path());
    let mut connection = spawn_detached(move || Archiver::connect(&connecting, &owner, now));
    let patience = if is_first_use { FIRST_START_TIMEOUT } else { START_TIMEOUT };
    match timeout(patience, &mut connection).await {
        Ok(Ok(Err(error))) if is_first_use && !error.is_transient() => {
            return Err(Error::Archive(error));
        }
        Ok(result) => {
            // Waiting has consumed the result, so pass it to the upload task in a new channel.
            let (sender, receiver) = oneshot::channel();
            connection = receiver;
            if let Ok(result) = result {
                let _ = sender.send(result);
            }
        }
        Err(_) => {
            tracing::warn!("the archive is not ready yet; the pump starts without waiting for it")
        }
    }
    Ok((history, Some(FirstConnection { connection, started_at: now })))
}

/// Names this pump in the archive's lock. Only one pump can run in a data directory.
fn owner(data_dir: &Path) -> String {
    let dir = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned());
    format!("the pump in {}:{}", binlog_cli::hostname().unwrap_or_default(), dir.display())
}

/// Runs `work` on a detached thread, so that an unresponsive bucket cannot delay the pump's exit.
fn spawn_detached<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> oneshot::Receiver<T> {
    let (sender, receiver) = oneshot::channel();
    // If the thread does not start, the receiver gets an error.
    let _ = std::thread::Builder::new().name("archiver".to_owned()).spawn(move || {
        Priority::Low.apply();
        sender.send(work()).is_ok()
    });
    receiver
}

/// Runs until the pump stops. The next start continues where the archive ends.
pub(crate) async fn run(context: SharedContext, first: FirstConnection) {
    let Some(settings) = &context.settings.archive else { return };
    tokio::select! {
        () = context.stop.cancelled() => {}
        () = report_lag(&context) => {}
        () = upload_with_retries(&context, settings, first) => {}
    }
}

async fn report_lag(context: &SharedContext) {
    let at_start = context
        .history
        .last_archived_range()
        .map_or(context.registration_ts().into(), |range| range.through);
    loop {
        let archived = context.history.archived_range().map(|range| range.through);
        let archived = archived.filter(|through| *through > CommitTs::ZERO).unwrap_or(at_start);
        let millis =
            context.store.watermark().ts().physical().saturating_sub(archived.ts().physical());
        context.metrics.archive_lag.set(i64::try_from(millis / 1000).unwrap_or(i64::MAX));
        sleep(Duration::from_secs(1)).await;
    }
}

async fn upload_with_retries(
    context: &SharedContext,
    settings: &ArchiveSettings,
    first: FirstConnection,
) {
    let FirstConnection { mut connection, started_at } = first;
    let mut backoff = Backoff::new(MIN_PAUSE, MAX_PAUSE.min(settings.interval));
    loop {
        let before = context.history.archived_range();
        let error = match connection.await {
            Ok(Ok(archiver)) => upload_segments(context, settings, archiver).await,
            Ok(Err(error)) => error.to_string(),
            Err(_) => THREAD_FAILED.to_owned(),
        };
        context.metrics.archive_errors.inc();
        tracing::error!(%error, "cannot upload to the archive; the pump keeps the binlogs, and \
            tries again");
        if context.history.archived_range() != before {
            backoff.reset();
        }
        sleep(backoff.next_pause()).await;
        let history = context.history.clone();
        let owner = owner(&context.settings.data_dir);
        connection = spawn_detached(move || Archiver::connect(&history, &owner, started_at));
    }
}

const THREAD_FAILED: &str = "the thread for the archive has failed";

/// Uploads until something fails. Returns the error.
async fn upload_segments(
    context: &SharedContext,
    settings: &ArchiveSettings,
    mut archiver: Archiver,
) -> String {
    let control = &context.archive;
    let delay_millis = u64::try_from(SCHEMA_DELAY.min(settings.interval).as_millis()).unwrap_or(0);
    loop {
        let store = context.store.clone();
        let is_closing = control.is_closing.load(Ordering::Acquire);
        let upload = Upload {
            expires_through: *control.expires_through.lock(),
            through: store.watermark().ts().minus_millis(delay_millis).into(),
            max_bytes: SEGMENT_BYTES,
            is_final: false,
        };
        let uploaded = spawn_detached(move || {
            // Each call uploads at most one segment, so repeat it until the archive has caught up.
            while archiver.upload(upload)? < upload.through {}
            if is_closing {
                let last = Upload { through: store.watermark(), is_final: true, ..upload };
                while archiver.upload(last)? < last.through {}
            } else if let Err(error) = archiver.clean_up() {
                tracing::warn!(%error, "cannot delete old objects of the archive");
            }
            Ok::<_, binlog_archive::Error>(archiver)
        });
        let next_upload = sleep(settings.interval);
        archiver = match uploaded.await {
            Ok(Ok(archiver)) => archiver,
            Ok(Err(error)) => return error.to_string(),
            Err(_) => return THREAD_FAILED.to_owned(),
        };
        tracing::debug!(through = %upload.through, "uploaded to the archive");
        if is_closing {
            control.is_finished.send_replace(true);
            return std::future::pending().await;
        }
        tokio::select! {
            () = next_upload => {}
            () = control.wake.notified() => {}
        }
    }
}
