//! Exports the resolver's I/O-free parts for `testing/simulation`, and the pump's allocator and CPU
//! priority tuning for `benches`.
//!
//! This module is internal: its items may change in any release.

pub use crate::allocator::keep_freed_pages;
pub use crate::background_thread::Priority;
pub use crate::writing::resolver::outcome_client::{may_be_lost, needs_gc_safe_point, read_status};
pub use crate::writing::resolver::schedule::{
    HOPELESS_AFTER, OutcomeQuery, OutcomeReply, Schedule,
};
