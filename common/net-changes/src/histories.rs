//! Sorts changes by row, so that a reader receives the history of each row in turn.

use std::hash::{BuildHasher as _, RandomState};
use std::path::PathBuf;

use binlog_catalog::{Row, RowChange, TableRef};
use binlog_types::{CommitTs, RecordId, StartTs};
use bytes::Bytes;

use crate::codec::{
    put_optional_row, put_u8, put_u32, put_u64, take_optional_row, take_u8, take_u32, take_u64,
};
use crate::error::Error;
use crate::limits::MemoryLimits;
use crate::net_changes::Image;
use crate::runs::corrupt_run_error;
use crate::sorter::Sorter;
use crate::versions::{TableVersions, VersionId};

/// The size of the filter of followed rows. With a million rows, one in 64 others passes it.
const FILTER_BYTES: usize = 8 << 20;

/// What a change does to the row with one key.
#[derive(Clone, Debug, PartialEq)]
pub struct KeyedChange<'a> {
    /// Identifies the row among the rows of all tables.
    pub key: Vec<u8>,
    /// `None`: the row is inserted.
    pub before: Option<&'a Row>,
    /// `None`: the row is deleted.
    pub after: Option<&'a Row>,
}

/// The caller's metadata for a change, in addition to its row images.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChangeLabel {
    /// Its transaction.
    pub record: RecordId,
    /// Returned as [`HistoryEntry::tag`].
    pub tag: u8,
    /// Returned as [`HistoryEntry::link`].
    pub link: u64,
    /// Whether its row is tracked from this change on.
    pub is_selected: bool,
}

/// One change of a row.
#[derive(Debug)]
pub struct HistoryEntry {
    /// Its transaction.
    pub record: RecordId,
    /// The tag with which it was added.
    pub tag: u8,
    /// An ID by which the caller links changes to different rows. 0 for changes from
    /// [`RowHistories::add`].
    pub link: u64,
    /// `None`: the row is inserted.
    pub before: Option<Image>,
    /// `None`: the row is deleted.
    pub after: Option<Image>,
    /// Whether this is the first entry of its row.
    pub is_first: bool,
}

/// The changes of the tracked rows. It may also contain changes of other rows, and changes from
/// before a row was tracked.
#[derive(Debug)]
pub struct RowHistories {
    /// The definitions that the images refer to.
    pub versions: TableVersions,
    /// A bit for the hash of each followed row.
    followed: Vec<u8>,
    hasher: RandomState,
    /// The encoding of the latest entry. It is kept for its memory.
    encoded: Vec<u8>,
    entries: Sorter,
    temp_dir: PathBuf,
}

impl RowHistories {
    /// Starts without changes.
    pub fn new(limits: &MemoryLimits) -> Self {
        RowHistories {
            versions: TableVersions::default(),
            followed: vec![0; FILTER_BYTES],
            hasher: RandomState::new(),
            encoded: Vec::new(),
            entries: Sorter::new(limits),
            temp_dir: limits.temp_dir.clone(),
        }
    }

    /// Adds a change, in stream order. With `follow`, its row is tracked from this change on. Keys
    /// are equal only if their values are identical.
    pub fn add(
        &mut self,
        record: RecordId,
        change: &RowChange,
        tag: u8,
        follow: bool,
    ) -> Result<(), Error> {
        let version_id = self.versions.add(&change.table);
        let Some(version) = self.versions.get(version_id) else { return Ok(()) };
        let label = ChangeLabel { record, tag, link: 0, is_selected: follow };
        for (key, before, after) in version.changed_rows(&change.kind) {
            self.add_entry(version_id, &KeyedChange { key, before, after }, label)?;
        }
        Ok(())
    }

    /// Adds a change under a key that the caller has computed, in stream order.
    pub fn add_keyed(
        &mut self,
        table: &TableRef,
        change: &KeyedChange<'_>,
        label: ChangeLabel,
    ) -> Result<(), Error> {
        let version = self.versions.add(table);
        self.add_entry(version, change, label)
    }

    fn add_entry(
        &mut self,
        version: VersionId,
        change: &KeyedChange<'_>,
        label: ChangeLabel,
    ) -> Result<(), Error> {
        let hash = self.hasher.hash_one(&change.key) as usize;
        let byte = &mut self.followed[hash / 8 % FILTER_BYTES];
        let bit = 1 << (hash % 8);
        if !label.is_selected && *byte & bit == 0 {
            return Ok(());
        }
        *byte |= bit;
        let out = &mut self.encoded;
        out.clear();
        put_u64(out, label.record.commit_ts.raw());
        put_u64(out, label.record.start_ts.raw());
        put_u8(out, label.tag);
        put_u64(out, label.link);
        put_u32(out, version);
        put_optional_row(out, change.before);
        put_optional_row(out, change.after);
        self.entries.add(&change.key, out)
    }

    /// Calls `each` for all changes: by table, by key, and then in stream order. The order does not
    /// depend on the memory limit.
    pub fn for_each<E: From<Error>>(
        &mut self,
        mut each: impl FnMut(&TableVersions, HistoryEntry) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut last_key = Vec::new();
        self.entries.for_each(|key, value| {
            let entry =
                decode(&mut Bytes::copy_from_slice(value), last_key != key).ok_or_else(|| {
                    Error { directory: self.temp_dir.clone(), source: corrupt_run_error() }
                })?;
            key.clone_into(&mut last_key);
            each(&self.versions, entry)
        })
    }
}

fn decode(input: &mut Bytes, is_first: bool) -> Option<HistoryEntry> {
    let record = RecordId {
        commit_ts: CommitTs::new(take_u64(input)?),
        start_ts: StartTs::new(take_u64(input)?),
    };
    let tag = take_u8(input)?;
    let link = take_u64(input)?;
    let version = take_u32(input)?;
    let before = take_optional_row(input)?.map(|row| Image { version, row });
    let after = take_optional_row(input)?.map(|row| Image { version, row });
    Some(HistoryEntry { record, tag, link, before, after, is_first })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use binlog_catalog::Value;

    use super::*;

    #[test]
    fn changes_come_back_by_the_callers_keys_with_their_labels() {
        let table = TableRef { schema: "d".into(), table: Arc::default() };
        let row = vec![Some(Value::Int(1))];
        for max_bytes in [0, 1 << 20] {
            let limits = MemoryLimits { max_bytes, ..MemoryLimits::default() };
            let mut rows = RowHistories::new(&limits);
            for (link, key, is_selected) in
                [(1, 9, false), (2, 9, true), (3, 5, true), (4, 9, false)]
            {
                let change = KeyedChange { key: vec![key], before: None, after: Some(&row) };
                let label =
                    ChangeLabel { record: RecordId::default(), tag: key, link, is_selected };
                rows.add_keyed(&table, &change, label).unwrap();
            }
            let mut seen = Vec::new();
            rows.for_each::<Error>(|_, entry| {
                assert!(entry.before.is_none());
                assert_eq!(entry.after.unwrap().row, row);
                seen.push((entry.link, entry.tag, entry.is_first));
                Ok(())
            })
            .unwrap();
            assert_eq!(seen, [(3, 5, true), (2, 9, true), (4, 9, false)]);
        }
    }
}
