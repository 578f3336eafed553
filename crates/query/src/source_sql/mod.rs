//! Writes a query anew, for TiDB.
//!
//! **Invariant:** a client's text reaches TiDB only as the content of a quoted name or a string.
//! Each table is what the caller has returned for it, with its database. Each function is
//! [harmless](crate::harmless). Each operation has parentheses, so precedence plays no part.
//!
//! The connection must use utf8mb4, and an `sql_mode` without `NO_BACKSLASH_ESCAPES`.

mod expressions;
mod queries;
#[cfg(test)]
mod tests;

pub use queries::{SourceTable, write};
