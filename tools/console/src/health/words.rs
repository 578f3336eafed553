//! Formats durations, times and numbers for display.

use std::time::Duration;

pub use binlog_cli::text::counted;
use binlog_types::{Ts, output_zone};
use jiff::Timestamp;

/// A duration in one unit: `0.4 s`, `75 s`, `12 min`, `5.5 h` or `6.9 days`.
pub fn duration_text(duration: Duration) -> String {
    let seconds = duration.as_secs_f64();
    match duration.as_secs() {
        ..10 => format!("{seconds:.1} s"),
        10..120 => format!("{seconds:.0} s"),
        120..7200 => format!("{:.0} min", seconds / 60.0),
        7200..172_800 => format!("{:.1} h", seconds / 3600.0),
        _ => format!("{:.1} days", seconds / 86_400.0),
    }
}

/// A time to the second, in the output time zone: `2026-11-22 13:57:55 CET`.
pub fn time_text(ts: Ts) -> String {
    let time = Timestamp::from_millisecond(i64::try_from(ts.physical()).unwrap_or(i64::MAX));
    time.unwrap_or(Timestamp::MAX)
        .to_zoned(output_zone())
        .strftime("%Y-%m-%d %H:%M:%S %Z")
        .to_string()
}

/// The first ten names, and how many are left out.
pub(crate) fn first_few(names: &[String]) -> String {
    const SHOWN: usize = 10;
    if names.len() <= SHOWN {
        return names.join(", ");
    }
    format!("{} and {} more", names[..SHOWN].join(", "), names.len() - SHOWN)
}
