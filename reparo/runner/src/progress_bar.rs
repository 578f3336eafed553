//! Reports the progress through a range: as a bar on a terminal, in the log, or to the caller of
//! [`with_progress`].

use binlog_cli::Progress;
use binlog_types::{CommitTs, Range, local_time};
use tokio::sync::watch;

use crate::counts::Counts;

/// The number of steps that make up 100% of the bar.
const BAR_LENGTH: u64 = 10_000;

tokio::task_local! {
    static OBSERVER: watch::Sender<f64>;
}

/// Runs `command`, and sends its progress to `observer` instead of showing it: the fraction of the
/// range that has been read, from 0 to 1.
pub async fn with_progress<T>(observer: watch::Sender<f64>, command: impl Future<Output = T>) -> T {
    OBSERVER.scope(observer, command).await
}

/// The progress through one range.
#[derive(Debug)]
pub struct ProgressBar {
    /// The display on the terminal or in the log. `None` if an observer gets the progress instead.
    shown: Option<Progress>,
    /// Describes the command, for example `restoring`.
    verb: &'static str,
    range: Range,
    /// The position at 0 %: the start of the range, or the first event if the range has no start.
    start: CommitTs,
}

impl ProgressBar {
    /// Shows the bar, and starts the timer.
    pub fn new(range: Range, verb: &'static str) -> Self {
        let has_observer = OBSERVER.try_with(|_| ()).is_ok();
        let shown = if has_observer { None } else { Some(Progress::start(0, BAR_LENGTH)) };
        ProgressBar { shown, verb, range, start: range.after }
    }

    /// Shows that everything at or below `position` is done. `first_commit_ts` is the commit_ts of
    /// the range's first event.
    pub fn update(
        &mut self,
        counts: &Counts,
        first_commit_ts: Option<CommitTs>,
        position: CommitTs,
    ) {
        if self.start.raw() == 0
            && let Some(first_commit_ts) = first_commit_ts
        {
            self.start = first_commit_ts;
        }
        let fraction = fraction(self.start, self.range.through, position);
        let Some(shown) = &mut self.shown else {
            let _ = OBSERVER.try_with(|observer| observer.send_replace(fraction));
            return;
        };
        let rows = counts.rows.total();
        let percent = (fraction * 100.0) as u64;
        let rate = rows as f64 / shown.elapsed().as_secs_f64().max(0.001);
        let text = || format!("{rows} rows, {rate:.0}/s, at {}", local_time(position.ts()));
        if let Some(time_left) = shown.update((fraction * BAR_LENGTH as f64) as u64, text) {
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

    /// Removes the bar.
    pub fn finish(&mut self) {
        self.shown = None;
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
    }
}
