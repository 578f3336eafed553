//! Regenerates a query's SQL from its syntax tree, for execution in TiDB.
//!
//! **Invariant:** a client's text reaches TiDB only as the content of a quoted name or a string.
//! Every table name is the one that the caller resolved it to, qualified with its database. Every
//! function is [harmless](crate::allowlist). Every operation is parenthesized, so operator
//! precedence is irrelevant.
//!
//! The connection must use utf8mb4, and an `sql_mode` without `NO_BACKSLASH_ESCAPES`.

mod expressions;
mod queries;
#[cfg(test)]
mod tests;

pub use queries::{SourceTable, write};
