//! Finds the rows that foreign keys with CASCADE or SET NULL have changed together with the
//! selected ones. They belong to the same mistake.
//!
//! [`Cascades`] knows the foreign keys, and so the tables that an undo should select. No binlog
//! says why a row has changed. So `check` matches children with parents by their values within each
//! transaction. `ends` reads these values, `links` follows the matches, and `left` describes what
//! an undo leaves out. `parents` looks the other way, from selected children up.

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
