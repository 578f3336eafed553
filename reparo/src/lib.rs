//! Reparo: restores a database to any moment, takes changes back, and shows the history of rows.
//!
//! Every command reads a checked range of binlogs ([`binlog_range`]). A command succeeds only if it has read the whole
//! range.
//!
//! - [`Task`]: a command with its settings, read from flags, environment and file. Start here.
//! - [`restore`], [`plan`]: apply a range to a destination, or say what that would do.
//! - [`restore_with_backup`]: load a full backup first.
//! - [`undo`]: take the changes of a range back.
//! - [`copy_tables`]: copy tables of a running database as they were at a moment.
//! - [`backup()`]: copy a running database into files.
//! - [`look`], [`activity`]: the changes of rows, and what changed when.
//! - [`diff`]: how rows differ between two moments.
//! - [`actions`]: who ran which undo or restore in a database.
//! - [`prove`]: compare a destination with the binlogs.
//! - [`window`]: what can be restored.
//! - [`drill`]: rehearse a restore.

mod action_log;
mod activity;
mod advice;
mod backup;
mod change_filter;
mod change_output;
mod chart;
mod command;
mod common_flags;
mod condition;
mod counts;
mod diff;
mod drill;
mod error;
mod flag_values;
mod flags;
mod flashback;
#[cfg(test)]
mod fuzz;
mod interval;
mod kept_versions;
mod live;
mod load;
mod look;
mod masks;
mod net_changes;
mod process;
mod programs;
mod progress_bar;
mod prove;
mod read_events;
mod report_json;
mod report_output;
mod restore;
mod row_text;
mod run_options;
mod settings;
mod summary;
mod table_copy;
mod text;
mod transaction_id;
mod undo;
mod window;

#[doc(hidden)]
pub mod internals;

pub use action_log::{ActionsSettings, actions};
pub use activity::{Activity, ActivitySettings, DdlSummary, TransactionSummary, activity, deletes_rows};
pub use advice::source_arguments;
pub use backup::{BackupReport, BackupSettings, backup};
pub use binlog_types::utc;
pub use change_output::ChangeFormat;
pub use command::{Command, shown_commands};
pub use condition::{BoundCondition, Condition, ConditionError};
pub use counts::{Counts, RowCounts};
pub use diff::{DiffReport, DiffSettings, diff};
pub use drill::{DrillReport, DrillSettings, drill};
pub use error::Error;
pub use flashback::advice_for_losses;
pub use interval::{end_of_interval, start_of_interval};
pub use load::{plan_with_backup, restore_with_backup};
pub use look::{FollowedKey, LookSettings, LookSummary, find_changes, look};
pub use net_changes::MemoryLimits;
pub use process::main;
pub use programs::PROGRAM;
pub use progress_bar::with_progress;
pub use prove::{ProveReport, ProveSettings, TableComparison, TableDigest, prove};
pub use restore::plan::{Plan, TableChanges, plan};
pub use restore::run::restore;
pub use restore::settings::{BackupToLoad, DestinationSettings, RestoreSettings};
pub use settings::{LogSettings, Task};
pub use summary::Summary;
pub use table_copy::{CopiedTable, TableCopyReport, TableCopySettings, copy_tables};
pub use text::Format;
pub use transaction_id::TransactionId;
pub use undo::{
    Conflict, Loss, UndoBuilder, UndoError, UndoPlan, UndoReport, UndoScope, UndoSettings, plan_undo, undo,
    write_undo_script,
};
pub use window::{BackupWindow, Window, WindowSettings, window};
