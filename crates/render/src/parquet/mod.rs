//! Writes row changes as Parquet files: a folder for each table, and in it a folder for each day.
//! `docs/parquet.md` describes the files for users.
//!
//! This module is internal: its items may change in any release.
//!
//! - [`Writer`]: one run, which adds the changes of a range to a directory or a bucket. Start here.
//!
//! Rows wait in memory and in one temporary file. The writer then writes one Parquet file after the
//! other, so the number of tables does not decide how much memory it needs for rows, or how many
//! files are open.

mod cell;
mod error;
mod file;
mod kind;
mod layout;
mod names;
mod place;
mod run;
mod spool;
mod writer;

pub use error::Error;
pub use run::Content;
pub use writer::{Limits, Settings, Writer, Written};
