//! Keeps the bytes of a large record in a temporary file, while its checksum is verified and its rows are read.
//!
//! Reading the record twice would need no such file. But a compressed file cannot go back, and a file can change.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;

/// A queue of bytes. A clone reads the same bytes. The file has no name, and vanishes with the last clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct SpooledBytes {
    file: Option<Arc<File>>,
    start: u64,
    end: u64,
}

impl SpooledBytes {
    pub(crate) fn len(&self) -> usize {
        (self.end - self.start) as usize
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.start == self.end
    }

    /// Adds bytes at the end. Creates the file in `dir` if there is none.
    pub(crate) fn append(&mut self, bytes: &[u8], dir: &Path) -> io::Result<()> {
        let failed =
            |error| io::Error::other(format!("cannot spool a large record in {}: {error}", dir.display()));
        let file = match &self.file {
            Some(file) => file,
            None => self.file.insert(Arc::new(tempfile::tempfile_in(dir).map_err(failed)?)),
        };
        file.write_all_at(bytes, self.end).map_err(failed)?;
        self.end += bytes.len() as u64;
        Ok(())
    }

    /// The first `len` bytes, or all if there are fewer.
    pub(crate) fn first(&self, len: usize) -> Self {
        SpooledBytes { end: self.end.min(self.start + len as u64), ..self.clone() }
    }

    /// Removes the first `len` bytes.
    pub(crate) fn skip(&mut self, len: usize) {
        self.start += len as u64;
        if self.start >= self.end {
            *self = SpooledBytes::default();
        }
    }
}

impl Read for SpooledBytes {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let Some(file) = &self.file else { return Ok(0) };
        let len = out.len().min(self.len());
        file.read_exact_at(&mut out[..len], self.start).map_err(io::Error::other)?;
        self.skip(len);
        Ok(len)
    }
}
