//! The settings of `reparo rescue`.

use binlog_changes::MemoryLimits;
use binlog_database::Destination;
use binlog_range::RangeSettings;
use binlog_task::request::undo_options::UndoOptions;
use binlog_task::selection::condition::Condition;

/// The default of [`RescueSettings::batch_rows`].
pub const DEFAULT_BATCH_ROWS: usize = 2000;

/// Where to search, and the user's answers.
#[derive(Clone, Debug)]
pub struct RescueSettings {
    /// The TiDB, or the SQLite replica of an embedded cluster.
    pub live: Destination,
    /// The range to search, and the selected tables.
    pub range: RangeSettings,
    /// Whether the user has named the source of `range`.
    pub has_source: bool,
    /// Bring back only these rows of the selected tables, and their children.
    pub condition: Option<Condition>,
    /// The columns to which the application only adds, as `DB.TABLE.COLUMN`.
    pub counters: Vec<String>,
    /// The columns whose newer values are right, as `DB.TABLE.COLUMN`.
    pub keep_newer: Vec<String>,
    /// The tables whose old rows may get new ids, as `DB.TABLE`.
    pub new_ids: Vec<String>,
    /// The rows of one transaction.
    pub batch_rows: usize,
    /// The rate and the time zone for writing rows.
    pub undo: UndoOptions,
    /// Memory for rows.
    pub memory: MemoryLimits,
    /// The user's command line, without the flags that choose and confirm an incident.
    pub command: String,
    /// The same without the flags that select rows, and without answers.
    pub bare_command: String,
}
