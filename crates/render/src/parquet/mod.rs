//! Writes row changes as Parquet files: a folder for each table, and in it a folder for each day.
//! `docs/reference/parquet.md` describes the files for users.
//!
//! This module is internal: its items may change in any release.
//!
//! - [`Writer`]: one run, which adds the changes of a range to a directory or a bucket. Start here.
//!
//! `writer` groups the rows by their output file. `layout` encodes each row, with the help of
//! `kind`, `names` and `cell`. `spool` buffers the encoded rows, and `file` writes them as Parquet.
//! `run` records which ranges are complete. `place` is the output directory or bucket.
//!
//! Rows are buffered in memory and in one temporary file, and the Parquet files are written one at
//! a time. So neither the memory for rows nor the number of open files grows with the number of
//! tables.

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
