//! Replicates events from the pumps to the downstream.
//!
//! `opening` opens the downstream and finds the checkpoint. If there is none, `first_start` looks
//! for the end of a restore. Two tasks then run as a pipeline: `fetch` reads events, and `apply`
//! submits them to the sink. `imports` and `halt_on_suspect` handle suspect tables, which may be
//! inconsistent with the upstream. `halt` tells the clients of the MySQL binlog why it cannot
//! continue.

pub(crate) mod apply;
pub(crate) mod fetch;
pub(crate) mod first_start;
pub(crate) mod halt;
pub(crate) mod halt_on_suspect;
pub(crate) mod imports;
pub(crate) mod opening;
