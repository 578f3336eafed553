//! Summarizes the rounds of a run as the median and the range of each result.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;

use crate::report::Report;

/// All rounds of one benchmark.
#[derive(Debug, Serialize)]
pub(crate) struct Summary {
    summary_of: &'static str,
    rounds: usize,
    figures: BTreeMap<String, Spread>,
}

#[derive(Debug, PartialEq, Serialize)]
struct Spread {
    median: f64,
    min: f64,
    max: f64,
}

impl Spread {
    fn of(values: Vec<f64>) -> Self {
        let extreme = |pick| values.iter().copied().fold(f64::NAN, pick);
        Spread {
            min: extreme(f64::min as fn(_, _) -> _),
            max: extreme(f64::max),
            median: median(values),
        }
    }
}

/// `values` must not be empty.
pub(crate) fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    let last = values.len() - 1;
    values[last / 2].midpoint(values[last.div_ceil(2)])
}

/// Summarizes the reports at each position. Every round has the same benchmarks in the same order.
pub(crate) fn summarize(rounds: &[Vec<Report>]) -> Vec<Summary> {
    let summary = |(position, first): (usize, &Report)| {
        let mut values = BTreeMap::<String, Vec<f64>>::new();
        for report in rounds.iter().filter_map(|round| round.get(position)) {
            for (name, value) in report.all_figures() {
                values.entry(name).or_default().push(value);
            }
        }
        let figures = values.into_iter().map(|(name, all)| (name, Spread::of(all))).collect();
        Summary { summary_of: first.name, rounds: rounds.len(), figures }
    };
    rounds.first().into_iter().flatten().enumerate().map(summary).collect()
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, median (range) of {} rounds:", self.summary_of, self.rounds)?;
        for (name, Spread { median, min, max }) in &self.figures {
            let digits = if median.abs() < 100.0 { 3 } else { 0 };
            write!(f, "\n  {name:<36} {median:.digits$} ({min:.digits$} to {max:.digits$})")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_ignores_outliers_and_order() {
        let spread = |median, min, max| Spread { median, min, max };
        assert_eq!(Spread::of(vec![3.0, 90.0, 1.0]), spread(3.0, 1.0, 90.0));
        assert_eq!(Spread::of(vec![4.0, 90.0, 1.0, 2.0]), spread(3.0, 1.0, 90.0));
        assert_eq!(Spread::of(vec![7.0]), spread(7.0, 7.0, 7.0));
    }
}
