//! Assigns every transaction to a *group*, and proposes which groups belong to a mistake.
//!
//! An application can turn one click into hundreds of small transactions, across many tables and
//! without foreign keys, and most of them look like its normal workload. This crate groups
//! transactions by *shape* (the operations that they perform on each table, including the changed
//! columns), and weighs each group by its timing and by its links to the rows of the mistake. The
//! user makes the final decision. The analysis needs no server, and its rules are documented in
//! `docs/design/groups.md`.
//!
//! This crate is internal: its items may change in any release.
//!
//! 1. A [`Timeline`] stores a compact summary of each transaction: its time, shape and keys.
//! 2. `listing` splits a timeline into the groups of a list.
//! 3. [`survey()`] starts from the user's selection, and labels the groups around it.

mod group;
mod listing;
mod names;
mod survey;
#[cfg(test)]
mod tests;
mod timeline;

pub use group::{Basis, Group, Label, Reason, ReferenceSource, Topic};
pub use listing::{GroupId, ListedGroup};
pub use survey::{Named, REACH_MILLIS, Survey, survey};
pub use timeline::{DeclaredKey, Limits, Timeline};
