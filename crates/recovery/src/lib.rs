//! Restores a database to any moment, takes changes back, and shows the history of rows.
//!
//! This crate is internal: its items may change in any release. What `binlog_reparo` exports of it stays.
//!
//! Each task takes typed settings, and returns a typed report. It reads a checked range of binlogs ([`binlog_range`]), and succeeds only if it has read the whole
//! range.
//!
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

mod accidents;
mod action_log;
mod activity;
mod advice;
mod backup;
mod change_filter;
mod change_output;
mod chart;
mod condition;
mod context;
mod counts;
mod diff;
mod drill;
mod error;
mod error_conversions;
mod flashback;
#[cfg(test)]
mod fuzz;
mod interval;
mod live;
mod load;
mod look;
mod masks;
mod own_tables;
mod producer;
mod progress_bar;
mod prove;
mod read_events;
mod restore;
mod row_text;
mod summary;
mod table_copy;
mod text;
mod transaction_id;
mod undo;
mod undo_options;
mod window;

pub use action_log::ActionLog;
pub use action_log::{ActionsSettings, actions};
pub use activity::{Activity, ActivitySettings, DdlSummary, TransactionSummary, activity, deletes_rows};
pub use advice::source_arguments;
pub use backup::{BackupReport, BackupSettings, backup};
pub use binlog_changes::MemoryLimits;
pub use change_output::ChangeFormat;
pub use condition::{BoundCondition, Condition, ConditionError};
pub use context::Context;
pub use counts::{Counts, RowCounts};
pub use diff::{DiffReport, DiffSettings, diff};
pub use drill::{DrillReport, DrillSettings, drill};
pub use error::Error;
pub use flashback::advice_for_losses;
pub use flashback::announce_flashback;
pub use interval::{end_of_interval, parse_interval, start_of_interval};
pub use live::error::InPlaceError;
pub use load::{plan_with_backup, restore_with_backup};
pub use look::bytes_text;
pub use look::{FollowedKey, LookSettings, LookSummary, find_changes, look};
pub use masks::Masks;
pub use progress_bar::with_progress;
pub use prove::{ProveReport, ProveSettings, TableComparison, TableDigest, prove};
pub use restore::plan::{Plan, TableChanges, plan};
pub use restore::run::restore;
pub use restore::settings::{BackupToLoad, DestinationSettings, RestoreSettings};
pub use restore::without_stop::allow_if_harmless;
pub use summary::Summary;
pub use table_copy::{CopiedTable, TableCopyReport, TableCopySettings, copy_tables};
pub use text::Format;
pub use text::open as open_output;
pub use transaction_id::TransactionId;
pub use undo::{
    Conflict, Loss, UndoBuilder, UndoError, UndoPlan, UndoReport, UndoScope, UndoSettings, plan_undo, undo,
    write_undo_script,
};
pub use undo_options::UndoOptions;
pub use window::{BackupWindow, Window, window};
