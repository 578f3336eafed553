//! Sorts entries by their keys, within a memory limit.

use std::io;

use binlog_fs::{Span, Spool};

use crate::error::Error;
use crate::limits::MemoryLimits;
use crate::runs::{Merge, extend_run};

/// The largest buffer. More memory would save little work, because entries are not combined.
const MAX_BUFFER_BYTES: usize = 32 << 20;

/// Where an entry lies in the buffer. Its value follows its key.
#[derive(Debug)]
struct Place {
    start: usize,
    key_end: usize,
    end: usize,
}

impl Place {
    fn key<'a>(&self, buffer: &'a [u8]) -> &'a [u8] {
        &buffer[self.start..self.key_end]
    }

    fn value<'a>(&self, buffer: &'a [u8]) -> &'a [u8] {
        &buffer[self.key_end..self.end]
    }
}

/// A stable external sort. Input that is already sorted takes linear time, and produces a single
/// run.
#[derive(Debug)]
pub struct Sorter {
    max_bytes: usize,
    /// The keys and values of the entries that are in no run.
    buffer: Vec<u8>,
    places: Vec<Place>,
    /// Holds the newest run, which grows for as long as the keys ascend.
    spool: Spool,
    /// The last key of the newest run.
    last_key: Vec<u8>,
    older_runs: Vec<Span>,
}

impl Sorter {
    /// Starts without entries.
    pub fn new(limits: &MemoryLimits) -> Self {
        Sorter {
            max_bytes: limits.max_bytes.min(MAX_BUFFER_BYTES),
            buffer: Vec::new(),
            places: Vec::new(),
            spool: Spool::new(&limits.temp_dir),
            last_key: Vec::new(),
            older_runs: Vec::new(),
        }
    }

    /// Adds an entry. Several entries may have the same key.
    pub fn add(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        let start = self.buffer.len();
        self.buffer.extend_from_slice(key);
        self.buffer.extend_from_slice(value);
        self.places.push(Place { start, key_end: start + key.len(), end: self.buffer.len() });
        if self.buffer.len() + size_of_val(&self.places[..]) > self.max_bytes {
            self.spill()?;
        }
        Ok(())
    }

    /// Calls `each` with the key and the value of all entries: by key, and then in the order in
    /// which they were added. The entries are retained, so this can be called repeatedly.
    pub fn for_each<E: From<Error>>(
        &mut self,
        mut each: impl FnMut(&[u8], &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        if self.spool.span().is_empty() {
            self.sort();
            let buffer = &self.buffer;
            return self.places.iter().try_for_each(|at| each(at.key(buffer), at.value(buffer)));
        }
        self.spill()?;
        self.buffer = Vec::new();
        self.places = Vec::new();
        let mut runs = self.older_runs.clone();
        runs.push(self.spool.span().clone());
        let mut merge = Merge::open(&runs).map_err(|source| self.error(source))?;
        while let Some(entry) = merge.next(|_, _| true).map_err(|source| self.error(source))? {
            each(&entry.key, &entry.value.unwrap_or_default())?;
        }
        Ok(())
    }

    fn sort(&mut self) {
        self.places.sort_by_key(|place| place.key(&self.buffer));
    }

    fn spill(&mut self) -> Result<(), Error> {
        self.sort();
        let buffer = &self.buffer;
        let Some((first, last)) = self.places.first().zip(self.places.last()) else {
            return Ok(());
        };
        if first.key(buffer) < self.last_key.as_slice() {
            self.older_runs.push(self.spool.drain());
        }
        last.key(buffer).clone_into(&mut self.last_key);
        let entries = self.places.iter().map(|place| (place.key(buffer), 0, place.value(buffer)));
        extend_run(&mut self.spool, entries).map_err(|source| self.error(source))?;
        self.places.clear();
        self.buffer.clear();
        Ok(())
    }

    fn error(&self, source: io::Error) -> Error {
        Error { directory: self.spool.directory().to_owned(), source }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn entries(sorter: &mut Sorter) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut entries = Vec::new();
        let collect = |key: &[u8], value: &[u8]| {
            entries.push((key.to_vec(), value.to_vec()));
            Ok::<_, Error>(())
        };
        sorter.for_each(collect).unwrap();
        entries
    }

    proptest! {
        #[test]
        fn the_sort_is_stable_and_repeatable_with_any_memory(
            rounds in vec(vec((vec(0u8..3, 0..3), vec(any::<u8>(), 0..4)), 0..30), 1..4),
            max_bytes in 0usize..1500,
        ) {
            let mut sorter = Sorter::new(&MemoryLimits { max_bytes, ..MemoryLimits::default() });
            let mut expected = Vec::new();
            for round in rounds {
                for (key, value) in &round {
                    sorter.add(key, value).unwrap();
                }
                expected.extend(round);
                expected.sort_by(|a, b| a.0.cmp(&b.0));
                prop_assert_eq!(&entries(&mut sorter), &expected);
                prop_assert_eq!(&entries(&mut sorter), &expected);
            }
        }
    }

    #[test]
    fn sorted_input_makes_one_run() {
        let mut sorter = Sorter::new(&MemoryLimits { max_bytes: 100, ..MemoryLimits::default() });
        for number in 0..200 {
            sorter.add(&[number / 3], &[number]).unwrap();
        }
        assert_eq!(entries(&mut sorter).len(), 200);
        assert!(sorter.older_runs.is_empty());
    }

    #[test]
    fn an_error_names_the_directory() {
        let parent = tempfile::NamedTempFile::new().unwrap();
        let limits = MemoryLimits { max_bytes: 0, temp_dir: parent.path().join("missing") };
        let error = Sorter::new(&limits).add(b"key", b"value").unwrap_err();
        assert_eq!(error.directory, limits.temp_dir);
    }
}
