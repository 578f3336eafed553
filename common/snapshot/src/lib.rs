//! Reads tables at a snapshot timestamp in order to dump, copy, compare or repair them. It depends
//! on neither binlogs nor RocksDB.
//!
//! This crate is internal: its items may change in any release.
//!
//! Binlogs contain only changes, so any task that needs the full contents of a table reads them
//! from the database. Fills and comparisons read a table in key ranges, which bounds their memory
//! and makes them resumable.
//!
//! - [`SnapshotReader`] is a read-only connection to one snapshot of a server. [`KeptVersions`]
//!   holds back TiKV's GC while it reads.
//! - [`Dump`] writes a snapshot into a full backup.
//! - [`Load`] loads a full backup into a server.
//! - [`CopyWriter`] writes tables of a snapshot into a database.
//! - [`Fill`] bulk-loads the tables of a replica, and resumes after a crash. [`Swap`] replaces a
//!   table with its copy.
//! - [`Comparison`] finds the rows in which a replica differs from a snapshot.
//! - `ranges` reads a table page by page for a fill, a comparison or a repair, throttled by a
//!   [`Pace`].

mod batch;
mod compare;
mod copy;
mod definition;
mod dump;
mod error;
mod fill;
#[cfg(test)]
mod json_tests;
mod kept_versions;
mod load;
#[cfg(test)]
mod member_tests;
mod members;
#[cfg(test)]
mod misplaced_tests;
mod moment;
mod new_name;
mod ranges;
mod reader;
mod repair;
mod schema_check;
mod snapshot_rows;
mod source_table;
mod swap;
mod table_pair;
mod text_rows;
mod throttle;

pub use compare::{
    CompareProgress, ComparedRange, Comparison, Findings, HalfReadRange, RangeComparison, Sides,
    SumComparison,
};
pub use copy::{CopyTarget, CopyWriter, RevertedRow, copy_names};
pub use definition::{
    copy_statement, ddl_of, dead_foreign_key_note, make_executable, next_auto_increment,
    with_own_check_names,
};
pub use dump::{BackedUpTable, BackupDirectory, Dump, FileChecksum};
pub use error::Error;
pub use fill::{Fill, FilledTable};
pub use kept_versions::KeptVersions;
pub use load::{LOAD_TABLES, Load, LoadRow, LoadTable, SCHEMA, SelectedBackup};
pub use moment::read_before_drops;
pub use new_name::NewName;
pub use ranges::{Bound, Side};
pub use reader::{SnapshotReader, TableSize};
pub use repair::{Repair, RepairError, RepairedRows, SavedRows};
pub use schema_check::{check_schema, shows_column};
pub use snapshot_rows::SnapshotRows;
pub use source_table::SourceTable;
pub use swap::{
    Blueprint, Keep, SourceDefinitions, Swap, SwapError, SwapOutcome, SwapPlanner, SwapReport,
    SwapSession,
};
pub use table_pair::TablePair;
pub use text_rows::{TextRows, text};
pub use throttle::Pace;
