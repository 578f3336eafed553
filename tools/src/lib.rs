//! `tools`: inspects pumps and their stores, and runs a single-machine demo. This crate also builds
//! `binlogctl` and the multi-call executable in the release packages.
//!
//! This crate is internal: its items may change in any release.
//!
//! - [`dump`]: prints the records of a range;
//! - [`stat`]: shows what each pump holds;
//! - [`verify`]: checks stores for corrupt and missing binlogs;
//! - [`ctl`]: `binlogctl`, which manages pumps and drainers;
//! - [`playground`]: runs a demo with pumps, a drainer, an accident and a restore;
//! - [`workload`]: writes random transactions to pumps.
//!
//! `process` has the entry points, and selects the program. For `tools`, `command` parses the flags
//! that `flags` declares, and calls the command's module.

pub mod ctl;
pub mod dump;
pub mod playground;
pub mod stat;
pub mod verify;
pub mod workload;

mod command;
mod flags;
mod generate;
mod process;
mod stdout;

pub use process::{binlogctl, main, run_as_called};
