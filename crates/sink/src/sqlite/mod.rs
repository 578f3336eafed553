//! Writes to a SQLite file.

pub(crate) mod actor;
mod copy;
pub(crate) mod rows;
mod search_index;
pub(crate) mod sink;
mod state;
pub(crate) mod statements;
mod value;
