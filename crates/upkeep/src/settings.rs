//! The settings of copies, comparisons and repairs.

use std::num::NonZeroU32;
use std::time::Duration;

use binlog_catalog::TableFilter;
use binlog_database::{Destination, MySqlDestination};
use binlog_selection::{EventRules, Routes};
use binlog_sink::SinkOptions;
use binlog_types::ByteSize;

/// Which tables the replica has, and how the drainer writes them.
#[derive(Debug)]
pub struct Settings {
    /// The replica.
    pub destination: Destination,
    /// The options of the replication's sink.
    pub sink: SinkOptions,
    /// The replicated tables.
    pub table_filter: TableFilter,
    /// The events of these tables that the replica does not get.
    pub event_rules: EventRules,
    /// Their names in the replica.
    pub routes: Routes,
    /// `None`: there is no `-source`.
    pub source: Option<SourceSettings>,
}

impl Settings {
    pub(super) fn copies_first(&self) -> bool {
        self.source.as_ref().is_some_and(|source| source.copy)
    }
}

/// `-source`, and the flags that need it.
#[derive(Clone, Debug)]
pub struct SourceSettings {
    /// The TiDB server and its account.
    pub server: MySqlDestination,
    /// Whether a drainer without a checkpoint first copies all tables.
    pub copy: bool,
    /// Whether an unfinished first copy starts over.
    pub copy_anew: bool,
    /// How long the first copy holds TiKV's GC without making progress.
    pub copy_hold: Duration,
    /// The most rows that copies read in a second.
    pub copy_rate: Option<NonZeroU32>,
    /// The time between two comparisons of a table.
    pub compare_every: Option<Duration>,
    /// The most rows that comparisons read in a second.
    pub compare_rate: Option<NonZeroU32>,
    /// Whether the drainer repairs tables without a request.
    pub repair: bool,
    /// How long it keeps what a repair has replaced.
    pub repair_keep: Duration,
    /// The largest table that it copies without a request.
    pub repair_max_size: ByteSize,
    /// The daily limit of `-repairs-per-day`.
    pub repairs_per_day: u32,
    /// Whether the operator defines the destination's tables.
    pub has_own_definitions: bool,
}

impl SourceSettings {
    /// Whether the replication may go on without a table, because a repair will copy it.
    pub fn sets_tables_aside(&self) -> bool {
        self.repair && self.repairs_per_day > 0 && !self.has_own_definitions
    }
}
