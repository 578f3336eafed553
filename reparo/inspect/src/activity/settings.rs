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
    /// A new file for the histogram of all tables. If empty, none is written.
    pub csv_path: PathBuf,
    /// A new file for a chart of the tables with the most changes. If empty, none is written.
    pub svg_path: PathBuf,
}

/// Limits beyond which `activity` reports a coarser result, and notes that it did.
#[derive(Clone, Copy, Debug)]
pub struct ActivityLimits {
    /// The maximum number of bytes of binlogs to read when the pumps could count them instead.
    pub max_read_bytes: u64,
    /// The maximum number of bars across all tables. Beyond it, the intervals are lengthened.
    pub max_bars: usize,
}

impl Default for ActivityLimits {
    fn default() -> Self {
        ActivityLimits { max_read_bytes: 4 << 30, max_bars: usize::MAX }
    }
}
