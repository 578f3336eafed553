//! Net changes: the first and the last image of each row in a range, within a memory limit.
//!
//! The table and the key identify a row. A change of the key counts as the deletion of one row and
//! the insertion of another. In a keyless table, all values together identify a row, and its copies
//! are counted.
//!
//! [`NetChangeBuilder`] keeps one [`NetChange`] per row, and `net` merges later changes into it.
//! Above the memory limit, `temporary_files` spills the rows to disk, and merges them on reading.

mod net;
mod temporary_files;

use std::cmp::Reverse;

use binlog_catalog::{Row, RowChange, TableRef};
use binlog_types::CommitTs;

use crate::codec;
use crate::error::Error;
use crate::limits::MemoryLimits;
use crate::versions::{TableVersions, VersionId};
use net::{ENTRY_BYTES, NetChangeMap};
use temporary_files::TemporaryFiles;

pub use net::{Image, NetChange, UnselectedChanges};

/// Collects changes, and combines the changes of each row.
#[derive(Debug)]
pub struct NetChangeBuilder {
    limits: MemoryLimits,
    versions: TableVersions,
    /// The net changes in memory, by key.
    rows: NetChangeMap,
    row_bytes: usize,
    /// The spilled rows. `None` until the memory limit is first exceeded.
    temporary_files: Option<TemporaryFiles>,
}

impl NetChangeBuilder {
    /// Starts without changes.
    pub fn new(limits: MemoryLimits) -> Self {
        NetChangeBuilder {
            limits,
            versions: TableVersions::default(),
            rows: NetChangeMap::new(),
            row_bytes: 0,
            temporary_files: None,
        }
    }

    /// Adds a change. Call this in stream order. `is_selected` says whether the user's filters
    /// match the change. An unselected change is a conflict if it follows a selected change of the
    /// same row. Otherwise it has no effect on the result.
    pub fn add_change(
        &mut self,
        commit_ts: CommitTs,
        change: &RowChange,
        is_selected: bool,
    ) -> Result<(), Error> {
        let version_id = self.versions.add(&change.table);
        let Some(version) = self.versions.get(version_id) else { return Ok(()) };
        let has_key = version.key.is_some();
        for (key, before, after) in version.changed_rows(&change.kind) {
            let added_copies = i64::from(after.is_some()) - i64::from(before.is_some());
            self.add_key_change(KeyChange {
                key,
                has_key,
                version_id,
                before,
                after,
                added_copies,
                commit_ts,
                is_selected,
            })?;
        }
        Ok(())
    }

    /// Adds copies of a row to a keyless table. A negative number removes them.
    pub fn add_copies(&mut self, table: &TableRef, row: &Row, copies: i64) -> Result<(), Error> {
        let version_id = self.versions.add(table);
        let Some(version) = self.versions.get(version_id) else { return Ok(()) };
        self.add_key_change(KeyChange {
            key: version.row_key(row),
            has_key: false,
            version_id,
            before: None,
            after: Some(row),
            added_copies: copies,
            commit_ts: CommitTs::ZERO,
            is_selected: true,
        })
    }

    fn add_key_change(&mut self, change: KeyChange<'_>) -> Result<(), Error> {
        let KeyChange {
            key,
            has_key,
            version_id,
            before,
            after,
            added_copies,
            commit_ts,
            is_selected,
        } = change;
        let key = key.into_boxed_slice();
        let earlier = self.rows.get_mut(&key);
        // An unselected change matters only after a selected one, which may be in a spilled run.
        if earlier.is_none() && !is_selected && self.temporary_files.is_none() {
            return Ok(());
        }
        let (before, after) = if has_key { (before, after) } else { (None, after.or(before)) };
        let image = |row: Option<&Row>| {
            row.map(|row| Image { version: version_id, row: codec::copy_row(row) })
        };
        // Only the first selected change needs the image before it.
        let needs_before = earlier.as_ref().is_none_or(|net| net.selected_count == 0);
        let before = if needs_before { before } else { None };
        let change =
            NetChange::new(image(before), image(after), added_copies, commit_ts, is_selected);
        match earlier {
            Some(net) => {
                let earlier_bytes = net.image_bytes();
                net.append(change);
                self.row_bytes = (self.row_bytes + net.image_bytes()).saturating_sub(earlier_bytes);
            }
            None => {
                self.row_bytes += ENTRY_BYTES + key.len() + change.image_bytes();
                self.rows.insert(key, change);
            }
        }
        if self.row_bytes > self.limits.max_bytes { self.write_to_files() } else { Ok(()) }
    }

    /// Moves all rows from memory to temporary files.
    fn write_to_files(&mut self) -> Result<(), Error> {
        let files = match &mut self.temporary_files {
            Some(files) => files,
            None => {
                tracing::info!(
                    memory = self.limits.max_bytes,
                    directory = %self.limits.temp_dir.display(),
                    "the rows need more memory than -memory allows, and go to temporary files"
                );
                self.temporary_files.insert(TemporaryFiles::new(&self.limits.temp_dir))
            }
        };
        files.write(&self.rows)?;
        self.rows.clear();
        self.row_bytes = 0;
        Ok(())
    }

    /// Returns the net changes of everything that was added.
    pub fn finish(mut self) -> Result<NetChanges, Error> {
        if self.temporary_files.is_some() {
            self.write_to_files()?;
        }
        let NetChangeBuilder { limits, versions, rows, temporary_files, .. } = self;
        Ok(NetChanges { versions, rows, temporary_files, max_bytes: limits.max_bytes })
    }
}

/// The effect of a change on one key. An update of the key produces two `KeyChange`s: a deletion
/// and an insertion.
struct KeyChange<'a> {
    key: Vec<u8>,
    /// Whether the table has a key. If not, `key` holds all values of the row.
    has_key: bool,
    version_id: VersionId,
    before: Option<&'a Row>,
    after: Option<&'a Row>,
    /// The number of copies that the change adds to a keyless table. Negative if it deletes copies.
    added_copies: i64,
    commit_ts: CommitTs,
    is_selected: bool,
}

/// The net changes of a range.
#[derive(Debug)]
pub struct NetChanges {
    /// The definitions that the images refer to.
    pub versions: TableVersions,
    /// The net changes by key, if all fit into memory.
    rows: NetChangeMap,
    temporary_files: Option<TemporaryFiles>,
    max_bytes: usize,
}

impl NetChanges {
    /// Calls `each` for the net change of every row with a selected change. The most recently
    /// changed rows come first. If rows were spilled to disk, they come in groups, and only each
    /// group is sorted in this way. The order is the same on every call.
    pub fn for_each<E: From<Error>>(
        &mut self,
        mut each: impl FnMut(&TableVersions, &NetChange) -> Result<(), E>,
    ) -> Result<(), E> {
        let versions = &self.versions;
        let mut visit_sorted = |rows: &NetChangeMap| -> Result<(), E> {
            let mut sorted: Vec<(&Box<[u8]>, &NetChange)> =
                rows.iter().filter(|(_, net)| net.selected_count > 0).collect();
            sorted.sort_unstable_by_key(|(key, net)| (Reverse(net.last_commit_ts), *key));
            sorted.into_iter().try_for_each(|(_, net)| each(versions, net))
        };
        match &self.temporary_files {
            None => visit_sorted(&self.rows),
            Some(files) => files.read(self.max_bytes, visit_sorted),
        }
    }

    #[cfg(test)]
    pub(crate) fn has_temporary_files(&self) -> bool {
        self.temporary_files.is_some()
    }
}

#[cfg(test)]
mod tests;
