//! The pump: stores the changes of a TiDB cluster, and serves them in commit_ts order.
//!
//! This crate is internal: its items may change in any release.
//!
//! ```text
//! TiDB ──WriteBinlog──► grpc ──► store_writer ──batches──► storage
//! TiKV ──change feed──► capture ─────────────────────────► storage
//! drainer ◄──PullBinlogs, Scan── grpc ◄─────────────────── storage
//! ```
//!
//! In binlog mode the pump is on TiDB's commit path, so every write must be durable with low tail
//! latency while consumers scan the same store. Commits also arrive out of order, or not at all,
//! yet consumers need a complete, ordered stream. The pump therefore batches writes into group
//! commits, runs scans and background tasks at a lower priority, asks TiKV for the outcome of
//! unresolved prewrites, and serves records only up to the watermark. In capture mode, it obtains
//! the changes from TiKV by change data capture (CDC) instead.
//!
//! The storage engine is synchronous and has its own threads. This crate builds the server around
//! it, with one module per responsibility:
//!
//! - `run` starts and stops all components. Read it first, for the order of the steps.
//! - `settings` declares and validates the configuration.
//! - `membership` joins and leaves the cluster.
//! - `serving` handles gRPC and HTTP requests.
//! - `writing` writes changes to the store, and advances the watermark.
//! - `retention` archives and purges old binlogs.
//! - `reporting` provides the metrics and the status page.
//! - `takeover` reads the data directory of a pump of PingCAP's Go implementation.
//!
//! **Invariant:** a write is acknowledged only after the store has fsynced it.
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
pub use binlog_status_page::FreeSpace;
pub use error::Error;
pub use process::main;
pub use retention::free_space::SpaceProbe;
pub use run::{Pump, run, start};
pub use settings::config::{Config, PurgedPull, StorageConfig};
pub use settings::flags::PROGRAM;
