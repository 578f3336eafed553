//! Writes names, values and row changes as SQL text.

pub(crate) mod fingerprints;
pub(crate) mod guarded_change;
pub(crate) mod guarded_group;
pub(crate) mod json;
pub(crate) mod layout;
pub(crate) mod names;
pub(crate) mod pattern;
pub(crate) mod render;
pub(crate) mod row_values;
