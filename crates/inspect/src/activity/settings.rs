//! The settings of `reparo activity`.

use std::path::PathBuf;
use std::time::Duration;

use binlog_range::RangeSettings;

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
