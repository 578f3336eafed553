//! Reads the schema history from the pumps, or from TiKV if no pump has it.
//!
//! `fetcher` asks all pumps, and `unite` merges their answers. `tikv` is the fallback. `start` says
//! how much of the old history a reader needs.

pub(crate) mod fetcher;
pub(crate) mod start;
pub(crate) mod tikv;
pub(crate) mod unite;
