//! The pump's settings: what the user writes, and what the pump makes of it.

pub(crate) mod config;
pub(crate) mod flags;
