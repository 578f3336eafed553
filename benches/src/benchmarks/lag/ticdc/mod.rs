//! Compares a pump in capture mode and its drainer with TiCDC. Both read the same TiKV and write to
//! the same MySQL, one at a time, and a run counts only if the checksums are then equal.
//!
//! `testbed` starts the programs, `downstream` resets and verifies MySQL, and `catch_up` and `lag`
//! are the two benchmarks.

mod catch_up;
mod downstream;
mod lag;
mod testbed;

pub(crate) use self::catch_up::run as catch_up;
pub(crate) use self::lag::run as lag;
