//! Finds the rows that foreign keys with CASCADE or SET NULL changed together with the selected
//! rows, and that are therefore part of the same mistake.
//!
//! [`Cascades`] holds the foreign keys, which determine the tables that an undo should select. A
//! binlog does not record why a row changed, so `check` matches child rows to parent rows by value
//! within each transaction. `ends` extracts these values, `links` traverses the matches, and `left`
//! reports what an undo omits. `parents` searches in the opposite direction, from selected child
//! rows to their parents.

mod check;
mod ends;
mod known;
mod left;
mod links;
mod parents;
#[cfg(test)]
mod tests;

pub(crate) use check::CascadeCheck;
pub use known::Cascades;
pub(crate) use left::LeftCascades;
