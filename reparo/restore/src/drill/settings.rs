//! The settings of `reparo drill`, which rehearses a restore in a scratch database.

use std::path::PathBuf;
use std::time::Duration;

use binlog_net_changes::MemoryLimits;
use binlog_range::RangeSettings;
use binlog_runner::backup_to_load::BackupToLoad;
use binlog_sql_client::Destination;
use binlog_types::Ts;

/// What to restore in a drill, and where.
#[derive(Clone, Debug)]
pub struct DrillSettings {
    /// The binlogs.
    pub range: RangeSettings,
    /// How far back the range reaches. `None` if the user gave a start.
    pub length: Option<Duration>,
    /// The full backup to load first.
    pub backup: Option<BackupToLoad>,
    /// The server for the scratch databases. If `None`, the drill uses a temporary SQLite file.
    pub server: Option<Destination>,
    /// The memory limit for rows, and the directory for the temporary file.
    pub memory: MemoryLimits,
    /// Connections that write in parallel.
    pub workers: usize,
    /// The Prometheus metrics file. If empty, none is written.
    pub metrics_path: PathBuf,
    /// The current time.
    pub now: Ts,
}
