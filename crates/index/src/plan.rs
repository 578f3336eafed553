//! Uses the index to decide which parts of the log a scan reads, skips or counts.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

use binlog_catalog::internals::is_undo_mark;
use binlog_proto::store as wire;
use binlog_storage::Store;
use binlog_types::{CommitTs, Range};

use crate::counting::{CountSum, CountedBlock, has_undo, is_system};
use crate::directory::{FileId, IndexDirectory};
use crate::error::Error;
use crate::file_list::overlaps_any;
use crate::format::{BlockCounts, BlockEntry, IndexFile, TableEntry};
use crate::large_changes::LargeChanges;
use crate::lookup::Lookups;
use crate::ranking::Ranking;
use crate::selection::{Counting, SelectedRows, Selection};
use crate::table_names::table_names;

/// How many files a scan ranks before it answers its client, and so notices if that has left.
const FILES_PER_BATCH: usize = 64;

/// What to do with the next part of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Step {
    /// The end of the part.
    pub(crate) through: CommitTs,
    pub(crate) must_read: bool,
    /// The size of the part's payloads, if the part is skipped or counted.
    pub(crate) skipped_bytes: u64,
    /// Whether an index file ends here.
    pub(crate) ends_file: bool,
}

/// Decides about the blocks of a list of files.
#[derive(Debug)]
pub(crate) struct Plan {
    directory: IndexDirectory,
    /// Whether to delete damaged files, so that the indexer writes them again.
    deletes_damaged: bool,
    selection: Arc<Selection>,
    lookups: Lookups,
    store: Store,
    /// A cache by table id: whether the selection matches any name that the table has ever had.
    wanted_tables: HashMap<i64, bool>,
    files: Vec<FileId>,
    /// The position of the first file that the scan has not opened yet.
    next_file: usize,
    open: Option<OpenFile>,
    /// Set until a scan that counts has seen all files once.
    first_pass: Option<FirstPass>,
    blocks_to_read: BlocksToRead,
    counted: Vec<wire::IntervalCounts>,
}

/// The search for the blocks with large transactions.
#[derive(Debug)]
struct FirstPass {
    range: Range,
    /// The files that it has not seen yet.
    files: VecDeque<FileId>,
    large_changes: LargeChanges,
}

/// The blocks that a scan reads although it could count them.
#[derive(Debug)]
struct BlocksToRead {
    ranking: Ranking,
    /// By the commit_ts of their first record.
    large_changes: BTreeSet<u64>,
}

#[derive(Debug)]
struct OpenFile {
    id: FileId,
    file: IndexFile,
    /// The selected rows of each table, by the table's number in the file.
    selected: Vec<SelectedRows>,
    is_system: Vec<bool>,
    /// Empty unless the scan needs them.
    counts: Vec<BlockCounts>,
    sum: CountSum,
}

impl Plan {
    /// Plans a scan of `range` with these files.
    pub(crate) fn new(
        store: Store,
        directory: IndexDirectory,
        deletes_damaged: bool,
        selection: Arc<Selection>,
        range: Range,
        files: Vec<FileId>,
    ) -> Self {
        let counting = selection.counting.as_ref();
        let first_pass = counting.map(|_| FirstPass {
            range,
            files: files.clone().into(),
            large_changes: LargeChanges::default(),
        });
        let ranking = Ranking::new(counting.map_or(0, |counting| counting.top));
        Plan {
            directory,
            deletes_damaged,
            lookups: Lookups::new(&selection.keys),
            selection,
            store,
            wanted_tables: HashMap::new(),
            files,
            next_file: 0,
            open: None,
            first_pass,
            blocks_to_read: BlocksToRead { ranking, large_changes: BTreeSet::new() },
            counted: Vec::new(),
        }
    }

    /// Ranks the blocks of a few more files. Returns whether [`Plan::next_step`] may be called.
    pub(crate) fn prepare(&mut self) -> bool {
        let selection = Arc::clone(&self.selection);
        let (Some(mut pass), Some(counting)) = (self.first_pass.take(), &selection.counting) else {
            return true;
        };
        for _ in 0..FILES_PER_BATCH {
            let Some(file) = pass.files.pop_front() else {
                self.blocks_to_read.large_changes = pass.large_changes.blocks().collect();
                return true;
            };

            let Some(open) = self.open_file(file) else { continue };

            for block in (0..open.counts.len()).filter_map(|index| open.block(index)) {
                // The part of a minute that lies outside must not take the ranks of what is inside.
                let range = block.entry.range();
                let is_inside = if file.is_summary {
                    pass.range.covers(range)
                } else {
                    pass.range.overlaps(range)
                };
                pass.large_changes.add(
                    &open.file.outline.tables,
                    block.entry,
                    block.counts,
                    |number| is_inside && block.is_selected(number),
                );
                // Rank only the blocks that can be counted. The scan reads all others anyway.
                if block.can_be_counted(pass.range, counting) {
                    self.blocks_to_read.ranking.add(&block.maxima());
                }
            }
        }
        self.first_pass = Some(pass);
        false
    }

    /// Limits [`Plan::prepare`] to the files that overlap `parts`, which must be sorted.
    pub(crate) fn rank_only(&mut self, parts: &[Range]) {
        if let Some(pass) = &mut self.first_pass {
            pass.files.retain(|file| overlaps_any(parts, file.range));
        }
    }

    pub(crate) fn ranking(&mut self) -> &mut Ranking {
        &mut self.blocks_to_read.ranking
    }

    /// Returns to the start of the range, and forgets the counts.
    pub(crate) fn rewind(&mut self) {
        self.open = None;
        self.next_file = 0;
        self.counted.clear();
    }

    /// Returns `None` if the file is unreadable. The scan then reads its whole range.
    fn open_file(&mut self, id: FileId) -> Option<OpenFile> {
        let needs_counts = self.selection.counting.is_some() || self.lookups.needs_counts();
        let opened = self.directory.directory_of(id).open(id.range).and_then(|file| {
            let counts = if needs_counts { file.read_counts()? } else { Vec::new() };
            Ok((file, counts))
        });
        match opened {
            Ok((file, counts)) => {
                let selected =
                    file.outline.tables.iter().map(|table| self.selected_rows(table)).collect();
                let is_system = file.outline.tables.iter().map(is_system).collect();
                Some(OpenFile { id, file, selected, is_system, counts, sum: CountSum::default() })
            }
            Err(error) => {
                self.report_unreadable(id, &error);
                None
            }
        }
    }

    fn selected_rows(&mut self, table: &TableEntry) -> SelectedRows {
        // The last transaction of an undo may change nothing but its mark.
        if self.selection.counting.is_none() && is_undo_mark(&table.database, &table.name) {
            return SelectedRows::All;
        }
        if self.selection.tables.allows(&table.database, &table.name) {
            return self.lookups.rows_of(table);
        }
        let store = &self.store;
        let tables = &self.selection.tables;
        let had_wanted_name = *self.wanted_tables.entry(table.id).or_insert_with(|| {
            table_names(store, table.id).map_or(true, |names| {
                names.is_empty()
                    || names.iter().any(|(database, table)| tables.allows(database, table))
            })
        });
        if !had_wanted_name {
            return SelectedRows::None;
        }
        if self.selection.counting.is_some() {
            // Counts are reported under the name that the table had at the time of the change.
            return SelectedRows::UnderOtherName;
        }
        // The reader may need these rows, because the table has a selected name at another time.
        self.lookups.rows_of(table)
    }

    fn report_unreadable(&self, id: FileId, error: &Error) {
        let range = id.range;
        tracing::warn!(%error, %range, "cannot use a file of the index; reading all binlogs of its \
            range");

        if self.deletes_damaged
            && matches!(error, Error::Damaged { .. })
            && let Err(error) = self.directory.directory_of(id).remove_files(|file| file == range)
        {
            tracing::warn!(%error, "cannot delete a damaged file of the index");
        }
    }

    /// Decides what to do with the first part of `remaining`, which must not be empty.
    pub(crate) fn next_step(&mut self, remaining: Range) -> Step {
        let Range { after, through } = remaining;
        let read = |end: CommitTs| Step {
            through: end.min(through),
            must_read: true,
            skipped_bytes: 0,
            ends_file: false,
        };
        if self.open.as_ref().is_none_or(|open| !is_within(open.file.range(), after)) {
            self.close_file();
            let later = &self.files[self.next_file..];
            self.next_file += later.partition_point(|file| file.range.through <= after);
            if let Some(&file) = self.files.get(self.next_file)
                && file.range.after <= after
            {
                self.next_file += 1;
                self.open = self.open_file(file);
            }
        }
        let Some(open) = &mut self.open else {
            // No readable file describes this part.
            let mut starts = self.files[self.next_file..].iter().map(|file| file.range.after);
            return read(starts.find(|start| *start > after).unwrap_or(through));
        };
        let index = open.file.outline.blocks.partition_point(|block| block.through <= after.raw());
        let Some(block) = open.file.outline.blocks.get(index) else {
            // There are no records up to the end of the file.
            let end = open.file.range().through.min(through);
            return Step { through: end, must_read: false, skipped_bytes: 0, ends_file: true };
        };
        let end = CommitTs::new(block.through);
        let bytes = block.bytes;
        let ends_file = end == open.file.range().through;
        let needs_reading = match &self.selection.counting {
            Some(counting) => !open.try_count(index, remaining, counting, &self.blocks_to_read),
            None => match open.may_match(index, &self.lookups) {
                Ok(may_match) => may_match,
                Err(error) => {
                    let id = open.id;
                    self.open = None;
                    self.report_unreadable(id, &error);
                    return self.next_step(remaining);
                }
            },
        };
        if needs_reading {
            return Step { ends_file, ..read(end) };
        }
        Step { through: end.min(through), must_read: false, skipped_bytes: bytes, ends_file }
    }

    fn close_file(&mut self) {
        if let Some(mut open) = self.open.take() {
            self.counted.extend(open.sum.take(&open.file.outline.tables));
        }
    }

    /// Returns the changes that were counted since the last call.
    pub(crate) fn take_counts(&mut self) -> Vec<wire::IntervalCounts> {
        if let Some(open) = &mut self.open {
            self.counted.extend(open.sum.take(&open.file.outline.tables));
        }
        std::mem::take(&mut self.counted)
    }
}

/// Whether the commit_ts just after `position` is in `range`.
fn is_within(range: Range, position: CommitTs) -> bool {
    range.after <= position && position < range.through
}

impl OpenFile {
    fn block(&self, index: usize) -> Option<CountedBlock<'_>> {
        let entry = self.file.outline.blocks.get(index)?;
        Some(CountedBlock {
            entry,
            has_undo: has_undo(&self.file.outline.tables, entry),
            counts: self.counts.get(index)?,
            is_system: &self.is_system,
            selected: &self.selected,
        })
    }

    /// Whether a block may have rows that the selection wants.
    fn may_match(&self, index: usize, lookups: &Lookups) -> Result<bool, Error> {
        let Some(block) = self.file.outline.blocks.get(index) else { return Ok(true) };
        if block.is_always_read {
            return Ok(true);
        }
        let has_transaction = lookups.may_have_transaction(block, self.counts.get(index));
        let mut hashes = Vec::new();
        for (position, number) in block.table_numbers().enumerate() {
            match self.selected.get(number) {
                Some(SelectedRows::None | SelectedRows::UnderOtherName) => {}
                _ if has_transaction => return Ok(true),
                Some(SelectedRows::Keys(keys)) if keys.is_empty() => {}
                Some(SelectedRows::Keys(keys))
                    if !block.tables_without_keys.contains(&(position as u32)) =>
                {
                    hashes.extend(keys);
                }
                Some(SelectedRows::Keys(_) | SelectedRows::All) | None => return Ok(true),
            }
        }
        if hashes.is_empty() { Ok(false) } else { self.file.may_contain_key(index, &hashes) }
    }

    /// Counts the changes of a block. Returns `false` if the block must be read instead.
    fn try_count(
        &mut self,
        index: usize,
        remaining: Range,
        counting: &Counting,
        blocks_to_read: &BlocksToRead,
    ) -> bool {
        let mut sum = std::mem::take(&mut self.sum);
        let interval = |ts: u64| CommitTs::new(ts).ts().physical() / counting.interval_millis;
        let is_counted = self.block(index).is_some_and(|block| {
            let BlockEntry { first, through, .. } = *block.entry;
            if !block.can_be_counted(remaining, counting)
                || blocks_to_read.large_changes.contains(&first)
                || blocks_to_read.ranking.may_have_top_transaction(&block.maxima())
                || interval(first) != interval(through)
            {
                return false;
            }
            let Some(transactions) = block.transactions() else { return false };
            if transactions > 0 {
                sum.add(interval(first) * counting.interval_millis, &block, transactions);
            }
            true
        });
        self.sum = sum;
        is_counted
    }
}
