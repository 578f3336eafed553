//! The parts of the planner that a rescue reuses to compute the target state of its rows.

pub use crate::planning::conversions::partitions::LostPartitions;
pub use crate::planning::conversions::successors::successors;
pub use crate::planning::conversions::type_change::TypeChange;
pub use crate::planning::fit::{fit_columns, integer_of};
pub use crate::planning::schedule::damaged;
pub use crate::planning::split_updates::{
    Candidate, Link, Pairing, SplitUpdates, moves_rows_by_insert,
};
pub use crate::planning::tables::row_keys::Identity;
pub use crate::planning::unique_values::unique_values;
