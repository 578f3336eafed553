//! The pump: stores the binlogs that TiDB writes, and serves them in order of commit_ts.
//!
//! This crate is internal: its items may change in any release.
//!
//! ```text
//! TiDB ──WriteBinlog──► grpc ──► store_writer ──batches──► storage
//! TiKV ──change feed──► capture ─────────────────────────► storage
//! drainer ◄──PullBinlogs, Scan── grpc ◄─────────────────── storage
//! ```
//!
//! The storage engine is synchronous and has its own threads. This crate builds the server around
//! it, with one folder for each job:
//!
//! - `run` starts and stops all parts. Read it first, for the order of the steps.
//! - `settings` declares and validates the configuration.
//! - `membership` joins and leaves the cluster.
//! - `serving` answers gRPC and HTTP.
//! - `writing` gets changes into the store, and lets the watermark advance.
//! - `retention` archives and deletes old binlogs.
//! - `reporting` has the metrics and the page.
//! - `takeover` reads the data directory of the original's pump.
//!
//! **Invariant:** a write is acknowledged only after the store has synced it.
//!
//! **Invariant:** no stream goes beyond the store's watermark. No new binlog can arrive at or below
//! the watermark.

mod allocator;
mod background_thread;
mod context;
mod data_dir;
mod error;
#[cfg(test)]
mod fuzz;
mod membership;
mod process;
mod reporting;
mod retention;
mod run;
mod schema_outline;
mod serving;
mod settings;
mod takeover;
mod writing;

#[doc(hidden)]
pub mod internals;

pub use binlog_cli::raise_open_files;
pub use binlog_monitor::FreeSpace;
pub use error::Error;
pub use process::main;
pub use retention::free_space::SpaceProbe;
pub use run::{Pump, run, start};
pub use settings::config::{Config, PurgedPull, StorageConfig};
pub use settings::flags::PROGRAM;
