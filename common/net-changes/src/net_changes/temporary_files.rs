//! Spills net changes to disk as sorted runs, and merges the runs again.

use std::io;
use std::path::Path;

use binlog_fs::{Span, Spool};
use binlog_types::{CommitTs, stable_hash};
use bytes::{BufMut, Bytes};

use super::net::{ENTRY_BYTES, Image, NetChange, NetChangeMap, UnselectedChanges};
use crate::codec::{put_row, take_row, take_u8, take_u32, take_u64};
use crate::error::Error;
use crate::runs::{Merge, corrupt_run_error, write_run};

/// The number of groups into which spilled rows are hashed by key. Rows are read back group by
/// group. Do not change this order: an undo with `-batch` saves a digest that depends on it, and
/// the next release must be able to resume that undo.
const GROUPS: u64 = 64;

/// The net changes that did not fit into memory. The key of an entry is the row's group, and then
/// its key.
#[derive(Debug)]
pub(super) struct TemporaryFiles {
    spool: Spool,
    runs: Vec<Span>,
}

impl TemporaryFiles {
    pub(super) fn new(directory: &Path) -> Self {
        TemporaryFiles { spool: Spool::new(directory), runs: Vec::new() }
    }

    fn error(&self, source: io::Error) -> Error {
        Error { directory: self.spool.directory().to_owned(), source }
    }

    /// Writes `rows` as a new run. Their changes must be newer than the changes of all earlier
    /// runs.
    pub(super) fn write(&mut self, rows: &NetChangeMap) -> Result<(), Error> {
        let mut rows: Vec<_> = rows.iter().map(|(key, net)| (group_of(key), key, net)).collect();
        rows.sort_unstable_by_key(|(group, key, _)| (*group, *key));
        let entries = rows.into_iter().map(|(group, key, net)| {
            let mut value = Vec::with_capacity(256);
            put_net_change(&mut value, net);
            ([&[group], &key[..]].concat(), 0, value)
        });
        let run = write_run(&mut self.spool, entries).map_err(|source| self.error(source))?;
        self.runs.push(run);
        Ok(())
    }

    /// Calls `each` with the rows of each group. A group that exceeds `max_bytes` comes in several
    /// parts.
    pub(super) fn read<E: From<Error>>(
        &self,
        max_bytes: usize,
        mut each: impl FnMut(&NetChangeMap) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut merge = Merge::open(&self.runs).map_err(|source| self.error(source))?;
        let mut rows = NetChangeMap::new();
        let mut row_bytes = 0;
        let mut last_group = 0;
        while let Some((group, key, net)) =
            next_row(&mut merge).map_err(|source| self.error(source))?
        {
            if group != last_group || row_bytes > max_bytes {
                each(&rows)?;
                rows.clear();
                row_bytes = 0;
                last_group = group;
            }
            row_bytes += ENTRY_BYTES + key.len() + net.image_bytes();
            rows.insert(key.into(), net);
        }
        each(&rows)
    }
}

fn group_of(key: &[u8]) -> u8 {
    let length = (key.len() as u64).to_le_bytes();
    (stable_hash(&[&length, key]) % GROUPS) as u8
}

/// Combines all entries of the next row. Returns its group, its key and its net change.
fn next_row(merge: &mut Merge) -> io::Result<Option<(u8, Vec<u8>, NetChange)>> {
    let mut net = NetChange::default();
    while let Some(entry) = merge.next(|_, _| true)? {
        let mut value = Bytes::from(entry.value.unwrap_or_default());
        let later = take_net_change(&mut value).ok_or_else(corrupt_run_error)?;
        if !value.is_empty() {
            return Err(corrupt_run_error());
        }
        net.append(later);
        if entry.is_last {
            let (group, key) = entry.key.split_first().ok_or_else(corrupt_run_error)?;
            return Ok(Some((*group, key.into(), net)));
        }
    }
    Ok(None)
}

fn put_net_change(out: &mut Vec<u8>, net: &NetChange) {
    for image in [&net.before, &net.after] {
        match image {
            None => out.put_u8(0),
            Some(image) => {
                out.put_u8(1);
                out.put_u32(image.version);
                put_row(out, &image.row);
            }
        }
    }
    let first = net.first_commit_ts.raw();
    let last = net.last_commit_ts.raw();
    for number in [net.selected_count, net.added_copies as u64, first, last] {
        out.put_u64(number);
    }
    for unselected in [&net.earlier_unselected, &net.later_unselected] {
        let first = unselected.first_commit_ts.raw();
        let last = unselected.last_commit_ts.raw();
        for number in [unselected.count, unselected.copies as u64, first, last] {
            out.put_u64(number);
        }
    }
}

fn take_net_change(input: &mut Bytes) -> Option<NetChange> {
    let image = |input: &mut Bytes| match take_u8(input)? {
        0 => Some(None),
        _ => Some(Some(Image { version: take_u32(input)?, row: take_row(input)? })),
    };
    let commit_ts = |input: &mut Bytes| take_u64(input).map(CommitTs::new);
    let unselected = |input: &mut Bytes| {
        Some(UnselectedChanges {
            count: take_u64(input)?,
            copies: take_u64(input)? as i64,
            first_commit_ts: commit_ts(input)?,
            last_commit_ts: commit_ts(input)?,
        })
    };
    // The fields have the same order as in `put_net_change`.
    Some(NetChange {
        before: image(input)?,
        after: image(input)?,
        selected_count: take_u64(input)?,
        added_copies: take_u64(input)? as i64,
        first_commit_ts: commit_ts(input)?,
        last_commit_ts: commit_ts(input)?,
        earlier_unselected: unselected(input)?,
        later_unselected: unselected(input)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_have_the_groups_that_releases_gave_them() {
        assert_eq!([&b""[..], b"a", b"a longer key"].map(group_of), [5, 52, 6]);
    }
}
