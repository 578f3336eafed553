//! Reports the progress of a long task, as a progress bar on a terminal and as log lines otherwise.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use tokio::time::Instant;

const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// Estimates the time left, given that `done` of `total` units took `elapsed`. Returns an empty
/// text while it is too early to say.
///
/// ```
/// # use std::time::Duration;
/// assert_eq!(binlog_cli::time_left(Duration::from_secs(10), 25, 100), ", about 30 s left");
/// assert_eq!(binlog_cli::time_left(Duration::from_secs(10), 0, 100), "");
/// ```
pub fn time_left(elapsed: Duration, done: u64, total: u64) -> String {
    if done == 0 || elapsed.as_secs() < 1 {
        return String::new();
    }
    let seconds = elapsed.as_secs_f64() * total.saturating_sub(done) as f64 / done as f64;
    format!(", about {seconds:.0} s left")
}

/// The progress of one task. Dropping it removes the progress bar.
#[derive(Debug)]
pub struct Progress {
    /// The bar, or `None` if stderr is not a terminal.
    bar: Option<ProgressBar>,
    start: u64,
    total: u64,
    started_at: Instant,
    logged_at: Instant,
}

impl Progress {
    /// Shows the bar, and starts the clock. `start` is how much of `total` earlier runs have
    /// completed.
    pub fn start(start: u64, total: u64) -> Self {
        let target = ProgressDrawTarget::stderr();
        let bar = (!target.is_hidden()).then(|| {
            let style = ProgressStyle::with_template("{spinner} [{bar:30}] {percent:>3}%  {msg}");
            ProgressBar::with_draw_target(Some(total), target)
                .with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
        });
        Progress { bar, start, total, started_at: Instant::now(), logged_at: Instant::now() }
    }

    /// The time since the start.
    pub fn elapsed(&self) -> Duration {
        self.started_at.elapsed()
    }

    /// Advances the bar to `done`, and labels it with `text`. If there is no bar, returns the
    /// [`time_left`] whenever the caller should log a line.
    pub fn update(&mut self, done: u64, text: impl FnOnce() -> String) -> Option<String> {
        let left = time_left(
            self.elapsed(),
            done.saturating_sub(self.start),
            self.total.saturating_sub(self.start),
        );
        if let Some(bar) = &self.bar {
            bar.set_position(done);
            bar.set_message(text() + &left);
        } else if self.logged_at.elapsed() >= LOG_INTERVAL {
            self.logged_at = Instant::now();
            return Some(left);
        }
        None
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}
