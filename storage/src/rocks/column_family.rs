//! The column families of a store.

/// A column family. The module `format` describes the entries of each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Cf {
    Bundle,
    Pending,
    Commit,
    Log,
    Schema,
    Meta,
    /// A copy of `meta`, which [`Batch::put`] keeps up to date. If the few entries of `meta` were
    /// lost, no record could be read.
    MetaCopy,
}

impl Cf {
    pub(crate) const ALL: [Cf; 7] =
        [Cf::Bundle, Cf::Pending, Cf::Commit, Cf::Log, Cf::Schema, Cf::Meta, Cf::MetaCopy];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Cf::Bundle => "bundle",
            Cf::Pending => "pending",
            Cf::Commit => "commit",
            Cf::Log => "log",
            Cf::Schema => "schema",
            Cf::Meta => "meta",
            // Each database has this column family, so the copy needs no new format.
            Cf::MetaCopy => "default",
        }
    }
}
