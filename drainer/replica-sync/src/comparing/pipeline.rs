//! Checks several ranges of a table concurrently, and delivers their results in order.

use std::sync::Arc;
use std::time::Duration;

use binlog_snapshot::{ComparedRange, HalfReadRange, RangeComparison};
use binlog_upstream::Failure;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::compared_table::ComparedTable;
use super::snapshots::{LANES, Lane};
use super::totals::RangeTotals;
use super::verdict::{Interruption, Verdict};

/// How long a range should take. A DDL or a backup in the destination may have to wait for one.
const RANGE_TIME: Duration = Duration::from_millis(500);
const MIN_RANGE_ROWS: u64 = 256;
/// A range has at most this many times the rows of the last one.
const MAX_GROWTH: f64 = 8.0;

/// The task that finishes a range. If nobody waits for it, it still ends by its lane's deadline.
type RunningRange = JoinHandle<Result<ComparedRange, Interruption>>;

/// What the last finished range has taken.
#[derive(Clone, Copy, Default)]
struct RangeCost {
    rows: u64,
    time: Duration,
}

impl RangeCost {
    fn next_rows(self) -> u64 {
        let growth = RANGE_TIME.div_duration_f64(self.time).min(MAX_GROWTH);
        MIN_RANGE_ROWS.max((self.rows as f64 * growth) as u64)
    }
}

pub(super) async fn compare(
    compared_table: &ComparedTable<'_>,
    mut comparison: RangeComparison,
    mut totals: RangeTotals<'_>,
) -> Result<Verdict, Interruption> {
    comparison.seek(totals.progress());
    while comparison.has_next() && !totals.needs_copy() {
        let (sender, receiver) = mpsc::channel(LANES - 1);
        let starting = start_ranges(compared_table, &mut comparison, sender);
        let collecting = collect_ranges(&mut totals, receiver);
        // Each ends when the other has. A failed read must not cut a repair short.
        let (started, collected) = tokio::join!(starting, collecting);
        collected?;
        started?;
        comparison.seek(totals.progress());
    }
    Ok(totals.close().await?)
}

async fn start_ranges(
    compared_table: &ComparedTable<'_>,
    comparison: &mut RangeComparison,
    running: mpsc::Sender<RunningRange>,
) -> Result<(), Interruption> {
    let pace = compared_table.access.pace();
    let last_effort = Arc::new(Mutex::new(RangeCost::default()));
    while comparison.has_next()
        && let Ok(slot) = running.reserve().await
    {
        let mut lane = compared_table.lane().await?;
        let last = *last_effort.lock();
        let max_rows = last.next_rows().min(pace.max_step_rows());
        let began = Instant::now();
        let range = lane.deadline().limit(comparison.next(&mut lane.sides, max_rows)).await?;
        let rows = range.rows();
        slot.send(tokio::spawn(finish_range(range, lane, began, Arc::clone(&last_effort))));
        pace.rest(rows, last.time.max(began.elapsed())).await;
    }
    Ok(())
}

async fn finish_range(
    range: HalfReadRange,
    mut lane: Lane,
    began: Instant,
    last_effort: Arc<Mutex<RangeCost>>,
) -> Result<ComparedRange, Interruption> {
    let rows = range.rows();
    let deadline = lane.deadline();
    let compared = deadline.limit(range.finish(&mut lane.sides)).await?;
    lane.give_back().await?;
    *last_effort.lock() = RangeCost { rows, time: began.elapsed() };
    Ok(compared)
}

async fn collect_ranges(
    totals: &mut RangeTotals<'_>,
    mut running: mpsc::Receiver<RunningRange>,
) -> Result<(), Interruption> {
    while let Some(task) = running.recv().await {
        let range = task.await.map_err(|error| Failure::Permanent(error.to_string()))??;
        let is_given_up = range.is_given_up;
        totals.add(range).await?;
        if is_given_up || totals.needs_copy() {
            break;
        }
    }
    Ok(())
}
