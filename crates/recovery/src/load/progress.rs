//! Shows how much of a backup is loaded: with a bar on a terminal, or else in the log.

use std::time::Duration;

use binlog_types::ByteSize;
use indicatif::{ProgressDrawTarget, ProgressStyle};
use tokio::time::Instant;

const LOG_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct LoadProgress {
    /// None: stderr is not a terminal.
    bar: Option<indicatif::ProgressBar>,
    total: u64,
    /// The bytes that earlier runs have loaded.
    start: u64,
    started_at: Instant,
    logged_at: Instant,
}

impl LoadProgress {
    pub(super) fn new(start: u64, total: u64) -> Self {
        let target = ProgressDrawTarget::stderr();
        let bar = (!target.is_hidden()).then(|| {
            let bar = indicatif::ProgressBar::with_draw_target(Some(total), target);
            let style = ProgressStyle::with_template("{spinner} [{bar:30}] {percent:>3}%  {msg}");
            bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
            bar
        });
        let now = Instant::now();
        LoadProgress { bar, total, start, started_at: now, logged_at: now }
    }

    /// Updates the progress. `read` is the number of bytes read from the files so far.
    pub(super) fn update(&mut self, read: u64) {
        let elapsed = self.started_at.elapsed().as_secs_f64();
        let rate = read.saturating_sub(self.start) as f64 / elapsed.max(0.001);
        let seconds_left = self.total.saturating_sub(read) as f64 / rate.max(1.0);
        let left = if elapsed < 1.0 { String::new() } else { format!(", about {seconds_left:.0} s left") };
        let text = format!("loaded {} of {}{left}", ByteSize(read), ByteSize(self.total));
        if let Some(bar) = &self.bar {
            bar.set_position(read);
            bar.set_message(text);
        } else if self.logged_at.elapsed() >= LOG_INTERVAL {
            self.logged_at = Instant::now();
            tracing::info!("{text}");
        }
    }

    pub(super) fn finish(&self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}
