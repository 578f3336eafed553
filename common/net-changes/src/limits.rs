//! The memory limit above which rows spill to disk.

use std::path::PathBuf;

/// The memory limit for rows, and the directory for the rows that exceed it.
#[derive(Clone, Debug)]
pub struct MemoryLimits {
    /// The approximate memory usage above which rows are spilled to temporary files.
    pub max_bytes: usize,
    /// The directory for temporary files.
    pub temp_dir: PathBuf,
}

impl Default for MemoryLimits {
    fn default() -> Self {
        MemoryLimits { max_bytes: 512 << 20, temp_dir: std::env::temp_dir() }
    }
}
