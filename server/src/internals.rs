//! The parts without I/O that `testing/simulation` runs. Nothing else may use them from here.
//!
//! This module is internal: its items may change in any release.

pub use crate::writing::resolver::outcome_client::{may_be_lost, needs_gc_safe_point, read_status};
pub use crate::writing::resolver::schedule::{
    HOPELESS_AFTER, OutcomeQuery, OutcomeReply, Schedule,
};
