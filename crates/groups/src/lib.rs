//! Puts every transaction into a *group*, and proposes which groups belong to a mistake. It needs
//! no server. `docs/design/groups.md` has the rules.
//!
//! This crate is internal: its items may change in any release.
//!
//! 1. A [`Timeline`] keeps a few bytes of each transaction: its time, its shape and its keys.
//! 2. `listing` cuts a timeline into the groups of a list.
//! 3. [`survey()`] begins with what the user has named, and labels the groups around it.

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
