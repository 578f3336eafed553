//! Plans an undo by the rules in `docs/design/undo.md`. Nothing here uses a database.
//!
//! 1. `builder` reads the stream. `selector` and `dependents` choose the changes, `split_updates`
//!    notes which of them belong together, and `tables` follows later DDL. `wanted_rows` tells
//!    the reader which later changes matter.
//! 2. `changed_rows` sorts the changes by row. `history` sums each row up, and `rows` decides.
//! 3. `units` ties the rows together, and leaves the units that cannot be undone whole.
//! 4. `plan` puts the steps of the others into a `schedule`, and `parts` cuts that for the writers.
//!
//! `released` replaces step 3 for an undo that an earlier release has begun. `given_changes`
//! replaces the first two for a rescue.

pub(super) mod builder;
mod changed_rows;
pub(super) mod conversions;
pub(super) mod dependents;
pub(super) mod digest;
pub(super) mod fit;
pub(super) mod given_changes;
pub(super) mod history;
mod named_transactions;

pub(super) mod parts;
pub(super) mod plan;
mod plan_size;
mod released;
pub(super) mod rows;
pub(super) mod rules;
pub(super) mod schedule;
pub(super) mod selector;
pub(super) mod split_updates;
pub(super) mod tables;
mod taken_values;
#[cfg(test)]
mod uncertain_tables_tests;
pub(super) mod unique_values;
mod units;
mod wanted_rows;

#[cfg(test)]
mod tests;
