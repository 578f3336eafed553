//! Writes rows for people and programs.
//!
//! `text` writes whole events, and `change_output` chooses between text and Parquet. `row_text`
//! formats single rows for reports. `masks` hides values in all of them.

pub(crate) mod change_output;
pub(crate) mod masks;
pub(crate) mod row_text;
pub(crate) mod text;
