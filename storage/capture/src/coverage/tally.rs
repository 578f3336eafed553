//! Counts the subscriptions by their resolved timestamp, so that the lowest one is known without a
//! search.

use std::collections::btree_map::{BTreeMap, Entry};

use binlog_types::CommitTs;

/// The number of subscriptions at each resolved timestamp. The map stays small, because a store
/// gives most of its regions the same timestamp.
#[derive(Debug, Default)]
pub(super) struct Tally(BTreeMap<CommitTs, usize>);

impl Tally {
    pub(super) fn add(&mut self, resolved: CommitTs) {
        *self.0.entry(resolved).or_default() += 1;
    }

    pub(super) fn remove(&mut self, resolved: CommitTs) {
        let Entry::Occupied(mut count) = self.0.entry(resolved) else { return };
        *count.get_mut() -= 1;
        if *count.get() == 0 {
            count.remove();
        }
    }

    pub(super) fn lowest(&self) -> Option<CommitTs> {
        self.0.keys().next().copied()
    }
}
