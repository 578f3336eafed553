//! Writes to a SQLite file.

pub(crate) mod actor;
mod copy;
pub(crate) mod rows;
pub(crate) mod sink;
mod state;
pub(crate) mod statements;
mod value;
