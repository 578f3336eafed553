//! Writes names, values and row changes as SQL text.
//!
//! `layout` determines which columns of a table are written, and which identify a row. `pattern`
//! and `fingerprints` write conditions that find rows, with `json` for JSON values. `generated`
//! computes generated columns. `render` writes events as a script.

pub(crate) mod fingerprints;
pub(crate) mod generated;
pub(crate) mod json;
mod json_doubles;
pub(crate) mod layout;
pub(crate) mod names;
pub(crate) mod pattern;
pub(crate) mod render;
