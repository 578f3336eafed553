//! Reads and writes checkpoints in the formats of the Go version of TiDB Binlog.

mod file;
#[cfg(test)]
mod fuzz;
mod json;

pub(crate) use file::FileCheckpoint;
pub use json::checkpoint_of_row;
pub(crate) use json::{TsMap, checkpoint_json, parse_checkpoint};
