//! The time span of a mistake, and the zones around it. All times are in milliseconds.

use std::ops::RangeInclusive;

use binlog_anomaly::incidents::MAX_PAUSE_MILLIS;

/// The maximum distance between the mistake and a linked transaction.
pub const REACH_MILLIS: i64 = MAX_PAUSE_MILLIS.cast_signed();
/// The maximum distance for any other transaction, unless the mistake is slow.
pub(super) const MIN_MARGIN_MILLIS: i64 = 2000;
/// Five 50 ms steps of a TSO's physical time.
pub(super) const MIN_SLACK_MILLIS: i64 = 250;

pub(super) type Span = RangeInclusive<i64>;

#[derive(Clone, Copy, Debug)]
pub(super) struct Period {
    pub(super) first: i64,
    pub(super) last: i64,
    /// The longest pause that is consistent with the cadence of the mistake.
    pub(super) slack: i64,
    /// The number of members from which that cadence was measured.
    pub(super) beats: usize,
}

impl Period {
    pub(super) fn widened(self, millis: i64) -> Span {
        self.first - millis..=self.last + millis
    }

    /// The zone in which the next transaction of the same action is expected.
    pub(super) fn core(self) -> Span {
        self.widened(self.slack)
    }

    pub(super) fn margin_millis(self) -> i64 {
        self.slack.max(MIN_MARGIN_MILLIS)
    }

    pub(super) fn margin(self) -> Span {
        self.widened(self.margin_millis())
    }

    pub(super) fn reach(self) -> Span {
        self.widened(REACH_MILLIS)
    }
}

pub(super) fn length(span: &Span) -> i64 {
    (span.end() - span.start()).max(0)
}

/// Three times the 90th percentile of the pauses between the sorted `times`.
pub(super) fn slack_of(times: &[i64]) -> i64 {
    (3 * pause_at(times, 90)).clamp(MIN_SLACK_MILLIS, REACH_MILLIS)
}

pub(super) fn median_pause(times: &[i64]) -> i64 {
    pause_at(times, 50)
}

/// A percentile of the pauses between sorted `times`, or 0 if there is none.
fn pause_at(times: &[i64], percent: usize) -> i64 {
    let mut pauses = Vec::from_iter(times.windows(2).map(|pair| pair[1] - pair[0]));
    let Some(last) = pauses.len().checked_sub(1) else { return 0 };
    *pauses.select_nth_unstable(last * percent / 100).1
}
