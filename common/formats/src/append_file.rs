//! File operations that all binlog formats share: buffered appends, fsync, truncating a torn write,
//! and deleting old files.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use binlog_types::ClockHandle;

/// The buffer is flushed when it reaches this size.
const BUFFER_BYTES: usize = 1 << 20;

/// A file that grows by whole records. A record can be larger than memory.
#[derive(Debug)]
pub(crate) struct AppendFile {
    file: File,
    /// Appended bytes that are not in the file yet. They belong at the offset `written_len`.
    buffer: Vec<u8>,
    written_len: u64,
    synced_len: u64,
    complete_len: u64,
}

impl AppendFile {
    /// Opens or creates a file. It must end with a complete record.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let file =
            OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(path)?;
        let len = file.metadata()?.len();
        Ok(AppendFile {
            file,
            buffer: Vec::new(),
            written_len: len,
            synced_len: len,
            complete_len: len,
        })
    }

    /// The end of the last complete record.
    pub(crate) fn complete_len(&self) -> u64 {
        self.complete_len
    }

    /// The offset after the last appended byte, including the unfinished record.
    pub(crate) fn end(&self) -> u64 {
        self.written_len + self.buffer.len() as u64
    }

    /// Adds bytes to the unfinished record. The callback appends them to the write buffer.
    pub(crate) fn add(&mut self, append: impl FnOnce(&mut Vec<u8>)) -> io::Result<()> {
        append(&mut self.buffer);
        let is_large = self.end() - self.complete_len >= BUFFER_BYTES as u64;
        if is_large { self.flush_to(self.end()) } else { Ok(()) }
    }

    /// Overwrites bytes at `offset`, counted from the start of the unfinished record. If that part
    /// is already flushed, flushes the rest of the record first.
    pub(crate) fn overwrite(&mut self, offset: usize, bytes: &[u8]) -> io::Result<()> {
        let offset = self.complete_len + offset as u64;
        if let Some(at) = offset.checked_sub(self.written_len) {
            self.buffer[at as usize..][..bytes.len()].copy_from_slice(bytes);
            return Ok(());
        }
        self.flush_to(self.end())?;
        self.file.write_all_at(bytes, offset)
    }

    /// Completes the unfinished record.
    pub(crate) fn finish(&mut self) -> io::Result<()> {
        self.complete_len = self.end();
        if self.buffer.len() >= BUFFER_BYTES { self.flush_to(self.complete_len) } else { Ok(()) }
    }

    /// Makes all complete records durable.
    pub(crate) fn sync(&mut self) -> io::Result<()> {
        if self.synced_len < self.complete_len {
            self.flush_to(self.complete_len)?;
            // After a failed sync, Linux keeps the bytes in memory but never writes them. Truncate
            // them, or the next start would take them for durable.
            if let Err(error) = self.file.sync_data() {
                let _ = self.file.set_len(self.synced_len);
                return Err(error);
            }
            self.synced_len = self.complete_len;
        }
        Ok(())
    }

    /// Removes the unfinished record, and syncs the others.
    pub(crate) fn close(mut self) -> io::Result<()> {
        self.sync()?;
        if self.written_len > self.complete_len {
            self.file.set_len(self.complete_len)
        } else {
            Ok(())
        }
    }

    fn flush_to(&mut self, offset: u64) -> io::Result<()> {
        let len = offset.saturating_sub(self.written_len) as usize;
        self.file.write_all_at(&self.buffer[..len], self.written_len)?;
        self.buffer.drain(..len);
        self.written_len += len as u64;
        Ok(())
    }
}

/// Truncates the file at `cut_at`, if given, to remove a torn write. Then syncs the file.
pub(crate) fn repair_end(file: &File, path: &Path, cut_at: Option<u64>) -> io::Result<()> {
    if let Some(offset) = cut_at {
        tracing::warn!(
            file = %path.display(),
            offset,
            "cutting off the incomplete end of the file"
        );
        file.set_len(offset)?;
    }
    // The process that wrote the file may have been killed before it synced.
    file.sync_all()
}

/// Deletes a file if its last write is at least `retention` ago. Returns whether it did.
pub(crate) fn delete_if_old(
    path: &Path,
    clock: &ClockHandle,
    retention: Duration,
) -> io::Result<bool> {
    let limit = UNIX_EPOCH + Duration::from_millis(clock.unix_millis()).saturating_sub(retention);
    let is_old = fs::metadata(path)?.modified()? <= limit;
    if is_old {
        fs::remove_file(path)?;
        tracing::info!(file = %path.display(), "deleted a binlog file that is older than the \
            retention");
    }
    Ok(is_old)
}
