//! Checks the WAL files, the MANIFEST and CURRENT before RocksDB reads them.
//!
//! RocksDB cannot distinguish a torn write from corruption of durable bytes:
//!
//! - If a flipped bit increases a length near the end of a file, RocksDB silently drops all later
//!   entries.
//! - If a flipped bit changes the type of an entry, RocksDB may drop the whole file, or hang.
//! - If a power failure leaves zeros in an entry that was never synced, RocksDB refuses to open the
//!   database.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::ops::Range;
use std::path::{Path, PathBuf};

use super::error::file_error;
use super::flaw::{Flaw, FlawKind};
use super::log_entry::{BLOCK_BYTES, Entry, correct_bit};
use crate::Error;

/// The unit that a disk writes atomically.
const SECTOR_BYTES: usize = 512;
/// A length limit that includes the whole file.
const WHOLE_FILE: u64 = u64::MAX;

/// The bytes that the store appends to each synced write. RocksDB begins the next write only after
/// the sync. So if an entry follows this mark, all bytes up to the mark were durable.
pub(super) const SYNC_MARK: &[u8] = b"synced";

/// Returns the flaws in the files of a database. A truncated last entry is not a flaw: RocksDB
/// handles it, and another process may still be writing the file.
///
/// # Errors
/// [`Error::Corrupt`] if an entry of the MANIFEST is lost.
pub(super) fn find_flaws(dir: &Path) -> Result<Vec<Flaw>, Error> {
    let mut flaws = Vec::new();
    let manifest = current_manifest(dir, &mut flaws)?;
    check_files(manifest.as_slice(), &[], &mut flaws)?;
    if let Some(lost) = flaws.iter().find(|flaw| flaw.loses_writes()) {
        return Err(lost.to_error(dir));
    }
    check_files(&write_ahead_logs(dir)?, SYNC_MARK, &mut flaws)?;
    Ok(flaws)
}

/// Returns the MANIFEST that the file CURRENT names. Tolerates one flipped bit in the name, and
/// adds it to `flaws`. RocksDB reports other damage of CURRENT itself.
fn current_manifest(dir: &Path, flaws: &mut Vec<Flaw>) -> Result<Option<PathBuf>, Error> {
    let path = dir.join("CURRENT");
    let mut text = fs::read(&path).unwrap_or_default();
    let manifests = list(dir, |name| name.starts_with("MANIFEST-"))?;
    let named_by = |text: &[u8]| {
        let name = std::str::from_utf8(text).ok()?.strip_suffix('\n')?;
        manifests.iter().find(|manifest| manifest.file_name() == Some(name.as_ref())).cloned()
    };
    if let Some(manifest) = named_by(&text) {
        return Ok(Some(manifest));
    }
    for bit in 0..8 * text.len() {
        text[bit / 8] ^= 1 << (bit % 8);
        let manifest = named_by(&text);
        text[bit / 8] ^= 1 << (bit % 8);
        if manifest.is_some() {
            flaws.push(Flaw::flipped_bit(&path, bit as u64));
            return Ok(manifest);
        }
    }
    Ok(None)
}

/// Adds the flaws of `files` to `flaws`, up to the first lost entry. The files must be in the order
/// in which they were written. `mark` is [`SYNC_MARK`], or empty for the MANIFEST.
fn check_files(files: &[PathBuf], mark: &[u8], flaws: &mut Vec<Flaw>) -> Result<(), Error> {
    for (index, path) in files.iter().enumerate() {
        // A running pump may append to the file, so both searches must end at the same place.
        let len = fs::metadata(path).map_or(WHOLE_FILE, |metadata| metadata.len());
        let Some((offset, damage)) = first_damage(path, len, flaws)? else { continue };
        let later_files = &files[index + 1..];
        let mut was_durable =
            damage == Damage::Corrupt || has_synced_write(path, offset..len, mark)?;
        // A sync covers the earlier files, too.
        if damage != Damage::EndsEarly {
            for later in later_files {
                was_durable = was_durable || has_synced_write(later, 0..WHOLE_FILE, mark)?;
            }
        }
        if was_durable {
            flaws.push(Flaw {
                path: path.clone(),
                offset,
                kind: FlawKind::LostEntry { later_files: later_files.to_vec() },
            });
            break;
        }
        if damage == Damage::LostSector {
            flaws.push(Flaw { path: path.clone(), offset, kind: FlawKind::TornWrite });
        }
    }
    Ok(())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Damage {
    /// The file ends within the entry.
    EndsEarly,
    /// A sector has only zeros in place of the entry.
    LostSector,
    /// The bytes are corrupt in a way that no crash can cause.
    Corrupt,
}

impl Damage {
    /// Classifies the damaged entry at the offset `at`. Returns `None` at the end of the block.
    fn of(block: &[u8], at: usize) -> Option<Self> {
        let entry = Entry::at(block, at)?;
        let sector_is_lost = |sector: usize| {
            let end = block.len().min((sector + 1) * SECTOR_BYTES);
            block[at.max(sector * SECTOR_BYTES)..end].iter().all(|byte| *byte == 0)
        };
        Some(if entry.end > BLOCK_BYTES || !entry.has_known_type() || entry.has_wrong_length() {
            Damage::Corrupt
        } else if entry.end > block.len() {
            Damage::EndsEarly
        } else if (at / SECTOR_BYTES..entry.end.div_ceil(SECTOR_BYTES)).any(sector_is_lost) {
            Damage::LostSector
        } else {
            Damage::Corrupt
        })
    }
}

/// The offset of the first entry with more damage than a flipped bit. Adds the flipped bits before
/// it to `flaws`.
fn first_damage(
    path: &Path,
    len: u64,
    flaws: &mut Vec<Flaw>,
) -> Result<Option<(u64, Damage)>, Error> {
    find_in_blocks(path, len, |start, block| {
        loop {
            let at = intact_prefix_len(block);
            let damage = Damage::of(block, at)?;
            if damage == Damage::Corrupt
                && let Some(bit) = correct_bit(block, at)
            {
                flaws.push(Flaw::flipped_bit(path, 8 * start + bit as u64));
            } else {
                return Some((start + at as u64, damage));
            }
        }
    })
}

/// Whether a write that is known to be synced ends within `offsets`.
///
/// The MANIFEST has no `mark`. RocksDB syncs it after each change, and a flush has two entries. So
/// in the MANIFEST, every intact entry except the last counts as synced.
fn has_synced_write(path: &Path, offsets: Range<u64>, mark: &[u8]) -> Result<bool, Error> {
    let found = find_in_blocks(path, offsets.end, |start, block| {
        let first = usize::try_from((offsets.start + 1).saturating_sub(start)).ok()?;
        (first..block.len()).find(|at| {
            let proves_sync = |entry: Entry<'_>| {
                entry.is_intact() && (!mark.is_empty() || start + (entry.end as u64) < offsets.end)
            };
            block[..*at].ends_with(mark) && Entry::at(block, *at).is_some_and(proves_sync)
        })
    })?;
    Ok(found.is_some())
}

/// The length of the intact entries at the start of a block.
fn intact_prefix_len(block: &[u8]) -> usize {
    let mut at = 0;
    while let Some(entry) = Entry::at(block, at).filter(Entry::is_intact) {
        at = entry.end;
    }
    at
}

/// Calls `find` with the offset and the bytes of each block in the first `len` bytes, until it
/// finds something.
fn find_in_blocks<T>(
    path: &Path,
    len: u64,
    mut find: impl FnMut(u64, &mut [u8]) -> Option<T>,
) -> Result<Option<T>, Error> {
    let mut search = || {
        let file = File::open(path)?;
        let mut block = Vec::with_capacity(BLOCK_BYTES);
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

pub(super) fn write_ahead_logs(dir: &Path) -> Result<Vec<PathBuf>, Error> {
    list(dir, |name| name.strip_suffix(".log").is_some_and(|number| number.parse::<u64>().is_ok()))
}

/// Lists files in the order of their numbers.
pub(super) fn list(dir: &Path, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<PathBuf>, Error> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(dir).map_err(file_error(dir))? {
        let entry = entry.map_err(file_error(dir))?;
        if entry.file_name().to_str().is_some_and(&is_wanted) {
            paths.push(entry.path());
        }
    }
    paths.sort_by_key(|path| (path.as_os_str().len(), path.clone()));
    Ok(paths)
}
