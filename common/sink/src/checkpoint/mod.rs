//! Reads and writes checkpoints in the formats of the Go implementation.
//!
//! `file` handles the savepoint file, for binlog files and Kafka. `json` handles the text in the
//! checkpoint table, for servers and SQLite.

mod file;
#[cfg(test)]
mod fuzz;
mod json;

pub(crate) use file::FileCheckpoint;
pub use json::checkpoint_of_row;
pub(crate) use json::{TsMap, checkpoint_json, parse_checkpoint};
