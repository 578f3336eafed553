//! The relay log: a local copy of the events that the sink gets.
//!
//! The sink applies transactions in parts, over several connections. So after a crash, the
//! destination has a state that the source never had. Normally the next start repairs that. If the
//! source is gone, [`recover`] repairs it from the relay log.
//!
//! `writer` appends to the log, and `recovery` applies it. Both first check with `survey` that the
//! log is complete. `blocking` keeps their I/O off the async threads. `binlog_formats::relay`
//! parses the files.
//!
//! **Invariant:** the sink gets an event only when the log has all events of its commit_ts, and
//! they are durable.
//!
//! **Invariant:** the log has each event after the checkpoint once, in order.

mod blocking;
#[cfg(test)]
mod disk_tests;
pub(crate) mod error;
mod recovery;
mod survey;
#[cfg(test)]
mod tests;
mod writer;

pub(crate) use binlog_formats::relay::Reader;
pub(crate) use blocking::{Blocking, run_blocking};
pub use error::RelayError;
pub(crate) use recovery::recover;
pub(crate) use writer::{Ready, Start, Writer};
