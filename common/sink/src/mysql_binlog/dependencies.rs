//! Computes the dependencies for parallel replication: the last earlier transaction that a replica
//! must commit before it starts a given one.
//!
//! Two transactions conflict if their rows share a [conflict key](crate::dml::conflict), before or
//! after a change. A row without such keys conflicts with all rows of its table.
//!
//! **Invariant:** the tracking is conservative. Unknown or evicted keys and hash collisions can add
//! a dependency, but never remove one.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

use binlog_catalog::{ChangeKind, Chunk, RowChange, Transaction};

use super::tables::{MappedTable, MappedTables, by_table};

/// The most keys and tables that are remembered. The keys then take about 1 MiB.
const CAPACITY: usize = 50_000;

/// A map whose keys are hashes already.
type ByHash<T> = HashMap<u64, T, BuildHasherDefault<KeptHash>>;

#[derive(Default)]
struct KeptHash(u64);

impl Hasher for KeptHash {
    fn write(&mut self, bytes: &[u8]) {
        self.0 = bytes.first_chunk().map_or(0, |bytes| u64::from_ne_bytes(*bytes));
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// Counts the transactions from 1, and remembers the last one that wrote each key and table.
#[derive(Debug)]
pub(super) struct Dependencies {
    capacity: usize,
    current: u64,
    /// The transactions up to this one are forgotten, so all later ones depend on it.
    forgotten_through: u64,
    keys: ByHash<u64>,
    /// By the hash of the name.
    tables: ByHash<TableWrites>,
    /// A reusable buffer for the keys of a run of rows.
    new_keys: Vec<u64>,
}

#[derive(Debug)]
struct TableWrites {
    /// The id of the table map. The keys of different definitions cannot be compared.
    definition: u64,
    /// The last transaction that wrote any row.
    last: u64,
    /// The last transaction that conflicts with all rows.
    last_exclusive: u64,
}

impl Dependencies {
    pub(super) fn new() -> Self {
        Dependencies {
            capacity: CAPACITY,
            current: 0,
            forgotten_through: 0,
            keys: ByHash::default(),
            tables: ByHash::default(),
            new_keys: Vec::new(),
        }
    }

    /// Adds the next transaction, given its first chunk. Returns how many of the transactions
    /// directly before it do not conflict with it.
    pub(super) fn add(&mut self, tables: &mut MappedTables, transaction: &Transaction) -> u64 {
        self.current += 1;
        // The answer is written before the later chunks arrive.
        if transaction.chunk != Chunk::WHOLE {
            return self.forget_all();
        }
        let mut last_conflict = self.forgotten_through;
        for changes in by_table(&transaction.changes) {
            let table = tables.get(&changes[0].table);
            let has_keys = self.collect_keys(table, changes);
            if !has_keys {
                self.new_keys.clear();
            }
            if self.keys.len() + self.new_keys.len() + self.tables.len() >= self.capacity {
                return self.forget_all();
            }
            let conflict = self.record_table(table, has_keys);
            last_conflict = last_conflict.max(conflict).max(self.record_keys(table));
        }
        self.current - 1 - last_conflict
    }

    /// Makes the current transaction conflict with all earlier and all later ones.
    fn forget_all(&mut self) -> u64 {
        self.forgotten_through = self.current;
        self.keys.clear();
        self.tables.clear();
        0
    }

    /// Fills `new_keys`. Returns false if some keys are unknown, or if there are too many.
    fn collect_keys(&mut self, table: &MappedTable, changes: &[RowChange]) -> bool {
        let layout = &table.layout;
        self.new_keys.clear();
        // An old row counts like a written one, because it frees a value in each unique key.
        let mut push = |row| {
            let keys = &mut self.new_keys;
            layout.unique_keys.push_conflict_keys(&layout.table.table, row, true, keys)
                && keys.len() < self.capacity
        };
        layout.key_offsets.is_some()
            && changes.iter().all(|change| match &change.kind {
                ChangeKind::Insert(row) | ChangeKind::Delete(row) => push(row),
                ChangeKind::Update { before, after } => push(before) && push(after),
            })
    }

    /// Returns the last earlier transaction that conflicts whatever the keys are.
    fn record_table(&mut self, table: &MappedTable, has_keys: bool) -> u64 {
        let definition = table.map.id();
        let unwritten = TableWrites { definition, last: 0, last_exclusive: 0 };
        let writes = self.tables.entry(table.name_hash).or_insert(unwritten);
        let mut conflict = writes.last_exclusive;
        if !has_keys || writes.definition != definition {
            conflict = writes.last;
            writes.last_exclusive = self.current;
            writes.definition = definition;
        }
        writes.last = self.current;
        // An earlier run of this transaction may have overwritten the answer.
        conflict.min(self.current - 1)
    }

    /// Returns the last earlier transaction that wrote one of `new_keys`.
    fn record_keys(&mut self, table: &MappedTable) -> u64 {
        // Most updates have the same key twice.
        self.new_keys.dedup();
        let mut conflict = 0;
        for key in &self.new_keys {
            match self.keys.insert(key ^ table.name_hash, self.current) {
                Some(writer) if writer < self.current => conflict = conflict.max(writer),
                _ => {}
            }
        }
        conflict
    }
}

#[cfg(test)]
mod tests;
