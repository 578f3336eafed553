//! The choices for an undo that its released settings do not have.

use std::num::NonZeroU32;

/// Further choices for an undo. With the default, it takes back whole rows, and nothing but the
/// selected changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct UndoOptions {
    /// Take back only the columns that an update has changed, and keep later changes of the others.
    pub by_column: bool,
    /// Also take back the later transactions that changed the same values.
    pub with_dependents: bool,
    /// The limit for the speed of an undo in parts.
    pub rows_per_second: Option<NonZeroU32>,
}
