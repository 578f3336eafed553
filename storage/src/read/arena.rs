//! An arena that packs many small byte strings into a few allocations.

use bytes::{Bytes, BytesMut};

/// The size of one allocation. A chunk stays in memory while any of its strings is in use, so
/// chunks are kept much smaller than a batch.
const CHUNK_BYTES: usize = 64 << 10;
/// Strings of at least this length get their own allocation.
const MIN_LARGE_LEN: usize = CHUNK_BYTES / 4;

#[derive(Debug, Default)]
pub(crate) struct Arena {
    chunk: BytesMut,
}

impl Arena {
    /// Copies `bytes`. The copy is cheap to clone.
    pub(crate) fn copy(&mut self, bytes: &[u8]) -> Bytes {
        if bytes.is_empty() {
            return Bytes::new();
        }
        if bytes.len() >= MIN_LARGE_LEN {
            return Bytes::copy_from_slice(bytes);
        }
        if self.chunk.capacity() - self.chunk.len() < bytes.len() {
            self.chunk = BytesMut::with_capacity(CHUNK_BYTES);
        }
        self.chunk.extend_from_slice(bytes);
        self.chunk.split().freeze()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_of_all_lengths_come_back_and_outlive_the_arena() {
        let mut arena = Arena::default();
        let source: Vec<u8> = (0..CHUNK_BYTES).map(|n| (n % 251) as u8).collect();
        let lengths = || {
            (0..500).map(|n| n * 37 % (MIN_LARGE_LEN + 100)).chain([
                0,
                1,
                MIN_LARGE_LEN - 1,
                MIN_LARGE_LEN,
                CHUNK_BYTES,
            ])
        };
        let copies: Vec<Bytes> = lengths().map(|length| arena.copy(&source[..length])).collect();
        drop(arena);
        for (length, copy) in lengths().zip(copies) {
            assert_eq!(copy, source[..length]);
        }
    }
}
