//! How long binlogs stay: GC, an operator's hold, the archive, and the free space on the disk.

pub(crate) mod archive;
pub(crate) mod disk_monitor;
pub(crate) mod free_space;
pub(crate) mod gc;
pub(crate) mod hold;
pub(crate) mod run_time;
