//! Finds the deletes and inserts that may be the two halves of an update.
//!
//! TiDB updates a clustered key by removing the row and adding it again (`updateRecord` in
//! <https://github.com/pingcap/tidb/blob/v6.5.0/executor/write.go>). In the stream, that is
//! indistinguishable from a DELETE followed by an INSERT, so the pairing is conservative and may
//! link unrelated changes.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher as _, RandomState};

use binlog_catalog::Table;
use binlog_net_changes::KeyedChange;
use binlog_types::{RecordId, TableId};

/// Changes with the same link belong to one unit.
pub type Link = u64;

/// The link of an unselected update that changes a key, or whose table has none.
pub const LATER_MOVE: Link = Link::MAX;

/// Where the other half of an update may be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Pairing {
    /// In binlog mode, the insert immediately follows the delete.
    #[default]
    Adjacent,
    /// Capture mode delivers the net changes of a transaction in key order.
    InTransaction,
    /// An undo executes its deletes first, possibly in a different transaction.
    InSelection,
}

/// A change that the undo selects, or would select without `-where` and `-changed`.
#[derive(Clone, Copy, Debug)]
pub struct Candidate {
    /// Its transaction.
    pub record: RecordId,
    /// Its table.
    pub table: TableId,
    /// False if a row filter excludes it.
    pub is_selected: bool,
    /// Without a clustered key, TiDB moves a row to another partition by an insert and then a
    /// delete (`partitionedTableUpdateRecord` in `table/tables/partition.go`).
    pub may_insert_first: bool,
}

/// A delete or an insert whose other half may come next.
#[derive(Clone, Copy, Debug)]
struct FirstHalf {
    change: Candidate,
    is_insert: bool,
}

/// The changes of one table in the open transaction.
#[derive(Debug, Default)]
struct TableChanges {
    /// Hashes of keys.
    deleted: Vec<u64>,
    inserted: Vec<u64>,
    /// The deletes and inserts that are not selected.
    unselected_halves: HashSet<u64>,
    has_selected: bool,
    has_unselected: bool,
}

impl TableChanges {
    /// Whether both deletes and inserts remain after pairing each delete with an insert of the same
    /// key.
    fn has_both_kinds(&mut self) -> bool {
        self.deleted.sort_unstable();
        self.inserted.sort_unstable();
        let mut inserted = self.inserted.iter().peekable();
        let mut pairs = 0;
        for deleted in &self.deleted {
            while inserted.next_if(|key| *key < deleted).is_some() {}
            pairs += usize::from(inserted.next_if_eq(&deleted).is_some());
        }
        pairs < self.deleted.len() && pairs < self.inserted.len()
    }

    /// Whether the undo would delete a row that the transaction only replaced. Call this after
    /// [`TableChanges::has_both_kinds`], which sorts the keys.
    fn has_half_replacement(&self) -> bool {
        let is_replaced = |key| {
            self.deleted.binary_search(key).is_ok() && self.inserted.binary_search(key).is_ok()
        };
        self.unselected_halves.iter().any(is_replaced)
    }
}

/// Consumes the changes of a stream, and then answers queries about their links.
#[derive(Debug, Default)]
pub struct SplitUpdates {
    /// Set this before the first change.
    pub pairing: Pairing,
    last_link: Link,
    /// The links that have two halves, in ascending order.
    pairs: Vec<Link>,
    /// The links of all changes of a table in a transaction.
    whole_tables: HashMap<(RecordId, TableId), Link>,
    partly_selected: HashSet<Link>,
    first_half: Option<FirstHalf>,
    open_record: RecordId,
    open_tables: HashMap<TableId, TableChanges>,
    hasher: RandomState,
}

impl SplitUpdates {
    /// Adds the next change, with the rows that it affects. Returns the link to store with them.
    pub fn add(&mut self, change: Candidate, rows: &[KeyedChange<'_>]) -> Link {
        if self.pairing != Pairing::Adjacent {
            self.add_to_table(change, rows);
        }
        let previous = self.first_half.take();
        if let [row] = rows
            && row.before.is_some() != row.after.is_some()
            && self.pairing == Pairing::Adjacent
        {
            let is_insert = row.after.is_some();
            if !is_insert || change.may_insert_first {
                self.first_half = Some(FirstHalf { change, is_insert });
            }
            if let Some(FirstHalf { change: first, is_insert: was_insert }) = previous
                && was_insert != is_insert
                && first.record == change.record
                && first.table == change.table
            {
                self.add_pair([first.is_selected, change.is_selected]);
                return self.last_link;
            }
        }
        self.last_link += 1;
        if rows.len() == 2 {
            self.add_pair([change.is_selected; 2]);
        }
        self.last_link
    }

    fn add_pair(&mut self, are_selected: [bool; 2]) {
        if are_selected.contains(&true) {
            self.pairs.push(self.last_link);
            if are_selected.contains(&false) {
                self.partly_selected.insert(self.last_link);
            }
        }
    }

    fn add_to_table(&mut self, change: Candidate, rows: &[KeyedChange<'_>]) {
        let record = self.transaction_of(change.record);
        if record != self.open_record {
            self.end_transaction();
            self.open_record = record;
        }
        let table = self.open_tables.entry(change.table).or_default();
        table.has_selected |= change.is_selected;
        table.has_unselected |= !change.is_selected;
        let (keys, key) = match rows {
            [KeyedChange { key, after: None, .. }] => (&mut table.deleted, key),
            [KeyedChange { key, before: None, .. }] => (&mut table.inserted, key),
            _ => return,
        };
        let hash = self.hasher.hash_one(key);
        keys.push(hash);
        // If both halves are unselected, they cancel out.
        if !change.is_selected && !table.unselected_halves.remove(&hash) {
            table.unselected_halves.insert(hash);
        }
    }

    /// Ends the open transaction. The caller must call this after the last change.
    pub fn end_transaction(&mut self) {
        for (table, mut changes) in self.open_tables.drain() {
            if changes.has_selected && (changes.has_both_kinds() || changes.has_half_replacement())
            {
                self.last_link += 1;
                self.whole_tables.insert((self.open_record, table), self.last_link);
                if changes.has_unselected {
                    self.partly_selected.insert(self.last_link);
                }
            }
        }
    }

    /// The transaction to which a selected record is attributed for pairing.
    pub fn transaction_of(&self, record: RecordId) -> RecordId {
        if self.pairing == Pairing::InSelection { RecordId::default() } else { record }
    }

    /// Whether no change has a link.
    pub fn is_empty(&self) -> bool {
        self.pairs.is_empty() && self.whole_tables.is_empty()
    }

    /// The links from a selected change to other changes. `stored` is the value that
    /// [`SplitUpdates::add`] returned for it.
    pub fn links(
        &self,
        record: RecordId,
        table: TableId,
        stored: Link,
    ) -> impl Iterator<Item = Link> {
        let pair = self.pairs.binary_search(&stored).is_ok().then_some(stored);
        let whole_table = self.whole_tables.get(&(self.transaction_of(record), table));
        pair.into_iter().chain(whole_table.copied())
    }

    /// Whether some changes with this link are not selected.
    pub fn is_partly_selected(&self, link: Link) -> bool {
        self.partly_selected.contains(&link)
    }
}

/// See [`Candidate::may_insert_first`].
pub fn moves_rows_by_insert(table: &Table) -> bool {
    table.partitioned && !table.pk_is_handle && !table.is_common_handle
}
