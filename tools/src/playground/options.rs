//! The settings of the playground.

use std::path::PathBuf;

use serde::Deserialize;

/// The options of `binlog-tools playground`.
#[derive(Clone, Debug, Deserialize)]
pub struct PlaygroundOptions {
    /// The directory for all files. If `None`, a new temporary directory is used.
    pub dir: Option<PathBuf>,
    /// How long the workload runs, in seconds.
    pub seconds: u64,
    /// How many transactions each session writes, instead of running for `seconds`. The seed then
    /// determines all counts that the demo prints.
    pub transactions: Option<u64>,
    /// Concurrent connections of the workload.
    pub sessions: usize,
    /// The seed of the workload.
    pub seed: u64,
    /// Leaves the pumps and the drainer running, and starts the console.
    pub keep: bool,
}
