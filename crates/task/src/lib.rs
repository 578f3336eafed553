//! What all of reparo's commands share.
//!
//! This crate is internal: its items may change in any release. The items that `binlog_reparo`
//! re-exports are stable.
//!
//! A *task* takes typed settings and a [`Context`], and returns a typed report or an [`Error`]. It
//! succeeds only if it has read its whole range. Reparo and the console make the settings from a
//! [`request`].
//!
//! A task gets events from [`reading`], filters them with [`selection`], and prints rows through
//! [`output`]. [`bookkeeping`] defines the shared tables in a destination, and [`advice`] builds
//! the commands that its report suggests.

pub mod advice;
pub mod backup_to_load;
pub mod bookkeeping;
mod context;
pub mod error;
pub mod output;
pub mod reading;
pub mod request;
pub mod selection;
pub mod source_cluster;

pub use context::Context;
pub use error::Error;
