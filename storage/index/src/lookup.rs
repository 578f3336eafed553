//! Index lookups by transaction, or for the rows of several tables at once.
//!
//! On the wire, a lookup is encoded as a [`RowKey`] with column names that no table can have. A
//! pump that does not recognize these names returns more records than necessary, but never fewer.

use std::collections::{HashMap, HashSet};
use std::str::FromStr;

use binlog_types::{CommitTs, Range, StartTs, TableId};

use crate::file_list::overlaps_any;
use crate::format::{BlockCounts, BlockEntry, TableEntry};
use crate::selection::{RowKey, SelectedRows};

const AFTER: &str = "\0after";
const THROUGH: &str = "\0through";
const START_TS: &str = "\0start_ts";
const TABLE_ID: &str = "\0table_id";

/// Records that a reader needs, among the records of its selected tables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lookup {
    /// The transactions that have committed in a range.
    Committed(Range),
    /// The transaction with this start_ts.
    Started(StartTs),
    /// All changes of a table.
    Table(TableId),
    /// The changes of one row. The key must name its columns.
    Row(TableId, RowKey),
}

impl From<Lookup> for RowKey {
    fn from(lookup: Lookup) -> Self {
        let with = |mut key: RowKey, column: &str, value: &dyn ToString| {
            key.columns.push(column.to_owned());
            key.values.push(value.to_string().into_bytes());
            key
        };
        match lookup {
            Lookup::Committed(range) => {
                let key = with(RowKey::default(), AFTER, &range.after.raw());
                with(key, THROUGH, &range.through.raw())
            }
            Lookup::Started(start_ts) => with(RowKey::default(), START_TS, &start_ts.raw()),
            Lookup::Table(id) => with(RowKey::default(), TABLE_ID, &id.0),
            Lookup::Row(id, key) => with(key, TABLE_ID, &id.0),
        }
    }
}

/// The keys of a selection, grouped by kind of lookup.
#[derive(Debug, Default)]
pub(crate) struct Lookups {
    /// The selection has no keys.
    wants_all: bool,
    /// Sorted and merged.
    committed: Vec<Range>,
    /// Sorted.
    started: Vec<StartTs>,
    whole_tables: HashSet<i64>,
    keys_by_table: HashMap<i64, Vec<RowKey>>,
    keys_of_any_table: Vec<RowKey>,
}

impl Lookups {
    pub(crate) fn new(keys: &[RowKey]) -> Self {
        let mut lookups = Lookups { wants_all: keys.is_empty(), ..Lookups::default() };
        keys.iter().for_each(|key| lookups.add(key));
        Range::join(&mut lookups.committed);
        lookups.started.sort_unstable();
        lookups
    }

    fn add(&mut self, key: &RowKey) {
        let commit_ts = |column| number(key, column).map(CommitTs::new);
        if let Some((after, through)) = commit_ts(AFTER).zip(commit_ts(THROUGH)) {
            self.committed.extend(Some(Range { after, through }).filter(|range| !range.is_empty()));
        } else if let Some(start_ts) = number(key, START_TS) {
            self.started.push(StartTs::new(start_ts));
        } else if let Some(id) = number(key, TABLE_ID) {
            if key.columns.len() == 1 {
                self.whole_tables.insert(id);
            } else {
                self.keys_by_table.entry(id).or_default().push(key.clone());
            }
        } else {
            self.keys_of_any_table.push(key.clone());
        }
    }

    /// Returns which rows of a selected table are wanted, regardless of their transaction.
    pub(crate) fn rows_of(&self, table: &TableEntry) -> SelectedRows {
        if self.wants_all || self.whole_tables.contains(&table.id) {
            return SelectedRows::All;
        }
        let own = self.keys_by_table.get(&table.id).into_iter().flatten();
        let hashes = own.chain(&self.keys_of_any_table).map(|key| key.hash_in(table));
        let Some(mut hashes) = hashes.collect::<Option<Vec<u64>>>() else {
            return SelectedRows::All;
        };
        // Every filter probe needs the hashes sorted.
        hashes.sort_unstable();
        SelectedRows::Keys(hashes)
    }

    /// Whether [`Lookups::may_have_transaction`] needs the counts of a block.
    pub(crate) fn needs_counts(&self) -> bool {
        !self.started.is_empty()
    }

    /// Whether a block may have a transaction that is looked up by commit_ts or start_ts.
    pub(crate) fn may_have_transaction(
        &self,
        block: &BlockEntry,
        counts: Option<&BlockCounts>,
    ) -> bool {
        let range = block.range();
        if overlaps_any(&self.committed, range) {
            return true;
        }
        // The duration of the block's longest transaction gives a lower bound on all its start_ts.
        let longest = counts.and_then(|counts| counts.table_longest_millis.iter().copied().max());
        let earliest = range.after.ts().physical().saturating_sub(longest.unwrap_or(u64::MAX));
        let next = self.started.partition_point(|start_ts| start_ts.ts().physical() < earliest);
        self.started.get(next).is_some_and(|start_ts| start_ts.raw() <= block.through)
    }
}

fn number<T: FromStr>(key: &RowKey, column: &str) -> Option<T> {
    let position = key.columns.iter().position(|name| name == column)?;
    str::from_utf8(key.values.get(position)?).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Earlier pumps hash each key for each table, and read a table whole if that fails.
    #[test]
    fn a_pump_without_lookups_sends_at_least_the_same() {
        let table = TableEntry { id: 7, key_columns: vec!["id".into()], ..TableEntry::default() };
        let key = RowKey { columns: vec!["id".into()], values: vec![b"5".to_vec()] };
        let hash = |lookup| RowKey::from(lookup).hash_in(&table);
        assert_eq!(
            hash(Lookup::Row(TableId(7), key.clone())).unwrap(),
            key.hash_in(&table).unwrap()
        );
        assert_eq!(hash(Lookup::Table(TableId(7))), None);
        assert_eq!(hash(Lookup::Started(StartTs::new(5))), None);
        assert_eq!(hash(Lookup::Committed(Range::default())), None);
    }
}
