//! Records which tables a pump has captured and when, and decides whether pumps together have the
//! tables of a reader. A table that was not captured would look as if it had no changes.
//!
//! - `list`: the tables that an operator has selected.
//! - `periods`: the lists of one pump over time. `formats` stores and sends them.
//! - `groups` sorts all possible names by the lists that select them, with `glob` and `automaton`.
//! - `coverage` answers, from these groups, how far several pumps have all wanted tables.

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
