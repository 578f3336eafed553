//! Checks the write-ahead logs and the MANIFEST before RocksDB reads them.
//!
//! RocksDB cannot tell a write that a power failure has interrupted from damage to durable bytes:
//!
//! - If a flipped bit raises a length near the end of a file, it drops all later entries without an error.
//! - If a flipped bit changes the type of an entry, it may drop the whole file, or never return.
//! - If a power failure leaves zeros in an entry that was never synced, it refuses to open the database.
//!
//! A file consists of blocks. A block has entries, each with a header: checksum (4 bytes), length (2), type (1).

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::ops::Range;
use std::path::{Path, PathBuf};

use crate::Error;

const BLOCK_BYTES: usize = 32 << 10;
const HEADER_BYTES: usize = 7;
/// A disk writes a sector completely or not at all.
const SECTOR_BYTES: usize = 512;
/// As a length: the whole file.
const WHOLE: u64 = u64::MAX;

/// Ends each synced write. RocksDB begins the next write only after the sync. So if an entry follows this mark, all bytes
/// before it were durable.
pub(super) const SYNC_MARK: &[u8] = b"synced";

/// The end of a file that was never synced, and of which a power failure has lost some sectors.
#[derive(Debug)]
pub(super) struct TornEnd {
    path: PathBuf,
    offset: u64,
}

impl TornEnd {
    pub(super) fn cut_off(&self) -> Result<(), Error> {
        let TornEnd { path, offset } = self;
        // A disk that has lost a synced sector at the end leaves the same bytes. So keep them.
        let copy = path.with_file_name(format!("cut-off-{}", path.file_name().unwrap_or_default().display()));
        let save = || {
            let (mut from, mut to) = (File::open(path)?, File::create(&copy)?);
            from.seek(SeekFrom::Start(*offset))?;
            io::copy(&mut from, &mut to).and_then(|_| to.sync_all())
        };
        save().map_err(file_error(&copy))?;
        tracing::warn!(file = %path.display(), offset, copy = %copy.display(), "cutting off writes that a power failure has interrupted");
        let file = OpenOptions::new().write(true).open(path);
        file.and_then(|file| file.set_len(*offset).and_then(|()| file.sync_all())).map_err(file_error(path))
    }
}

/// Checks the files of a database, and returns their torn ends. A file that merely ends early has none: RocksDB handles
/// that, and another process may be writing it.
///
/// # Errors
/// [`Error::Corrupt`] if bytes are damaged that may have been durable.
pub(super) fn check(dir: &Path) -> Result<Vec<TornEnd>, Error> {
    let mut torn_ends = check_manifest(dir)?;
    torn_ends.extend(check_files(dir, &write_ahead_logs(dir)?, SYNC_MARK)?);
    Ok(torn_ends)
}

/// Like [`check`], for the MANIFEST alone.
pub(super) fn check_manifest(dir: &Path) -> Result<Vec<TornEnd>, Error> {
    // RocksDB reports a damaged file CURRENT itself.
    let current = fs::read_to_string(dir.join("CURRENT")).unwrap_or_default();
    // The MANIFEST has no marks. RocksDB syncs it after each entry or small group of entries, so any later entry counts.
    check_files(dir, &list(dir, |name| Some(name) == current.strip_suffix('\n'))?, &[])
}

fn check_files(dir: &Path, files: &[PathBuf], mark: &[u8]) -> Result<Vec<TornEnd>, Error> {
    let mut torn_ends = Vec::new();
    for (index, path) in files.iter().enumerate() {
        // A running pump may append to the file, so both searches must end at the same place.
        let len = fs::metadata(path).map_or(WHOLE, |metadata| metadata.len());
        let Some((offset, damage)) = first_damage(path, len)? else { continue };
        // A sync covers the earlier files, too.
        let later_files = if damage == Damage::EndsEarly { &[] } else { &files[index + 1..] };
        let mut was_durable = damage == Damage::Changed || has_synced_write(path, offset..len, mark)?;
        for later in later_files {
            was_durable = was_durable || has_synced_write(later, 0..WHOLE, mark)?;
        }
        if was_durable {
            let problem = format!("the entry at offset {offset} of {} is damaged", path.display());
            return Err(Error::Corrupt { position: dir.display().to_string(), problem });
        }
        torn_ends.extend((damage == Damage::LostSector).then(|| TornEnd { path: path.clone(), offset }));
    }
    Ok(torn_ends)
}

/// Copies the write-ahead logs. The damaged rest of a block becomes zeros, which RocksDB can skip.
pub(super) fn copy_without_damage(dir: &Path, to: &Path) -> Result<(), Error> {
    for path in write_ahead_logs(dir)? {
        let copy = to.join(path.file_name().unwrap_or_default());
        let mut file = File::create(&copy).map_err(file_error(&copy))?;
        let failure = find_in_blocks(&path, WHOLE, |_, block| {
            let intact = intact_bytes(block);
            block[intact..].fill(0);
            file.write_all(block).err()
        })?;
        failure.map_or(Ok(()), Err).map_err(file_error(&copy))?;
    }
    Ok(())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Damage {
    /// The file ends within the entry.
    EndsEarly,
    /// A sector has only zeros in place of the entry.
    LostSector,
    /// No crash can leave these bytes.
    Changed,
}

/// The offset of the first damaged entry.
fn first_damage(path: &Path, len: u64) -> Result<Option<(u64, Damage)>, Error> {
    find_in_blocks(path, len, |start, block| {
        let at = intact_bytes(block);
        let entry = Entry::at(block, at)?;
        let sector_is_lost = |sector: usize| {
            let end = block.len().min((sector + 1) * SECTOR_BYTES);
            block[at.max(sector * SECTOR_BYTES)..end].iter().all(|byte| *byte == 0)
        };
        let damage = if entry.end > BLOCK_BYTES || entry.has_wrong_length() {
            Damage::Changed
        } else if entry.end > block.len() {
            Damage::EndsEarly
        } else if (at / SECTOR_BYTES..entry.end.div_ceil(SECTOR_BYTES)).any(sector_is_lost) {
            Damage::LostSector
        } else {
            Damage::Changed
        };
        Some((start + at as u64, damage))
    })
}

/// Whether a write whose sync has returned ends within these offsets.
fn has_synced_write(path: &Path, offsets: Range<u64>, mark: &[u8]) -> Result<bool, Error> {
    let found = find_in_blocks(path, offsets.end, |start, block| {
        let first = usize::try_from((offsets.start + 1).saturating_sub(start)).ok()?;
        (first..block.len()).find(|at| {
            block[..*at].ends_with(mark) && Entry::at(block, *at).is_some_and(|entry| entry.is_intact())
        })
    })?;
    Ok(found.is_some())
}

/// The length of the intact entries at the start of a block.
fn intact_bytes(block: &[u8]) -> usize {
    let mut at = 0;
    while let Some(entry) = Entry::at(block, at).filter(Entry::is_intact) {
        at = entry.end;
    }
    at
}

struct Entry<'a> {
    checksum: u32,
    /// The type, and the rest of the block. The checksum covers the type and the content.
    rest: &'a [u8],
    length: usize,
    /// The offset in the block at which the entry claims to end.
    end: usize,
}

impl<'a> Entry<'a> {
    /// `None`: the block has no room for a header there.
    fn at(block: &'a [u8], at: usize) -> Option<Self> {
        let &[a, b, c, d, low, high, _] = block.get(at..)?.first_chunk::<HEADER_BYTES>()?;
        let length = usize::from(u16::from_le_bytes([low, high]));
        // RocksDB stores checksums in this masked form.
        let checksum = u32::from_le_bytes([a, b, c, d]).wrapping_sub(0xa282_ead8).rotate_left(15);
        Some(Entry {
            checksum,
            rest: &block[at + HEADER_BYTES - 1..],
            length,
            end: at + HEADER_BYTES + length,
        })
    }

    fn is_intact(&self) -> bool {
        self.rest.get(..=self.length).is_some_and(|covered| crc32c::crc32c(covered) == self.checksum)
    }

    /// Whether the entry would be intact if it were shorter.
    fn has_wrong_length(&self) -> bool {
        let mut checksum = 0;
        self.rest.iter().take(self.length).any(|byte| {
            checksum = crc32c::crc32c_append(checksum, &[*byte]);
            checksum == self.checksum
        })
    }
}

/// Calls `find` with the offset and the bytes of each block in the first `len` bytes, until it finds something.
fn find_in_blocks<T>(
    path: &Path,
    len: u64,
    mut find: impl FnMut(u64, &mut [u8]) -> Option<T>,
) -> Result<Option<T>, Error> {
    let mut search = || {
        let (file, mut block) = (File::open(path)?, Vec::with_capacity(BLOCK_BYTES));
        let len = file.metadata()?.len().min(len);
        for start in (0..len).step_by(BLOCK_BYTES) {
            block.clear();
            (&file).take((len - start).min(BLOCK_BYTES as u64)).read_to_end(&mut block)?;
            if let Some(found) = find(start, &mut block) {
                return Ok(Some(found));
            }
        }
        io::Result::Ok(None)
    };
    match search() {
        // A running pump has deleted the file.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        found => found.map_err(file_error(path)),
    }
}

fn write_ahead_logs(dir: &Path) -> Result<Vec<PathBuf>, Error> {
    list(dir, |name| name.strip_suffix(".log").is_some_and(|number| number.parse::<u64>().is_ok()))
}

/// Lists files in the order of their numbers.
fn list(dir: &Path, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<PathBuf>, Error> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(dir).map_err(file_error(dir))? {
        let entry = entry.map_err(file_error(dir))?;
        paths.extend(entry.file_name().to_str().is_some_and(&is_wanted).then(|| entry.path()));
    }
    paths.sort_by_key(|path| (path.as_os_str().len(), path.clone()));
    Ok(paths)
}

pub(super) fn file_error(path: &Path) -> impl Fn(io::Error) -> Error {
    move |error| Error::Internal {
        action: "check its files",
        message: format!("{}: {error}", path.display()),
    }
}
