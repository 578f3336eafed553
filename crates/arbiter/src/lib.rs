//! The arbiter: applies the Kafka topic of a drainer to MySQL, MariaDB, TiDB or SQLite.
//!
//! This crate is internal: its items may change in any release.
//!
//! ```text
//! topic ─► reader ─batches of events─► apply ─► sink ─► destination: tables, checkpoint, bookmark
//! ```
//!
//! `reader` runs in a thread of its own. It finds the checkpoint in the topic, drops the messages
//! that a drainer has repeated, and decodes the others. `apply` maps their rows to the
//! destination's tables, and hands them to the same sink that the drainer uses. `run` shows the
//! order of starting and stopping.
//!
//! **Invariant:** every message at or below a saved checkpoint was applied, or skipped because an
//! operator says so.

mod apply;
mod bookmark;
mod config;
mod error;
mod flags;
#[cfg(test)]
mod fuzz;
mod groups;
mod lock;
mod metrics;
mod process;
mod reader;
mod repeats;
mod run;
mod settings;
mod topic;
mod unique_keys;

pub use flags::PROGRAM;
pub use process::main;
