//! Restores a database to any moment, takes changes back, and shows the history of rows.
//!
//! This crate is internal: its items may change in any release. The items that `binlog_reparo`
//! re-exports are stable.
//!
//! Each task takes typed settings, and returns a typed report. It reads a checked range of binlogs
//! ([`binlog_range`]), and succeeds only if it has read the whole range.
//!
//! - [`restore`], [`plan`]: apply a range to a destination, or say what that would do.
//! - [`restore_with_backup`]: load a full backup first.
//! - [`undo`]: take the changes of a range back.
//! - [`undo_ddl()`]: bring back what a DROP or a TRUNCATE has removed.
//! - [`copy_tables`]: copy tables of a running database as they were at a moment.
//! - [`backup()`]: copy a running database into files.
//! - [`look`], [`activity`]: the changes of rows, and what changed when.
//! - [`diff`]: how rows differ between two moments.
//! - [`actions`]: who ran which undo or restore in a database.
//! - [`prove`]: compare a destination with the binlogs.
//! - [`window`]: what can be restored.
//! - [`drill`]: rehearse a restore.
//!
//! Reparo and the console make their settings from a [`Request`]. [`shell_command`] formats a
//! request as a command line.
//!
//! The tasks are in `commands`. They get events from `reading`, filter them with `selection`, and
//! print rows through `output`. `bookkeeping` defines their tables in a destination, and `advice`
//! builds the commands that their reports suggest.

mod advice;
mod bookkeeping;
mod commands;
mod context;
mod error;
#[cfg(test)]
mod fuzz;
mod output;
mod reading;
mod request;
mod selection;

pub use advice::common_flags::{
    CommonFlags, UNKNOWN_FILE, UNKNOWN_SERVER, source_arguments, table_argument,
};
pub use advice::flashback::advice_for_losses;
pub use advice::flashback::announce_flashback;
pub use advice::inherited_flags::{InheritedFlag, InheritedFlags};
pub use advice::loss::Loss;
pub use advice::shell::{Subcommand, Target, shell_command};
pub use binlog_changes::MemoryLimits;
pub use binlog_database::MySqlDestination;
pub use bookkeeping::action_log::{ActionLog, ActionOutcome, ActionsSettings, actions};
pub use commands::activity::interval::{end_of_interval, parse_interval, start_of_interval};
pub use commands::activity::{
    Activity, ActivitySettings, Authorship, DdlSummary, LoggedStatement, TransactionSummary,
    UpdateGroup, activity, deletes_rows, who_ran,
};
pub use commands::backup::{BackupReport, BackupSettings, backup};
pub use commands::diff::{DiffReport, DiffSettings, diff};
pub use commands::drill::{DrillReport, DrillSettings, drill};
pub use commands::look::bytes_text;
pub use commands::look::{FollowedKey, LookSettings, LookSummary, find_changes, look};
pub use commands::prove::{ProveReport, ProveSettings, TableComparison, TableDigest, prove};
pub use commands::requests::{activity_settings, look_settings};
pub use commands::restore::load::{plan_with_backup, restore_with_backup};
pub use commands::restore::plan::{Plan, TableChanges, plan};
pub use commands::restore::run::restore;
pub use commands::restore::settings::{BackupToLoad, DestinationSettings, RestoreSettings};
pub use commands::restore::without_stop::allow_if_harmless;
pub use commands::table_copy::{CopiedTable, TableCopyReport, TableCopySettings, copy_tables};
pub use commands::undo::undo_settings;
pub use commands::undo::{
    Conflict, UndoBuilder, UndoPlan, UndoReport, UndoScope, UndoSettings, plan_undo, undo,
    write_undo_script,
};
pub use commands::undo_ddl::{DdlUndoReport, undo_ddl};
pub use commands::window::{BackupWindow, Window, window};
pub use context::Context;
pub use error::Error;
pub use error::in_place::InPlaceError;
pub use error::undo::UndoError;
pub use error::undo_ddl::DdlUndoError;
pub use output::change_output::ChangeFormat;
pub use output::masks::Masks;
pub use output::text::Format;
pub use output::text::open as open_output;
pub use reading::counts::{Counts, RowCounts};
pub use reading::progress_bar::with_progress;
pub use reading::summary::Summary;
pub use request::settings::{RequestSource, require_keys};
pub use request::tables::TableRequest;
pub use request::{
    Histogram, Request, UndoRequest, parse_app_zone, parse_condition, parse_seen_tso,
    parse_transactions,
};
pub use selection::changed_columns::ChangedColumns;
pub use selection::condition::{BoundCondition, Condition, ConditionError};
pub use selection::own_undo::{OwnUndos, SeenEvent};
pub use selection::transaction_id::TransactionId;
pub use selection::undo_options::{AppZone, UndoOptions};
