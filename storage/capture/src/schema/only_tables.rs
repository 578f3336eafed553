//! Finds the keys to which a capture of selected tables must subscribe.
//!
//! A table is selected by the name that it has at each commit, so redundant pumps produce identical
//! records regardless of when they started.

use std::collections::{BTreeSet, HashSet};

use binlog_catalog::TableFilter;
use binlog_types::TableId;

#[derive(Debug)]
pub(crate) struct OnlyTables {
    pub(super) filter: TableFilter,
    /// The tables that a running RENAME is moving out of the selection. Until its job ends, readers
    /// know them by the old name, and expect their rows from this capture.
    pub(super) leaving: HashSet<TableId>,
    /// The ids of the tables and partitions that are subscribed, or in `new_ids`.
    known_ids: HashSet<i64>,
    /// The ids that still need a subscription.
    pub(crate) new_ids: BTreeSet<i64>,
}

impl OnlyTables {
    pub(super) fn new(filter: TableFilter) -> Self {
        // Without the undo marker rows, readers would mistake an undo for an accident.
        let filter = filter.with_undo_marks();
        OnlyTables {
            filter,
            leaving: HashSet::new(),
            known_ids: HashSet::new(),
            new_ids: BTreeSet::new(),
        }
    }

    pub(super) fn add(&mut self, key_ids: &[i64]) {
        self.new_ids.extend(key_ids.iter().filter(|id| self.known_ids.insert(**id)));
    }
}
