//! The time axis of a chart: its columns and its labels.

use std::time::Duration;

use binlog_inspect::{end_of_interval, start_of_interval};
use binlog_types::{CommitTs, Range, Ts};
use maud::{Html, html};

use crate::text;

const DAY_SECONDS: u64 = 86_400;
/// The possible lengths of a column, in seconds.
const STEPS: [u64; 20] = [
    1,
    2,
    5,
    10,
    15,
    30,
    60,
    120,
    300,
    600,
    900,
    1800,
    3600,
    10_800,
    21_600,
    43_200,
    DAY_SECONDS,
    7 * DAY_SECONDS,
    28 * DAY_SECONDS,
    364 * DAY_SECONDS,
];
const MAX_COLUMNS: u64 = 150;
/// In a range of at least this length, columns are whole minutes. The index has counts per minute,
/// so no binlog has to be read.
const MINUTE_COLUMNS_FROM: Duration = Duration::from_secs(15 * 60);
const MAX_LABELS: u64 = 9;

/// Divides a range into columns of equal length.
#[derive(Debug)]
pub(crate) struct Axis {
    pub(crate) range: Range,
    /// The length of a column.
    pub(crate) interval: Duration,
    /// The start of each column, and the end of the last one. In milliseconds since 1970.
    borders: Vec<u64>,
}

impl Axis {
    pub(crate) fn new(range: Range) -> Self {
        let first = range.after.ts().next().physical();
        let last = range.through.ts().physical();
        let span = Duration::from_millis(last.saturating_sub(first));
        let min_seconds = if span >= MINUTE_COLUMNS_FROM { 60 } else { 1 };
        let interval = round_up_to_step(span.as_secs().div_ceil(MAX_COLUMNS).max(min_seconds));
        let mut end = start_of_interval(first, interval);
        let mut borders = vec![end];
        while end <= last {
            // After a clock change, the next column begins earlier or later.
            let next = end_of_interval(end, interval);
            let aligned = start_of_interval(next, interval);
            end = if aligned > end { aligned } else { next };
            borders.push(end);
        }
        Axis { range, interval, borders }
    }

    pub(crate) fn columns(&self) -> usize {
        self.borders.len() - 1
    }

    /// The start of the first column and the end of the last one, in milliseconds since 1970.
    pub(crate) fn ends(&self) -> (u64, u64) {
        (self.borders[0], self.borders[self.columns()])
    }

    /// The column that contains a time, or the nearest one.
    pub(crate) fn column(&self, millis: u64) -> usize {
        self.borders
            .partition_point(|border| *border <= millis)
            .min(self.columns())
            .saturating_sub(1)
    }

    /// The part of the range that is in a column.
    pub(crate) fn range_of(&self, column: usize) -> Range {
        let border = |index: usize| {
            let before =
                self.borders.get(index).map_or(Ts::MAX, |millis| Ts::compose(*millis, 0).prev());
            CommitTs::from(before).max(self.range.after).min(self.range.through)
        };
        Range { after: border(column), through: border(column + 1) }
    }

    fn percent(&self, millis: u64) -> f64 {
        let (start, end) = self.ends();
        100.0 * (millis.max(start).min(end) - start) as f64 / (end - start).max(1) as f64
    }

    /// The CSS that positions an element at the time `ts`.
    pub(crate) fn style_at(&self, ts: CommitTs) -> String {
        format!("left:{:.2}%", self.percent(ts.ts().physical()))
    }

    /// The CSS that stretches an element over `range`.
    pub(crate) fn style_over(&self, range: Range) -> String {
        let [left, right] = [range.after, range.through].map(|ts| self.percent(ts.ts().physical()));
        format!("left:{left:.2}%;width:{:.2}%", right - left)
    }

    /// Labels some borders of columns with their times.
    pub(crate) fn labels(&self) -> Html {
        let (start, end) = self.ends();
        let length = round_up_to_step(
            ((end - start) / 1000).div_ceil(MAX_LABELS).max(self.interval.as_secs()),
        );
        let label = |millis: u64| match length.as_secs() {
            ..60 => text::format_millis(millis, "%T"),
            ..DAY_SECONDS if text::format_millis(millis, "%R") != "00:00" => {
                text::format_millis(millis, "%R")
            }
            _ => text::format_millis(millis, "%F"),
        };
        let labelled =
            self.borders.iter().filter(|millis| start_of_interval(**millis, length) == **millis);
        html! {
            div.labels {
                @for millis in labelled {
                    span style={ "left:" (format!("{:.2}", self.percent(*millis))) "%" } {
                        (label(*millis))
                    }
                }
            }
        }
    }
}

/// The shortest of the `STEPS` that lasts at least `seconds`, or else the longest.
fn round_up_to_step(seconds: u64) -> Duration {
    Duration::from_secs(
        STEPS.into_iter().find(|step| *step >= seconds).unwrap_or(364 * DAY_SECONDS),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_columns_cover_the_range_from_a_second_to_weeks() {
        for (seconds, interval) in
            [(0, 1), (100, 1), (600, 5), (1000, 60), (DAY_SECONDS, 600), (21 * DAY_SECONDS, 21_600)]
        {
            let after = Ts::compose(1_795_000_000_123, 5);
            let through = Ts::compose(after.physical() + seconds * 1000, 9);
            let axis = Axis::new(Range { after: after.into(), through: through.into() });
            assert_eq!(axis.interval.as_secs(), interval, "{seconds} s");
            let mut position = axis.range.after;
            for column in 0..axis.columns() {
                let range = axis.range_of(column);
                assert!(
                    range.after == position && !range.is_empty(),
                    "{seconds} s, column {column}"
                );
                assert_eq!(axis.column(range.through.ts().physical()), column);
                position = range.through;
            }
            assert_eq!(position, axis.range.through);
        }
    }
}
