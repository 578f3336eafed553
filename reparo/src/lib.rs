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
//! The crate `binlog_recovery` does the work. Here, `flags`, `groups` and `programs` declare the
//! command line, `command` picks the subcommand, and `settings` builds its [`Task`]. `process` runs
//! the task and prints its report. `library` offers the same commands as functions.

mod command;
mod flags;
#[cfg(test)]
mod fuzz;
mod groups;
mod library;
mod process;
mod programs;
mod refused_flags;
mod report_json;
mod report_output;
mod settings;

pub use binlog_recovery::{
    ActionsSettings, Activity, ActivitySettings, AppZone, BackupReport, BackupSettings,
    BackupToLoad, BackupWindow, BoundCondition, ChangeFormat, Condition, ConditionError, Conflict,
    CopiedTable, Counts, DdlSummary, DestinationSettings, DiffReport, DiffSettings, DrillReport,
    DrillSettings, Error, FollowedKey, Format, LookSettings, LookSummary, Loss, MemoryLimits, Plan,
    ProveReport, ProveSettings, RestoreSettings, RowCounts, Summary, TableChanges, TableComparison,
    TableCopyReport, TableCopySettings, TableDigest, TransactionId, TransactionSummary, UndoError,
    UndoOptions, UndoPlan, UndoReport, UndoScope, UndoSettings, Window, actions, advice_for_losses,
    deletes_rows, end_of_interval, source_arguments, start_of_interval, with_progress,
    write_undo_script,
};
pub use binlog_types::utc;
pub use command::{Command, shown_commands};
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
