//! Says where the prewrite and the commit marker of a transaction are stored.

use super::keys::BundleId;

/// Where a prewrite is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PrewriteLocation {
    /// In the column family `pending`, with this number of fragments.
    Fragments(u32),
    /// In a bundle, with other small prewrites.
    Bundle(BundleId),
}

impl PrewriteLocation {
    /// The location of a prewrite that is not stored.
    pub const NONE: PrewriteLocation = PrewriteLocation::Fragments(0);

    /// The number of fragments of the prewrite.
    pub(crate) fn fragments(self) -> u32 {
        match self {
            PrewriteLocation::Fragments(fragments) => fragments,
            PrewriteLocation::Bundle(_) => 1,
        }
    }
}

/// Where a commit marker is stored. The marker holds the transaction's commit_ts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarkerLocation {
    /// In the column family `commit`, under a key of its own.
    OwnKey,
    /// In a bundle.
    Bundle(BundleId),
}
