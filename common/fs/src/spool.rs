//! Spills data that does not fit into memory to temporary files, which no other user can read.

use std::fs::{File, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{FileExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Creates a temporary directory in `parent` that only this user can open.
pub fn private_temp_dir(parent: &Path, prefix: &str) -> io::Result<tempfile::TempDir> {
    tempfile::Builder::new()
        .prefix(prefix)
        .permissions(Permissions::from_mode(0o700))
        .tempdir_in(parent)
}

/// A queue of bytes in a temporary file. The file has no name, so no crash leaves it behind.
///
/// ```
/// use std::io::Read;
///
/// let mut spool = binlog_fs::Spool::new(&std::env::temp_dir());
/// spool.append(b"first ")?;
/// let mut second = spool.append(b"second")?;
/// drop(spool);
///
/// let mut text = String::new();
/// second.read_to_string(&mut text)?;
/// assert_eq!(text, "second");
/// # Ok::<(), std::io::Error>(())
/// ```
#[derive(Debug)]
pub struct Spool {
    directory: PathBuf,
    bytes: Span,
}

/// A byte range of a [`Spool`]. A clone reads the same bytes. The file exists until its last span
/// is read or dropped.
#[derive(Clone, Debug, Default)]
pub struct Span {
    file: Option<Arc<File>>,
    start: u64,
    end: u64,
}

impl Spool {
    /// Creates an empty spool. Its file is created in `directory` on the first write.
    pub fn new(directory: &Path) -> Self {
        Spool { directory: directory.to_owned(), bytes: Span::default() }
    }

    /// Like [`Spool::new`], but creates the file immediately, so that an unusable directory is
    /// detected before any work begins.
    pub fn create(directory: &Path) -> io::Result<Self> {
        let mut spool = Spool::new(directory);
        spool.append(&[])?;
        Ok(spool)
    }

    /// The directory of the file. Name it in errors, so that the operator knows where to free
    /// space.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Appends bytes, and returns a span that reads them back.
    pub fn append(&mut self, bytes: &[u8]) -> io::Result<Span> {
        let file = match &mut self.bytes.file {
            Some(file) => file,
            none => {
                let file = tempfile::tempfile_in(&self.directory)?;
                // With `O_TMPFILE`, the umask decides the mode. Some file systems have no modes.
                let _ = file.set_permissions(Permissions::from_mode(0o600));
                none.insert(Arc::new(file))
            }
        };
        let start = self.bytes.end;
        file.write_all_at(bytes, start)?;
        self.bytes.end += bytes.len() as u64;
        Ok(Span { start, ..self.bytes.clone() })
    }

    /// The bytes in the queue.
    pub fn span(&self) -> &Span {
        &self.bytes
    }

    /// Removes all bytes from the queue, and returns them. Later bytes go into the same file.
    pub fn drain(&mut self) -> Span {
        let taken = self.bytes.clone();
        self.bytes.start = self.bytes.end;
        taken
    }

    /// Removes the first `len` bytes. If none are left, later bytes go into a new file.
    pub fn skip(&mut self, len: u64) {
        self.bytes.skip(len);
    }
}

impl Write for Spool {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.append(bytes).map(|_| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for Spool {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        self.bytes.read(out)
    }
}

impl Span {
    /// The number of bytes.
    pub fn len(&self) -> u64 {
        self.end - self.start
    }

    /// Whether there are no bytes.
    pub fn is_empty(&self) -> bool {
        self.start == self.end
    }

    /// The first `len` bytes, or all if there are fewer.
    pub fn first(&self, len: u64) -> Self {
        Span { end: self.start + len.min(self.len()), ..self.clone() }
    }

    /// Fills `out` with the bytes from `offset` on.
    ///
    /// # Errors
    /// If the read goes past the end of the span. The error's kind is never `UnexpectedEof`, which
    /// a caller could mistake for the end of its own input.
    pub fn read_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        if offset.saturating_add(out.len() as u64) > self.len() {
            return Err(io::Error::other("a read goes beyond the end of a temporary file"));
        }
        match &self.file {
            Some(file) => file.read_exact_at(out, self.start + offset).map_err(io::Error::other),
            None => Ok(()),
        }
    }

    fn skip(&mut self, len: u64) {
        self.start += len;
        if self.start >= self.end {
            *self = Span::default();
        }
    }
}

impl Read for Span {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let len = self.len().min(out.len() as u64);
        self.read_at(0, &mut out[..len as usize])?;
        self.skip(len);
        Ok(len as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(span: impl Read) -> String {
        io::read_to_string(span).unwrap()
    }

    #[test]
    fn spans_keep_their_bytes_whatever_happens_to_the_spool() {
        let mut spool = Spool::new(&std::env::temp_dir());
        spool.write_all(b"one two").unwrap();
        let taken = spool.drain();
        let three = spool.append(b"three").unwrap();
        spool.skip(5);
        spool.append(b"four").unwrap();
        assert_eq!(
            [text(taken.first(3)), text(taken), text(three), text(spool)],
            ["one", "one two", "three", "four"]
        );
    }

    #[test]
    fn a_read_stays_within_its_span() {
        let mut spool = Spool::new(&std::env::temp_dir());
        let first = spool.append(b"ab").unwrap();
        spool.append(b"cd").unwrap();
        assert_eq!(first.read_at(1, &mut [0; 2]).unwrap_err().kind(), io::ErrorKind::Other);
    }

    #[test]
    fn other_users_can_read_nothing() {
        let dir = private_temp_dir(&std::env::temp_dir(), "spool-").unwrap();
        let spool = Spool::create(dir.path()).unwrap();
        let mode = |metadata: io::Result<std::fs::Metadata>| {
            metadata.unwrap().permissions().mode() & 0o777
        };
        assert_eq!(
            (mode(dir.path().metadata()), mode(spool.bytes.file.unwrap().metadata())),
            (0o700, 0o600)
        );
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0, "the file has no name");
    }
}
