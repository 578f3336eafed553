//! Disks with faults, for tests. Only tests use this crate, so its code may panic.
//!
//! This crate is internal: its items may change in any release.
//!
//! - [`Disk`] loses what was not synced, and lets syncs hang or fail.
//! - [`SmallDisk`] is a real file system that can be full.
//! - [`flip_bit`] damages a file.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod disk;
mod image;
mod small_disk;

use std::fs;
use std::path::Path;

pub use disk::{Disk, fastest_dir};
pub use small_disk::SmallDisk;

/// Prints and returns the seed of a random test. `BINLOG_SEED` sets it.
#[expect(clippy::print_stdout, reason = "the test harness shows it when the test failed")]
pub fn seed() -> u64 {
    let seed =
        std::env::var("BINLOG_SEED").ok().map_or_else(rand::random, |seed| seed.parse().unwrap());
    println!("to repeat: BINLOG_SEED={seed}");
    seed
}

/// How many rounds a random test makes: `usual`, times `BINLOG_DISK_FACTOR`. That is 20 in a long
/// run.
pub fn rounds(usual: u64) -> u64 {
    let default = if std::env::var_os("BINLOG_TEST_LONG").is_some() { 20 } else { 1 };
    usual
        * std::env::var("BINLOG_DISK_FACTOR").ok().map_or(default, |factor| factor.parse().unwrap())
}

/// Flips the bit with this number in a file. A second call repairs it.
pub fn flip_bit(path: &Path, bit: u64) {
    let mut bytes = fs::read(path).unwrap();
    bytes[(bit / 8) as usize] ^= 1 << (bit % 8);
    fs::write(path, bytes).unwrap();
}

/// The number of bits in a file.
pub fn bits(path: &Path) -> u64 {
    8 * path.metadata().unwrap().len()
}
