//! TSO timestamps, and the positions and ranges that they define in the binlog stream.

use std::fmt;

use serde::{Deserialize, Serialize};

const LOGICAL_BITS: u32 = 18;

/// A TSO: a timestamp allocated by the cluster's timestamp oracle. The upper bits are the physical
/// time in milliseconds since the Unix epoch, and the lower 18 bits are a logical counter.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Ts(u64);

impl Ts {
    /// Less than the timestamp of every transaction.
    pub const ZERO: Ts = Ts(0);
    /// Greater than the timestamp of every transaction. It equals `i64::MAX`, because etcd, MySQL
    /// and Go programs store a TSO as `i64`.
    pub const MAX: Ts = Ts(i64::MAX as u64);

    /// Creates a timestamp from its raw value.
    pub const fn new(raw: u64) -> Self {
        Ts(raw)
    }

    /// Composes a timestamp from Unix milliseconds and the lower 18 bits of a logical counter.
    /// Saturates at [`Ts::MAX`], which is in the year 3084.
    pub const fn compose(physical_ms: u64, logical: u64) -> Self {
        if physical_ms > Self::MAX.physical() {
            return Self::MAX;
        }
        Ts(physical_ms << LOGICAL_BITS | (logical & ((1 << LOGICAL_BITS) - 1)))
    }

    /// The raw 64-bit value.
    pub const fn raw(self) -> u64 {
        self.0
    }

    /// The timestamp as `i64`, as in Go programs, etcd's JSON and protobuf's `int64`.
    pub const fn as_i64(self) -> i64 {
        self.0 as i64
    }

    /// The physical part: milliseconds since the Unix epoch.
    pub const fn physical(self) -> u64 {
        self.0 >> LOGICAL_BITS
    }

    /// The logical part: a counter within the millisecond.
    pub const fn logical(self) -> u64 {
        self.0 & ((1 << LOGICAL_BITS) - 1)
    }

    /// The next timestamp, saturating at [`Ts::MAX`].
    pub const fn next(self) -> Self {
        if self.0 >= Self::MAX.0 { Self::MAX } else { Ts(self.0 + 1) }
    }

    /// The previous timestamp, saturating at zero.
    pub const fn prev(self) -> Self {
        Ts(self.0.saturating_sub(1))
    }

    /// The timestamp `ms` milliseconds earlier, saturating at zero.
    pub const fn minus_millis(self, ms: u64) -> Self {
        Ts(self.0.saturating_sub(Self::compose(ms, 0).0))
    }
}

impl fmt::Display for Ts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl From<u64> for Ts {
    fn from(raw: u64) -> Self {
        Ts(raw)
    }
}

macro_rules! transaction_ts {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(Ts);

        impl $name {
            /// Less than the timestamp of every transaction.
            pub const ZERO: $name = $name(Ts::ZERO);
            /// Greater than the timestamp of every transaction.
            pub const MAX: $name = $name(Ts::MAX);

            /// Creates the timestamp from its raw value.
            pub const fn new(raw: u64) -> Self {
                $name(Ts::new(raw))
            }

            /// The timestamp as a plain [`Ts`].
            pub const fn ts(self) -> Ts {
                self.0
            }

            /// The raw 64-bit value.
            pub const fn raw(self) -> u64 {
                self.0.raw()
            }

            /// The timestamp as protobuf's `int64`.
            pub const fn as_i64(self) -> i64 {
                self.0.as_i64()
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl From<Ts> for $name {
            fn from(ts: Ts) -> Self {
                $name(ts)
            }
        }
    };
}

transaction_ts! {
    /// A transaction's start_ts. It identifies the transaction, and matches its prewrite with its
    /// commit.
    StartTs
}
transaction_ts! {
    /// A transaction's commit_ts. It orders the stream.
    CommitTs
}

/// Identifies a record, and gives the stream its order.
///
/// A commit_ts alone does not identify a record: with async commit, several transactions can share
/// it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RecordId {
    /// The transaction's commit_ts.
    pub commit_ts: CommitTs,
    /// The transaction's start_ts. Below `commit_ts`; equal in a fake binlog, which has no
    /// transaction.
    pub start_ts: StartTs,
}

impl RecordId {
    /// The highest possible ID of a record at `commit_ts`. Only a fake binlog has this ID.
    pub const fn last_at(commit_ts: CommitTs) -> Self {
        RecordId { commit_ts, start_ts: StartTs(commit_ts.ts()) }
    }

    /// Returns the position of a reader that has read up to and including this record. That is
    /// `commit_ts - 1` if more records with the same commit_ts may follow, and `commit_ts`
    /// otherwise.
    pub fn complete_through(self) -> CommitTs {
        let is_last = self >= Self::last_at(self.commit_ts);
        if is_last { self.commit_ts } else { CommitTs(self.commit_ts.ts().prev()) }
    }
}

impl fmt::Display for RecordId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "commit_ts {} start_ts {}", self.commit_ts, self.start_ts)
    }
}

/// A range of the stream: `(after, through]`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Range {
    /// The exclusive lower bound.
    pub after: CommitTs,
    /// The inclusive upper bound.
    pub through: CommitTs,
}

impl Range {
    /// Whether `ts` is in the range.
    pub fn contains(&self, ts: CommitTs) -> bool {
        self.after < ts && ts <= self.through
    }

    /// Whether the range contains no position.
    pub fn is_empty(&self) -> bool {
        self.through <= self.after
    }

    /// Whether the range contains all of `other`.
    pub fn covers(&self, other: Range) -> bool {
        self.after <= other.after && other.through <= self.through
    }

    /// Whether the ranges share a position.
    pub fn overlaps(&self, other: Range) -> bool {
        self.after.max(other.after) < self.through.min(other.through)
    }

    /// Sorts the ranges, and merges the ranges that overlap or are adjacent.
    pub fn join(ranges: &mut Vec<Range>) {
        ranges.sort_by_key(|range| range.after);
        ranges.dedup_by(|next, last| {
            let touch = next.after <= last.through;
            if touch {
                last.through = last.through.max(next.through);
            }
            touch
        });
    }
}

impl fmt::Display for Range {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "({}, {}]", self.after, self.through)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timestamp_equals_its_composed_parts() {
        let ts = Ts::new(454_044_713_247_703_041);
        assert_eq!(Ts::compose(ts.physical(), ts.logical()), ts);
        assert_eq!(Ts::compose(1_700_000_000_000, 100).raw(), 445_644_800_000_000_100);
    }

    #[test]
    fn a_range_excludes_its_lower_bound() {
        let range = Range { after: CommitTs::new(5), through: CommitTs::new(7) };
        assert!(!range.contains(CommitTs::new(5)));
        assert!(range.contains(CommitTs::new(6)) && range.contains(CommitTs::new(7)));
        assert!(!range.contains(CommitTs::new(8)));
    }

    #[test]
    fn records_of_one_commit_ts_are_ordered_by_start_ts() {
        let record = |commit_ts, start_ts| RecordId {
            commit_ts: CommitTs::new(commit_ts),
            start_ts: StartTs::new(start_ts),
        };
        assert!(record(7, 3) < record(7, 5) && record(7, 5) < record(8, 1));
        assert_eq!(record(7, 5).complete_through(), CommitTs::new(6));
        let last = RecordId::last_at(CommitTs::new(7));
        assert!(record(7, 6) < last && last < record(8, 1));
        assert_eq!(last.complete_through(), CommitTs::new(7));
    }

    #[test]
    fn results_stay_between_zero_and_max() {
        assert_eq!(Ts::MAX.next(), Ts::MAX);
        assert_eq!(Ts::ZERO.prev(), Ts::ZERO);
        assert_eq!(Ts::new(5).minus_millis(1), Ts::ZERO);
        // 814 488 days: as a TSO, they do not fit into 64 bits.
        assert_eq!(Ts::compose(1_700_000_000_000, 0).minus_millis(814_488 * 86_400_000), Ts::ZERO);
        assert_eq!(Ts::compose(u64::MAX, 7), Ts::MAX);
    }
}
