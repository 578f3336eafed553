//! Reparo: point-in-time recovery (PITR), undo of selected changes, and row history.
//!
//! A recovery that silently misses binlogs produces wrong data, so every command reads a validated
//! range of binlogs ([`binlog_range`]), and succeeds only if it has read the whole range.
//!
//! - [`Task`]: a command with its settings, loaded from the flags, the environment and the
//!   configuration file. Start here.
//! - [`restore`], [`plan`]: apply a range to a downstream, or report what that would do.
//! - [`restore_with_backup`]: load a full backup first.
//! - [`undo`]: reverse the changes in a range.
//! - [`copy_tables`]: copy tables of a running database as of a point in time.
//! - [`backup()`]: back up a running database to files.
//! - [`look`], [`activity`]: list row changes, and summarize what changed when.
//! - [`diff`]: show how rows differ between two points in time.
//! - [`actions`]: show who ran which undo or restore in a database.
//! - [`prove`]: verify a downstream against the binlogs.
//! - [`window`]: show the time range that can be restored.
//! - [`drill`]: rehearse a restore.
//!
//! This crate is only the front end: the crates `restore`, `undo`, `undo-ddl`, `rescue` and
//! `inspect` do the work, taking typed settings and returning typed reports. Here, `flags`,
//! `groups` and `programs` declare the command line, `command` selects the subcommand, and
//! `settings` builds its [`Task`]. `process` runs the task and prints its report. `library` exposes
//! the same commands as functions.
//!
//! ```
//! use binlog_range::{Bounds, ClusterAccess, RangeSettings, Source};
//! use binlog_reparo::{DestinationSettings, Format, RestoreSettings, restore};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let files = tempfile::tempdir()?;
//! # binlog_testkit::fixtures::unpack_drainer_files("seed", files.path())?;
//! # let dir = files.path().to_owned();
//! # let output = tempfile::tempdir()?;
//! # let path = output.path().join("changes.jsonl");
//! // Restore the binlog files in `dir` as JSON Lines, into the new file `path`.
//! let source = Source::Files { dir, decoding: Default::default() };
//! let range = RangeSettings::new(source, ClusterAccess::default(), Bounds::default());
//! let destination = DestinationSettings::Text { format: Format::Json, path };
//!
//! let summary = restore(&RestoreSettings::new(range, destination), std::future::pending()).await?;
//! assert!(summary.counts.transactions > 0);
//! # Ok(())
//! # }
//! ```
//!
//! `examples/restore_range.rs` is a complete program that restores a range into a database.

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

pub use binlog_condition::{BoundCondition, Condition, ConditionError};
pub use binlog_error::Error;
pub use binlog_error::undo::UndoError;
pub use binlog_hints::common_flags::source_arguments;
pub use binlog_hints::flashback::advice_for_losses;
pub use binlog_hints::loss::Loss;
pub use binlog_inspect::{
    Activity, ActivitySettings, BackupWindow, ChangeFormat, DdlSummary, DiffReport, DiffSettings,
    FollowedKey, LookSettings, LookSummary, TransactionSummary, Window, deletes_rows,
    end_of_interval, start_of_interval,
};
pub use binlog_net_changes::MemoryLimits;
pub use binlog_restore::{
    BackupReport, BackupSettings, CopiedTable, DestinationSettings, DrillReport, DrillSettings,
    Plan, ProveReport, ProveSettings, RestoreSettings, TableChanges, TableComparison,
    TableCopyReport, TableCopySettings, TableDigest,
};
pub use binlog_runner::backup_to_load::BackupToLoad;
pub use binlog_runner::counts::{Counts, RowCounts};
pub use binlog_runner::progress_bar::with_progress;
pub use binlog_runner::summary::Summary;
pub use binlog_runner::text_output::Format;
pub use binlog_selection::request::undo_options::{AppZone, UndoOptions};
pub use binlog_state_tables::action_log::{ActionsSettings, actions};
pub use binlog_types::{TransactionId, utc};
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
