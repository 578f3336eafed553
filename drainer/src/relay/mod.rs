//! The relay log: a local, write-ahead copy of the events that are submitted to the sink.
//!
//! The sink applies transactions in parts, over several connections, so a crash can leave the
//! downstream in a state that never existed upstream. Normally the next start repairs that by
//! replaying from the checkpoint. If the upstream is lost, [`recover`] replays from the relay log
//! instead.
//!
//! `writer` appends to the log, and `recovery` applies it. Both first use `survey` to check that
//! the log is complete. `blocking` keeps their I/O off the async threads. `binlog_formats::relay`
//! parses the files.
//!
//! **Invariant:** an event reaches the sink only after all events with its commit_ts are durable in
//! the log.
//!
//! **Invariant:** the log contains every event after the checkpoint exactly once, in order.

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
