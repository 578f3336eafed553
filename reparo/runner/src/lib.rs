//! Runs a command over a range of binlogs.
//!
//! This crate is internal: its items may change in any release.
//!
//! Reparo's command line and the web console run the same operations, so these are written as
//! *tasks*, independent of flag parsing. A task takes typed settings and a [`Context`], and returns
//! a typed report or an error. It succeeds only if it has read its whole range.
//!
//! [`read_events`] passes each event to the task, maintains the [`counts`], and advances the
//! [`progress_bar`]. [`producer`] moves blocking work to a separate thread. [`text_output`] writes
//! events, and [`summary`] describes the range at the end.

pub mod backup_to_load;
mod context;
pub mod counts;
pub mod inherited_flags;
pub mod producer;
pub mod progress_bar;
pub mod read_events;
pub mod source_cluster;
pub mod summary;
pub mod text_output;

pub use context::Context;
