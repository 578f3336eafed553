//! Appends records to one binlog file.

use std::io;
use std::path::Path;

use crate::append_file::AppendFile;
use crate::files::record::{HEADER_LEN, MAGIC, MAX_PAYLOAD};

/// A file that is open for appending. A record can be larger than memory.
///
/// A record begins with its length, which is known only at its end. Until then, the length field
/// holds [`MAX_PAYLOAD`] as a placeholder, so readers see an incomplete record.
#[derive(Debug)]
#[expect(clippy::len_without_is_empty, reason = "the length is a size in bytes")]
pub struct RecordFile {
    file: AppendFile,
    /// The checksum of the unfinished record so far.
    checksum: u32,
}

impl RecordFile {
    /// Opens or creates a file. It must end with a complete record.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        Ok(RecordFile { file: AppendFile::open(path)?, checksum: 0 })
    }

    /// The total size of the complete records.
    pub fn len(&self) -> u64 {
        self.file.complete_len()
    }

    /// Adds bytes to the payload of the unfinished record. Begins a record if there is none.
    pub fn add(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.file.end() == self.len() {
            self.file.add(|out| {
                out.extend(MAGIC.to_le_bytes());
                out.extend(MAX_PAYLOAD.to_le_bytes());
            })?;
            self.checksum = 0;
        }
        self.checksum = crc32c::crc32c_append(self.checksum, bytes);
        self.file.add(|out| out.extend(bytes))
    }

    /// Completes the unfinished record.
    pub fn finish(&mut self) -> io::Result<()> {
        let length = self.file.end() - self.len() - HEADER_LEN as u64;
        self.file.add(|out| out.extend(self.checksum.to_le_bytes()))?;
        self.file.overwrite(size_of_val(&MAGIC), &length.to_le_bytes())?;
        self.file.finish()
    }

    /// Makes all complete records durable.
    pub fn sync(&mut self) -> io::Result<()> {
        self.file.sync()
    }

    /// Fsyncs the complete records, and discards the unfinished one.
    pub fn close(self) -> io::Result<()> {
        self.file.close()
    }
}
