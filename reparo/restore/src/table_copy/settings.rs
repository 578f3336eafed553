//! The settings of `reparo restore -live`.

use binlog_net_changes::MemoryLimits;
use binlog_range::{RangeSettings, Source};
use binlog_sql_client::{Destination, MySqlDestination};

/// Which tables to copy, as of which point in time, and where to.
#[derive(Clone, Debug)]
pub struct TableCopySettings {
    /// The running database. It is only read.
    pub live: MySqlDestination,
    /// Selects the tables and their new database names. The end of the range is the snapshot
    /// timestamp; without an end, the current state is copied. An empty [`Source::stores`] means
    /// that no binlogs are available.
    pub range: RangeSettings,
    /// Describes the selected tables, for errors.
    pub tables_text: String,
    /// Where the copies go.
    pub destination: Destination,
    /// Check everything, and write nothing.
    pub dry_run: bool,
    /// Memory for changed rows.
    pub memory: MemoryLimits,
    /// Connections that write in parallel.
    pub workers: usize,
    /// Rows per downstream statement.
    pub batch_rows: usize,
}

impl TableCopySettings {
    pub(super) fn has_binlogs(&self) -> bool {
        self.range.source != Source::stores(Vec::new())
    }
}
