//! Keeps the payload of a large transaction in a file while the indexer decodes it.

use std::fs::{self, File, OpenOptions};
use std::io::{Result, Write as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;

use binlog_catalog::PayloadReader;

/// A payload in an unlinked temporary file. The operating system frees the file when this value is dropped.
#[derive(Debug)]
pub(crate) struct LargePayload {
    file: File,
    len: u64,
}

impl LargePayload {
    pub(crate) fn create(directory: &Path) -> Result<Self> {
        fs::create_dir_all(directory)?;
        // The indexer deletes files with this extension when it starts.
        let path = directory.join("large-transaction.tmp");
        let file =
            OpenOptions::new().read(true).write(true).create(true).truncate(true).mode(0o600).open(&path)?;
        fs::remove_file(&path)?;
        Ok(LargePayload { file, len: 0 })
    }

    pub(crate) fn append(&mut self, bytes: &[u8]) -> Result<()> {
        self.file.write_all(bytes)?;
        self.len += bytes.len() as u64;
        Ok(())
    }
}

impl PayloadReader for LargePayload {
    fn len(&self) -> u64 {
        self.len
    }

    fn read_at(&self, offset: u64, out: &mut [u8]) -> Result<()> {
        self.file.read_exact_at(out, offset)
    }
}
