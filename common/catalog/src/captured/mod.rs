//! Tracks which tables a pump has captured and when, and decides whether a set of pumps covers a
//! consumer's tables. Without this check, a table that was not captured would be indistinguishable
//! from one that had no changes.
//!
//! - `list`: the tables that an operator has selected.
//! - `periods`: one pump's lists over time. `formats` defines their storage and wire formats.
//! - `groups` partitions all possible names by the lists that select them, using `glob` and
//!   `automaton`.
//! - `coverage` uses these groups to compute how far several pumps cover all requested tables.

mod automaton;
mod coverage;
mod formats;
mod glob;
mod groups;
mod list;
mod periods;
#[cfg(test)]
mod property_tests;
#[cfg(test)]
mod tests;

pub use coverage::{Coverage, Held, Hole};
pub use list::TableList;
pub use periods::{CapturedTables, ListInUse};
