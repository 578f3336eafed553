//! Reads the events of a range, and shows the progress.

use std::collections::BTreeMap;

use binlog_catalog::Event;
use binlog_error::Error;
use binlog_pump_client::EventBatch;
use binlog_range::{CountedInterval, RangeReader};
use binlog_sink::Doubts;
use binlog_types::Range;

use crate::context::Context;
use crate::counts::Counts;
use crate::progress_bar::ProgressBar;

/// Calls `each` for every event in the range, until `each` returns false. Returns the number of
/// skipped records. `verb` labels the progress display, for example `reading`.
///
/// # Errors
/// The errors of `reader` and `each`, and [`Error::Interrupted`] if the task is stopped.
pub async fn read_events(
    range: Range,
    reader: &mut RangeReader,
    verb: &'static str,
    context: &Context,
    mut each: impl FnMut(&Event) -> Result<bool, Error>,
) -> Result<u64, Error> {
    let each_batch = |batch: EventBatch| {
        for event in &batch.events {
            if !each(event)? {
                return Ok(false);
            }
        }
        Ok(true)
    };
    read_batches(range, reader, verb, context, each_batch).await
}

/// Like [`read_events`], but calls `each` for every batch.
pub async fn read_batches(
    range: Range,
    reader: &mut RangeReader,
    verb: &'static str,
    context: &Context,
    mut each: impl FnMut(EventBatch) -> Result<bool, Error>,
) -> Result<u64, Error> {
    read_and_count(range, reader, verb, context, |batch, _| each(batch)).await
}

/// Like [`read_batches`], and also passes what the pumps have counted since the last batch.
pub async fn read_and_count(
    range: Range,
    reader: &mut RangeReader,
    verb: &'static str,
    context: &Context,
    mut each: impl FnMut(EventBatch, BTreeMap<u64, CountedInterval>) -> Result<bool, Error>,
) -> Result<u64, Error> {
    let mut progress = ProgressBar::new(range, verb);
    let mut counts = Counts::default();
    let mut first_commit_ts = None;
    loop {
        let batch = tokio::select! {
            () = context.stopped() => {
                let position = reader.position();
                return Err(Error::Interrupted { position, through: range.through });
            }
            batch = reader.next() => batch?,
        };
        first_commit_ts = first_commit_ts.or_else(|| batch.events.first().map(Event::commit_ts));
        for event in &batch.events {
            counts.add(event);
            context.masks.warn_unknown_columns(event);
        }
        let skipped_count = batch.skipped_count;
        let is_last = batch.is_last;
        if !each(batch, reader.take_counted_intervals())? {
            progress.finish();
            return Ok(counts.skipped);
        }
        counts.skipped += skipped_count;
        progress.update(&counts, first_commit_ts, reader.position());
        if is_last {
            progress.finish();
            return Ok(counts.skipped);
        }
        // Yield, so that the caller can cancel this future. The next batch is often ready at once,
        // so the loop might otherwise never return to the executor.
        tokio::task::yield_now().await;
    }
}

/// Adds the batch's suspect tables to `doubts`, and updates that list for the batch's DDLs. A sink
/// does this itself, so only commands without a sink call this function.
pub fn track_doubts(doubts: &Doubts, batch: &EventBatch) {
    batch.remarks.doubts.iter().for_each(|doubt| doubts.add(doubt.clone()));
    for event in &batch.events {
        if let Event::Ddl(ddl) = event {
            doubts.follow(ddl);
        }
    }
}
