//! Reports the progress of a table copy or a consistency check, and aborts it when a DDL changes
//! its table.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use binlog_catalog::names::QualifiedName;
use binlog_cli::text::counted;
use binlog_cli::time_left;
use binlog_types::CommitTs;
use binlog_upstream::Failure;
use tokio::time::{Instant, sleep};

use super::access::POLL_INTERVAL;
use super::position::expect_unchanged;
use crate::context::Context;

const LOG_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Progress<'a> {
    /// For example `copying shop.orders`.
    pub(super) title: String,
    pub(super) rows: &'a AtomicU64,
    /// TiDB's estimate.
    pub(super) expected_rows: u64,
}

impl Progress<'_> {
    /// Runs `work`, and calls `show` with a progress text many times a second. An error from `show`
    /// aborts the work.
    pub(super) async fn watch<T, E: Into<Failure>>(
        self,
        work: impl Future<Output = Result<T, E>>,
        mut show: impl FnMut(String) -> Result<(), Failure>,
    ) -> Result<T, Failure> {
        tokio::pin!(work);
        let mut baseline_rows = 0;
        let mut baseline_at = Instant::now();
        let mut logged_at = Instant::now();
        loop {
            let rows = self.rows.load(Ordering::Relaxed);
            // Measure the speed from the first count on, which includes the rows of earlier runs.
            // Start over when the count drops, as in the second pass of a comparison.
            if baseline_rows == 0 || rows < baseline_rows {
                baseline_rows = rows;
                baseline_at = Instant::now();
            }
            let text = match self.expected_rows {
                total if total <= rows => format!("{}: {}", self.title, counted(rows, "row")),
                total => format!(
                    "{}: {rows} of about {total} rows{}",
                    self.title,
                    time_left(baseline_at.elapsed(), rows - baseline_rows, total - baseline_rows)
                ),
            };
            if logged_at.elapsed() >= LOG_INTERVAL {
                logged_at = Instant::now();
                tracing::info!("{text}");
            }
            show(text)?;
            tokio::select! {
                result = &mut work => return result.map_err(E::into),
                () = sleep(POLL_INTERVAL) => {}
            }
        }
    }
}

/// Sets the activity that the status shows for a table. Fails if a DDL with a commit_ts above
/// `after` has changed, dropped or renamed the table.
pub(super) fn report_activity(
    context: &Context,
    name: &QualifiedName,
    after: CommitTs,
    activity: String,
) -> Result<(), Failure> {
    context.tables.with(name, |state| state.activity = Some(activity));
    expect_unchanged(context, name, after)
}
