//! `reparo activity`: helps users find out when a mistake happened. Counts changed rows by table
//! and time. Also lists DROP and TRUNCATE statements, and the largest and longest transactions.
//!
//! `counting` fills the `report` with the rows of each `interval`, and `accidents` finds out which
//! mistakes are already undone. `printing` and `chart` show the report.

pub(crate) mod accidents;
pub(crate) mod chart;
mod counting;
pub(crate) mod interval;
mod printing;
mod report;

use std::path::PathBuf;
use std::time::Duration;

use binlog_catalog::Event;
use binlog_catalog::accidents::Detector;
use binlog_range::{CheckedRange, Counting, RangeSettings};

use self::interval::counted_interval;
use crate::advice::common_flags::CommonFlags;
use crate::context::Context;
use crate::error::Error;
use crate::reading::read_events::read_events;
use crate::reading::summary::Summary;

pub use self::counting::deletes_rows;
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
    let range = CheckedRange::open_with_gaps(&settings.range).await?;
    let mut activity = Activity {
        summary: Summary::new(&range),
        interval: settings.interval,
        top: settings.top,
        common_flags: CommonFlags::of_report(&settings.range),
        ..Activity::default()
    };
    if !range.range.is_empty() {
        let interval_millis = counted_interval(settings.interval).as_millis() as u64;
        // Pumps can count for us only without `-rename`, because they know only the original
        // database names.
        let counting = if settings.range.renames.is_empty() {
            Some(Counting { interval_millis, top: settings.top, ..Counting::default() })
        } else {
            None
        };
        let mut reader = range.open_selective_reader(range.range, Vec::new(), counting).await?;
        let mut detector = Detector::default();
        let each = |event: &Event| {
            detector.add_event(event);
            activity.add_event(event);
            Ok(true)
        };
        read_events(range.range, &mut reader, "reading", context, each).await?;
        activity.finish_transaction();
        for (start_millis, counted) in reader.take_counted_intervals() {
            activity.add_counted(start_millis, counted);
        }
        activity.bytes = reader.read_bytes();
        activity.summary.gaps.extend_from_slice(reader.gaps());
        detector.end_transaction();
        if activity.bytes.skipped > 0 {
            Box::pin(accidents::follow_samples(&mut detector, &range, context)).await?;
        }
        activity.accidents = detector.accidents();
    }
    if !settings.csv_path.as_os_str().is_empty() {
        activity.write_csv(&settings.csv_path)?;
    }
    if !settings.svg_path.as_os_str().is_empty() {
        chart::draw(&settings.svg_path, activity.interval, &activity.busiest_tables())?;
    }
    Ok(activity)
}
