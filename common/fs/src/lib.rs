//! Temporary files, durable writes and file locks, shared by all programs.
//!
//! This crate is internal: its items may change in any release.
//!
//! - [`Spool`] and [`private_temp_dir`] hold rows that are spilled from memory. No other user can
//!   read them.
//! - [`replace_file`], [`rename`] and [`create_dir`] make changes that survive a power failure.
//! - [`HeldFile`] and [`ScratchDir`] delete large files in steps, so that they do not stall fsyncs.
//! - [`FileLock`] provides mutual exclusion between processes. [`DirLock`] and [`ReadLock`] use it
//!   for a data directory.
//! - [`checksum`] protects a text file that operators may edit.

pub mod checksum;
mod data_dir;
mod durable;
mod lock;
mod slow_delete;
mod spool;

pub use data_dir::{DirLock, DirLockError, ReadLock};
pub use durable::{create_dir, rename, replace_file, replace_shared_file, sync_dir};
pub use lock::FileLock;
pub use slow_delete::{FREEING_STEP_BYTES, HeldFile, ScratchDir};
pub use spool::{Span, Spool, private_temp_dir};
