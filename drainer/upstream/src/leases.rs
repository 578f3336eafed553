//! Reference-counts the positions that running tasks still need, so that only older data is
//! deleted.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use binlog_types::CommitTs;
use parking_lot::Mutex;

/// The number of leases on each position. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Leases(Arc<Mutex<BTreeMap<CommitTs, usize>>>);

/// Keeps [`Leases::lowest`] at or below a position, until it is dropped.
#[derive(Debug)]
#[must_use]
pub struct Lease {
    leases: Leases,
    position: CommitTs,
}

impl Leases {
    /// Leases a position.
    pub fn take(&self, position: CommitTs) -> Lease {
        *self.0.lock().entry(position).or_default() += 1;
        Lease { leases: self.clone(), position }
    }

    /// The lowest leased position, if there is any.
    pub fn lowest(&self) -> Option<CommitTs> {
        self.0.lock().keys().next().copied()
    }
}

impl Lease {
    /// The leased position.
    pub fn position(&self) -> CommitTs {
        self.position
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        if let Entry::Occupied(mut count) = self.leases.0.lock().entry(self.position) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}
