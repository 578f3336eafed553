//! Computes the *target* of each row: its history without the mistakes. Nothing here uses a server.
//! `docs/design/rescue.md` has the rules.
//!
//! This crate is internal: its items may change in any release.
//!
//! 1. `plan` says which changes are mistakes. `facts` has all plans, and what else is known.
//! 2. `history` collects the changes, and follows their tables through DDLs.
//! 3. `labels` gives each change its role, and sorts the changes by row.
//! 4. `alone` replays each row, and so finds its `target`.
//! 5. `together` checks the targets against unique keys, foreign keys and each other.
//!
//! [`Targets`] runs the last three steps on a [`History`].

mod alone;
mod equality;
mod facts;
mod history;
mod labels;
mod plan;
mod target;
mod targets;
#[cfg(test)]
mod tests;
mod together;

pub use facts::{Facts, PlanSet};
pub use history::History;
pub use labels::Remarks;
pub use plan::{Answer, DdlMistake, Part, Plan, Reference, Resolution, Run};
pub use target::{Conflict, Fate, Obstacle, OldRow, Question, Removal, Target, whole_rows_of};
pub use targets::Targets;
