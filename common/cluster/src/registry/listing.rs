//! The entries that the registry has for one kind of node.

use crate::{Error, NodeStatus};

/// All entries of pumps, or all entries of drainers.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Listing {
    /// The readable entries, sorted by name.
    pub nodes: Vec<NodeStatus>,
    /// The etcd keys or files of unreadable entries, and what is wrong with them.
    pub invalid_entries: Vec<(String, String)>,
}

impl Listing {
    /// All nodes.
    ///
    /// # Errors
    /// When an entry is unreadable. The error names its key.
    pub fn into_all(self) -> Result<Vec<NodeStatus>, Error> {
        match self.invalid_entries.into_iter().next() {
            Some((key, why)) => Err(Error::InvalidEntry { key, why }),
            None => Ok(self.nodes),
        }
    }
}
