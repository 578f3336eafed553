//! The parts without I/O that `crates/simulation` runs. Nothing else may use them from here.

pub use crate::position::Position;
