//! The buffer in which `converter` assembles a row from TiKV, with each value already encoded as a
//! binlog datum.

use std::ops::Range;

use bytes::Bytes;

use crate::codec::{Datum, Reader};

/// A row image: encoded datums by column position. Its buffers are reused from row to row.
#[derive(Debug, Default)]
pub(super) struct Image {
    bytes: Vec<u8>,
    /// Where each datum is in `bytes`. Empty for a missing one, because a datum has a flag byte.
    datums: Vec<Range<usize>>,
}

impl Image {
    /// Resets the image to `count` missing datums.
    pub(super) fn reset(&mut self, count: usize) {
        self.bytes.clear();
        self.datums.clear();
        self.datums.resize(count, 0..0);
    }

    /// Sets a datum to what `encode` appends.
    #[inline]
    pub(super) fn set<T>(&mut self, at: usize, encode: impl FnOnce(&mut Vec<u8>) -> T) -> T {
        let start = self.bytes.len();
        let result = encode(&mut self.bytes);
        self.datums[at] = start..self.bytes.len();
        result
    }

    #[inline]
    pub(super) fn get(&self, at: usize) -> Option<&[u8]> {
        Some(&self.bytes[self.datums[at].clone()]).filter(|datum| !datum.is_empty())
    }

    pub(super) fn decoded(&self, at: usize) -> Option<Datum> {
        Datum::decode(&mut Reader::new(Bytes::copy_from_slice(self.get(at)?))).ok()
    }

    /// Whether all datums are missing.
    pub(super) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }
}
