//! Restores a database to any moment, and checks the result.
//!
//! This crate is internal: its items may change in any release. The items that `binlog_reparo`
//! re-exports are stable.
//!
//! - [`restore()`], [`plan`]: apply a range to a destination, or say what that would do.
//! - [`backup()`] copies a running database into files, which [`restore_with_backup`] loads first.
//! - [`copy_tables`] copies tables of a running database, and applies the plan of an undo to them.
//! - [`prove`] is `reparo check`: it compares a destination with the binlogs.
//! - [`drill()`] rehearses a restore, and checks it.

mod backup;
mod check;
mod drill;
#[cfg(test)]
#[path = "../../../fuzz/drive.rs"]
mod drive;
mod own_tables;
mod restore;
mod table_copy;
#[cfg(test)]
#[path = "../../../fuzz/text_row.rs"]
mod text_row;

pub use backup::{BackupReport, BackupSettings, backup};
pub use check::{ProveReport, ProveSettings, TableComparison, TableDigest, prove};
pub use drill::{DrillReport, DrillSettings, drill};
pub use restore::load::{plan_with_backup, restore_with_backup, restore_with_original_definitions};
pub use restore::plan::{Plan, TableChanges, plan};
pub use restore::run::restore;
pub use restore::settings::{DestinationSettings, RestoreSettings};
pub use restore::table::{RestoreTable, Stage};
pub use restore::without_stop::allow_if_harmless;
pub use table_copy::{CopiedTable, TableCopy, TableCopyReport, TableCopySettings, copy_tables};
