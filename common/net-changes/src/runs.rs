//! Sorted runs: the single mechanism by which changes are spilled to temporary files.
//!
//! When a collector reaches its memory limit, it writes its entries in key order as one *run*. A
//! [`Merge`] later merges all runs, and returns the entries for each key consecutively, from the
//! oldest run to the newest.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io::{self, BufReader, BufWriter, Read, Write};

use binlog_fs::{Span, Spool};

/// The read buffers of a merge share this many bytes.
const BUFFER_BYTES: usize = 16 << 20;

/// Writes one run. Each entry is a key, a tag and a value, and the keys must ascend.
pub(crate) fn write_run<K: AsRef<[u8]>, V: AsRef<[u8]>>(
    spool: &mut Spool,
    entries: impl IntoIterator<Item = (K, u8, V)>,
) -> io::Result<Span> {
    extend_run(spool, entries)?;
    Ok(spool.drain())
}

/// Appends entries to the run that is in the queue of `spool`.
pub(crate) fn extend_run<K: AsRef<[u8]>, V: AsRef<[u8]>>(
    spool: &mut Spool,
    entries: impl IntoIterator<Item = (K, u8, V)>,
) -> io::Result<()> {
    let mut out = BufWriter::with_capacity(1 << 18, spool);
    for (key, tag, value) in entries {
        out.write_all(&[tag])?;
        for part in [key.as_ref(), value.as_ref()] {
            let len = u32::try_from(part.len()).map_err(|_| io::ErrorKind::FileTooLarge)?;
            out.write_all(&len.to_be_bytes())?;
            out.write_all(part)?;
        }
    }
    out.flush()
}

/// The error for a corrupt run.
pub(crate) fn corrupt_run_error() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "another program changed a temporary file")
}

/// An entry of a run.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) key: Vec<u8>,
    pub(crate) tag: u8,
    /// No newer run has this key.
    pub(crate) is_last: bool,
    /// `None` if the caller did not want it.
    pub(crate) value: Option<Vec<u8>>,
}

/// Reads runs together, in the order of the keys. It reads ahead only keys, because a value may be
/// large.
#[derive(Debug)]
pub(crate) struct Merge {
    runs: Vec<BufReader<Span>>,
    /// The next key of each run, with the index of the run, and the tag.
    next_keys: BinaryHeap<Reverse<(Vec<u8>, usize, u8)>>,
}

impl Merge {
    /// Opens `runs`, which must be ordered from the oldest to the newest.
    pub(crate) fn open(runs: &[Span]) -> io::Result<Self> {
        let capacity = (BUFFER_BYTES / runs.len().max(1)).clamp(1 << 9, 1 << 16);
        let runs = runs.iter().map(|run| BufReader::with_capacity(capacity, run.clone())).collect();
        let mut merge = Merge { runs, next_keys: BinaryHeap::new() };
        (0..merge.runs.len()).try_for_each(|index| merge.read_key(index))?;
        Ok(merge)
    }

    /// Returns the next entry. The callback `wants_value` gets the entry's `tag` and `is_last`, and
    /// decides whether to read the value.
    pub(crate) fn next(
        &mut self,
        wants_value: impl FnOnce(u8, bool) -> bool,
    ) -> io::Result<Option<Entry>> {
        let Some(Reverse((key, index, tag))) = self.next_keys.pop() else { return Ok(None) };
        let is_last = self.next_keys.peek().is_none_or(|Reverse((next, ..))| *next != key);
        let run = &mut self.runs[index];
        let value = if wants_value(tag, is_last) {
            Some(read_part(run)?)
        } else {
            let len = read_len(run)?;
            io::copy(&mut run.take(len), &mut io::sink())?;
            None
        };
        self.read_key(index)?;
        Ok(Some(Entry { key, tag, is_last, value }))
    }

    fn read_key(&mut self, index: usize) -> io::Result<()> {
        let run = &mut self.runs[index];
        let mut tag = [0];
        if run.read(&mut tag)? > 0 {
            self.next_keys.push(Reverse((read_part(run)?, index, tag[0])));
        }
        Ok(())
    }
}

fn read_part(run: &mut BufReader<Span>) -> io::Result<Vec<u8>> {
    let mut part = vec![0; read_len(run)? as usize];
    run.read_exact(&mut part)?;
    Ok(part)
}

fn read_len(run: &mut BufReader<Span>) -> io::Result<u64> {
    let mut len = [0; 4];
    run.read_exact(&mut len)?;
    let len = u64::from(u32::from_be_bytes(len));
    if len > run.buffer().len() as u64 + run.get_ref().len() {
        Err(corrupt_run_error())
    } else {
        Ok(len)
    }
}
