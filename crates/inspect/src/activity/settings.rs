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

/// Beyond these limits, `activity` gives a coarser answer, and says so.
#[derive(Clone, Copy, Debug)]
pub struct ActivityLimits {
    /// The binlogs that it reads although the pumps could count them.
    pub max_read_bytes: u64,
    /// The bars of all tables together. With more, the intervals get longer.
    pub max_bars: usize,
}

impl Default for ActivityLimits {
    fn default() -> Self {
        ActivityLimits { max_read_bytes: 4 << 30, max_bars: usize::MAX }
    }
}
