//! Reparo: restores a database to any moment, takes changes back, and shows the history of rows.
//!
//! Every command reads a checked range of binlogs ([`binlog_range`]). A command succeeds only if it
//! has read the whole range.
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
//!
//! The crates `restore`, `undo`, `undo-ddl` and `inspect` do the work. Here, `flags`, `groups` and
//! `programs` declare the command line, `command` picks the subcommand, and `settings` builds its
//! [`Task`]. `process` runs the task and prints its report. `library` offers the same commands as
//! functions.

mod command;
mod flags;
#[cfg(test)]
mod fuzz;
mod groups;
mod hints;
mod library;
mod main_flags;
mod process;
mod programs;
mod refused_flags;
mod report_json;
mod report_output;
mod rescue;
mod settings;
mod terminal;

pub use binlog_changes::MemoryLimits;
pub use binlog_inspect::{
    Activity, ActivitySettings, BackupWindow, ChangeFormat, DdlSummary, DiffReport, DiffSettings,
    FollowedKey, LookSettings, LookSummary, TransactionSummary, Window, deletes_rows,
    end_of_interval, start_of_interval,
};
pub use binlog_restore::{
    BackupReport, BackupSettings, CopiedTable, DestinationSettings, DrillReport, DrillSettings,
    Plan, ProveReport, ProveSettings, RestoreSettings, TableChanges, TableComparison,
    TableCopyReport, TableCopySettings, TableDigest,
};
pub use binlog_task::Error;
pub use binlog_task::advice::common_flags::source_arguments;
pub use binlog_task::advice::flashback::advice_for_losses;
pub use binlog_task::advice::loss::Loss;
pub use binlog_task::backup_to_load::BackupToLoad;
pub use binlog_task::bookkeeping::action_log::{ActionsSettings, actions};
pub use binlog_task::error::undo::UndoError;
pub use binlog_task::output::text::Format;
pub use binlog_task::reading::counts::{Counts, RowCounts};
pub use binlog_task::reading::progress_bar::with_progress;
pub use binlog_task::reading::summary::Summary;
pub use binlog_task::request::undo_options::{AppZone, UndoOptions};
pub use binlog_task::selection::condition::{BoundCondition, Condition, ConditionError};
pub use binlog_task::selection::transaction_id::TransactionId;
pub use binlog_types::utc;
pub use binlog_undo::{Conflict, UndoPlan, UndoReport, UndoScope, UndoSettings, write_undo_script};
pub use command::{Command, shown_commands, shown_programs};
#[doc(hidden)]
pub use flags::Flags;
pub use library::{
    UndoBuilder, activity, backup, copy_tables, diff, drill, find_changes, look, plan, plan_undo,
    plan_undo_with, plan_with_backup, prove, restore, restore_with_backup, undo, undo_with,
};
pub use process::main;
pub use programs::PROGRAM;
#[doc(hidden)]
pub use settings::inherited_flags;
pub use settings::{LogSettings, Task, WindowSettings, window};
