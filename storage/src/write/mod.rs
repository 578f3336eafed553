//! Stores binlogs. One thread, the writer, does this batch by batch:
//!
//! 1. The writer takes all writes from the `queue`. If it expects more writes soon, it waits up to
//!    4 ms for them.
//! 2. `batch_builder` checks them against the pairing state. It packs small prewrites and commits
//!    into a bundle (`bundles`).
//! 3. `committer` syncs the batch and acknowledges the writes (`acks`).
//! 4. `log_writer` copies the records that the watermark can now cover into the column family
//!    `log`. Then `writer` advances the watermark.
//!
//! A second thread, the `flusher`, writes memtables to files, and then deletes prewrites and
//! commits. A third one compresses the `fragments` of a large prewrite, and ends with it.

pub(crate) mod acks;
mod backlog_pause;
pub(crate) mod batch_builder;
pub(crate) mod bundles;
pub(crate) mod committer;
pub(crate) mod flusher;
pub(crate) mod fragments;
pub(crate) mod log_writer;
mod pace;
pub(crate) mod queue;
mod round;
pub(crate) mod writer;
