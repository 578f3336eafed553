//! Global transaction identifiers (GTIDs) and GTID sets.

use std::fmt;
use std::ops::Range;

use bytes::{Buf as _, BufMut as _};
pub use uuid::Uuid;

/// The identifier of an event group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Gtid {
    /// The UUID of the server that wrote the group.
    pub uuid: Uuid,
    /// The group's sequence number under this UUID, starting at 1.
    pub number: u64,
}

impl Gtid {
    /// Parses `UUID:NUMBER`.
    pub fn parse(text: &str) -> Option<Self> {
        let (uuid, number) = text.split_once(':')?;
        Some(Gtid { uuid: uuid.parse().ok()?, number: number.parse().ok()? })
    }
}

impl fmt::Display for Gtid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.uuid, self.number)
    }
}

/// A set of GTIDs, as ranges of numbers for each UUID. In our files, each UUID has one range, and
/// the newest UUID comes last.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GtidSet(Vec<(Uuid, Range<u64>)>);

impl GtidSet {
    /// Parses MySQL's text, such as `UUID:1-3:7, UUID:5`. The ranges may overlap, in any order.
    pub fn parse(text: &str) -> Option<Self> {
        let number = |text: &str| text.trim().parse().ok().filter(|n| *n < i64::MAX as u64);
        let mut ranges = Vec::new();
        for of_server in text.split(',').filter(|part| !part.trim().is_empty()) {
            let mut parts = of_server.split(':');
            let uuid = parts.next()?.trim().parse::<uuid::fmt::Hyphenated>().ok()?.into_uuid();
            for range in parts {
                let (first, last) = range.split_once('-').unwrap_or((range, range));
                ranges.push((uuid, number(first).filter(|first| *first > 0)?..number(last)? + 1));
            }
        }
        Some(GtidSet(ranges).sorted())
    }

    /// Parses the binary form, which PREVIOUS_GTIDS events and dump requests use. Returns `None` if
    /// `bytes` is too short.
    pub fn decode(mut bytes: &[u8]) -> Option<Self> {
        let mut ranges = Vec::new();
        let uuid_count = bytes.try_get_u64_le().ok()?;
        for _ in 0..uuid_count {
            let uuid = Uuid::from_u128(bytes.try_get_u128().ok()?);
            let range_count = bytes.try_get_u64_le().ok()?;
            for _ in 0..range_count {
                let start = bytes.try_get_u64_le().ok()?;
                let end = bytes.try_get_u64_le().ok()?;
                ranges.push((uuid, start..end));
            }
        }
        Some(GtidSet(ranges))
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        out.put_u64_le(self.0.len() as u64);
        for (uuid, numbers) in &self.0 {
            out.put_u128(uuid.as_u128());
            out.put_u64_le(1); // The number of ranges of this UUID.
            out.put_u64_le(numbers.start);
            out.put_u64_le(numbers.end);
        }
    }

    /// The GTID that follows the set's highest one for `uuid`. For a new UUID, the number is 1.
    pub fn next(&self, uuid: Uuid) -> Gtid {
        let ranges = self.0.iter().filter(|(server, _)| *server == uuid);
        let number = ranges.map(|(_, numbers)| numbers.end).max().unwrap_or(1);
        Gtid { uuid, number }
    }

    /// Adds a GTID. Extends the last range if the GTID follows it directly.
    pub(super) fn push(&mut self, Gtid { uuid, number }: Gtid) {
        match self.0.last_mut() {
            Some((last, numbers)) if *last == uuid && numbers.end == number => {
                numbers.end = number.saturating_add(1)
            }
            _ => self.0.push((uuid, number..number.saturating_add(1))),
        }
    }

    /// Whether the set contains `gtid`.
    pub fn contains(&self, gtid: Gtid) -> bool {
        self.0.iter().any(|(uuid, numbers)| *uuid == gtid.uuid && numbers.contains(&gtid.number))
    }

    /// Whether the set has no GTID.
    pub fn is_empty(&self) -> bool {
        self.0.iter().all(|(_, numbers)| numbers.is_empty())
    }

    /// Whether the set contains each GTID of `other`.
    pub fn includes(&self, other: &GtidSet) -> bool {
        other.subtract(self).is_empty()
    }

    /// The GTIDs that are not in `other`, [sorted](Self::sorted).
    #[must_use]
    pub fn subtract(&self, other: &GtidSet) -> GtidSet {
        let holes = other.sorted().0;
        let mut rest = Vec::new();
        for (uuid, Range { mut start, end }) in self.sorted().0 {
            let first = holes.partition_point(|(of, hole)| (*of, hole.end) <= (uuid, start));
            let within =
                holes[first..].iter().take_while(|(of, hole)| *of == uuid && hole.start < end);
            for (_, hole) in within {
                rest.push((uuid, start..hole.start));
                start = hole.end;
            }
            rest.push((uuid, start..end));
        }
        rest.retain(|(_, numbers)| !numbers.is_empty());
        GtidSet(rest)
    }

    /// The same GTIDs as MySQL lists them: by UUID and number, in as few ranges as possible.
    #[must_use]
    pub fn sorted(&self) -> GtidSet {
        let mut ranges = self.0.clone();
        ranges.retain(|(_, numbers)| !numbers.is_empty());
        ranges.sort_unstable_by_key(|(uuid, numbers)| (*uuid, numbers.start));
        ranges.dedup_by(|(uuid, next), (kept_uuid, kept)| {
            let touches = uuid == kept_uuid && next.start <= kept.end;
            if touches {
                kept.end = kept.end.max(next.end);
            }
            touches
        });
        GtidSet(ranges)
    }

    /// The UUIDs, the oldest first.
    pub fn uuids(&self) -> impl DoubleEndedIterator<Item = Uuid> {
        self.0.iter().map(|(uuid, _)| *uuid)
    }
}

impl fmt::Display for GtidSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut previous = None;
        for (uuid, numbers) in &self.0 {
            match previous.replace(uuid) {
                None => write!(f, "{uuid}")?,
                Some(previous) if previous != uuid => write!(f, ",{uuid}")?,
                Some(_) => {}
            }
            match numbers.end.saturating_sub(1) {
                last if last == numbers.start => write!(f, ":{last}")?,
                last => write!(f, ":{}-{last}", numbers.start)?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_read_as_mysql_reads_them() {
        let with_uuids = |text: &str| {
            text.replace('U', &Uuid::nil().to_string()).replace('V', &Uuid::max().to_string())
        };
        let parse = |text| GtidSet::parse(&with_uuids(text)).map(|set| set.to_string());
        for (text, sorted) in [
            ("V:9:1-3:2-4,\nU:2,V:5", "U:2,V:1-5:9"),
            (" ,, U : 1 - 3 ,,", "U:1-3"),
            ("U,V:5-3", ""),
        ] {
            assert_eq!(parse(text), Some(with_uuids(sorted)));
        }
        for text in ["U:0", "U:", "{U}:1", "U:9223372036854775807", "U:1-2-3", "1"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    #[test]
    fn all_small_sets_subtract_like_bits() {
        let set = |bits: u64| {
            let range = |bit: u64| (Uuid::from_u64_pair(0, bit / 5), bit % 5 + 1..bit % 5 + 2);
            GtidSet((0..7).rev().filter(|bit| bits >> bit & 1 == 1).map(range).collect())
        };
        for left in 0..128 {
            for right in 0..128 {
                assert_eq!(set(left).subtract(&set(right)), set(left & !right).sorted());
            }
        }
    }
}
