//! `reparo activity`: helps users find out when a mistake happened. Counts changed rows by table
//! and time. Also lists DROP and TRUNCATE statements, and the largest and longest transactions.
//!
//! `counting` fills the `report` with the rows of each `interval`, and `accidents` finds out which
//! mistakes are already undone. `groups` sorts updates by their changed columns. `remedies` gives
//! each open mistake its command, and `authors` finds out who made it. `printing` and `chart` show
//! the report.

pub(crate) mod accidents;
mod authors;
mod cascading_groups;
pub(crate) mod chart;
mod counting;
mod groups;
pub(crate) mod interval;
mod printing;
mod remedies;
mod report;
mod statement_text;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::time::Duration;

use binlog_accidents::Detector;
use binlog_catalog::Event;
use binlog_range::{CheckedRange, Counting, RangeSettings};
use binlog_task::advice::common_flags::CommonFlags;
use binlog_task::reading::read_events::read_events;
use binlog_task::reading::summary::Summary;
use binlog_task::selection::cascades::Cascades;
use binlog_task::selection::own_undo::OwnUndos;
use binlog_task::{Context, Error};

use self::groups::Grouping;
use self::interval::counted_interval;

pub use self::authors::{Authorship, LoggedStatement, who_ran};
pub use self::counting::deletes_rows;
pub use self::groups::UpdateGroup;
pub use self::report::{Activity, DdlSummary, TransactionSummary};

/// What to count, and where to write it.
#[derive(Clone, Debug)]
pub struct ActivitySettings {
    /// The range, and its tables.
    pub range: RangeSettings,
    /// The time that one bar of the histogram covers.
    pub interval: Duration,
    /// How many tables and transactions are shown.
    pub top: usize,
    /// A new file for the histogram of all tables. Empty: none.
    pub csv_path: PathBuf,
    /// A new file for a chart of the tables with the most changes. Empty: none.
    pub svg_path: PathBuf,
}

/// Reads the range, and writes the files that the settings name.
///
/// # Errors
/// [`Error`] if the range cannot be read, or a file cannot be written.
pub async fn activity(settings: &ActivitySettings, context: &Context) -> Result<Activity, Error> {
    let mut range = CheckedRange::open_with_gaps(&settings.range).await?;
    let captured = range.feed.captured_selection(range.range).await?;
    let mut activity = Activity {
        summary: Summary::new(&range),
        interval: settings.interval,
        top: settings.top,
        common_flags: CommonFlags::of_report(&settings.range, context).within_captured(captured),
        filter: settings.range.tables.clone(),
        has_grouped: !settings.range.required_names.tables.is_empty(),
        ..Activity::default()
    };
    if !range.range.is_empty() {
        range.select_tables(settings.range.tables.clone().with_undo_marks());
        Box::pin(read_range(&mut activity, &range, settings, context)).await?;
        Box::pin(read_cascades(&mut activity, &range)).await;
        activity.find_authors(context).await;
    }
    if !settings.csv_path.as_os_str().is_empty() {
        activity.write_csv(&settings.csv_path)?;
    }
    if !settings.svg_path.as_os_str().is_empty() {
        chart::draw(&settings.svg_path, activity.interval, &activity.busiest_tables())?;
    }
    Ok(activity)
}

async fn read_range(
    activity: &mut Activity,
    range: &CheckedRange,
    settings: &ActivitySettings,
    context: &Context,
) -> Result<(), Error> {
    // The index of a pump knows neither the names from `-rename` nor the changed columns.
    let can_pumps_count = settings.range.renames.is_empty() && !activity.has_grouped;
    let interval_millis = counted_interval(settings.interval).as_millis() as u64;
    let counting = Counting { interval_millis, top: settings.top, ..Counting::default() };
    let counting = can_pumps_count.then_some(counting);
    let mut reader = range.open_selective_reader(range.range, Vec::new(), counting).await?;
    let mut detector = Detector::default();
    let mut own_undos = OwnUndos::new(settings.range.tables.clone());
    let mut grouping = Grouping::new(context.masks.clone());
    let each = |event: &Event| {
        detector.add_event(event);
        let Some(seen) = own_undos.classify(event) else { return Ok(true) };
        activity.add_event(&seen.event, seen.is_undo);
        match &*seen.event {
            Event::Transaction(txn) if activity.has_grouped && seen.is_undo => {
                grouping.add_undo(txn)
            }
            Event::Transaction(txn) if activity.has_grouped => grouping.add(txn),
            _ => {}
        }
        Ok(true)
    };
    read_events(range.range, &mut reader, "reading", context, each).await?;
    activity.finish_transaction();
    for (start_millis, counted) in reader.take_counted_intervals() {
        activity.add_counted(start_millis, counted);
    }
    activity.bytes = reader.read_bytes();
    activity.summary.gaps.extend_from_slice(reader.gaps());
    activity.ungrouped_updates = grouping.ungrouped_updates;
    activity.groups = grouping.finish();
    detector.end_transaction();
    if can_pumps_count && activity.bytes.skipped > 0 {
        Box::pin(accidents::follow_samples(&mut detector, range, context)).await?;
    }
    activity.accidents = detector.accidents();
    Ok(())
}

/// Reads the foreign keys, if an undo may need more tables than the selected ones.
async fn read_cascades(activity: &mut Activity, range: &CheckedRange) {
    let rows = activity.summary.counts.rows;
    let flags = &activity.common_flags;
    if flags.is_files || !flags.has_selection() || rows.deleted + rows.updated == 0 {
        return;
    }
    match Cascades::read(range).await {
        Ok(cascades) => activity.cascades = cascades,
        Err(error) => {
            let note = format!("the commands may lack tables that cascades changed: {error}");
            activity.summary.notes.push(note);
        }
    }
}
