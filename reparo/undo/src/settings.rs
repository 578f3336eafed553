//! The settings of `reparo undo`.

use std::path::PathBuf;

use binlog_condition::Condition;
use binlog_net_changes::MemoryLimits;
use binlog_range::RangeSettings;
use binlog_selection::request::Request;
use binlog_sql_client::Destination;
use binlog_types::{CommitTs, TransactionId};

/// What to undo, and how.
#[derive(Clone, Debug)]
pub struct UndoSettings {
    /// The range whose changes are undone, and its tables.
    pub range: RangeSettings,
    /// Undo only these transactions, by their start_ts or commit_ts. Empty: all.
    pub transactions: Vec<TransactionId>,
    /// Undo only changes of rows for which this is true.
    pub condition: Option<Condition>,
    /// The database to change. `None`: write a SQL script instead.
    pub database: Option<Destination>,
    /// The new file for the SQL. Empty: stdout.
    pub script_path: PathBuf,
    /// Only report what would be done.
    pub dry_run: bool,
    /// Also undo rows that changed again later.
    pub overwrite_conflicts: bool,
    /// If there are conflicts, skip the conflicting rows and undo the others.
    pub skip_conflicts: bool,
    /// Look for conflicting later changes up to here. None: up to the newest binlog.
    pub conflicts_through: Option<CommitTs>,
    /// Commit in the database after this many rows. None: one transaction.
    pub batch_rows: Option<usize>,
    /// Start even if the database has an incomplete undo, or if the same undo has already run
    /// there.
    pub restart: bool,
    /// Undo only the changes that the undo with this id made in the database.
    pub undo_id: Option<String>,
    /// Describes the selected changes. An interrupted undo only resumes if this text is the same.
    pub selection_text: String,
    /// Memory for rows.
    pub memory: MemoryLimits,
}

/// Returns the settings that write the undo as a script. `range` must pass `require_keys`.
pub fn undo_settings(
    request: &Request,
    range: RangeSettings,
    memory: MemoryLimits,
) -> UndoSettings {
    UndoSettings {
        selection_text: request.describe_undo(&range.bounds),
        range,
        transactions: request.sorted_transactions(),
        condition: request.condition.clone(),
        database: None,
        script_path: PathBuf::new(),
        dry_run: false,
        overwrite_conflicts: request.undo.overwrite_conflicts,
        skip_conflicts: request.undo.skip_conflicts,
        conflicts_through: request.undo.conflicts_through,
        batch_rows: request.undo.batch_rows,
        restart: false,
        undo_id: request.undo.undo_id.clone(),
        memory,
    }
}
