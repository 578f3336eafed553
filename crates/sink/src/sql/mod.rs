//! Writes names, values and row changes as SQL text.
//!
//! `layout` says which columns of a table are written, and which identify a row. `pattern` and
//! `fingerprints` write conditions that find rows, with `json` for JSON values. For an undo,
//! `guarded_group` combines `guarded_change`s into statements, using the CASE expressions of
//! `row_values`. `guarded_checks` and `server_zone` write what runs before and after them, with
//! the expressions of `generated`. `render` writes events as a script.

pub(crate) mod fingerprints;
pub(crate) mod generated;
pub(crate) mod guarded_change;
mod guarded_checks;
pub(crate) mod guarded_group;
pub(crate) mod json;
pub(crate) mod layout;
pub(crate) mod names;
pub(crate) mod pattern;
pub(crate) mod render;
pub(crate) mod row_values;
mod server_zone;
pub(crate) mod write_zone;
