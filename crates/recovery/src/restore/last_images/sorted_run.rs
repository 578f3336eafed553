//! Temporary files with the last images of rows, sorted by key.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

/// The last image of a row, as bytes.
#[derive(Debug)]
pub(super) struct StoredImage {
    /// The row did not exist before its first change.
    pub(super) is_new: bool,
    /// The last change deleted the row. `row` is its image before that.
    pub(super) is_deleted: bool,
    /// Encoded by [`put_row`](crate::net_changes::codec::put_row).
    pub(super) row: Box<[u8]>,
}

/// The images of one table in a temporary file. The system deletes the file after its last run is dropped.
#[derive(Debug)]
pub(super) struct SortedRun {
    file: Arc<File>,
    start: u64,
    end: u64,
}

impl SortedRun {
    pub(super) fn len(&self) -> u64 {
        self.end - self.start
    }
}

/// Writes a temporary file.
#[derive(Debug)]
pub(super) struct RunWriter {
    file: BufWriter<File>,
    offset: u64,
    run_start: u64,
}

impl RunWriter {
    pub(super) fn create(directory: &Path) -> io::Result<Self> {
        let file = BufWriter::with_capacity(1 << 18, tempfile::tempfile_in(directory)?);
        Ok(RunWriter { file, offset: 0, run_start: 0 })
    }

    /// Appends an image. Call this in the order of the keys.
    pub(super) fn write(&mut self, key: &[u8], image: &StoredImage) -> io::Result<()> {
        let flags = u8::from(image.is_new) | u8::from(image.is_deleted) << 1;
        self.file.write_all(&[flags])?;
        for part in [key, &image.row] {
            let len = u32::try_from(part.len()).map_err(|_| io::ErrorKind::FileTooLarge)?;
            self.file.write_all(&len.to_be_bytes())?;
            self.file.write_all(part)?;
        }
        self.offset += (key.len() + image.row.len() + 9) as u64;
        Ok(())
    }

    /// Ends the run of one table. Returns its start and end in the file.
    pub(super) fn end_run(&mut self) -> (u64, u64) {
        let start = std::mem::replace(&mut self.run_start, self.offset);
        (start, self.offset)
    }

    /// Flushes the file. Returns a closure that turns each result of [`RunWriter::end_run`] into a `SortedRun`.
    pub(super) fn finish(self) -> io::Result<impl Fn((u64, u64)) -> SortedRun> {
        let file = Arc::new(self.file.into_inner().map_err(io::IntoInnerError::into_error)?);
        Ok(move |(start, end)| SortedRun { file: Arc::clone(&file), start, end })
    }
}

/// The part of a file that has not been read yet.
#[derive(Debug)]
struct UnreadPart {
    file: Arc<File>,
    offset: u64,
    end: u64,
}

impl Read for UnreadPart {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let unread = usize::try_from(self.end - self.offset).unwrap_or(usize::MAX);
        let len = buffer.len().min(unread);
        let read = self.file.read_at(buffer.get_mut(..len).unwrap_or_default(), self.offset)?;
        self.offset += read as u64;
        Ok(read)
    }
}

/// Reads a run. Reads ahead only the flags and the key of the next image, because its row may be large.
#[derive(Debug)]
struct RunReader {
    input: BufReader<UnreadPart>,
    is_new: bool,
    is_deleted: bool,
}

impl RunReader {
    fn unread_bytes(&self) -> u64 {
        let UnreadPart { offset, end, .. } = self.input.get_ref();
        self.input.buffer().len() as u64 + end - offset
    }

    /// Reads the flags and the key of the next image. `None`: the run ends.
    fn read_key(&mut self) -> io::Result<Option<Vec<u8>>> {
        if self.unread_bytes() == 0 {
            return Ok(None);
        }
        let mut flags = [0];
        self.input.read_exact(&mut flags)?;
        let [flags] = flags;
        (self.is_new, self.is_deleted) = (flags & 1 != 0, flags & 2 != 0);
        let mut key = vec![0; self.read_len()?];
        self.input.read_exact(&mut key)?;
        Ok(Some(key))
    }

    fn read_row(&mut self) -> io::Result<Box<[u8]>> {
        let mut row = vec![0; self.read_len()?].into_boxed_slice();
        self.input.read_exact(&mut row)?;
        Ok(row)
    }

    fn skip_row(&mut self) -> io::Result<()> {
        let len = self.read_len()? as u64;
        io::copy(&mut self.input.by_ref().take(len), &mut io::sink()).map(drop)
    }

    fn read_len(&mut self) -> io::Result<usize> {
        let mut len = [0; 4];
        self.input.read_exact(&mut len)?;
        let len = u32::from_be_bytes(len);
        if u64::from(len) > self.unread_bytes() {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "another program changed a temporary file",
            ));
        }
        Ok(len as usize)
    }
}

/// Merges the runs of a table in key order.
#[derive(Debug)]
pub(super) struct RunMerge {
    readers: Vec<RunReader>,
    /// The next key of each run, with the index of its reader.
    next_keys: BinaryHeap<Reverse<(Vec<u8>, usize)>>,
}

impl RunMerge {
    /// Opens `runs`, which must be ordered from oldest to newest.
    pub(super) fn open(runs: &[SortedRun]) -> io::Result<Self> {
        let mut merge = RunMerge { readers: Vec::new(), next_keys: BinaryHeap::new() };
        for (index, run) in runs.iter().enumerate() {
            let part = UnreadPart { file: Arc::clone(&run.file), offset: run.start, end: run.end };
            let input = BufReader::with_capacity(1 << 16, part);
            let mut reader = RunReader { input, is_new: false, is_deleted: false };
            merge.next_keys.extend(reader.read_key()?.map(|key| Reverse((key, index))));
            merge.readers.push(reader);
        }
        Ok(merge)
    }

    /// Returns the last image of the next deleted row if `is_deleted`, otherwise of the next surviving row.
    pub(super) fn next_image(&mut self, is_deleted: bool) -> io::Result<Option<StoredImage>> {
        let mut first_is_new = None;
        while let Some(Reverse((key, index))) = self.next_keys.pop() {
            let Some(reader) = self.readers.get_mut(index) else { continue };
            // Newer runs may have later images of the same row.
            let is_last = self.next_keys.peek().is_none_or(|Reverse((next, _))| *next != key);
            let is_new = *first_is_new.get_or_insert(reader.is_new);
            let row = if is_last && reader.is_deleted == is_deleted {
                Some(reader.read_row()?)
            } else {
                reader.skip_row()?;
                None
            };
            self.next_keys.extend(reader.read_key()?.map(|key| Reverse((key, index))));
            if let Some(row) = row {
                return Ok(Some(StoredImage { is_new, is_deleted, row }));
            }
            if is_last {
                first_is_new = None;
            }
        }
        Ok(None)
    }
}
