//! Checks the trailer of an SST file before RocksDB opens the file.
//!
//! The trailer has three parts: the properties block, the metaindex block that points to it, and
//! the footer. Each part has a checksum, but RocksDB parses the properties before it verifies them.
//! With damaged properties, RocksDB may read out of bounds.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};

use twox_hash::XxHash3_64;

use super::flaw::{Flaw, FlawKind};

/// How much to read from the end of a file. A trailer takes about 1.2 KiB.
const MAX_BYTES: u64 = 8 << 10;
/// The footer: the kind of checksum (1 byte), a constant (4), the checksum (4), a salt for all
/// checksums of the file (4), the size of the metaindex block (4), padding (24), the version of the
/// format (4), and [`MAGIC`] (8).
const FOOTER_BYTES: usize = 53;
const MAGIC: u64 = 0x88e2_41b7_85f4_cff7;
/// After each block: its kind of compression (1 byte), and its checksum (4).
const BLOCK_SUFFIX_BYTES: usize = 5;
/// The offset and the size of the properties follow this key.
const PROPERTIES_KEY: &[u8] = b"rocksdb.properties";

/// Like [`find_flaw`], for many files. On a cold network disk, each check waits for a round trip,
/// so several run at once.
pub(super) fn find_flaws(paths: &[PathBuf]) -> Vec<Flaw> {
    const THREADS: usize = 16;
    const MIN_FILES_PER_THREAD: usize = 64;
    let shares = paths.chunks(paths.len().div_ceil(THREADS).max(MIN_FILES_PER_THREAD));
    std::thread::scope(|scope| {
        let threads: Vec<_> = shares
            .map(|share| {
                scope.spawn(|| Vec::from_iter(share.iter().filter_map(|path| find_flaw(path))))
            })
            .collect();
        threads
            .into_iter()
            .flat_map(|thread| thread.join().unwrap_or_else(|panic| resume_unwind(panic)))
            .collect()
    })
}

/// Returns the corruption in the SST file at `path`, if any.
///
/// Also returns `None` if the file cannot be read or does not end with [`MAGIC`], because a running
/// pump may be writing or deleting it. If such a file is damaged, RocksDB fails only the reads that
/// need it.
pub(super) fn find_flaw(path: &Path) -> Option<Flaw> {
    let mut trailer = Trailer::read(path).ok()?;
    if !trailer.is_finished() || trailer.is_intact() {
        return None;
    }
    Some(match trailer.suspect_bits()[..] {
        [bit] => Flaw::flipped_bit(path, bit),
        // With several candidate bits, a wrong guess would hide the damage behind a valid checksum.
        _ => Flaw { path: path.to_owned(), offset: 0, kind: FlawKind::DamagedTrailer },
    })
}

/// The last bytes of a file.
struct Trailer {
    offset: u64,
    bytes: Vec<u8>,
}

/// Where the properties are, and what is needed to verify them.
struct PropertiesBlock {
    /// The offset in [`Trailer::bytes`].
    at: usize,
    size: usize,
    salt: u32,
}

impl Trailer {
    fn read(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let len = file.metadata()?.len();
        let offset = len.saturating_sub(MAX_BYTES);
        let mut bytes = vec![0; (len - offset) as usize];
        file.read_exact_at(&mut bytes, offset)?;
        Ok(Trailer { offset, bytes })
    }

    /// Whether the file ends with [`MAGIC`], allowing for one flipped bit.
    fn is_finished(&self) -> bool {
        self.bytes
            .last_chunk()
            .is_some_and(|magic| (u64::from_le_bytes(*magic) ^ MAGIC).count_ones() <= 1)
    }

    /// Whether the checksums of all three parts match.
    fn is_intact(&self) -> bool {
        let Some(PropertiesBlock { at, size, salt }) = self.find_properties() else { return false };
        self.block(at, size, salt).is_some()
    }

    /// Locates the properties block. Returns `None` if the footer or the metaindex block is
    /// corrupt.
    fn find_properties(&self) -> Option<PropertiesBlock> {
        let footer_at = self.bytes.len().checked_sub(FOOTER_BYTES)?;
        let mut footer = *self.bytes.last_chunk::<FOOTER_BYTES>()?;
        let stored = u32_at(&footer, 5)?;
        let salt = u32_at(&footer, 9)?;
        let size = u32_at(&footer, 13)? as usize;
        footer[5..9].fill(0);
        if self.checksum(&footer, footer_at, salt)? != stored {
            return None;
        }
        let metaindex_at = footer_at.checked_sub(size.checked_add(BLOCK_SUFFIX_BYTES)?)?;
        let metaindex = self.block(metaindex_at, size, salt)?;
        let key_at =
            metaindex.windows(PROPERTIES_KEY.len()).position(|key| key == PROPERTIES_KEY)?;
        let (offset, rest) = varint(&metaindex[key_at + PROPERTIES_KEY.len()..])?;
        let (size, _) = varint(rest)?;
        let at = offset.checked_sub(self.offset)?.try_into().ok()?;
        Some(PropertiesBlock { at, size: size.try_into().ok()?, salt })
    }

    /// Returns the content of a block, or `None` if its checksum does not match.
    fn block(&self, at: usize, size: usize, salt: u32) -> Option<&[u8]> {
        let covered = self.bytes.get(at..)?.get(..=size)?;
        let stored = u32_at(&self.bytes, at + covered.len())?;
        (self.checksum(covered, at, salt)? == stored).then(|| &covered[..size])
    }

    /// Computes RocksDB's checksum `kXXH3`. Since format version 6, the checksum also depends on
    /// the block's offset in the file.
    fn checksum(&self, covered: &[u8], at: usize, salt: u32) -> Option<u32> {
        let (last, others) = covered.split_last()?;
        let hash =
            (XxHash3_64::oneshot(others) as u32) ^ u32::from(*last).wrapping_mul(0x6b90_83d9);
        let offset = self.offset + at as u64;
        Some(hash.wrapping_add(salt ^ (offset as u32).wrapping_add((offset >> 32) as u32)))
    }

    /// Tries flipping each bit, and returns the flips that make all checksums match, as bit offsets
    /// in the file.
    ///
    /// The checksum is a hash of 32 bits, and the properties have about 8,000 bits. So in 1 of
    /// 500,000 cases, a wrong bit also matches by chance.
    fn suspect_bits(&mut self) -> Vec<u64> {
        let first_bit = 8 * self.offset;
        let bits = (0..8 * self.bytes.len()).filter(|bit| {
            self.bytes[bit / 8] ^= 1 << (bit % 8);
            let is_intact = self.is_intact();
            self.bytes[bit / 8] ^= 1 << (bit % 8);
            is_intact
        });
        bits.map(|bit| first_bit + bit as u64).collect()
    }
}

fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    bytes.get(at..)?.first_chunk().copied().map(u32::from_le_bytes)
}

/// Decodes a varint. Also returns the bytes after it.
fn varint(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let mut rest = bytes.iter();
    let number = binlog_types::varint::read(|| rest.next().copied().ok_or(())).ok()??;
    Some((number, rest.as_slice()))
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::super::{DbSettings, write_sst_file};
    use super::*;

    #[test]
    fn any_single_bit_of_the_three_parts_is_found_and_two_bits_are_not() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let value: Vec<u8> = (0..2 * MAX_BYTES).map(|_| rand::random()).collect();
        write_sst_file(&path, &DbSettings::small(), |put| put(b"key", &value)).unwrap();
        let mut trailer = Trailer::read(&path).unwrap();
        assert!(trailer.offset > 0 && trailer.is_finished() && trailer.is_intact());
        let end = 8 * trailer.bytes.len();
        let mut wrong_suspects = 0;
        for bit in (end - 8 * 900..end).rev().step_by(37) {
            trailer.bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(trailer.is_finished() && !trailer.is_intact(), "bit {bit}");
            let suspects = trailer.suspect_bits();
            assert!(
                suspects.contains(&(8 * trailer.offset + bit as u64)),
                "bit {bit}: {suspects:?}"
            );
            wrong_suspects += suspects.len() - 1;
            trailer.bytes[bit / 8] ^= 1 << (bit % 8);
        }
        // Each file has other properties. If two of these bits fit for each other, that counts
        // twice.
        assert!(wrong_suspects <= 2, "{wrong_suspects}");
        trailer.bytes[end / 8 - 500] ^= 3;
        assert!(trailer.suspect_bits().is_empty());
    }

    #[test]
    fn no_bit_is_corrected_if_two_fit_the_checksum() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        write_sst_file(&path, &DbSettings::small(), |put| put(b"key", b"value")).unwrap();
        let mut trailer = Trailer::read(&path).unwrap();
        let PropertiesBlock { at, size, salt } = trailer.find_properties().unwrap();
        // Change the properties until two different flips give the same checksum.
        let shared_checksum = (0..u32::MAX).find_map(|attempt| {
            trailer.bytes[at..][..4].copy_from_slice(&attempt.to_le_bytes());
            let mut seen = HashSet::new();
            (8 * at..8 * (at + size)).find_map(|bit| {
                trailer.bytes[bit / 8] ^= 1 << (bit % 8);
                let checksum = trailer.checksum(&trailer.bytes[at..=at + size], at, salt);
                trailer.bytes[bit / 8] ^= 1 << (bit % 8);
                checksum.filter(|checksum| !seen.insert(*checksum))
            })
        });
        trailer.bytes[at + size + 1..][..4]
            .copy_from_slice(&shared_checksum.unwrap().to_le_bytes());
        assert_eq!((trailer.offset, trailer.suspect_bits().len()), (0, 2));
        std::fs::write(&path, trailer.bytes).unwrap();
        assert_eq!(find_flaw(&path).unwrap().kind, FlawKind::DamagedTrailer);
    }
}
