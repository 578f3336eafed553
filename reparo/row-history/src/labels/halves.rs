//! Determines which deletes and inserts may be the two halves of an update that changed a key,
//! using the same rules as `reparo undo`. Such changes share a *link*, so that a rescue restores
//! their rows together or not at all.

use binlog_catalog::Table;
use binlog_net_changes::KeyedChange;
use binlog_row_changes::split_updates::{
    Candidate, Link, Pairing, SplitUpdates, moves_rows_by_insert,
};
use binlog_types::TableId;

use super::change::{Change, Role};

#[derive(Debug, Default)]
pub(crate) struct Halves {
    updates: SplitUpdates,
}

impl Halves {
    pub(super) fn new(is_captured: bool) -> Self {
        let mut halves = Halves::default();
        if is_captured {
            halves.updates.pairing = Pairing::InTransaction;
        }
        halves
    }

    /// Returns the link to store. `is_left_out` means that a plan labels other changes of the
    /// transaction, but not this one.
    pub(super) fn add(
        &mut self,
        change: &Change,
        table: &Table,
        rows: &[KeyedChange<'_>],
        is_left_out: bool,
    ) -> Link {
        match change.role {
            Role::Kept | Role::Mistake => {
                let candidate = Candidate {
                    record: change.record,
                    table: TableId(change.lineage as i64),
                    is_selected: !is_left_out,
                    may_insert_first: moves_rows_by_insert(table),
                };
                self.updates.add(candidate, rows)
            }
            _ => 0,
        }
    }

    pub(super) fn finish(&mut self) {
        self.updates.end_transaction();
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.updates.is_empty()
    }

    pub(crate) fn links(&self, change: &Change) -> Vec<Link> {
        let table = TableId(change.lineage as i64);
        if change.link == 0 {
            return Vec::new();
        }
        self.updates.links(change.record, table, change.link).collect()
    }

    /// Whether only some changes with one of these links are mistakes.
    pub(crate) fn are_partly_labelled(&self, links: &[Link]) -> bool {
        links.iter().any(|link| self.updates.is_partly_selected(*link))
    }
}
