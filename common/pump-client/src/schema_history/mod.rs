//! Reads the schema history from the pumps, or from TiKV if no pump has it.
//!
//! `fetcher` queries all pumps, and `unite` merges their responses. `tikv` is the fallback. `start`
//! determines how much of the old history a reader needs.

pub(crate) mod fetcher;
pub(crate) mod start;
pub(crate) mod tikv;
pub(crate) mod unite;
