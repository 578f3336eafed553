//! Code shared by all of reparo's commands.
//!
//! This crate is internal: its items may change in any release. The items that `binlog_reparo`
//! re-exports are stable.
//!
//! Reparo's command line and the web console run the same operations, so these are written as
//! *tasks*, independent of flag parsing. A task takes typed settings and a [`Context`], and returns
//! a typed report or an [`Error`]. It succeeds only if it has read its whole range. Both reparo and
//! the console build the settings from a [`request`].
//!
//! A task gets events from [`reading`], filters them with [`selection`], and prints rows through
//! [`output`]. [`state_tables`] defines the shared downstream state tables, and [`hints`] builds
//! the commands that a report suggests.

pub mod backup_to_load;
mod context;
pub mod error;
pub mod hints;
pub mod output;
pub mod reading;
pub mod request;
pub mod selection;
pub mod source_cluster;
pub mod state_tables;

pub use context::Context;
pub use error::Error;
