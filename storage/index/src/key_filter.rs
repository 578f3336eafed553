//! A probabilistic filter of row keys (a Golomb-coded set). It has false positives, but no false
//! negatives.
//!
//! With a remainder of r bits, the hashes of n keys are scaled to the range `0..n << r`, sorted,
//! and delta-encoded. Each delta is Golomb-Rice coded: its upper bits in unary (ones, then a zero),
//! then the remainder. The filter takes r + 1.6 bits per key, and has a false-positive rate of one
//! in 2^r.

/// An undo probes each filter with all of its keys. With 100 keys, one block in 164 is a false
/// positive.
pub(crate) const REMAINDER_BITS: u32 = 14;
/// Zeros after the last delta, so that the decoder can always read 8 bytes.
const PADDING: usize = 8;
/// The minimum number of valid bits in each 8-byte read of the decoder.
const WINDOW_BITS: u32 = 57;

/// Scales a hash to a number below `count << remainder_bits`. Keeps the order of the hashes.
fn scale(hash: u64, count: u64, remainder_bits: u32) -> u64 {
    ((u128::from(hash) * u128::from(count << remainder_bits)) >> 64) as u64
}

/// Encodes a set of hashes. Returns the number of distinct hashes, and the filter.
pub(crate) fn encode(mut hashes: Vec<u64>) -> (u64, Vec<u8>) {
    hashes.sort_unstable();
    hashes.dedup();
    let count = hashes.len() as u64;
    let mut writer = BitWriter {
        bytes: Vec::with_capacity(hashes.len() * 2 + PADDING),
        buffer: 0,
        buffered_bits: 0,
    };
    let mut previous = 0;
    for hash in hashes {
        let number = scale(hash, count, REMAINDER_BITS);
        let delta = number - previous;
        previous = number;
        let quotient = delta >> REMAINDER_BITS;
        for _ in 0..quotient {
            writer.put(1, 1);
        }
        writer.put(0, 1);
        writer.put(delta & ((1 << REMAINDER_BITS) - 1), REMAINDER_BITS);
    }
    (count, writer.finish())
}

/// Whether one of the hashes may be in the set of `count` hashes.
pub(crate) fn may_contain(count: u64, filter: &[u8], remainder_bits: u32, hashes: &[u64]) -> bool {
    let mut wanted: Vec<u64> =
        hashes.iter().map(|hash| scale(*hash, count, remainder_bits)).collect();
    wanted.sort_unstable();
    let mut wanted = wanted.into_iter();
    let Some(mut next) = wanted.next() else { return false };
    let mut reader = BitReader { bytes: filter, position: 0 };
    let mut number = 0;
    for _ in 0..count {
        // A truncated filter is damaged, so report a possible match.
        let Some(delta) = reader.read_delta(remainder_bits) else { return true };
        number += delta;
        while next < number {
            match wanted.next() {
                Some(wanted) => next = wanted,
                None => return false,
            }
        }
        if next == number {
            return true;
        }
    }
    false
}

struct BitWriter {
    bytes: Vec<u8>,
    buffer: u64,
    buffered_bits: u32,
}

impl BitWriter {
    /// Appends up to 56 bits, the lowest first.
    fn put(&mut self, value: u64, bits: u32) {
        self.buffer |= value << self.buffered_bits;
        self.buffered_bits += bits;
        while self.buffered_bits >= 8 {
            self.bytes.push(self.buffer as u8);
            self.buffer >>= 8;
            self.buffered_bits -= 8;
        }
    }

    fn finish(mut self) -> Vec<u8> {
        self.bytes.push(self.buffer as u8);
        self.bytes.extend([0; PADDING]);
        self.bytes
    }
}

struct BitReader<'a> {
    bytes: &'a [u8],
    /// The next bit.
    position: usize,
}

impl BitReader<'_> {
    /// Reads the next delta. Returns `None` if the filter is truncated.
    fn read_delta(&mut self, remainder_bits: u32) -> Option<u64> {
        let mut quotient = 0;
        loop {
            let ones = (!self.window()?).trailing_zeros();
            if ones < WINDOW_BITS {
                quotient += u64::from(ones);
                self.position += ones as usize + 1;
                break;
            }
            quotient += u64::from(WINDOW_BITS);
            self.position += WINDOW_BITS as usize;
        }
        let remainder = self.window()? & ((1 << remainder_bits) - 1);
        self.position += remainder_bits as usize;
        Some(quotient << remainder_bits | remainder)
    }

    /// Peeks at the next 57 to 64 bits.
    fn window(&self) -> Option<u64> {
        let first_byte = self.position / 8;
        let bytes = self.bytes.get(first_byte..first_byte + 8)?;
        Some(u64::from_le_bytes(bytes.try_into().ok()?) >> (self.position % 8))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key_hash::mix;

    fn may_contain(count: u64, filter: &[u8], hashes: &[u64]) -> bool {
        super::may_contain(count, filter, REMAINDER_BITS, hashes)
    }

    #[test]
    fn members_are_found_and_few_others() {
        for count in [0, 1, 2, 7, 1000, 20_000] {
            let hashes: Vec<u64> = (0..count).map(mix).collect();
            let doubled = hashes.iter().chain(&hashes).copied().collect();
            let (stored, filter) = encode(doubled);
            assert_eq!(stored, count);
            assert!(hashes.iter().take(1000).all(|hash| may_contain(stored, &filter, &[*hash])));
            let others =
                (count..count + 2000).filter(|n| may_contain(stored, &filter, &[mix(*n)])).count();
            assert!(others < 3, "{others} of 2000 others look like members of {count}");
            assert!(filter.len() as u64 <= count * 2 + 12, "{} bytes for {count}", filter.len());
        }
    }

    #[test]
    fn extreme_hashes_and_several_at_once() {
        let (count, filter) = encode(vec![0, 1, u64::MAX, u64::MAX - 1, 1 << 63]);
        for hash in [0, 1, u64::MAX, 1 << 63] {
            assert!(may_contain(count, &filter, &[hash]), "{hash}");
        }
        assert!(may_contain(count, &filter, &[1 << 62, u64::MAX]));
        assert!(!may_contain(count, &filter, &[1 << 62, 3 << 62]));
        assert!(!may_contain(count, &filter, &[]));
        assert!(
            may_contain(count, &filter[..1], &[1 << 62]),
            "a filter that was cut excludes nothing"
        );
    }
}
