//! Scans the whole range before a restore writes anything, and checks the downstream against it.

use binlog_error::Error;
use binlog_net_changes::LastImages;
use binlog_pump_client::EventBatch;
use binlog_range::CheckedRange;
use binlog_runner::Context;
use binlog_runner::read_events::read_batches;

use super::live::LiveDataCheck;
use super::next_ddl::NextDdlFinder;
use super::range_start::RangeStart;
use super::requirements::DestinationRequirements;
use super::settings::RestoreSettings;

/// Fails if the destination lacks a table, or if `live_check` finds that the restore would
/// overwrite live data. Otherwise, returns the rows that it has collected meanwhile.
pub(super) async fn check_destination(
    settings: &RestoreSettings,
    range: &CheckedRange,
    live_check: Option<LiveDataCheck>,
    context: &Context,
) -> Result<Option<RangeStart>, Error> {
    // No earlier run has applied changes of keyless tables, so none are skipped.
    let images = || LastImages::new(settings.row_memory(), Default::default());
    let range_start =
        settings.writes_net_changes().then(|| RangeStart::new(images(), range.range.after));
    check(settings, range, live_check, range_start, context).await
}

/// Fails if a table of the range is neither in the destination nor in the backup.
pub(super) async fn check_tables(
    settings: &RestoreSettings,
    range: &CheckedRange,
    context: &Context,
) -> Result<(), Error> {
    check(settings, range, None, None, context).await.map(drop)
}

async fn check(
    settings: &RestoreSettings,
    range: &CheckedRange,
    mut live_check: Option<LiveDataCheck>,
    mut range_start: Option<RangeStart>,
    context: &Context,
) -> Result<Option<RangeStart>, Error> {
    let mut next_ddl_finder = NextDdlFinder::new(settings.until_next_ddl);
    let mut requirements = DestinationRequirements::new(settings);
    let mut reader = range.open_reader().await?;
    let each = |batch: EventBatch| {
        for event in &batch.events {
            if next_ddl_finder.add_event(event) {
                return Ok(false);
            }
            requirements.add_event(event);
            if let Some(live_check) = &mut live_check {
                live_check.add_event(event);
            }
        }
        if let Some(range_start) = &mut range_start {
            range_start.add_batch(batch)?;
        }
        Ok(true)
    };
    let verb = "comparing with the downstream";
    match read_batches(range.range, &mut reader, verb, context, each).await {
        // As in the Go implementation, everything before an unreadable record is restored. The
        // restore then meets the error itself.
        Err(Error::Range(error))
            if live_check.is_none() && !matches!(error, binlog_range::Error::Stalled { .. }) =>
        {
            range_start = None;
        }
        read => drop(read?),
    }
    drop(reader);
    if let Some(live_check) = live_check {
        live_check.finish(range, context).await?;
    }
    requirements.ensure_tables(settings).await?;
    Ok(range_start.and_then(RangeStart::finish))
}
