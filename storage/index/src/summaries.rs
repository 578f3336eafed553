//! Aggregates the index files of a busy hour, or of a day, into one *summary*.
//!
//! A summary is an index file without filters, and with longer blocks.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use binlog_types::CommitTs;

use crate::builder::BLOCK_MILLIS;
use crate::counting::{count_at, has_undo};
use crate::directory::{EVERYTHING, IndexDirectory};
use crate::error::Error;
use crate::format::{BlockCounts, BlockEntry, FileCounts, IndexFile, Outline, TableEntry};
use crate::large_changes::most_updated;
use crate::source::{FileId, Level, overview};

/// What one summary covers.
#[derive(Clone, Copy)]
struct Period {
    level: Level,
    millis: u64,
    block_millis: u64,
}

const HOUR: Period = Period { level: Level::Hours, millis: 3_600_000, block_millis: BLOCK_MILLIS };
/// The offsets of time zones are multiples of 15 minutes, so no block crosses a local midnight.
const DAY: Period = Period { level: Level::Days, millis: 86_400_000, block_millis: 900_000 };

/// A summary ends early once its blocks have this many table entries in total, which bounds the
/// memory usage of scans.
const MAX_ENTRIES: usize = 200_000;

/// Writes the summary of the first past hour (or, if there is none, day) that has at least
/// `min_files` finer files not yet summarized. Returns `false` if there is no such period.
///
/// # Errors
/// When a file cannot be read or written. An unreadable file is deleted, so that it is rebuilt.
pub fn summarize_next(directory: &IndexDirectory, min_files: usize) -> Result<bool, Error> {
    for period in [HOUR, DAY] {
        if let Some(files) = next_run(directory, period, min_files) {
            write_summary(directory, period, &files)?;
            return Ok(true);
        }
    }
    Ok(false)
}

fn next_run(directory: &IndexDirectory, period: Period, min_files: usize) -> Option<Vec<FileId>> {
    let number = |file: &FileId| file.range.after.ts().physical() / period.millis;
    let mut files = overview(directory, period.level, EVERYTHING);
    let present = files.last().map(number)?;
    files.retain(|file| file.level != period.level && number(file) < present);
    let mut runs = files.chunk_by(|file, next| {
        file.range.through == next.range.after && number(file) == number(next)
    });
    runs.find(|run| run.len() >= min_files).map(<[FileId]>::to_vec)
}

fn write_summary(
    directory: &IndexDirectory,
    period: Period,
    files: &[FileId],
) -> Result<(), Error> {
    let mut summary = Summary::default();
    summary.outline.after = files[0].range.after.raw();
    for &FileId { level, range } in files {
        let finer = directory.at(level);
        let added = finer.open(range).and_then(|file| summary.add_file(&file, period));
        if added.is_err() {
            finer.remove_files(|file| file == range)?;
        }
        added?;
        if summary.entries >= MAX_ENTRIES {
            break;
        }
    }
    summary.finish_block();
    directory.at(period.level).write(summary.outline, &summary.counts, &[])
}

#[derive(Default)]
struct Summary {
    outline: Outline,
    counts: FileCounts,
    table_numbers: HashMap<TableEntry, u32>,
    entries: usize,
    open: Option<MergedBlock>,
}

/// Adjacent blocks are merged only if they have the same class, so that a DDL does not force a scan
/// to open a whole minute.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Class {
    /// The number of the minute, or of the quarter of an hour.
    interval: u64,
    is_always_read: bool,
    may_have_duplicates: bool,
    has_undo: bool,
}

struct MergedBlock {
    class: Class,
    entry: BlockEntry,
    totals: BlockCounts,
    /// By the table's number in the summary.
    tables: BTreeMap<u32, TableSum>,
    changed_tables: BTreeSet<u32>,
}

#[derive(Default)]
struct TableSum {
    inserted: u64,
    updated: u64,
    deleted: u64,
    transactions: u64,
    most_rows: u64,
    most_deleted: u64,
    longest_millis: u64,
    updated_at_least: u64,
    updated_at_most: u64,
}

impl Summary {
    fn add_file(&mut self, file: &IndexFile, period: Period) -> Result<(), Error> {
        let tables = &file.outline.tables;
        let numbers: Vec<u32> = tables.iter().map(|table| self.number_of(table)).collect();
        for (block, counts) in file.outline.blocks.iter().zip(file.read_counts()?) {
            let class = Class {
                interval: CommitTs::new(block.first).ts().physical() / period.block_millis,
                is_always_read: block.is_always_read,
                may_have_duplicates: block.may_have_duplicates,
                has_undo: has_undo(tables, block),
            };
            if self.open.as_ref().is_some_and(|open| open.class != class) {
                self.finish_block();
            }
            let merged = self.open.get_or_insert_with(|| MergedBlock::new(class, block.first));
            merged.add(block, &counts, &numbers);
        }
        self.outline.through = file.outline.through;
        Ok(())
    }

    fn number_of(&mut self, table: &TableEntry) -> u32 {
        if let Some(number) = self.table_numbers.get(table) {
            return *number;
        }
        let number = self.outline.tables.len() as u32;
        self.outline.tables.push(table.clone());
        self.table_numbers.insert(table.clone(), number);
        number
    }

    fn finish_block(&mut self) {
        let Some(block) = self.open.take() else { return };
        let MergedBlock { mut entry, mut totals, tables, changed_tables, .. } = block;
        self.entries += tables.len();
        let mut previous = 0;
        for (position, (number, sum)) in (0..).zip(tables) {
            entry.tables.push(number - previous);
            previous = number;
            entry.tables_without_keys.push(position);
            if changed_tables.contains(&number) {
                entry.changed_tables.push(position);
            }
            sum.append_to(&mut totals);
        }
        self.outline.blocks.push(entry);
        self.counts.blocks.push(totals);
    }
}

impl MergedBlock {
    fn new(class: Class, first: u64) -> Self {
        let Class { is_always_read, may_have_duplicates, .. } = class;
        MergedBlock {
            class,
            entry: BlockEntry {
                first,
                is_always_read,
                may_have_duplicates,
                ..BlockEntry::default()
            },
            totals: BlockCounts::default(),
            tables: BTreeMap::new(),
            changed_tables: BTreeSet::new(),
        }
    }

    /// `numbers` has the summary's number for each table of the block's file.
    fn add(&mut self, block: &BlockEntry, counts: &BlockCounts, numbers: &[u32]) {
        self.entry.through = block.through;
        self.entry.bytes += block.bytes;
        self.entry.has_ddl |= block.has_ddl;
        let totals = &mut self.totals;
        totals.transactions += counts.transactions;
        totals.most_rows = totals.most_rows.max(counts.most_rows);
        totals.most_deleted = totals.most_deleted.max(counts.most_deleted);
        totals.longest_millis = totals.longest_millis.max(counts.longest_millis);
        for (position, number) in block.table_numbers().enumerate() {
            let Some(&number) = numbers.get(number) else {
                self.entry.is_always_read = true;
                continue;
            };
            self.tables.entry(number).or_default().add(counts, position);
            if block.changed_tables.contains(&(position as u32)) {
                self.changed_tables.insert(number);
            }
        }
    }
}

impl TableSum {
    fn add(&mut self, counts: &BlockCounts, position: usize) {
        let of = |list: &[u64]| count_at(list, position);
        self.inserted += of(&counts.inserted);
        self.updated += of(&counts.updated);
        self.deleted += of(&counts.deleted);
        self.transactions += of(&counts.table_transactions);
        self.most_rows = self.most_rows.max(of(&counts.table_most_rows));
        self.most_deleted = self.most_deleted.max(of(&counts.table_most_deleted));
        self.longest_millis = self.longest_millis.max(of(&counts.table_longest_millis));
        let updated = most_updated(counts, position);
        self.updated_at_least = self.updated_at_least.max(updated.at_least);
        self.updated_at_most = self.updated_at_most.max(updated.at_most);
    }

    fn append_to(&self, counts: &mut BlockCounts) {
        counts.inserted.push(self.inserted);
        counts.updated.push(self.updated);
        counts.deleted.push(self.deleted);
        counts.table_transactions.push(self.transactions);
        counts.table_most_rows.push(self.most_rows);
        counts.table_most_deleted.push(self.most_deleted);
        counts.table_longest_millis.push(self.longest_millis);
        counts.table_updated_at_least.push(self.updated_at_least);
        counts.table_updated_at_most.push(self.updated_at_most);
    }
}

#[cfg(test)]
mod tests {
    use binlog_types::{Range, StoreUuid};

    use super::*;
    use crate::counting::Maximum;

    /// The file never changes. Its sums alone would give the bounds 0 and 500.
    #[test]
    fn a_stored_summary_keeps_the_bounds_of_updates() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/summary-3.index");
        let range = Range { after: CommitTs::new(1), through: CommitTs::new(9) };
        let file = IndexFile::open(path.as_ref(), StoreUuid::default(), range).unwrap();
        let mut summary = Summary::default();
        summary.add_file(&file, HOUR).unwrap();
        summary.finish_block();
        assert_eq!(summary.outline.blocks, file.outline.blocks);
        let bounds = Maximum { at_least: 300, at_most: 400 };
        assert_eq!(most_updated(&summary.counts.blocks[0], 0), bounds);
    }
}
