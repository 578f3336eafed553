//! Exports the parts of the resolver that do no I/O. Only `testing/simulation` may use this module.
//!
//! This module is internal: its items may change in any release.

pub use crate::writing::resolver::outcome_client::{may_be_lost, needs_gc_safe_point, read_status};
pub use crate::writing::resolver::schedule::{
    HOPELESS_AFTER, OutcomeQuery, OutcomeReply, Schedule,
};
