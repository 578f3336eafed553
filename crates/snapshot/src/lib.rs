//! Reads tables at a snapshot, and dumps, copies or compares them. It needs neither binlogs nor
//! RocksDB.
//!
//! This crate is internal: its items may change in any release.
//!
//! - [`SnapshotReader`] reads one moment of a server, and never writes. [`KeptVersions`] holds
//!   TiKV's GC meanwhile.
//! - [`Dump`] writes a snapshot into a full backup.
//! - [`Load`] loads a full backup into a server.
//! - [`CopyWriter`] writes tables of a snapshot into a database.
//! - [`Fill`] fills the tables of a replica, and continues after a crash. [`Swap`] puts a copy in
//!   the place of a table.
//! - [`Comparison`] finds the rows in which a replica differs from a snapshot.
//! - `ranges` reads a table page by page for a fill, a comparison or a repair, at a [`Pace`].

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
mod moment;
mod new_name;
mod pace;
mod ranges;
mod reader;
mod repair;
mod schema_check;
mod snapshot_rows;
mod source_table;
mod swap;
mod table_pair;
mod text_rows;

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
pub use pace::Pace;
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
