//! Writes to a SQLite file.
//!
//! `actor` runs the `sink` in its own task. The sink applies each submission in one transaction:
//! `rows` writes the row changes, `statements` runs the DDLs, and `state` saves the position.
//! `copy` rebuilds a table for an ALTER TABLE, preserving the user's indexes and triggers
//! (`own_objects`). `search_index` speeds up deletes in keyless tables, and `value` converts
//! values. `differences` finds the columns and unique indexes that a REPLACE would harm.

pub(crate) mod actor;
mod copy;
mod differences;
mod own_objects;
pub(crate) mod rows;
mod search_index;
pub(crate) mod sink;
mod state;
pub(crate) mod statements;
mod value;
