//! Starts the built programs, and drives them like a user. The programs do not link this crate, so
//! the tests run exactly what users get.
//!
//! This crate is internal: its items may change in any release.

mod connection;
pub mod guarded_reads;
mod manual;
mod programs;
mod pull;
pub mod raw_client;
mod row_ids;
mod shell;
mod source;
pub mod sql_oracle;
mod system;

pub use connection::{Connection, connect};
pub use manual::{Example, Manual, compare_output, installed_programs};
pub use programs::program;
pub use pull::pull_all;
pub use row_ids::new_row_id;
pub use shell::{Shell, printed_command, unwrapped};
pub use source::{Committed, Source, StandIn, Tidb, with_row_ids};
pub use system::{System, checkpoint, commit_ts_of};
