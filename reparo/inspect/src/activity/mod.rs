//! `reparo activity`: helps users find out when a mistake happened. Counts changed rows by table
//! and time interval, and lists DROP and TRUNCATE statements and the largest and longest
//! transactions.
//!
//! `reading` decides which counting is pushed down to the pumps. `counting` fills the `report` with
//! the row counts of each `interval`, and `accidents` determines which mistakes have already been
//! undone. `groups` groups updates by their changed columns. `remedies` assigns one of the
//! `undo_commands` to each unresolved mistake, and `authors` looks up who made it. `printing` and
//! `chart` render the report.

pub(crate) mod accidents;
mod authors;
mod cascading_groups;
pub(crate) mod chart;
mod counting;
mod groups;
pub(crate) mod interval;
mod printing;
mod reading;
mod remedies;
mod report;
mod settings;
mod undo_commands;

#[cfg(test)]
mod tests;

use binlog_error::Error;
use binlog_hints::common_flags::CommonFlags;
use binlog_range::CheckedRange;
use binlog_runner::Context;
use binlog_runner::summary::Summary;
use binlog_undo::Cascades;

pub use self::authors::{Authorship, LoggedStatement, who_ran};
pub use self::counting::deletes_rows;
pub use self::groups::UpdateGroup;
pub use self::report::{Activity, DdlSummary, TransactionSummary};
pub use self::settings::{ActivityLimits, ActivitySettings};

/// Reads the range, and writes the files that the settings name.
///
/// # Errors
/// [`Error`] if the range cannot be read, or a file cannot be written.
pub async fn activity(
    settings: &ActivitySettings,
    limits: ActivityLimits,
    context: &Context,
) -> Result<Activity, Error> {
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
        activity = reading::read_range(activity, &mut range, settings, limits, context).await?;
        read_cascades(&mut activity, &range).await;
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
            let note = format!("the commands may omit tables changed by cascades: {error}");
            activity.summary.notes.push(note);
        }
    }
}
