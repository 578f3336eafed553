//! The parts without I/O that `testing/simulation` runs. Nothing else may use them from here.
//!
//! This module is internal: its items may change in any release.

pub use crate::position::Position;
