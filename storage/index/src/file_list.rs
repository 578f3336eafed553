//! Caches the list of index files in memory, because a scan that tails the log needs it at every
//! step.
//!
//! An operator may delete files at any time, so the list is reloaded whenever the directory's
//! modification time differs from the one seen after our own last change. Even a stale list cannot
//! hide a record: if a file is not listed or cannot be opened, the scan reads its whole range.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use binlog_types::{CommitTs, Range};
use parking_lot::Mutex;

pub(crate) const EXTENSION: &str = "index";

#[derive(Debug)]
pub(crate) struct FileList {
    dir: PathBuf,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Sorted by [`sort_key`].
    ranges: Vec<Range>,
    /// The directory's modification time to which `ranges` corresponds, or `None` if the list must
    /// be reloaded.
    modified: Option<SystemTime>,
    /// The number of our own changes in progress.
    changes: usize,
}

impl FileList {
    pub(crate) fn new(dir: PathBuf) -> Self {
        FileList { dir, state: Mutex::default() }
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// The ranges that overlap `wanted`, in order.
    pub(crate) fn overlapping(&self, wanted: Range) -> io::Result<Vec<Range>> {
        let mut state = self.state.lock();
        self.expire_if_modified(&mut state);
        if state.modified.is_none() {
            // Take the time first, so that a change during the listing causes another one.
            let modified = self.modified();
            state.ranges = read(&self.dir)?;
            state.modified = modified;
        }
        let later = state.ranges.partition_point(|range| range.after <= wanted.after);
        let candidates = state.ranges[later.saturating_sub(1)..].iter().copied();
        let candidates = candidates.take_while(|range| range.after < wanted.through);
        Ok(candidates.filter(|range| range.overlaps(wanted)).collect())
    }

    /// Runs `work`, which must make the same change to the directory and to this list. The lock is
    /// not held meanwhile, so that scans never wait for the indexer's fsync.
    pub(crate) fn change<E>(&self, work: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        let mut state = self.state.lock();
        self.expire_if_modified(&mut state);
        state.changes += 1;
        drop(state);
        let result = work();
        let mut state = self.state.lock();
        state.changes -= 1;
        let is_current = state.modified.is_some() && result.is_ok();
        state.modified = self.modified().filter(|_| is_current);
        result
    }

    pub(crate) fn insert(&self, range: Range) {
        let ranges = &mut self.state.lock().ranges;
        if let Err(position) = ranges.binary_search_by_key(&sort_key(&range), sort_key) {
            ranges.insert(position, range);
        }
    }

    /// `removed` must be in order.
    pub(crate) fn remove(&self, removed: &[Range]) {
        let ranges = &mut self.state.lock().ranges;
        ranges.retain(|range| removed.binary_search_by_key(&sort_key(range), sort_key).is_err());
    }

    /// Invalidates the list, so that the next lookup rereads the directory.
    pub(crate) fn forget(&self) {
        self.state.lock().modified = None;
    }

    fn expire_if_modified(&self, state: &mut State) {
        if state.changes == 0 && state.modified != self.modified() {
            state.modified = None;
        }
    }

    fn modified(&self) -> Option<SystemTime> {
        self.dir.metadata().ok()?.modified().ok()
    }
}

/// Whether `range` overlaps one of `sorted`, which must not overlap each other.
pub(crate) fn overlaps_any(sorted: &[Range], range: Range) -> bool {
    let next = sorted.partition_point(|other| other.through <= range.after);
    sorted.get(next).is_some_and(|other| other.overlaps(range))
}

fn sort_key(range: &Range) -> (CommitTs, CommitTs) {
    (range.after, range.through)
}

fn read(dir: &Path) -> io::Result<Vec<Range>> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut ranges = Vec::new();
    for entry in entries {
        ranges.extend(entry?.file_name().to_str().and_then(parse_name));
    }
    ranges.sort_unstable_by_key(sort_key);
    Ok(ranges)
}

fn parse_name(name: &str) -> Option<Range> {
    let (after, through) = name.strip_suffix(EXTENSION)?.strip_suffix('.')?.split_once('-')?;
    let range = Range {
        after: CommitTs::new(after.parse().ok()?),
        through: CommitTs::new(through.parse().ok()?),
    };
    (!range.is_empty()).then_some(range)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(after: u64, through: u64) -> Range {
        Range { after: CommitTs::new(after), through: CommitTs::new(through) }
    }

    #[test]
    fn only_a_foreign_change_makes_it_read_the_directory() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["0-10.index", "10-20.index", "20-30.index"] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        let list = FileList::new(dir.path().to_owned());
        assert_eq!(list.overlapping(range(10, 20)).unwrap(), [range(10, 20)]);
        assert_eq!(list.overlapping(range(9, 11)).unwrap(), [range(0, 10), range(10, 20)]);

        // The list is not told of this file, so only a listing would show it.
        list.change(|| fs::write(dir.path().join("30-40.index"), "")).unwrap();
        assert_eq!(list.overlapping(range(25, 99)).unwrap(), [range(20, 30)]);

        fs::remove_file(dir.path().join("20-30.index")).unwrap();
        // The clock of the file system may not have ticked yet.
        fs::File::open(dir.path()).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
        assert_eq!(list.overlapping(range(25, 99)).unwrap(), [range(30, 40)]);
    }
}
