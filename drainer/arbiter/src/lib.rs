//! The arbiter: applies the Kafka topic of a drainer to MySQL, MariaDB, TiDB or SQLite.
//!
//! This crate is internal: its items may change in any release.
//!
//! ```text
//! topic ─► reader ─batches of events─► apply ─► sink ─► downstream: tables, checkpoint, bookmark
//! ```
//!
//! A drainer delivers to Kafka at least once, so the topic can contain duplicates. `reader`, which
//! runs on a dedicated thread, seeks to the checkpoint, drops the duplicates, and decodes the
//! remaining messages. `apply` maps their rows to the downstream tables and submits them to the
//! same sink that the drainer uses. `run` defines the startup and shutdown order.
//!
//! **Invariant:** every message at or below a saved checkpoint has been applied, or skipped on an
//! operator's instruction.

mod apply;
mod bookmark;
mod config;
mod dedup;
mod error;
mod flags;
#[cfg(test)]
mod fuzz;
mod groups;
mod lock;
mod metrics;
mod process;
mod reader;
mod run;
mod settings;
mod topic;
mod unique_keys;

pub use flags::PROGRAM;
pub use process::main;
