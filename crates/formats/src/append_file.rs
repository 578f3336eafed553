//! What all binlog files share, whatever their format: appending, syncing, cutting a torn end, and
//! the retention.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use binlog_types::ClockHandle;

/// The buffer is written when it has this size.
const BUFFER_BYTES: usize = 1 << 20;

/// A file that grows by whole records. A record can be larger than memory.
#[derive(Debug)]
pub(crate) struct AppendFile {
    file: File,
    /// The bytes after the first `written` bytes of the file.
    buffer: Vec<u8>,
    written: u64,
    synced: u64,
    complete: u64,
}

impl AppendFile {
    /// Opens or creates a file. It must end with a complete record.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let file =
            OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(path)?;
        let len = file.metadata()?.len();
        Ok(AppendFile { file, buffer: Vec::new(), written: len, synced: len, complete: len })
    }

    /// The end of the last complete record.
    pub(crate) fn complete(&self) -> u64 {
        self.complete
    }

    pub(crate) fn end(&self) -> u64 {
        self.written + self.buffer.len() as u64
    }

    /// Lets `append` add bytes to the unfinished record.
    pub(crate) fn add(&mut self, append: impl FnOnce(&mut Vec<u8>)) -> io::Result<()> {
        append(&mut self.buffer);
        let is_large = self.end() - self.complete >= BUFFER_BYTES as u64;
        if is_large { self.write_through(self.end()) } else { Ok(()) }
    }

    /// Replaces bytes at an offset in the unfinished record. They reach the file after all others.
    pub(crate) fn correct(&mut self, offset: usize, bytes: &[u8]) -> io::Result<()> {
        let offset = self.complete + offset as u64;
        if let Some(at) = offset.checked_sub(self.written) {
            self.buffer[at as usize..][..bytes.len()].copy_from_slice(bytes);
            return Ok(());
        }
        self.write_through(self.end())?;
        self.file.write_all_at(bytes, offset)
    }

    /// Completes the unfinished record.
    pub(crate) fn finish(&mut self) -> io::Result<()> {
        self.complete = self.end();
        if self.buffer.len() >= BUFFER_BYTES { self.write_through(self.complete) } else { Ok(()) }
    }

    /// Makes all complete records durable.
    pub(crate) fn sync(&mut self) -> io::Result<()> {
        if self.synced < self.complete {
            self.write_through(self.complete)?;
            // After a failed sync, Linux keeps the bytes in memory but never writes them. The next
            // start must not find them.
            self.file.sync_data().inspect_err(|_| drop(self.file.set_len(self.synced)))?;
            self.synced = self.complete;
        }
        Ok(())
    }

    /// Removes the unfinished record, and syncs the others.
    pub(crate) fn close(mut self) -> io::Result<()> {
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

/// Cuts off what a crash has left behind, if anything, and makes the rest durable.
pub(crate) fn repair_end(file: &File, path: &Path, cut_at: Option<u64>) -> io::Result<()> {
    if let Some(offset) = cut_at {
        tracing::warn!(file = %path.display(), offset, "cutting off the incomplete end of the file");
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
