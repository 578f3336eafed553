//! Counts distinct deleted and updated rows for the incident search, so that repeated writes to one
//! row do not look like a mass change.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use binlog_catalog::{ChangeKind, RowChange};

use crate::ranking::MIN_ROWS;

/// The count is exact up to [`MIN_ROWS`], which is all that any rule needs.
#[derive(Debug, Default)]
pub(super) struct DistinctRows {
    hashes_of_keys: Vec<u32>,
    without_key: u64,
}

impl DistinctRows {
    /// For rows that were not decoded. They count as `MIN_ROWS` distinct rows, not as none.
    pub(super) const UNKNOWN: Self =
        DistinctRows { hashes_of_keys: Vec::new(), without_key: MIN_ROWS };

    pub(super) fn count(&self) -> u64 {
        self.hashes_of_keys.len() as u64 + self.without_key
    }

    pub(super) fn add(&mut self, change: &RowChange) {
        let (ChangeKind::Delete(row) | ChangeKind::Update { before: row, .. }) = &change.kind
        else {
            return;
        };
        if self.count() >= MIN_ROWS {
            return;
        }
        let table = &change.table.table;
        let Some(key) = table.key_columns() else {
            self.without_key += 1;
            return;
        };
        let mut hasher = DefaultHasher::new();
        table.id.hash(&mut hasher);
        for at in key {
            let value = row.get(at).and_then(Option::as_ref);
            value.and_then(|value| value.to_text(&table.columns[at])).hash(&mut hasher);
        }
        self.add_hash(hasher.finish() as u32);
    }

    pub(super) fn add_all(&mut self, other: &Self) {
        self.without_key += other.without_key;
        other.hashes_of_keys.iter().for_each(|hash| self.add_hash(*hash));
    }

    fn add_hash(&mut self, hash: u32) {
        if self.count() < MIN_ROWS && !self.hashes_of_keys.contains(&hash) {
            self.hashes_of_keys.push(hash);
        }
    }
}
