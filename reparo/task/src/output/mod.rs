//! Writes rows in human-readable and machine-readable formats.
//!
//! `text` writes whole events, and `row_text` formats single rows for reports. `masks` hides values
//! in both.

pub mod masks;
pub mod row_text;
pub mod text;
