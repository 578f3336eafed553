//! Configuration for table copies, consistency checks and repairs.

use std::num::NonZeroU32;
use std::time::Duration;

use binlog_catalog::TableFilter;
use binlog_filter::{EventRules, Routes};
use binlog_sink::SinkOptions;
use binlog_sql_client::{Destination, MySqlDestination};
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
    /// The rules that filter out individual events of these tables.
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

/// `-source`, and the options that require it.
#[derive(Clone, Debug)]
pub struct SourceSettings {
    /// The TiDB server and its account.
    pub server: MySqlDestination,
    /// Whether a drainer without a checkpoint performs an initial load.
    pub copy: bool,
    /// Whether an unfinished initial load starts over.
    pub copy_anew: bool,
    /// How long the initial load holds back TiKV's GC without making progress.
    pub copy_hold: Duration,
    /// The read rate limit for copies, in rows per second.
    pub copy_rate: Option<NonZeroU32>,
    /// The interval between consistency checks of a table.
    pub compare_every: Option<Duration>,
    /// The read rate limit for consistency checks, in rows per second.
    pub compare_rate: Option<NonZeroU32>,
    /// Whether the drainer repairs tables without a request.
    pub repair: bool,
    /// How long the data replaced by a repair is retained.
    pub repair_keep: Duration,
    /// The maximum size of a table that the drainer copies without a request.
    pub repair_max_size: ByteSize,
    /// The daily limit of `-repairs-per-day`.
    pub repairs_per_day: u32,
    /// Whether the operator manages the downstream table definitions.
    pub has_own_definitions: bool,
}

impl SourceSettings {
    /// Whether replication may quarantine a table and continue without it, because a repair will
    /// copy it.
    pub fn quarantines_tables(&self) -> bool {
        self.repair && self.repairs_per_day > 0 && !self.has_own_definitions
    }
}
