//! Uses the index to decide which parts of the log a scan reads, skips or counts.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

use binlog_catalog::undo_marks::is_undo_mark;
use binlog_proto::store as wire;
use binlog_storage::Store;
use binlog_types::{CommitTs, Range};

use crate::counting::{CountSum, CountedBlock, has_undo, is_system};
use crate::directory::IndexDirectory;
use crate::error::Error;
use crate::format::{BlockCounts, BlockEntry, IndexFile, TableEntry};
use crate::large_changes::LargeChanges;
use crate::lookup::Lookups;
use crate::ranking::Ranking;
use crate::selection::{Counting, SelectedRows, Selection};
use crate::source::{self, FileId, IndexSource, Level};
use crate::table_names::table_names;

/// The number of files that a scan ranks between responses to its client. Responding is how it
/// detects that the client has disconnected.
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

/// The plan cannot produce a step yet. The scan responds to its client, and then asks again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pause;

/// The parameters that all plans of a scan share.
#[derive(Clone, Debug)]
pub(crate) struct Search {
    pub(crate) store: Store,
    pub(crate) index: Arc<dyn IndexSource>,
    /// The directory from which to delete corrupt files, so that the indexer rebuilds them.
    pub(crate) repairs: Option<IndexDirectory>,
    pub(crate) selection: Arc<Selection>,
    pub(crate) range: Range,
}

/// Decides whether to read, skip or count each block in a list of files.
#[derive(Debug)]
pub(crate) struct Plan {
    search: Search,
    lookups: Lookups,
    /// A cache by table id: whether the selection matches any name that the table has ever had.
    wanted_tables: HashMap<i64, bool>,
    files: Vec<FileId>,
    /// The position of the first file that the scan has not opened yet.
    next_file: usize,
    open: Option<OpenFile>,
    /// The files that a counting scan must still rank before its next step.
    unranked: VecDeque<FileId>,
    ranked_through: CommitTs,
    large_changes: LargeChanges,
    blocks_to_read: BlocksToRead,
    counted: Vec<wire::IntervalCounts>,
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
    /// Creates a plan without files.
    pub(crate) fn new(search: Search) -> Self {
        let top = search.selection.counting.as_ref().map_or(0, |counting| counting.top);
        Plan {
            lookups: Lookups::new(&search.selection.keys),
            search,
            wanted_tables: HashMap::new(),
            files: Vec::new(),
            next_file: 0,
            open: None,
            unranked: VecDeque::new(),
            ranked_through: CommitTs::ZERO,
            large_changes: LargeChanges::default(),
            blocks_to_read: BlocksToRead {
                ranking: Ranking::new(top),
                large_changes: BTreeSet::new(),
            },
            counted: Vec::new(),
        }
    }

    /// Continues with later files. Their blocks are ranked against those that the scan has already
    /// read.
    pub(crate) fn set_files(&mut self, files: Vec<FileId>) {
        if self.search.selection.counting.is_some() {
            let is_new = |file: &FileId| file.range.after >= self.ranked_through;
            self.unranked = files.iter().copied().filter(is_new).collect();
            self.large_changes.forget_small_tables();
        }
        self.files = files;
        self.next_file = 0;
    }

    /// Learns which tables need their usual transaction sizes from a coarser plan, which sees
    /// further ahead.
    pub(crate) fn learn_from(&mut self, coarser: &Plan) {
        self.large_changes.add_large_tables_of(&coarser.large_changes);
    }

    /// Ranks the blocks of a few more files. [`Plan::next_step`] needs all of them ranked.
    pub(crate) fn rank(&mut self) -> Result<(), Pause> {
        for _ in 0..FILES_PER_BATCH {
            let Some(&file) = self.unranked.front() else { return Ok(()) };
            if let Some(open) = self.open_file(file)? {
                self.rank_file(&open);
            }
            self.ranked_through = file.range.through;
            self.unranked.pop_front();
            if self.unranked.is_empty() {
                self.blocks_to_read.large_changes = self.large_changes.blocks().collect();
            }
        }
        Err(Pause)
    }

    fn rank_file(&mut self, open: &OpenFile) {
        let Search { selection, range, .. } = &self.search;
        let Some(counting) = &selection.counting else { return };
        for block in (0..open.counts.len()).filter_map(|index| open.block(index)) {
            // A summary block that extends beyond the range must not displace blocks inside it.
            let is_inside = match open.id.level {
                Level::Blocks => range.overlaps(block.entry.range()),
                Level::Hours | Level::Days => range.covers(block.entry.range()),
            };
            self.large_changes.add(
                &open.file.outline.tables,
                block.entry,
                block.counts,
                |number| is_inside && block.is_selected(number),
            );
            // Rank only the blocks that can be counted. The scan reads all others anyway.
            if block.can_be_counted(*range, counting) {
                self.blocks_to_read.ranking.add(&block.maxima());
            }
        }
    }

    /// Returns to the first file, and discards the counts.
    pub(crate) fn rewind(&mut self) {
        self.open = None;
        self.next_file = 0;
        self.counted.clear();
    }

    /// Returns `None` if the file is unreadable. The scan then reads its whole range.
    fn open_file(&mut self, id: FileId) -> Result<Option<OpenFile>, Pause> {
        let needs_counts = self.search.selection.counting.is_some() || self.lookups.needs_counts();
        let opened = source::open(&*self.search.index, id).and_then(|file| {
            let counts = if needs_counts { file.read_counts()? } else { Vec::new() };
            Ok((file, counts))
        });
        match opened {
            Ok((file, counts)) => {
                let selected =
                    file.outline.tables.iter().map(|table| self.selected_rows(table)).collect();
                let is_system = file.outline.tables.iter().map(is_system).collect();
                let sum = CountSum::default();
                Ok(Some(OpenFile { id, file, selected, is_system, counts, sum }))
            }
            Err(Error::Unavailable) => Err(Pause),
            Err(error) => {
                self.report_unreadable(id, &error);
                Ok(None)
            }
        }
    }

    fn selected_rows(&mut self, table: &TableEntry) -> SelectedRows {
        // The last transaction of an undo may change nothing but its marker row.
        if self.search.selection.counting.is_none() && is_undo_mark(&table.database, &table.name) {
            return SelectedRows::All;
        }
        if self.search.selection.tables.allows(&table.database, &table.name) {
            return self.lookups.rows_of(table);
        }
        let store = &self.search.store;
        let tables = &self.search.selection.tables;
        let had_wanted_name = *self.wanted_tables.entry(table.id).or_insert_with(|| {
            table_names(store, table.id).map_or(true, |names| {
                names.is_empty()
                    || names.iter().any(|(database, table)| tables.allows(database, table))
            })
        });
        if !had_wanted_name {
            return SelectedRows::None;
        }
        if self.search.selection.counting.is_some() {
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

        if let Some(directory) = &self.search.repairs
            && matches!(error, Error::Damaged { .. })
            && let Err(error) = directory.at(id.level).remove_files(|file| file == range)
        {
            tracing::warn!(%error, "cannot delete a damaged file of the index");
        }
    }

    /// Decides what to do with the first part of `remaining`, which must not be empty.
    pub(crate) fn next_step(&mut self, remaining: Range) -> Result<Step, Pause> {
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
                self.open = self.open_file(file)?;
                self.next_file += 1;
            }
        }
        let Some(open) = &mut self.open else {
            // No readable file describes this part.
            let mut starts = self.files[self.next_file..].iter().map(|file| file.range.after);
            return Ok(read(starts.find(|start| *start > after).unwrap_or(through)));
        };
        let index = open.file.outline.blocks.partition_point(|block| block.through <= after.raw());
        let Some(block) = open.file.outline.blocks.get(index) else {
            // There are no records up to the end of the file.
            let end = open.file.range().through.min(through);
            return Ok(Step { through: end, must_read: false, skipped_bytes: 0, ends_file: true });
        };
        let end = CommitTs::new(block.through);
        let bytes = block.bytes;
        let ends_file = end == open.file.range().through;
        let needs_reading = match &self.search.selection.counting {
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
            return Ok(Step { ends_file, ..read(end) });
        }
        Ok(Step { through: end.min(through), must_read: false, skipped_bytes: bytes, ends_file })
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
