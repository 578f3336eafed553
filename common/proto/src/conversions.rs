//! Converts ranges, gaps and fragments to and from the messages of our own protocol.

use binlog_types::{CommitTs, Fragment, Gap, Range};

use crate::store::{self, GapInfo, RangeInfo};

impl From<Range> for RangeInfo {
    fn from(range: Range) -> Self {
        RangeInfo { after: range.after.raw(), through: range.through.raw() }
    }
}

impl From<RangeInfo> for Range {
    fn from(range: RangeInfo) -> Self {
        Range { after: CommitTs::new(range.after), through: CommitTs::new(range.through) }
    }
}

impl From<&Gap> for GapInfo {
    fn from(Gap { range, reason }: &Gap) -> Self {
        GapInfo {
            after: range.after.raw(),
            through: range.through.raw(),
            reason: reason.to_string(),
        }
    }
}

impl From<&GapInfo> for Gap {
    fn from(gap: &GapInfo) -> Self {
        let range = Range { after: CommitTs::new(gap.after), through: CommitTs::new(gap.through) };
        Gap::new(range, gap.reason.as_str())
    }
}

impl From<Fragment> for store::Fragment {
    fn from(fragment: Fragment) -> Self {
        store::Fragment {
            commit_ts: fragment.commit_ts.raw(),
            start_ts: fragment.start_ts.raw(),
            schema_version: fragment.schema_version.0,
            flags: u32::from(fragment.ddl) | u32::from(fragment.fake) << 1,
            sequence: fragment.sequence,
            last: fragment.last,
            extra: fragment.extra,
            payload: fragment.payload,
        }
    }
}
