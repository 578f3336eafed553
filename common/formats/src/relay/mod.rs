//! Reads the relay log of our drainer or of the Go drainer. The writer is in the drainer crate.
//!
//! The files have the names and the framing of binlog files. Their payloads are
//! [messages](crate::messages). [`OpenLog`] combines the files with their [`Coverage`] to find the
//! log's range, and hands out [`Reader`]s for it.
//!
//! - [`Reader`] reads the events after a [`Bookmark`].
//! - [`Coverage`] is the file that records for which range the log is complete.
//! - [`OpenLog`] holds the oldest files open, so the log can be read while a running drainer
//!   deletes them.

mod coverage;
mod error;
mod open_log;
mod reader;

pub use coverage::Coverage;
pub use error::Error;
pub use open_log::OpenLog;
pub use reader::{Bookmark, Reader, first_commit_ts};
