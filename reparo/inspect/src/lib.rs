//! Read-only commands for inspecting binlogs. Nothing in this crate modifies a database.
//!
//! This crate is internal: its items may change in any release. The items that `binlog_reparo`
//! re-exports are stable.
//!
//! Before undoing a mistake or restoring, a user has to find out what happened, when, and what is
//! recoverable. Each command answers one of these questions, for both reparo and the console:
//!
//! - [`look()`] shows individual row changes.
//! - [`activity()`] shows what changed when, and what looks like an accident.
//! - [`diff()`] shows how rows differ between two points in time.
//! - [`window()`] shows the recovery window.
//!
//! `change_output` writes the output of `look` and `diff`. [`OwnUndos`] distinguishes reparo's undo
//! transactions from the application's transactions.

mod activity;
mod change_output;
mod diff;
mod followed_key;
pub mod incidents;
mod look;
mod own_undos;
mod requests;
mod statement_text;
mod window;

pub use activity::interval::{end_of_interval, parse_interval, start_of_interval};
pub use activity::{
    Activity, ActivityLimits, ActivitySettings, Authorship, DdlSummary, LoggedStatement,
    TransactionSummary, UpdateGroup, activity, deletes_rows, who_ran,
};
pub use change_output::ChangeFormat;
pub use diff::{DiffReport, DiffSettings, diff};
pub use followed_key::FollowedKey;
pub use look::{LookSettings, LookSummary, bytes_text, find_changes, look};
pub use own_undos::{OwnUndos, SeenEvent};
pub use requests::{activity_settings, look_settings};
pub use statement_text::without_secrets;
pub use window::{BackupWindow, Window, window, window_of_ranges};
