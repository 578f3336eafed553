//! Wraps the sink's queue, so that its errors report the position up to which the restore is
//! complete.

use std::time::Duration;

use binlog_catalog::Event;
use binlog_error::Error;
use binlog_pump_client::EventBatch;
use binlog_types::CommitTs;

/// The queue holds each batch until it is durable. So the batch counts against the reader's memory
/// budget until then.
pub(super) type SinkQueue = binlog_sink::SinkQueue<CommitTs, EventBatch>;

/// Waits for room in the queue, and submits `events`. Once they are durable, everything at or
/// below `through` is restored.
pub(super) async fn submit(
    queue: &mut SinkQueue,
    events: Vec<Event>,
    batch: EventBatch,
    through: CommitTs,
) -> Result<(), Error> {
    if !events.is_empty() {
        queue.wait_for_room().await.map_err(Error::sink(queue.durable()))?;
    }
    queue.submit(events, through, batch).await.map_err(Error::sink(queue.durable()))
}

/// Waits until everything is durable.
pub(super) async fn finish_batches(queue: &mut SinkQueue) -> Result<(), Error> {
    queue.wait_until(0).await.map(drop).map_err(Error::sink(queue.durable()))
}

/// Advances the durable position past the batches that the sink has finished. Does not wait.
pub(super) async fn update_progress(queue: &mut SinkQueue) -> Result<(), Error> {
    while queue.unfinished() > 0
        && let Ok(progress) = tokio::time::timeout(Duration::ZERO, queue.wait_for_progress()).await
    {
        progress.map_err(Error::sink(queue.durable()))?;
    }
    Ok(())
}
