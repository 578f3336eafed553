//! Finds unselected changes that a foreign key cascade links to selected ones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use binlog_catalog::cascades::{Cascade, reachable_cascades};
use binlog_catalog::names::QualifiedName;
use binlog_catalog::undo_marks::is_undo_mark;
use binlog_catalog::{ChangeKind, RowChange, Transaction};
use binlog_types::RecordId;

use super::ends::{EndIndex, TableEnds};
use super::known::Cascades;
use super::left::LeftCascades;
use super::links::{Certainty, KeyNumber, Links};
use super::parents::Parents;

/// Scans the changes of a range for cascades that are only partly selected.
#[derive(Debug, Default)]
pub(crate) struct CascadeCheck {
    cascades: Cascades,
    index: EndIndex,
    open: OpenTransaction,
    left: LeftCascades,
}

#[derive(Debug, Default)]
struct OpenTransaction {
    record: RecordId,
    /// An undo disables foreign key checks, so its transactions have no cascades.
    is_undo: bool,
    /// The table of the last change.
    table: Option<TableEnds>,
    links: Links,
    parents: Parents,
    /// The foreign keys whose parent table has changes other than deletes. A key update may be
    /// logged as a delete and an insert.
    may_have_updates: BTreeSet<KeyNumber>,
    /// The foreign keys for which a selected change removed a referenced value from the parent.
    selected_parents: BTreeSet<KeyNumber>,
    /// The number of unselected changes that dropped a reference, by their first such foreign key.
    unselected_children: BTreeMap<KeyNumber, u64>,
}

impl CascadeCheck {
    /// Creates a check for these foreign keys.
    pub(crate) fn new(cascades: Cascades) -> Self {
        CascadeCheck { index: EndIndex::new(&cascades.all), cascades, ..CascadeCheck::default() }
    }

    /// Call this for every change of every table, in the order of the stream.
    pub(crate) fn add_change(&mut self, txn: &Transaction, change: &RowChange, is_selected: bool) {
        if self.cascades.all.is_empty() {
            return;
        }
        let record = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
        if record != self.open.record {
            self.end_transaction();
            self.open.record = record;
        }
        let open = &mut self.open;
        open.is_undo |= is_undo_mark(&change.table.schema, &change.table.table.name);
        open.table.take_if(|last| !Arc::ptr_eq(&last.table, &change.table.table));
        let ends = open.table.get_or_insert_with(|| {
            self.index.ends_of(&change.table, &self.cascades.all, txn.commit_ts)
        });
        if !matches!(change.kind, ChangeKind::Delete(_)) {
            open.may_have_updates.extend(ends.keys_of_children());
        }
        let dropped = ends.dropped_references(&change.kind);
        let lost = ends.lost_values(&change.kind, self.cascades.has_net_changes);
        if is_selected {
            for reference in dropped {
                open.parents.add_selected_child(reference);
            }
            open.selected_parents.extend(lost.iter().map(|values| values.reference.key));
            open.links.add_selected(&lost);
            return;
        }
        for values in lost.iter().filter(|values| values.certainty == Certainty::Certain) {
            open.parents.add_unselected_parent(values.reference);
        }
        if let Some(first) = dropped.first() {
            *open.unselected_children.entry(first.key).or_default() += 1;
            open.links.add_unselected(&dropped, &lost);
        }
    }

    /// Ends the last transaction, and returns the cascaded rows that the selection omits.
    pub(crate) fn finish(mut self) -> LeftCascades {
        self.end_transaction();
        self.left
    }

    fn end_transaction(&mut self) {
        let open = std::mem::take(&mut self.open);
        if !open.is_undo {
            self.add_parents(&open);
            self.add_children(open);
        }
    }

    fn add_parents(&mut self, open: &OpenTransaction) {
        let certainty =
            if open.parents.is_full() { Certainty::Possible } else { Certainty::Certain };
        for key in open.parents.broken_keys() {
            let parent = &self.cascades.all[key as usize].parent;
            let rows = self.left.entry(open.record, parent);
            let is_first = rows.has_parents.is_none();
            rows.has_parents = rows.has_parents.max(Some(certainty));
            if is_first {
                let is_parent = |name: &QualifiedName| name.folded() == parent.folded();
                self.left
                    .related
                    .extend(self.cascades.related_to(is_parent, open.record.commit_ts));
            }
        }
    }

    fn add_children(&mut self, mut open: OpenTransaction) {
        if open.selected_parents.is_empty() {
            return;
        }
        if open.links.is_full() {
            self.add_by_tables(&open, &open.selected_parents);
            return;
        }
        let cascade = |key: KeyNumber| &self.cascades.all[key as usize];
        let links = std::mem::take(&mut open.links);
        let mut reached =
            links.follow(|key| cascade(key).acts_on_delete || open.may_have_updates.contains(&key));
        for ((key, certainty), count) in reached.changes {
            let child = &cascade(key).child;
            let rows = self.left.entry(open.record, child);
            match certainty {
                Certainty::Certain => rows.certain += count,
                Certainty::Possible => rows.possible += count,
            }
            open.unselected_children.retain(|other, _| cascade(*other).child != *child);
        }
        reached.keys.retain(|key| self.cascades.uncaptured.contains(&cascade(*key).child));
        if !reached.keys.is_empty() {
            self.add_by_tables(&open, &reached.keys);
        }
    }

    /// Fallback for when individual rows cannot be followed: reports every table that may have
    /// changed through a cascade from these foreign keys.
    fn add_by_tables(&mut self, open: &OpenTransaction, keys: &BTreeSet<KeyNumber>) {
        let Cascades { all, uncaptured, .. } = &self.cascades;
        let first: Vec<&Cascade> = keys.iter().map(|key| &all[*key as usize]).collect();
        let children: BTreeSet<_> = first.iter().map(|cascade| cascade.child.folded()).collect();
        let existing = all.iter().filter(|cascade| cascade.period.contains(open.record.commit_ts));
        let further = reachable_cascades(existing, |parent| children.contains(&parent.folded()));
        let tables: BTreeSet<&QualifiedName> =
            first.into_iter().chain(further).map(|cascade| &cascade.child).collect();
        for table in uncaptured.iter().filter(|table| tables.contains(table)) {
            self.left.entry(open.record, table).is_uncaptured = true;
        }
        for (key, count) in &open.unselected_children {
            let child = &all[*key as usize].child;
            if tables.contains(child) {
                self.left.entry(open.record, child).possible += count;
            }
        }
    }
}
