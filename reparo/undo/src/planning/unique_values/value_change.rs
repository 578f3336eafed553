//! What a change does to one unique value.

/// A change of a row's value in a unique index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UniqueValueChange {
    /// The position of the index in the table.
    pub(crate) index: usize,
    /// A hash of the value before the change. None: the row did not exist, or the value was NULL.
    pub(crate) lost: Option<u64>,
    /// A hash of the value after the change.
    pub(crate) gained: Option<u64>,
}
