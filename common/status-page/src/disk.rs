//! Free space on the disks that a node writes to.

use std::path::{Path, PathBuf};

/// The space of a file system, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FreeSpace {
    /// The space that is still available to the node.
    pub available: u64,
    /// The size of the file system.
    pub capacity: u64,
}

impl FreeSpace {
    /// Measures the file system that contains `path`.
    ///
    /// # Errors
    /// When the path does not exist, or the file system fails.
    pub fn of(path: &Path) -> std::io::Result<Self> {
        let stat = rustix::fs::statvfs(path)?;
        Ok(FreeSpace {
            available: stat.f_bavail * stat.f_frsize,
            capacity: stat.f_blocks * stat.f_frsize,
        })
    }
}

/// A path that a node writes to.
#[derive(Clone, Debug)]
pub struct Disk {
    /// The directory or the file.
    pub path: PathBuf,
    /// The space of its file system.
    pub space: FreeSpace,
    /// The node stops writing when only this many bytes are free.
    pub reserve: u64,
}

impl Disk {
    /// How many bytes the node can still write.
    pub(crate) fn room(&self) -> u64 {
        self.space.available.saturating_sub(self.reserve)
    }
}
