//! Determines, in bounded memory, whether a transaction updated rows that some other transactions
//! did not. The accident detector uses this to tell an undo from an unrelated mass update that
//! happens to restore the sampled values.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use binlog_catalog::{Row, Table};

const MAX_HASHES: usize = 1024;

/// A bottom-k sketch of the rows that a transaction updated in one table. It keeps the lowest
/// hashes of their keys, so all transactions sample the same rows. In a keyless table, only the row
/// count is meaningful.
#[derive(Debug, Default)]
pub(crate) struct UpdatedKeys {
    rows: u64,
    /// Sorted.
    lowest: Vec<u32>,
}

impl UpdatedKeys {
    pub(crate) fn add(&mut self, table: &Table, key: &[usize], before: &Row, after: &Row) {
        if before == after {
            return;
        }
        let hash_of = |row: &Row| {
            let mut hasher = DefaultHasher::new();
            for &at in key {
                let value = row.get(at).and_then(Option::as_ref);
                value.and_then(|value| value.to_text(&table.columns[at])).hash(&mut hasher);
            }
            hasher.finish() as u32
        };
        // The sum is the same for a key change and its undo.
        let hash = hash_of(before).wrapping_add(hash_of(after));
        self.rows += 1;
        if let Err(at @ ..MAX_HASHES) = self.lowest.binary_search(&hash) {
            self.lowest.truncate(MAX_HASHES - 1);
            self.lowest.insert(at, hash);
        }
    }

    /// Whether it definitely contains an update that `others` do not account for.
    pub(crate) fn exceed(&self, others: &[&UpdatedKeys]) -> bool {
        self.rows > others.iter().map(|other| other.rows).sum()
            || self.lowest.iter().any(|hash| others.iter().all(|other| other.lack(*hash)))
    }

    pub(crate) fn bytes(&self) -> usize {
        self.lowest.capacity() * size_of::<u32>()
    }

    fn lack(&self, hash: u32) -> bool {
        matches!(self.lowest.binary_search(&hash), Err(..MAX_HASHES))
    }
}
