//! Appends records to one binlog file.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;

use crate::files::record::{HEADER_LEN, MAGIC, MAX_PAYLOAD};

/// The buffer is written when it has this size.
const BUFFER_BYTES: usize = 1 << 20;

/// A file that is open for appending. A record can be larger than memory.
///
/// A record begins with its length, which is known only at its end. Until then, the file has the highest possible length
/// there. So readers take the record for an incomplete one.
#[derive(Debug)]
#[expect(clippy::len_without_is_empty, reason = "the length is a size in bytes")]
pub struct RecordFile {
    file: File,
    /// The bytes after the first `written` bytes of the file.
    buffer: Vec<u8>,
    written: u64,
    synced: u64,
    /// The end of the last complete record.
    complete: u64,
    /// The checksum of the unfinished record so far.
    checksum: u32,
}

impl RecordFile {
    /// Opens or creates a file. It must end with a complete record.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let file = OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(path)?;
        let len = file.metadata()?.len();
        Ok(RecordFile { file, buffer: Vec::new(), written: len, synced: len, complete: len, checksum: 0 })
    }

    /// The total size of the complete records.
    pub fn len(&self) -> u64 {
        self.complete
    }

    fn end(&self) -> u64 {
        self.written + self.buffer.len() as u64
    }

    /// Adds bytes to the payload of the unfinished record. Begins a record if there is none.
    pub fn add(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.end() == self.complete {
            self.buffer.extend(MAGIC.to_le_bytes());
            self.buffer.extend(MAX_PAYLOAD.to_le_bytes());
            self.checksum = 0;
        }
        self.checksum = crc32c::crc32c_append(self.checksum, bytes);
        self.buffer.extend(bytes);
        let is_large = self.end() - self.complete >= BUFFER_BYTES as u64;
        if is_large { self.write_through(self.end()) } else { Ok(()) }
    }

    /// Completes the unfinished record.
    pub fn finish(&mut self) -> io::Result<()> {
        let length = (self.end() - self.complete - HEADER_LEN as u64).to_le_bytes();
        let length_offset = self.complete + size_of_val(&MAGIC) as u64;
        self.buffer.extend(self.checksum.to_le_bytes());
        match length_offset.checked_sub(self.written) {
            Some(at) => self.buffer[at as usize..][..length.len()].copy_from_slice(&length),
            None => {
                self.write_through(self.end())?;
                self.file.write_all_at(&length, length_offset)?;
            }
        }
        self.complete = self.end();
        if self.buffer.len() >= BUFFER_BYTES { self.write_through(self.complete) } else { Ok(()) }
    }

    /// Makes all complete records durable.
    pub fn sync(&mut self) -> io::Result<()> {
        if self.synced < self.complete {
            self.write_through(self.complete)?;
            // After a failed sync, Linux keeps the bytes in memory but never writes them. The next start must not find them.
            self.file.sync_data().inspect_err(|_| drop(self.file.set_len(self.synced)))?;
            self.synced = self.complete;
        }
        Ok(())
    }

    /// Removes the unfinished record, and syncs the others.
    pub fn close(mut self) -> io::Result<()> {
        self.sync()?;
        if self.written > self.complete { self.file.set_len(self.complete) } else { Ok(()) }
    }

    fn write_through(&mut self, offset: u64) -> io::Result<()> {
        let len = offset.saturating_sub(self.written) as usize;
        self.file.write_all_at(&self.buffer[..len], self.written)?;
        self.buffer.drain(..len);
        self.written += len as u64;
        Ok(())
    }
}
