//! Decides how long binlogs are kept.
//!
//! `gc` purges old binlogs, and measures their age with `run_time`. It is suspended during an
//! operator's `hold`, and waits until `archive` has uploaded the binlogs. `disk_monitor` checks the
//! disk through `free_space`, and triggers GC when space is low. `saving` keeps copies of the data
//! that DDLs have removed.

pub(crate) mod archive;
pub(crate) mod disk_monitor;
pub(crate) mod free_space;
pub(crate) mod gc;
pub(crate) mod hold;
pub(crate) mod run_time;
pub(crate) mod saving;
