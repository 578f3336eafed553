//! Describes and repairs corruption (*flaws*) in the files of a database. A writable database is
//! repaired in place, and a read-only one in a temporary copy.

use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Seek as _, SeekFrom};
use std::os::unix::fs::{FileExt as _, symlink};
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use super::error::file_error;
use crate::Error;

#[derive(Debug)]
pub(super) struct Flaw {
    pub(super) path: PathBuf,
    pub(super) offset: u64,
    pub(super) kind: FlawKind,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum FlawKind {
    /// A torn write: the rest of the file was never synced, and a power failure lost some of its
    /// sectors.
    TornWrite,
    /// One bit of the byte at `offset` has flipped. The value is the bit's index, 0 to 7.
    FlippedBit(usize),
    /// An entry that may have been durable is lost. So neither the entries after it nor
    /// `later_files` can be replayed.
    LostEntry { later_files: Vec<PathBuf> },
    /// The trailer of an SST file has damage that cannot be corrected. RocksDB must not open the
    /// file, so a read-only database gets an empty file in its place.
    DamagedTrailer,
}

impl fmt::Display for Flaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let place = format!("offset {} of {}", self.offset, self.path.display());
        match self.kind {
            FlawKind::TornWrite => {
                write!(f, "a power failure has interrupted the write at {place}")
            }
            FlawKind::FlippedBit(bit) => write!(f, "bit {bit} of the byte at {place} has flipped"),
            FlawKind::LostEntry { .. } => write!(f, "the entry at {place} is damaged"),
            FlawKind::DamagedTrailer => write!(f, "the end of {} is damaged", self.path.display()),
        }
    }
}

impl Flaw {
    pub(super) fn flipped_bit(path: &Path, bit: u64) -> Self {
        Flaw {
            path: path.to_owned(),
            offset: bit / 8,
            kind: FlawKind::FlippedBit((bit % 8) as usize),
        }
    }

    pub(super) fn loses_writes(&self) -> bool {
        matches!(self.kind, FlawKind::LostEntry { .. } | FlawKind::DamagedTrailer)
    }

    pub(super) fn is_damaged_trailer(&self) -> bool {
        self.kind == FlawKind::DamagedTrailer
    }

    pub(super) fn to_error(&self, dir: &Path) -> Error {
        Error::Corrupt { position: dir.display().to_string(), problem: self.to_string() }
    }

    /// Repairs the file at `path`, which is the damaged file or a copy of it.
    fn repair(&self, path: &Path) -> io::Result<File> {
        let file = OpenOptions::new().read(true).write(true).open(path)?;
        if let FlawKind::FlippedBit(bit) = self.kind {
            let mut byte = [0];
            file.read_exact_at(&mut byte, self.offset)?;
            file.write_all_at(&[byte[0] ^ (1 << bit)], self.offset)?;
        } else {
            file.set_len(self.offset)?;
        }
        Ok(file)
    }

    /// Copies the file from `offset` on to the sibling `name`, and returns the path of the copy.
    fn back_up(&self, offset: u64, name: impl FnOnce(&str) -> String) -> Result<PathBuf, Error> {
        let copy = self
            .path
            .with_file_name(name(&self.path.file_name().unwrap_or_default().to_string_lossy()));
        let save = || {
            let mut from = File::open(&self.path)?;
            let mut to = File::create(&copy)?;
            from.seek(SeekFrom::Start(offset))?;
            io::copy(&mut from, &mut to).and_then(|_| to.sync_all())
        };
        // A partial copy would take the last space of a full disk.
        save().inspect_err(|_| _ = fs::remove_file(&copy)).map_err(file_error(&copy))?;
        Ok(copy)
    }
}

/// Repairs the files in `dir`. If that would lose a durable write, fails and changes nothing.
pub(super) fn repair_in_place(dir: &Path, flaws: &[Flaw]) -> Result<(), Error> {
    if let Some(lost) = flaws.iter().find(|flaw| flaw.loses_writes()) {
        return Err(lost.to_error(dir));
    }
    for flaw in flaws {
        if flaw.kind == FlawKind::TornWrite {
            // These bytes may have been durable after all: a synced sector that the disk has lost
            // at the end of a file looks like a torn write.
            let copy = flaw.back_up(flaw.offset, |name| format!("cut-off-{name}"))?;
            tracing::warn!(
                file = %flaw.path.display(), flaw.offset, copy = %copy.display(),
                "cutting off writes that a power failure has interrupted"
            );
        } else {
            // Wider corruption can be mistaken for a single-bit error, and RocksDB deletes the file
            // after recovery. The suffix keeps the backup from being mistaken for a database file.
            let copy = flaw.back_up(0, |name| format!("original-{name}.bak"))?;
            tracing::error!(%flaw, original = %copy.display(), "correcting a flipped bit. Check \
                the disk and the memory of this machine, and then delete the original");
        }
    }
    if !flaws.is_empty() {
        binlog_fs::sync_dir(dir).map_err(file_error(dir))?;
    }
    for flaw in flaws {
        flaw.repair(&flaw.path).and_then(|file| file.sync_all()).map_err(file_error(&flaw.path))?;
    }
    Ok(())
}

/// Creates a temporary directory with repaired copies of the damaged files in `dir`, and links to
/// the others.
pub(super) fn repair_in_copy(dir: &Path, flaws: &[Flaw]) -> Result<TempDir, Error> {
    let parent = std::env::temp_dir();
    let copy = binlog_fs::private_temp_dir(&parent, ".tmp").map_err(file_error(&parent))?;
    let follows_lost_entry = |path: &PathBuf| {
        flaws.iter().any(|flaw| match &flaw.kind {
            FlawKind::LostEntry { later_files } => later_files.contains(path),
            _ => false,
        })
    };
    for entry in fs::read_dir(dir).map_err(file_error(dir))? {
        let entry = entry.map_err(file_error(dir))?;
        let from = entry.path();
        let to = copy.path().join(entry.file_name());
        let mut own_flaws = flaws.iter().filter(|flaw| flaw.path == from).peekable();
        if own_flaws.peek().is_some_and(|flaw| flaw.is_damaged_trailer()) {
            File::create(&to).map_err(file_error(&to))?;
        } else if own_flaws.peek().is_some() {
            // `fs::copy` would also copy the permissions, and the file may be read-only.
            File::open(&from)
                .and_then(|mut from| io::copy(&mut from, &mut File::create(&to)?))
                .map_err(file_error(&to))?;
            for flaw in own_flaws {
                flaw.repair(&to).map_err(file_error(&to))?;
            }
        } else if !follows_lost_entry(&from) {
            std::path::absolute(from)
                .and_then(|from| symlink(from, &to))
                .map_err(file_error(&to))?;
        }
    }
    Ok(copy)
}
