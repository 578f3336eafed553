//! The tables that the sink keeps for itself in the destination: checkpoint, progress, DDL intents,
//! loopback marks.

pub(crate) mod checkpoint;
mod checkpoint_copy;
pub(crate) mod loopback;
pub(crate) mod recycle_bin;
pub(crate) mod sink_tables;
pub(crate) mod state;
mod topic_row;
