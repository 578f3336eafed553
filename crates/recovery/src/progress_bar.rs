//! Shows how much of a range is done: with a bar on a terminal, in the log, or to the caller of [`with_progress`].

use std::time::Duration;

use binlog_types::{CommitTs, Range, local_time};
use indicatif::{ProgressDrawTarget, ProgressStyle};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::counts::Counts;

const LOG_INTERVAL: Duration = Duration::from_secs(5);
/// The number of steps that make up 100% of the bar.
const BAR_LENGTH: u64 = 10_000;

tokio::task_local! {
    static OBSERVER: watch::Sender<f64>;
}

/// Runs `command`, and sends its progress to `observer` instead of showing it: the share of the range that is read, from
/// 0 to 1.
pub async fn with_progress<T>(observer: watch::Sender<f64>, command: impl Future<Output = T>) -> T {
    OBSERVER.scope(observer, command).await
}

#[derive(Debug)]
pub(crate) struct ProgressBar {
    /// None: stderr is not a terminal.
    bar: Option<indicatif::ProgressBar>,
    /// Describes the command, for example `restoring`.
    verb: &'static str,
    range: Range,
    /// The position at 0 %: the start of the range, or the first event if the range has no start.
    start: CommitTs,
    started_at: Instant,
    logged_at: Instant,
}

impl ProgressBar {
    /// Shows the bar, and starts to measure the time.
    pub(crate) fn new(range: Range, verb: &'static str) -> Self {
        let target = ProgressDrawTarget::stderr();
        let is_observed = OBSERVER.try_with(|_| ()).is_ok();
        let bar = (!target.is_hidden() && !is_observed).then(|| {
            let bar = indicatif::ProgressBar::with_draw_target(Some(BAR_LENGTH), target);
            let style = ProgressStyle::with_template("{spinner} [{bar:30}] {percent:>3}%  {msg}");
            bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
            bar
        });
        let now = Instant::now();
        ProgressBar { bar, verb, range, start: range.after, started_at: now, logged_at: now }
    }

    /// Shows that everything at or below `position` is done. `first_commit_ts` is the commit_ts of the range's first
    /// event.
    pub(crate) fn update(&mut self, counts: &Counts, first_commit_ts: Option<CommitTs>, position: CommitTs) {
        if self.start.raw() == 0
            && let Some(first_commit_ts) = first_commit_ts
        {
            self.start = first_commit_ts;
        }
        let elapsed = self.started_at.elapsed();
        let fraction = fraction(self.start, self.range.through, position);
        if OBSERVER.try_with(|observer| observer.send_replace(fraction)).is_ok() {
            return;
        }
        let rate = counts.rows.total() as f64 / elapsed.as_secs_f64().max(0.001);
        let time_left = time_left(elapsed, fraction);
        if let Some(bar) = &self.bar {
            bar.set_position((fraction * BAR_LENGTH as f64) as u64);
            bar.set_message(format!(
                "{} rows, {rate:.0}/s, at {}{time_left}",
                counts.rows.total(),
                local_time(position.ts())
            ));
        } else if self.logged_at.elapsed() >= LOG_INTERVAL {
            self.logged_at = Instant::now();
            let (rows, percent) = (counts.rows.total(), (fraction * 100.0) as u64);
            tracing::info!(
                rows,
                rows_per_second = rate as u64,
                percent,
                position = position.raw(),
                at = local_time(position.ts()),
                "{}{time_left}",
                self.verb
            );
        }
    }

    pub(crate) fn finish(&self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

/// Returns how much of the range is at or below `position`, from 0 to 1.
fn fraction(start: CommitTs, through: CommitTs, position: CommitTs) -> f64 {
    let length = through.raw().saturating_sub(start.raw());
    if length == 0 {
        return 1.0;
    }
    (position.raw().saturating_sub(start.raw()) as f64 / length as f64).clamp(0.0, 1.0)
}

/// Formats an estimate of the remaining time. Returns an empty string if it is too early to estimate.
fn time_left(elapsed: Duration, fraction: f64) -> String {
    if fraction < 0.01 || elapsed.as_secs() < 1 {
        return String::new();
    }
    let seconds = elapsed.as_secs_f64() * (1.0 - fraction) / fraction;
    format!(", about {seconds:.0} s left")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fraction_stays_between_nothing_and_all() {
        let at = |o, t, p| fraction(CommitTs::new(o), CommitTs::new(t), CommitTs::new(p));
        assert_eq!(at(100, 200, 150), 0.5);
        assert_eq!(at(100, 200, 50), 0.0);
        assert_eq!(at(100, 200, 500), 1.0);
        assert_eq!(at(100, 100, 100), 1.0);
        assert_eq!(time_left(Duration::from_secs(10), 0.5), ", about 10 s left");
        assert_eq!(time_left(Duration::from_secs(10), 0.0), "");
    }
}
