//! Sorts changes by their rows, so that a reader gets the history of one row after the other.

use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::ops::Range;

use binlog_catalog::RowChange;
use binlog_disk::{Span, Spool};
use binlog_types::{CommitTs, RecordId, StartTs};
use bytes::{BufMut as _, Bytes};

use crate::codec::{put_row, take_row, take_u8, take_u32, take_u64};
use crate::error::Error;
use crate::limits::MemoryLimits;
use crate::net_changes::Image;
use crate::runs::{Merge, damaged, write_run};
use crate::versions::TableVersions;

/// The largest run. More memory would not save work, because the changes of a row are not combined.
const MAX_RUN_BYTES: usize = 32 << 20;
/// The size of the filter of followed rows. With a million rows, one in 64 others passes it.
const FILTER_BYTES: usize = 8 << 20;

/// One change of a row.
#[derive(Debug)]
pub struct HistoryEntry {
    /// Its transaction.
    pub record: RecordId,
    /// The tag passed to [`RowHistories::add`].
    pub tag: u8,
    /// `None`: the row is inserted.
    pub before: Option<Image>,
    /// `None`: the row is deleted.
    pub after: Option<Image>,
    /// Whether this is the first entry of its row.
    pub is_first: bool,
}

/// The changes of the followed rows. It may also have changes of other rows, and from before a row
/// was followed.
#[derive(Debug)]
pub struct RowHistories {
    /// The definitions that the images refer to.
    pub versions: TableVersions,
    max_bytes: usize,
    /// A bit for the hash of each followed row.
    followed: Vec<u8>,
    hasher: RandomState,
    /// The keys and values of the entries that are in no run.
    buffer: Vec<u8>,
    entries: Vec<(Range<usize>, u8, Range<usize>)>,
    spool: Spool,
    runs: Vec<Span>,
}

impl RowHistories {
    /// Starts without changes.
    pub fn new(limits: &MemoryLimits) -> Self {
        RowHistories {
            versions: TableVersions::default(),
            max_bytes: limits.max_bytes.min(MAX_RUN_BYTES),
            followed: vec![0; FILTER_BYTES],
            hasher: RandomState::new(),
            buffer: Vec::new(),
            entries: Vec::new(),
            spool: Spool::new(&limits.temp_dir),
            runs: Vec::new(),
        }
    }

    /// Adds a change, in stream order. With `follow`, its row is followed from now on.
    pub fn add(
        &mut self,
        record: RecordId,
        change: &RowChange,
        tag: u8,
        follow: bool,
    ) -> Result<(), Error> {
        let version_id = self.versions.add(&change.table);
        let Some(version) = self.versions.get(version_id) else { return Ok(()) };
        for (key, before, after) in version.changed_rows(&change.kind) {
            let hash = self.hasher.hash_one(&key) as usize;
            let byte = &mut self.followed[hash / 8 % FILTER_BYTES];
            let bit = 1 << (hash % 8);
            if !follow && *byte & bit == 0 {
                continue;
            }
            *byte |= bit;
            let start = self.buffer.len();
            let out = &mut self.buffer;
            out.put_slice(&key);
            out.put_u64(record.commit_ts.raw());
            out.put_u64(record.start_ts.raw());
            out.put_u32(version_id);
            for image in [before, after] {
                out.put_u8(image.is_some().into());
                image.into_iter().for_each(|row| put_row(out, row));
            }
            self.entries.push((start..start + key.len(), tag, start + key.len()..out.len()));
        }
        if self.buffer.len() + size_of_val(&self.entries[..]) > self.max_bytes {
            self.write_run()
        } else {
            Ok(())
        }
    }

    /// The sort is stable, so the changes of a row keep their order.
    fn sort(&mut self) {
        self.entries.sort_by_key(|(key, ..)| &self.buffer[key.clone()]);
    }

    fn write_run(&mut self) -> Result<(), Error> {
        self.sort();
        let entries = self
            .entries
            .drain(..)
            .map(|(key, tag, value)| (&self.buffer[key], tag, &self.buffer[value]));
        let run = write_run(&mut self.spool, entries).map_err(|source| self.error(source))?;
        self.runs.push(run);
        self.buffer.clear();
        Ok(())
    }

    fn error(&self, source: io::Error) -> Error {
        Error { directory: self.spool.directory().to_owned(), source }
    }

    /// Calls `each` for all changes: by table, by key, and then in stream order. The order does not
    /// depend on the memory.
    pub fn for_each<E: From<Error>>(
        &mut self,
        mut each: impl FnMut(&TableVersions, HistoryEntry) -> Result<(), E>,
    ) -> Result<(), E> {
        if !self.runs.is_empty() && !self.entries.is_empty() {
            self.write_run()?;
            self.buffer = Vec::new();
            self.entries = Vec::new();
        }
        self.sort();
        let mut last_key = Vec::new();
        let mut pass_on = |key: &[u8], tag, value: Vec<u8>| {
            let entry =
                decode(value.into(), tag, last_key != key).ok_or_else(|| self.error(damaged()))?;
            key.clone_into(&mut last_key);
            each(&self.versions, entry)
        };
        for (key, tag, value) in &self.entries {
            pass_on(&self.buffer[key.clone()], *tag, self.buffer[value.clone()].to_vec())?;
        }
        let mut merge = Merge::open(&self.runs).map_err(|source| self.error(source))?;
        while let Some(entry) = merge.next(|_, _| true).map_err(|source| self.error(source))? {
            pass_on(&entry.key, entry.tag, entry.value.unwrap_or_default())?;
        }
        Ok(())
    }
}

fn decode(mut input: Bytes, tag: u8, is_first: bool) -> Option<HistoryEntry> {
    let input = &mut input;
    let record = RecordId {
        commit_ts: CommitTs::new(take_u64(input)?),
        start_ts: StartTs::new(take_u64(input)?),
    };
    let version = take_u32(input)?;
    let mut image = || match take_u8(input)? {
        0 => Some(None),
        _ => Some(Some(Image { version, row: take_row(input)? })),
    };
    Some(HistoryEntry { record, tag, before: image()?, after: image()?, is_first })
}
