//! Point-in-time recovery (PITR): restores a database to a given timestamp, and verifies the
//! result.
//!
//! This crate is internal: its items may change in any release. The items that `binlog_reparo`
//! re-exports are stable.
//!
//! A restore optionally loads a full backup, and then applies a range of binlogs through the same
//! sink as the drainer. By default it writes net changes instead of replaying every change, so 10
//! million changes to 100,000 rows become 100,000 writes. It checks the downstream before the first
//! write, to avoid overwriting live data, and persists its progress there, so that rerunning the
//! command resumes after a crash. See `docs/design/restoring.md`.
//!
//! - [`restore()`] applies a range to the downstream, and [`plan`] is its dry run.
//! - [`backup()`] dumps a running database into files, which [`restore_with_backup`] loads first.
//! - [`copy_tables`] copies tables of a running database as of a point in time, undoing later
//!   changes in the copies if necessary.
//! - [`prove`] implements `reparo check`, which verifies the downstream against the binlogs.
//! - [`drill()`] rehearses a restore and verifies it.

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
