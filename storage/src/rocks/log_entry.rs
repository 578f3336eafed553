//! Parses and verifies an entry of a write-ahead log or a MANIFEST, and corrects single-bit errors.
//!
//! Such a file consists of blocks. A block has entries, each with a header: checksum (4 bytes),
//! length (2), type (1).

pub(super) const BLOCK_BYTES: usize = 32 << 10;
const HEADER_BYTES: usize = 7;
/// The polynomial of CRC-32C, with its bits reversed.
const POLYNOMIAL: u32 = 0x82f6_3b78;

pub(super) struct Entry<'a> {
    checksum: u32,
    /// The bytes from the entry's type to the end of the block. The checksum covers the type and
    /// the content.
    rest: &'a [u8],
    length: usize,
    /// The offset in the block at which the entry claims to end.
    pub(super) end: usize,
}

impl<'a> Entry<'a> {
    /// Parses the header at the offset `at`. Returns `None` if the block ends before the header
    /// does.
    pub(super) fn at(block: &'a [u8], at: usize) -> Option<Self> {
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

    pub(super) fn is_intact(&self) -> bool {
        self.has_known_type()
            && self.covered().is_some_and(|covered| crc32c::crc32c(covered) == self.checksum)
    }

    /// Whether any version of the store writes entries of this type. Some other types make RocksDB
    /// hang.
    pub(super) fn has_known_type(&self) -> bool {
        // 0 is unwritten space, 1 to 4 are the kinds of fragments, and 9 sets the compression.
        matches!(self.rest.first(), Some(0..=4 | 9))
    }

    /// Whether the entry would be intact if it were shorter.
    pub(super) fn has_wrong_length(&self) -> bool {
        let mut checksum = 0;
        self.rest.iter().take(self.length).any(|byte| {
            checksum = crc32c::crc32c_append(checksum, &[*byte]);
            checksum == self.checksum
        })
    }

    /// The bytes that the checksum covers. `None` if the entry's length exceeds the block.
    fn covered(&self) -> Option<&[u8]> {
        self.rest.get(..=self.length)
    }
}

/// If a single bit of the damaged entry at `at` has flipped, flips it back. Returns the bit's
/// offset in the block.
///
/// Within a block, each single-bit error changes the CRC in a unique way, which no two-bit error
/// can imitate. Larger damage is mistaken for a single-bit error in at most 1 of 16,000 cases. The
/// store's own checksums then still detect the corrupt values.
pub(super) fn correct_bit(block: &mut [u8], at: usize) -> Option<usize> {
    let entry = Entry::at(block, at)?;
    let in_content = entry.covered().and_then(|covered| {
        let difference = crc32c::crc32c(covered) ^ entry.checksum;
        // For each bit, from the last to the first: the change of the CRC if that bit flips.
        let effects =
            std::iter::successors(Some(POLYNOMIAL), |e| Some((e >> 1) ^ (POLYNOMIAL * (e & 1))));
        let from_end = effects.take(8 * covered.len()).position(|effect| effect == difference)?;
        Some(8 * entry.end - 1 - from_end)
    });
    for bit in (8 * at..8 * (at + HEADER_BYTES)).chain(in_content) {
        block[bit / 8] ^= 1 << (bit % 8);
        if Entry::at(block, at).is_some_and(|entry| entry.is_intact()) {
            return Some(bit);
        }
        block[bit / 8] ^= 1 << (bit % 8);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three bytes, and then an entry with this much content.
    fn block(length: u16) -> Vec<u8> {
        let covered: Vec<u8> = (0..=length).map(|n| (n % 251) as u8).collect();
        let checksum = crc32c::crc32c(&covered).rotate_right(15).wrapping_add(0xa282_ead8);
        [&[9; 3][..], &checksum.to_le_bytes(), &length.to_le_bytes(), &covered].concat()
    }

    #[test]
    fn any_single_bit_is_corrected_and_two_bits_are_not() {
        for (length, step) in [(0, 1), (100, 1), ((BLOCK_BYTES - 10) as u16, 9973)] {
            let intact = block(length);
            for bit in (24..8 * intact.len()).step_by(step) {
                let mut damaged = intact.clone();
                damaged[bit / 8] ^= 1 << (bit % 8);
                assert_eq!((correct_bit(&mut damaged, 3), &damaged), (Some(bit), &intact));
                damaged[bit / 8] ^= 3 << (bit % 7);
                let before = damaged.clone();
                assert_eq!((correct_bit(&mut damaged, 3), damaged), (None, before));
            }
        }
    }
}
