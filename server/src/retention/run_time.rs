//! Measures the age of binlogs for GC, counting only the time during which this pump was running.
//!
//! The oracle's clock and the local wall clock can jump ahead together, even by weeks, which would
//! make all binlogs look expired. The monotonic clock does not jump, so whenever the oracle's time
//! advances faster than it, the excess does not count as age. The pump's downtime does not count
//! either: no new binlogs arrived, so no space had to be freed.

use std::time::Duration;

use binlog_storage::Store;
use binlog_types::{CommitTs, Range, Ts};

/// The metadata key under which the store keeps the skipped intervals.
pub(crate) const SKIPPED_TIME_META: &str = "skipped-time";
/// The threshold for skipping an interval. Shorter differences are normal: clocks are never exactly
/// equal, and pumps restart.
const MIN_SKIPPED: Duration = Duration::from_secs(60);

/// Remembers which intervals of the oracle's time do not count when the age of binlogs is measured.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RunTime {
    /// The last timestamp of the oracle, and the monotonic time at which it was fetched.
    last_fetched: Option<(Ts, Duration)>,
    /// The intervals that do not count, in ascending order.
    pub(crate) skipped: Vec<Range>,
}

impl RunTime {
    /// Reads the skipped intervals from the store. The time since the store's watermark is treated
    /// as downtime.
    pub(crate) fn open(store: &Store, now: Duration) -> Result<Self, binlog_storage::Error> {
        let watermark = store.watermark();
        let skipped =
            store.get_meta(SKIPPED_TIME_META)?.map_or_else(Vec::new, |bytes| decode_ranges(&bytes));
        Ok(RunTime {
            last_fetched: (watermark > CommitTs::ZERO).then(|| (watermark.ts(), now)),
            skipped,
        })
    }

    /// Records that the oracle's time is `ts` at the monotonic time `now`. Returns the interval to
    /// skip, if time has jumped since the last call.
    pub(crate) fn record(&mut self, ts: Ts, now: Duration) -> Option<Range> {
        let (last_ts, last_fetched_at) = self.last_fetched.unwrap_or((ts, now));
        if ts < last_ts {
            // A newer timestamp was recorded first, so ignore this one.
            return None;
        }
        self.last_fetched = Some((ts, now));
        let ran_millis =
            u64::try_from(now.saturating_sub(last_fetched_at).as_millis()).unwrap_or(u64::MAX);
        let expected = Ts::compose(last_ts.physical().saturating_add(ran_millis), 0);
        let jump = Duration::from_millis(ts.physical().saturating_sub(expected.physical()));
        if jump <= MIN_SKIPPED {
            return None;
        }
        let skipped = Range { after: expected.into(), through: ts.into() };
        self.skipped.push(skipped);
        Some(skipped)
    }

    /// Returns the position that lies `age` before `newest`, not counting the skipped intervals.
    pub(crate) fn position_at_age(&self, newest: CommitTs, age: Duration) -> CommitTs {
        let mut remaining_millis = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
        let mut position = newest.ts();
        for skipped in self.skipped.iter().rev().filter(|skipped| skipped.after < newest) {
            let ran_millis = position.physical().saturating_sub(skipped.through.ts().physical());
            if ran_millis >= remaining_millis {
                break;
            }
            remaining_millis -= ran_millis;
            position = skipped.after.ts();
        }
        CommitTs::from(position.minus_millis(remaining_millis))
    }

    /// Returns the deadline `end`, extended by the time that was skipped between `start` and the
    /// deadline.
    pub(crate) fn postpone(&self, start: Ts, mut end: Ts) -> Ts {
        for skipped in &self.skipped {
            let after = skipped.after.ts().max(start);
            let millis = skipped.through.ts().physical().saturating_sub(after.physical());
            if after < end && millis > 0 {
                end = Ts::compose(end.physical().saturating_add(millis), 0);
            }
        }
        end
    }

    pub(crate) fn encode_skipped(&self) -> Vec<u8> {
        let ends = self.skipped.iter().flat_map(|range| [range.after, range.through]);
        ends.flat_map(|end| end.raw().to_be_bytes()).collect()
    }
}

/// Decodes the bytes that [`RunTime::encode_skipped`] returns.
fn decode_ranges(bytes: &[u8]) -> Vec<Range> {
    let (ends, _) = bytes.as_chunks::<8>();
    let end = |bytes: [u8; 8]| CommitTs::new(u64::from_be_bytes(bytes));
    ends.as_chunks::<2>()
        .0
        .iter()
        .map(|[after, through]| Range { after: end(*after), through: end(*through) })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000;

    fn at(hours: u64) -> Ts {
        Ts::compose(hours * HOUR, 5)
    }

    fn hours(hours: u64) -> Duration {
        Duration::from_millis(hours * HOUR)
    }

    #[test]
    fn only_jumps_inside_a_period_postpone_its_end() {
        let mut run_time = RunTime::default();
        // The time jumps from 110 to 200, and from 210 to 300.
        for (oracle, monotonic) in [(100, 0), (200, 10), (300, 20)] {
            run_time.record(at(oracle), hours(monotonic));
        }
        let end = |start, end| run_time.postpone(at(start), at(end)).physical() / HOUR;
        assert_eq!([end(100, 105), end(100, 115), end(100, 125)], [105, 205, 305]);
        assert_eq!([end(150, 155), end(201, 205), end(301, 305)], [205, 205, 305]);
    }

    #[test]
    fn a_clock_jump_does_not_age_binlogs() {
        let mut run_time = RunTime::default();
        assert_eq!(
            run_time.record(at(1000), hours(0)),
            None,
            "nothing is known of what was before"
        );
        assert_eq!(run_time.record(at(1010), hours(10)), None);
        let before = |run_time: &RunTime, from: u64, by: u64| {
            run_time.position_at_age(at(from).into(), hours(by)).ts().physical() / HOUR
        };
        assert_eq!(before(&run_time, 1010, 24), 986);
        assert!(run_time.record(at(1371), hours(11)).is_some(), "fifteen days ahead");
        assert_eq!(run_time.record(at(1372), hours(12)), None);
        assert_eq!((before(&run_time, 1372, 1), before(&run_time, 1372, 24)), (1371, 988));
        // The watermark has not reached the jump yet.
        assert_eq!(before(&run_time, 1010, 24), 986);
        assert_eq!(before(&run_time, 1100, 24), 987);
        assert!(run_time.record(at(1500), hours(12)).is_some());
        assert_eq!(before(&run_time, 1502, 24), 990);
        assert_eq!(decode_ranges(&run_time.encode_skipped()), run_time.skipped);
        assert_eq!(run_time.record(at(1499), hours(13)), None, "an answer that was overtaken");
        assert_eq!(run_time.record(at(1501), hours(13)), None);
    }
}
