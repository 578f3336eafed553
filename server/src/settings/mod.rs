//! The pump's settings: what the user writes, and what the pump makes of it.

pub(crate) mod checked;
pub(crate) mod config;
pub(crate) mod flags;
mod groups;
