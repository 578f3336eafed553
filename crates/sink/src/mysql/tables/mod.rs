//! The tables that the sink keeps for itself in the destination: checkpoint, progress, DDL intents,
//! loopback marks.
//!
//! `state` loads and saves what a restart needs. It uses `checkpoint` for the checkpoint table,
//! `checkpoint_copy` if that table is on another server, and `sink_tables` for progress and
//! intents. `topic_row` has the arbiter's format of the checkpoint. `loopback` and `recycle_bin`
//! are independent of the others.

pub(crate) mod checkpoint;
mod checkpoint_copy;
pub(crate) mod loopback;
pub(crate) mod recycle_bin;
pub(crate) mod sink_tables;
pub(crate) mod state;
mod topic_row;
