//! Writes row changes as Parquet files, with one directory per table, partitioned by day.
//! `docs/reference/parquet.md` describes the files for users.
//!
//! This module is internal: its items may change in any release.
//!
//! A range can touch any number of tables, so rows are buffered in memory and spilled to a single
//! temporary file, and the Parquet files are written one at a time. Neither the memory for rows nor
//! the number of open files therefore grows with the number of tables.
//!
//! - [`Writer`]: one run, which adds the changes of a range to a directory or a bucket. Start here.
//!
//! `writer` groups the rows by output file. `layout` encodes each row, using `kind`, `names` and
//! `cell`. `spool` buffers the encoded rows, and `file` writes them as Parquet. `run` records which
//! ranges are complete, and `place` abstracts the output directory or bucket.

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
