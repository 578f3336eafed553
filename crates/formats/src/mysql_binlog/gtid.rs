//! Global transaction ids, and sets of them.

use std::fmt;
use std::ops::Range;

use bytes::{Buf as _, BufMut as _};
pub use uuid::Uuid;

/// The id of a group.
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

    /// Whether each range of `other` lies within a single range of this set.
    pub fn includes(&self, other: &GtidSet) -> bool {
        other.0.iter().all(|(uuid, part)| {
            self.0
                .iter()
                .any(|(own, all)| own == uuid && all.start <= part.start && part.end <= all.end)
        })
    }

    /// The UUIDs, the oldest first.
    pub fn uuids(&self) -> impl DoubleEndedIterator<Item = Uuid> {
        self.0.iter().map(|(uuid, _)| *uuid)
    }
}

impl fmt::Display for GtidSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |(uuid, numbers): &(Uuid, Range<u64>)| match numbers.end.saturating_sub(1) {
            last if last == numbers.start => format!("{uuid}:{last}"),
            last => format!("{uuid}:{}-{last}", numbers.start),
        };
        f.write_str(&self.0.iter().map(text).collect::<Vec<_>>().join(","))
    }
}
