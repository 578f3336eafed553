//! Plans an undo according to the rules in `docs/design/undo.md`, without accessing a database.
//!
//! The changes may not fit in memory, so they are sorted externally. The plan is deterministic,
//! which lets an interrupted undo recompute it and resume.
//!
//! 1. `builder` consumes the stream. `selector` and `dependents` select the changes, and `tables`
//!    tracks later DDLs. `wanted_rows` tells the reader which later changes are needed.
//! 2. `changed_rows` sorts the changes by row. `history` summarizes each row, and `rows` chooses
//!    its action.
//! 3. `units` groups dependent rows, and skips the units that cannot be undone completely.
//! 4. `plan` puts the steps of the remaining units into a `schedule`, which `parts` splits for the
//!    writers.
//!
//! `released` replaces step 3 for an undo that was started by an earlier release. `given_changes`
//! replaces the first two steps for a rescue.

pub(super) mod builder;
mod changed_rows;
pub(super) mod conversions;
pub(super) mod dependents;
pub(super) mod digest;
#[cfg(test)]
mod fit_tests;
pub(super) mod given_changes;
pub(super) mod history;
mod named_transactions;

pub(super) mod parts;
pub(super) mod plan;
mod plan_size;
mod released;
mod released_unique_values;
pub(super) mod rows;
pub(super) mod rules;
pub(super) mod schedule;
pub(super) mod selector;
pub(super) mod tables;
mod taken_values;
#[cfg(test)]
mod uncertain_tables_tests;
#[cfg(test)]
mod unique_values_tests;
mod units;
mod wanted_rows;

#[cfg(test)]
mod tests;
