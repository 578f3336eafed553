//! Rows that wait for their files: in memory, and in one temporary file for all tables.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use bytes::Bytes;

use crate::parquet::error::Error;

/// The temporary file. It has no name, so no crash leaves it behind.
#[derive(Debug)]
pub(crate) struct Spool {
    directory: PathBuf,
    file: File,
    len: u64,
}

/// The rows of one future file, in order. Each row is a cell that contains its cells.
#[derive(Debug, Default)]
pub(crate) struct Rows {
    /// The offsets and lengths of the rows in the spool.
    spooled: Vec<(u64, usize)>,
    /// The rows after those.
    pub(crate) in_memory: Vec<u8>,
}

impl Spool {
    pub(crate) fn create(directory: &Path) -> Result<Self, Error> {
        let file = tempfile::tempfile_in(directory).map_err(|source| error(directory, source))?;
        Ok(Spool { directory: directory.to_owned(), file, len: 0 })
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.len
    }

    /// Moves the rows in memory into the spool.
    pub(crate) fn add(&mut self, rows: &mut Rows) -> Result<(), Error> {
        let bytes = std::mem::take(&mut rows.in_memory);
        if !bytes.is_empty() {
            self.file.write_all_at(&bytes, self.len).map_err(|source| error(&self.directory, source))?;
            rows.spooled.push((self.len, bytes.len()));
            self.len += bytes.len() as u64;
        }
        Ok(())
    }

    /// Returns all rows, in parts of whole rows.
    pub(crate) fn read(&self, rows: Rows) -> impl Iterator<Item = Result<Bytes, Error>> {
        let read = |(offset, len)| {
            let mut bytes = vec![0; len];
            self.file.read_exact_at(&mut bytes, offset).map_err(|source| error(&self.directory, source))?;
            Ok(bytes.into())
        };
        rows.spooled.into_iter().map(read).chain([Ok(rows.in_memory.into())])
    }

    /// Lets new rows overwrite the present ones.
    pub(crate) fn clear(&mut self) {
        self.len = 0;
    }
}

fn error(directory: &Path, source: io::Error) -> Error {
    Error::TemporaryFile { directory: directory.to_owned(), source }
}
