//! Compares the transaction rate in a time span with the rates in its *flanks*: the windows just
//! before and after it.

use std::ops::Range;

use super::period::{MIN_SLACK_MILLIS, Period, REACH_MILLIS, Span, length};

/// The significance level of a burst: its maximum probability under random arrivals.
pub(super) const BURST_CHANCE: f64 = 0.001;
pub(super) const MIN_BURST: usize = 3;
/// The number of slots per flank. Steady workload occupies at least this many slots of both flanks.
const SLOTS: i64 = 3;
/// A job is periodic if it has this many consecutive pauses that differ by at most
/// `MAX_JITTER_MILLIS`.
const MIN_RECURRENCES: usize = 3;
const MAX_JITTER_MILLIS: i64 = 1500;

/// The commit times of a set of transactions.
pub(super) struct Times {
    /// Sorted.
    pub(super) all: Vec<i64>,
    /// The observed span, outside which nothing is known.
    pub(super) known: Span,
}

/// A number of transactions over a duration.
#[derive(Clone, Copy)]
pub(super) struct Rate {
    pub(super) count: usize,
    millis: i64,
}

impl Rate {
    pub(super) fn expected_in(self, span: &Span) -> f64 {
        self.count as f64 * length(span) as f64 / self.millis.max(1) as f64
    }

    /// The log probability of `count` or more transactions in `span`, assuming that it has the same
    /// rate. This is the Chernoff bound for the binomial distribution.
    pub(super) fn log_chance(self, count: usize, span: &Span) -> f64 {
        let [inside, outside] = [count, self.count].map(|count| count as f64);
        let share = length(span).max(1) as f64 / (length(span).max(1) + self.millis) as f64;
        let all = inside + outside;
        let term = |count: f64, share: f64| count * (share * all / count.max(1.0)).ln();
        if inside <= share * all { 0.0 } else { term(inside, share) + term(outside, 1.0 - share) }
    }
}

impl Times {
    /// The positions of the times in `span`.
    pub(super) fn within(&self, span: &Span) -> Range<usize> {
        let start = self.all.partition_point(|time| time < span.start());
        start..self.all.partition_point(|time| time <= span.end()).max(start)
    }

    pub(super) fn rate(&self, span: &Span) -> Rate {
        Rate { count: self.within(span).len(), millis: length(span) }
    }

    fn flanks(&self, span: &Span) -> [Span; 2] {
        let millis = length(span).max(REACH_MILLIS);
        [
            (span.start() - millis).max(*self.known.start())..=span.start() - 1,
            span.end() + 1..=(span.end() + millis).min(*self.known.end()),
        ]
    }

    /// Extends each flank to the next transaction beyond it, which gives a better estimate for a
    /// rare shape.
    fn flanks_with_silence(&self, span: &Span) -> [Span; 2] {
        let [before, after] = self.flanks(span);
        let earlier = self.all[..self.within(&before).start].last().map(|time| time + 1);
        let later = self.all.get(self.within(&after).end).map(|time| time - 1);
        [
            earlier.unwrap_or(*self.known.start())..=*before.end(),
            *after.start()..=later.unwrap_or(*self.known.end()),
        ]
    }

    /// The rate in the quieter flank, because the other one may contain an unrelated burst.
    pub(super) fn calm_rate(&self, span: &Span) -> Rate {
        let [before, after] = self.flanks(span).map(|flank| self.rate(&flank));
        // A short flank is weak evidence, so apply add-one smoothing.
        let pause = |rate: Rate| rate.millis as f64 / (rate.count + 1) as f64;
        if pause(before) >= pause(after) { before } else { after }
    }

    /// The usual rate of steady workload around `span`, which a mistake may have stopped.
    pub(super) fn steady_rate(&self, span: &Span) -> Option<Rate> {
        let flanks = self.flanks(span);
        let [before, after] = flanks.each_ref().map(|flank| {
            let edge = |slot: i64| flank.start() + (flank.end() + 1 - flank.start()) * slot / SLOTS;
            let is_used = |slot: &i64| self.rate(&(edge(*slot)..=edge(slot + 1) - 1)).count > 0;
            (0..SLOTS).filter(is_used).count() as i64
        });
        let [earlier, later] = flanks.each_ref().map(|flank| self.rate(flank));
        // A short history leaves slots empty by chance.
        let fills_a_short_past =
            2 * earlier.millis < REACH_MILLIS && before >= 2 && earlier.count >= MIN_BURST;
        if before == 0 || before + after < SLOTS && !fills_a_short_past {
            return None;
        }
        let is_higher =
            |count, flank, other: Rate| other.log_chance(count, flank) < BURST_CHANCE.ln();
        if is_higher(earlier.count, &flanks[0], later) {
            // That was an unrelated burst, or the mistake stopped the workload.
            return if after >= 2 { Some(later) } else { (before == SLOTS).then_some(earlier) };
        }
        let both =
            Rate { count: earlier.count + later.count, millis: earlier.millis + later.millis };
        Some(if is_higher(later.count, &flanks[1], earlier) { earlier } else { both })
    }

    /// Extends `span` in both directions, for as long as the next time is within `max_pause`.
    pub(super) fn chain(&self, span: &Span, max_pause: i64) -> Span {
        let inside = self.within(span);
        let follow = |edge: i64, time: &i64| {
            if (time - edge).abs() <= max_pause { Ok(*time) } else { Err(edge) }
        };
        let (Ok(start) | Err(start)) =
            self.all[..inside.start].iter().rev().try_fold(*span.start(), follow);
        let (Ok(end) | Err(end)) = self.all[inside.end..].iter().try_fold(*span.end(), follow);
        start..=end
    }

    /// The span around `period` whose rate stands out most from both of its flanks, if any does.
    pub(super) fn burst(&self, period: Period) -> Option<Span> {
        self.least_likely_span(period, |before, after| [before, after])
    }

    /// Like [`Times::burst`], but for a burst that is still in progress.
    pub(super) fn unfinished_burst(&self, period: Period) -> Option<Span> {
        self.least_likely_span(period, |before, _| [before; 2])
    }

    /// `counted` receives the log probabilities relative to the flanks before and after the span,
    /// and both values that it returns must be small. Spans are ranked by the product of the
    /// probabilities, because with the weaker flank alone, a span would not be penalized for
    /// leaving part of the burst in the other flank.
    fn least_likely_span(&self, period: Period, counted: fn(f64, f64) -> [f64; 2]) -> Option<Span> {
        let mut best = (0.0, None);
        let mut span = period.widened(0);
        let doubled = |pause: &i64| (*pause < REACH_MILLIS).then(|| REACH_MILLIS.min(2 * pause));
        for pause in [0].into_iter().chain(std::iter::successors(Some(period.slack), doubled)) {
            span = self.chain(&span, pause);
            // A chain always ends in a pause, so that pause is not evidence.
            let pause = pause.max(period.slack) / 2;
            let padded = span.start() - pause..=span.end() + pause;
            let count = self.within(&span).len();
            let [before, after] = self
                .flanks_with_silence(&padded)
                .map(|flank| self.rate(&flank).log_chance(count, &padded));
            let [one, other] = counted(before, after);
            if count >= MIN_BURST && one.max(other) < BURST_CHANCE.ln() && one + other < best.0 {
                best = (one + other, Some(span.clone()));
            }
        }
        best.1
    }

    /// The runs of times that have no pause above `max_pause`.
    pub(super) fn episodes(&self, max_pause: i64) -> impl Iterator<Item = &[i64]> {
        self.all.chunk_by(move |one, next| next - one <= max_pause)
    }

    /// The number of episodes expected in the core by chance, estimated from all other episodes or
    /// from those in the flanks, whichever is higher.
    pub(super) fn episodes_by_chance(&self, period: Period) -> f64 {
        let core = period.core();
        let others = self
            .episodes(MIN_SLACK_MILLIS)
            .filter(|times| !times.iter().any(|time| core.contains(time)));
        let starts =
            Times { all: others.map(|times| times[0]).collect(), known: self.known.clone() };
        let [before, after] = self.flanks(&core);
        let expected = |span: Span| starts.rate(&span).expected_in(&core);
        expected(*before.start()..=*after.end()).max(expected(self.known.clone()))
    }

    /// Whether all transactions near `period` belong to a scheduled job.
    pub(super) fn recurs(&self, period: Period, max_pause: i64) -> bool {
        let episodes = Vec::from_iter(self.episodes(max_pause));
        let pauses = Vec::from_iter(episodes.windows(2).map(|pair| pair[1][0] - pair[0][0]));
        let near = &self.all[self.within(&period.margin())];
        let mut first = 0;
        let are_equal =
            |one: &i64, next: &i64| (one - next).abs() <= MAX_JITTER_MILLIS.min(one / 10);
        pauses.chunk_by(are_equal).any(|equal| {
            let job = &episodes[first..=first + equal.len()];
            first += equal.len();
            let last = job[equal.len()];
            let span = job[0][0]..=last[last.len() - 1];
            let largest = |is_far: bool| {
                let some = job.iter().filter(|run| period.reach().contains(&run[0]) != is_far);
                some.map(|run| run.len()).max()
            };
            equal.len() >= MIN_RECURRENCES
                && near.iter().all(|time| span.contains(time))
                && largest(true).is_some_and(|usual| largest(false) <= Some(2 * usual))
        })
    }
}
