//! Ranges of TiDB's keys, in the encoding of region boundaries.

use std::ops::Range;

use binlog_catalog::codec::{Reader, decode_bytes_key, encode_bytes_key};
use binlog_proto::metapb;
use bytes::Bytes;

/// A key above every key of TiDB. It replaces the empty end key of the last region.
const END: &[u8] = &[0xff; 16];

/// The half-open key range from `start` to `end`. Both keys are encoded as PD and TiKV expect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRange {
    /// The first key.
    pub start: Bytes,
    /// The first key after the range.
    pub end: Bytes,
}

impl KeyRange {
    /// The range between two raw (unencoded) keys.
    pub fn between(start: &[u8], end: &[u8]) -> Self {
        KeyRange { start: encode(start), end: encode(end) }
    }

    /// The rows of a table without partitions, or of a partition.
    pub fn of_table(id: i64) -> Self {
        let prefix = |separator: &[u8]| {
            // With the sign bit inverted, negative ids sort before positive ones.
            let id = (id as u64 ^ 1 << 63).to_be_bytes();
            [b"t", id.as_slice(), separator].concat()
        };
        KeyRange::between(&prefix(b"_r"), &prefix(b"_s"))
    }

    /// TiDB's schema.
    pub fn of_schema() -> Self {
        KeyRange::between(b"m", b"n")
    }

    /// The start and the end without their encoding. `None` if one of them is not an encoded key.
    pub fn decode(&self) -> Option<(Vec<u8>, Vec<u8>)> {
        let decode = |key: &Bytes| decode_bytes_key(&mut Reader::new(key.clone())).ok();
        decode(&self.start).zip(decode(&self.end))
    }

    pub(crate) fn of_region(region: &metapb::Region) -> Self {
        let end = if region.end_key.is_empty() {
            Bytes::from_static(END)
        } else {
            region.end_key.clone()
        };
        KeyRange { start: region.start_key.clone(), end }
    }
}

/// The ranges with all rows of all tables, and with TiDB's schema.
pub fn everything() -> Vec<KeyRange> {
    vec![KeyRange::of_schema(), KeyRange::between(b"t", b"u")]
}

/// Splits the key of a row into the id of its table or partition, and its handle. `None` for other
/// keys.
pub(crate) fn split_row_key(key: &[u8]) -> Option<(i64, &[u8])> {
    let (id, rest) = key.strip_prefix(b"t")?.split_first_chunk()?;
    Some(((u64::from_be_bytes(*id) ^ 1 << 63) as i64, rest.strip_prefix(b"_r")?))
}

fn encode(key: &[u8]) -> Bytes {
    let mut encoded = Vec::new();
    encode_bytes_key(&mut encoded, key);
    encoded.into()
}

/// Selects the keys of rows and schema objects in certain ranges.
#[derive(Debug)]
pub(crate) struct KeyFilter {
    /// Sorted, without overlaps, and not encoded. The encoding keeps the order of keys.
    ranges: Vec<Range<Vec<u8>>>,
}

impl KeyFilter {
    pub(crate) fn new(ranges: &[KeyRange]) -> Self {
        let mut filter = KeyFilter { ranges: Vec::new() };
        filter.add(ranges);
        filter
    }

    pub(crate) fn add(&mut self, ranges: &[KeyRange]) {
        for range in ranges {
            let (start, end) = range.decode().expect("a wanted range lies between encoded keys");
            self.ranges.push(start..end);
        }
        self.ranges.sort_by(|a, b| a.start.cmp(&b.start));
    }

    /// Whether to read this raw key. Index entries are skipped, because they only duplicate the
    /// data in the rows.
    pub(crate) fn matches(&self, key: &[u8]) -> bool {
        if key.first() == Some(&b't') && key.get(9..11) == Some(b"_i") {
            return false;
        }
        let next = self.ranges.partition_point(|range| range.start.as_slice() <= key);
        next.checked_sub(1).is_some_and(|last| self.ranges[last].end.as_slice() > key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_filter_takes_rows_and_schema_objects_but_no_index_entries() {
        let filter = KeyFilter::new(&everything());
        let key = |separator: &[u8]| {
            [b"t\x80\0\0\0\0\0\0\x05", separator, b"\x80\0\0\0\0\0\0\x01"].concat()
        };
        assert!(
            filter.matches(&key(b"_r")) && filter.matches(b"mDB:1") && !filter.matches(&key(b"_i"))
        );
        assert!(
            !filter.matches(b"n")
                && !filter.matches(b"a")
                && !filter.matches(b"u")
                && !filter.matches(b"")
        );

        let filter = KeyFilter::new(&[KeyRange::of_table(4), KeyRange::of_table(6)]);
        assert!(!filter.matches(&key(b"_r")));
        let filter = KeyFilter::new(&[KeyRange::of_table(5)]);
        assert!(filter.matches(&key(b"_r")) && !filter.matches(b"mDB:1"));
    }

    #[test]
    fn the_last_region_has_no_end() {
        let last = metapb::Region { start_key: encode(b"t"), ..metapb::Region::default() };
        let last = KeyRange::of_region(&last);
        assert!(KeyRange::of_table(i64::MAX).end < last.end && last.start < last.end);
    }
}
