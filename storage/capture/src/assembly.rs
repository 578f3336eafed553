//! Buffers committed changes, and returns them grouped by transaction, in commit order.
//!
//! The change feed interleaves the changes of all transactions, and does not mark the last change
//! of a transaction. A transaction is complete once the resolved timestamp of all regions has
//! reached its commit_ts.
//!
//! After a long outage, the incremental scans can return more changes than fit in memory. The
//! assembly then spills sorted runs to temporary files, and merges them on read.

use std::cmp::{Ordering, Reverse};
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::io;

use binlog_catalog::meta::MAX_GLOBAL_ID;
use binlog_types::{CommitTs, RecordId};

use crate::change::{Change, Images};
use crate::key_range::split_row_key;
use crate::spool::{SortedRun, SpoolFile};

/// The per-transaction memory overhead.
const TRANSACTION_BYTES: usize = 256;

/// Why the assembly cannot return its next change.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AssemblyError {
    #[error(transparent)]
    File(#[from] io::Error),
    /// See [`Images::AMBIGUOUS`].
    #[error("{0} wrote different values of a key in an unknown order")]
    Ambiguous(RecordId),
}

#[derive(Debug, Default)]
pub(crate) struct Assembly {
    in_memory: BTreeMap<RecordId, Transaction>,
    memory: usize,
    /// The spilled runs, as a min-heap by their first change.
    runs: BinaryHeap<Reverse<Run>>,
    last_run_number: u64,
    /// See [`Capture::without_rows_after`](crate::Capture::without_rows_after).
    pub(crate) rows_end: Option<CommitTs>,
}

/// The changes of a transaction; never empty. A region sends them mostly in key order, so sorting
/// is deferred until they are read.
#[derive(Debug, Default)]
struct Transaction {
    changes: VecDeque<Change>,
    needs_sort: bool,
    /// The memory of all changes that were added. It is released only when the last one is taken.
    memory: usize,
}

impl Transaction {
    /// The changes in the order of their keys. Duplicates are merged.
    fn sorted(&mut self) -> &mut VecDeque<Change> {
        if std::mem::take(&mut self.needs_sort) {
            let mut changes = Vec::from(std::mem::take(&mut self.changes));
            changes.sort_by(|a, b| a.key.cmp(&b.key));
            changes.dedup_by(|later, kept| {
                let is_duplicate = later.key == kept.key;
                if is_duplicate {
                    kept.images.merge(std::mem::take(&mut later.images));
                }
                is_duplicate
            });
            self.changes = changes.into();
        }
        &mut self.changes
    }
}

impl Assembly {
    /// Adds a change. Duplicates that a new subscription redelivers use memory until they are read.
    pub(crate) fn add(&mut self, change: Change) {
        if self.is_unwanted(change.transaction, &change.key) {
            return;
        }
        let transaction = match self.in_memory.last_entry() {
            Some(last) if *last.key() == change.transaction => last.into_mut(),
            _ => self.in_memory.entry(change.transaction).or_default(),
        };
        let mut memory = change.images.memory(&change.key);
        match transaction.changes.back() {
            Some(last) => transaction.needs_sort |= last.key >= change.key,
            None => memory += TRANSACTION_BYTES,
        }
        transaction.changes.push_back(change);
        transaction.memory += memory;
        self.memory += memory;
    }

    fn is_unwanted(&self, transaction: RecordId, key: &[u8]) -> bool {
        // Tables with higher IDs hold the DDL jobs, which are still needed.
        self.rows_end.is_some_and(|end| transaction.commit_ts > end)
            && split_row_key(key).is_some_and(|(id, _)| id <= MAX_GLOBAL_ID)
    }

    /// Adds a sorted run. If an earlier run has the same change and generation, the new run wins.
    pub(crate) fn add_run(&mut self, run: SortedRun) {
        self.last_run_number += 1;
        self.runs.push(Reverse(Run { run, number: self.last_run_number }));
    }

    /// Whether a change is in memory, or is not needed. Does not search the spilled runs.
    pub(crate) fn contains(&mut self, transaction: RecordId, key: &[u8]) -> bool {
        if self.is_unwanted(transaction, key) {
            return true;
        }
        let Some(transaction) = self.in_memory.get_mut(&transaction) else { return false };
        transaction.sorted().binary_search_by_key(&key, |change| &change.key).is_ok()
    }

    pub(crate) fn writes_in_memory(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let changes = self.in_memory.values().flat_map(|transaction| &transaction.changes);
        changes.filter_map(|change| Some((&*change.key, change.images.new.as_deref()?)))
    }

    /// The bytes of memory that the changes take.
    pub(crate) fn memory(&self) -> usize {
        self.memory
    }

    /// Moves all changes from memory to a temporary file.
    pub(crate) fn spool(&mut self, file: &mut SpoolFile) -> io::Result<()> {
        self.memory = 0;
        let transactions = std::mem::take(&mut self.in_memory).into_values();
        let changes = transactions.flat_map(|mut transaction| std::mem::take(transaction.sorted()));
        if let Some(run) = file.write(changes)? {
            self.add_run(run);
        }
        Ok(())
    }

    /// Removes the next change at or below `resolved`, in order of transactions, then of keys.
    pub(crate) fn next(&mut self, resolved: CommitTs) -> Result<Option<Change>, AssemblyError> {
        loop {
            let Some(mut change) = self.take_first(resolved)? else { return Ok(None) };
            // The same change may be in several runs.
            while let Some(Reverse(next)) = self.runs.peek()
                && sort_key(next.run.first()) == sort_key(&change)
                && let Some(duplicate) = self.take_first_of_runs()?
            {
                change.images.merge(duplicate.images);
            }
            if change.images.generation == Images::AMBIGUOUS {
                return Err(AssemblyError::Ambiguous(change.transaction));
            }
            if !change.images.is_no_change() {
                // A scan after the commit returns the same change without its generation.
                change.images.generation = 0;
                return Ok(Some(change));
            }
        }
    }

    fn take_first(&mut self, resolved: CommitTs) -> io::Result<Option<Change>> {
        let in_runs = self.runs.peek().map(|Reverse(next)| sort_key(next.run.first()));
        let in_runs = in_runs.filter(|(transaction, _)| transaction.commit_ts <= resolved);
        if let Some(mut first) = self.in_memory.first_entry()
            && first.key().commit_ts <= resolved
        {
            let changes = first.get_mut().sorted();
            if in_runs.is_none_or(|in_runs| sort_key(&changes[0]) <= in_runs) {
                let change = changes.pop_front();
                if changes.is_empty() {
                    self.memory -= first.remove().memory;
                }
                return Ok(change);
            }
        }
        if in_runs.is_some() { self.take_first_of_runs() } else { Ok(None) }
    }

    fn take_first_of_runs(&mut self) -> io::Result<Option<Change>> {
        let Some(Reverse(Run { run, number })) = self.runs.pop() else { return Ok(None) };
        let (first, rest) = run.take_first()?;
        if let Some(run) = rest {
            self.runs.push(Reverse(Run { run, number }));
        }
        Ok(Some(first))
    }
}

fn sort_key(change: &Change) -> (RecordId, &[u8]) {
    (change.transaction, &change.key)
}

/// Sorts runs by their first change. On a tie, the run that was added last comes first.
#[derive(Debug)]
struct Run {
    run: SortedRun,
    number: u64,
}

impl Ord for Run {
    fn cmp(&self, other: &Self) -> Ordering {
        let by_change = sort_key(self.run.first()).cmp(&sort_key(other.run.first()));
        by_change.then(other.number.cmp(&self.number))
    }
}

impl PartialOrd for Run {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Run {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Run {}

#[cfg(test)]
mod tests {
    use binlog_types::StartTs;

    use super::*;

    fn change(commit_ts: u64, start_ts: u64, key: &str, new: Option<&str>) -> Change {
        let transaction =
            RecordId { commit_ts: CommitTs::new(commit_ts), start_ts: StartTs::new(start_ts) };
        let new = new.map(|new| new.as_bytes().into());
        let images = Images { new, old: None, generation: Images::LATEST };
        Change { transaction, key: key.as_bytes().into(), images }
    }

    fn take(assembly: &mut Assembly, resolved: u64) -> String {
        let next = || assembly.next(CommitTs::new(resolved)).unwrap();
        let text = |change: Change| {
            let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
            let start_ts = change.transaction.start_ts;
            format!(
                "{start_ts}{}{} ",
                text(&change.key),
                text(&change.images.new.unwrap_or_default())
            )
        };
        std::iter::from_fn(next).map(text).collect()
    }

    #[test]
    fn changes_are_returned_by_transaction_from_memory_and_files() {
        let changes = [
            change(9, 5, "b", Some("1")),
            change(7, 6, "x", Some("2")),
            change(9, 4, "c", Some("3")),
            change(9, 5, "a", Some("4")),
            change(9, 5, "b", Some("1")),
            change(8, 3, "deleted by the transaction that inserted it", None),
        ];
        for spool_after in 0..=changes.len() {
            let mut assembly = Assembly::default();
            let mut file = SpoolFile::create(&std::env::temp_dir()).unwrap();
            for (number, change) in changes.iter().enumerate() {
                if number >= spool_after {
                    assembly.spool(&mut file).unwrap();
                }
                assembly.add(change.clone());
            }
            assert_eq!(take(&mut assembly, 6), "");
            assert_eq!(take(&mut assembly, 8), "6x2 ");
            assert_eq!(take(&mut assembly, 9), "4c3 5a4 5b1 ");
            assert_eq!(assembly.memory(), 0);
        }
    }

    #[test]
    fn a_redelivered_change_supplies_the_old_value() {
        for spills in [false, true] {
            let mut assembly = Assembly::default();
            let mut file = SpoolFile::create(&std::env::temp_dir()).unwrap();
            let mut insert = change(9, 5, "a", Some("new"));
            insert.images.generation = 0;
            let mut update = insert.clone();
            update.images.old = Some((*b"old").into());
            if spills {
                assembly.add(update.clone());
                assembly.spool(&mut file).unwrap();
                assembly.add(insert);
            } else {
                assembly.add(insert);
                assembly.add(update.clone());
            }
            assert_eq!(assembly.next(CommitTs::MAX).unwrap(), Some(update));
        }
    }

    #[test]
    fn the_last_images_count() {
        let mut assembly = Assembly::default();
        let mut file = SpoolFile::create(&std::env::temp_dir()).unwrap();
        for new in ["1", "2", "3"] {
            assembly.add(change(9, 5, "a", Some(new)));
            assembly.spool(&mut file).unwrap();
        }
        assert_eq!(take(&mut assembly, 9), "5a3 ");
    }
}
