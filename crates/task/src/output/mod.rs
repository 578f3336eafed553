//! Writes rows for people and programs.
//!
//! `text` writes whole events, and `change_output` chooses between text and Parquet. `row_text`
//! formats single rows for reports. `masks` hides values in all of them.

pub mod change_output;
pub mod masks;
pub mod row_text;
pub mod text;
