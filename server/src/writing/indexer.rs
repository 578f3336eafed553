//! Builds the index of the store in the background.

use std::time::Duration;

use binlog_index::{Error, Indexer, Progress};

use crate::background_thread::{Priority, Stop};
use crate::context::SharedContext;

/// How long to wait for new binlogs.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const PAUSE_AFTER_ERROR: Duration = Duration::from_secs(60);
const NAME: &str = "indexer";

/// Runs until the pump stops.
pub(crate) async fn run(context: SharedContext) {
    let stop = context.stop.clone();
    let thread =
        context.metrics.tasks.add(NAME, Priority::Lowest, context.registration_ts().into());
    if let Err(error) = thread.run(&stop, move |stop| build_index(&context, stop)).await {
        tracing::warn!(%error, "cannot run the indexer; commands that look for single rows or \
            tables read all binlogs");
    }
}

/// Measures the free space, and returns whether the pump refuses prewrites because the disk is
/// nearly full. The index must not use the remaining space.
fn has_full_disk(context: &SharedContext) -> bool {
    if let Ok(space) = context.settings.space_probe.measure(&context.settings.data_dir) {
        context.disk.record(space.available);
    }
    context.disk.shortage().is_some()
}

fn build_index(context: &SharedContext, stop: &Stop) {
    let is_stopped = || stop.is_due();
    let mut indexer = None;
    while !is_stopped() {
        let progress = if has_full_disk(context) {
            Ok(Progress::UpToDate)
        } else if let Some(indexer) = &mut indexer {
            Indexer::advance(indexer, &is_stopped)
        } else {
            Indexer::new(context.store.clone(), context.history.index().clone())
                .and_then(|new| indexer.insert(new).advance(&is_stopped))
        };
        *context.last_undecodable.lock() = indexer.as_ref().and_then(Indexer::last_undecodable);
        if let Some(position) = indexer.as_ref().and_then(Indexer::position) {
            context.metrics.tasks.set_position(NAME, position);
        }
        let pause = match progress {
            Ok(Progress::FileWritten | Progress::Stopped) => continue,
            Ok(Progress::UpToDate | Progress::NeedsSchema) => POLL_INTERVAL,
            Err(_) if is_stopped() => break,
            // The next attempt begins at the safe point.
            Err(Error::Store(binlog_storage::Error::Purged { .. })) => POLL_INTERVAL,
            Err(error) => {
                tracing::warn!(%error, "cannot build the index now; commands that look for single \
                    rows or tables read all binlogs of this time");
                PAUSE_AFTER_ERROR
            }
        };
        stop.sleep(pause);
    }
    if let Some(indexer) = indexer
        && let Err(error) = indexer.finish()
    {
        tracing::warn!(%error, "cannot write the last part of the index; the next start builds it");
    }
}
