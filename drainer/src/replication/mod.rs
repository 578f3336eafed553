//! Moves events from the pumps to the destination.
//!
//! `opening` opens the destination and finds the checkpoint. If there is none, `first_start` looks
//! for the end of a restore. Then two tasks run: `fetch` reads events, and `apply` gives them to
//! the sink. `imports` and `doubt_guard` deal with tables that may differ from the source.
//! `halt` tells the clients of MySQL's binlog why it cannot go on.

pub(crate) mod apply;
pub(crate) mod doubt_guard;
pub(crate) mod fetch;
pub(crate) mod first_start;
pub(crate) mod halt;
pub(crate) mod imports;
pub(crate) mod opening;
