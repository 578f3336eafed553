//! Computes the *target* of each row: the result of replaying its history without the mistakes.
//!
//! The application keeps writing after a mistake, and several mistakes may affect the same row, so
//! restoring before images is not enough. A rescue instead writes the difference between a row and
//! its target, which lets rescues compose in any order. The computation accesses no server.
//! `docs/design/rescue.md` describes the rescue, and links to the rules for targets.
//!
//! This crate is internal: its items may change in any release.
//!
//! 1. `plan` defines which changes are mistakes. All other changes are *kept*. `inputs` holds all
//!    plans and the remaining inputs. The *own* plans are those that the current command executes.
//! 2. `history` collects the changes, and tracks their tables across DDLs.
//! 3. `labels` assigns a role to each change, and sorts the changes by row.
//! 4. `replay` replays each row in isolation to compute its `target`.
//! 5. `constraints` checks the targets against unique keys, foreign keys and each other.
//!
//! [`Targets`] runs the last three steps on a [`History`].

mod constraints;
mod equality;
mod history;
mod inputs;
mod labels;
mod plan;
mod replay;
mod target;
mod targets;
#[cfg(test)]
mod tests;

pub use history::History;
pub use inputs::{Inputs, PlanSet};
pub use labels::Remarks;
pub use plan::{Answer, DdlMistake, Part, Plan, Reference, Resolution, Run};
pub use target::{Conflict, Fate, Obstacle, OldRow, Question, Removal, Target, whole_rows_of};
pub use targets::Targets;
