//! A log file that is rotated by size, as in the Go implementation.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use jiff::Zoned;

/// The size at which a log file is rotated: 300 MiB, as in the Go version.
pub(crate) const MAX_LOG_BYTES: u64 = 300 << 20;

/// Appends lines to a file. If a line would exceed `max_bytes`, the file is renamed to
/// `NAME-2006-01-02T15-04-05.000.EXT` (local time), and a new one is started. Old files are neither
/// compressed nor deleted.
#[derive(Debug)]
pub(crate) struct RotatingFile {
    path: PathBuf,
    file: File,
    /// The file's size in bytes. Reset to 0 after a failed rotation, to delay the next attempt.
    size: u64,
    max_bytes: u64,
}

impl RotatingFile {
    /// Opens or creates the file. Creates its directory, too.
    pub(crate) fn open(path: &Path, max_bytes: u64) -> io::Result<Self> {
        if let Some(parent) = path.parent().filter(|parent| !parent.as_os_str().is_empty()) {
            fs::create_dir_all(parent)?;
        }
        let file = append_to(path)?;
        let size = file.metadata()?.len();
        Ok(RotatingFile { path: path.to_owned(), file, size, max_bytes })
    }

    fn rotate(&mut self) -> io::Result<()> {
        let timestamp = Zoned::now().strftime("%Y-%m-%dT%H-%M-%S%.3f").to_string();
        fs::rename(&self.path, rotated_path(&self.path, &timestamp))?;
        self.file = append_to(&self.path)?;
        self.size = 0;
        Ok(())
    }
}

impl Write for RotatingFile {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let grows_too_large = self.size > 0 && self.size + line.len() as u64 > self.max_bytes;
        if grows_too_large && self.rotate().is_err() {
            // The directory may have become read-only. A large log is better than none. Try to
            // rename the file again after another `max_bytes`.
            self.size = 0;
        }
        let written = self.file.write(line)?;
        self.size += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

fn append_to(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).mode(0o644).open(path)
}

/// The new name of a full file: `pump-STAMP.log` for `pump.log`.
fn rotated_path(path: &Path, timestamp: &str) -> PathBuf {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let name = match path.extension() {
        Some(extension) => format!("{stem}-{timestamp}.{}", extension.to_string_lossy()),
        None => format!("{stem}-{timestamp}"),
    };
    path.with_file_name(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_file_is_put_aside_between_two_lines() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("deep/pump.log");
        let mut log = RotatingFile::open(&path, 20).unwrap();
        for line in ["first line\n", "second\n", "a third that is long by itself\n", "x\n"] {
            log.write_all(line.as_bytes()).unwrap();
            // The names differ in milliseconds.
            std::thread::park_timeout(std::time::Duration::from_millis(2));
        }
        assert_eq!(fs::read_to_string(&path).unwrap(), "x\n");
        let mut aside: Vec<_> = fs::read_dir(path.parent().unwrap())
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .filter(|found| *found != path)
            .collect();
        aside.sort();
        let texts: Vec<_> = aside.iter().map(|path| fs::read_to_string(path).unwrap()).collect();
        assert_eq!(texts, ["first line\nsecond\n", "a third that is long by itself\n"]);
        let name = aside[0].file_name().unwrap().to_str().unwrap();
        assert!(
            name.starts_with("pump-20") && name.ends_with(".log") && name.len() == 32,
            "{name}"
        );
    }

    #[test]
    fn a_restart_goes_on_where_the_file_ended() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("pump");
        RotatingFile::open(&path, 10).unwrap().write_all(b"12345678").unwrap();
        RotatingFile::open(&path, 10).unwrap().write_all(b"abc").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "abc");
        let error = RotatingFile::open(dir.path(), 10).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::IsADirectory);
    }
}
