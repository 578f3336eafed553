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
//! The storage engine is synchronous and has its own threads. This crate adds the network protocols (`grpc`, `http`),
//! the pump's state and its entry in the registry (`registrar`), and the background tasks (`timestamps`, `gc`, `archive`,
//! `schema_follower`, `resolver`). `run` starts and stops all parts; read it for the order of the steps.
//!
//! **Invariant:** a write is acknowledged only after the store has synced it.
//!
//! **Invariant:** no stream goes beyond the store's watermark. No new binlog can arrive at or below the watermark.

mod archive;
mod budget;
mod capture;
mod cluster_access;
mod config;
mod connection_slots;
mod context;
mod data_dir;
mod disk_monitor;
mod drain;
mod error;
mod flags;
mod free_space;
#[cfg(test)]
mod fuzz;
mod gc;
mod grpc;
mod hold;
mod http;
mod indexer;
mod known_pumps;
mod metrics;
mod oracle;
mod process;
mod registrar;
mod registry_copy;
mod report;
mod request_body;
mod request_dispatcher;
mod resolver;
mod run;
mod run_time;
mod schema_follower;
mod serve;
mod sockets;
mod status_log;
mod store_writer;
mod takeover;
mod timestamps;
mod watermark;

#[doc(hidden)]
pub mod internals;

pub use binlog_monitor::FreeSpace;
pub use config::{Config, PurgedPull, StorageConfig};
pub use connection_slots::raise_open_files;
pub use error::Error;
pub use flags::PROGRAM;
pub use free_space::SpaceProbe;
pub use process::main;
pub use run::{Pump, run, start};
