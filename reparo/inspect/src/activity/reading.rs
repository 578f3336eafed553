//! Pushes the counting of a range down to the pumps, and reads the binlogs where counts are not
//! enough.

use std::time::Duration;

use binlog_anomaly::incidents::Finder;
use binlog_catalog::Event;
use binlog_error::Error;
use binlog_range::{CheckedRange, Counting};
use binlog_runner::Context;
use binlog_runner::read_events::read_and_count;
use binlog_types::{CommitTs, Range};

use super::accidents;
use super::groups::Grouping;
use super::interval::counted_interval;
use super::report::Activity;
use super::settings::{ActivityLimits, ActivitySettings};
use crate::incidents::{SEARCH_MILLIS, search_within, warning_of_swap};
use crate::own_undos::OwnUndos;

/// A pump reads about this much to send a single transaction.
const BLOCK_BYTES: u64 = 1 << 20;
const LONGER_INTERVALS: [Duration; 3] =
    [Duration::from_mins(15), Duration::from_hours(1), Duration::from_hours(24)];

const ONLY_LAST_DAY: &str =
    "note: in so large a range, only the last day is searched for loops and migrations";
const NOT_GROUPED: &str = "note: the updates are too many to group them by their columns \
                           unasked. With -start, reparo reads and groups all from there on";
const COUNTED_BY_PUMP: &str = "note: each pump has counted its own tables. The rows are exact, \
                               but a transaction may count once for each pump, and is ranked by \
                               its largest part";

/// How a pass gets the changes.
#[derive(Clone)]
enum Method {
    Read,
    Count { except: Vec<Range> },
}

struct Pass {
    activity: Activity,
    finder: Finder,
    /// How many transactions the pumps have counted instead of sending them.
    counted: u64,
}

struct Reading<'a> {
    /// What each pass starts with.
    empty: Activity,
    range: &'a CheckedRange,
    limits: ActivityLimits,
    context: &'a Context,
}

/// Returns `empty` with the changes of the range.
pub(super) async fn read_range(
    empty: Activity,
    range: &mut CheckedRange,
    settings: &ActivitySettings,
    limits: ActivityLimits,
    context: &Context,
) -> Result<Activity, Error> {
    let has_partial_counts = range.allow_partial_counts();
    let has_start = settings.range.bounds.after != CommitTs::ZERO;
    // The index of a pump knows neither the names from `-rename` nor the changed columns.
    let must_read = !settings.range.renames.is_empty() || empty.has_grouped && has_start;
    let mut reading = Reading { empty, range, limits, context };
    let pass = if must_read {
        reading.pass(Method::Read).await?
    } else {
        reading.count(has_partial_counts).await?
    };
    let mut activity = Activity { accidents: pass.finder.detector.accidents(), ..pass.activity };
    if pass.counted == 0 {
        add_incidents(&mut activity, &pass.finder, range.range);
    } else {
        let whole = range.range;
        let last_day = whole.through.ts().minus_millis(SEARCH_MILLIS).into();
        if activity.bytes.skipped > limits.max_read_bytes && whole.after < last_day {
            range.range.after = last_day;
            activity.summary.notes.push(ONLY_LAST_DAY.to_owned());
        }
        let found =
            search_within(range, &Default::default(), limits.max_read_bytes, context).await?;
        add_incidents(&mut activity, &found.finder, range.range);
        range.range = whole;
    }
    if let forgotten @ 1.. =
        activity.forgotten_ddls.max(pass.finder.detector.forgotten_statements())
    {
        activity.summary.notes.push(format!(
            "note: the lists omit up to {forgotten} DDLs that removed data. Choose a shorter \
             range"
        ));
    }
    if activity.interval != settings.interval {
        let note = "note: the range has too many bars, so the intervals are longer than -by";
        activity.summary.notes.push(note.to_owned());
    }
    Ok(activity)
}

fn add_incidents(activity: &mut Activity, finder: &Finder, range: Range) {
    activity.incidents = finder.incidents(range);
    activity.summary.notes.extend(finder.stale_swaps().iter().map(warning_of_swap));
}

impl Reading<'_> {
    /// Counts first, which also tells what it would cost to read.
    async fn count(&mut self, has_partial_counts: bool) -> Result<Pass, Error> {
        let mut pass = self.pass(Method::Count { except: Vec::new() }).await?;
        let Activity { bytes, summary, has_grouped, .. } = &pass.activity;
        if pass.counted == 0 {
            return Ok(pass);
        }
        let lacks_groups = *has_grouped && summary.counts.rows.updated > 0;
        let unread = bytes.skipped.min(pass.counted.saturating_mul(BLOCK_BYTES));
        if (lacks_groups || has_partial_counts) && unread <= self.limits.max_read_bytes {
            return self.pass(Method::Read).await;
        }
        if has_partial_counts {
            // Get the other parts of what the report shows.
            pass = self.pass(Method::Count { except: pass.notable_commits() }).await?;
            pass.activity.summary.notes.push(COUNTED_BY_PUMP.to_owned());
        }
        if lacks_groups {
            pass.activity.groups.clear();
            pass.activity.ungrouped_updates = 0;
            pass.activity.summary.notes.push(NOT_GROUPED.to_owned());
        }
        accidents::follow_samples(&mut pass.finder.detector, self.range, self.context).await?;
        Ok(pass)
    }

    /// Starts again with longer intervals while there are too many bars.
    async fn pass(&mut self, method: Method) -> Result<Pass, Error> {
        let max_bars = self.limits.max_bars;
        while let Some(longer) = LONGER_INTERVALS.iter().find(|one| **one > self.empty.interval) {
            let pass = self.read(method.clone(), max_bars).await?;
            if pass.activity.bars <= max_bars {
                return Ok(pass);
            }
            self.empty.interval = *longer;
        }
        self.read(method, usize::MAX).await
    }

    /// Stops early once there are more than `max_bars`.
    async fn read(&self, method: Method, max_bars: usize) -> Result<Pass, Error> {
        let Reading { range, context, .. } = *self;
        let mut activity = self.empty.clone();
        let interval_millis = counted_interval(activity.interval).as_millis() as u64;
        let counting = match method {
            Method::Read => None,
            Method::Count { except } => {
                Some(Counting { interval_millis, top: activity.top, uncounted: except })
            }
        };
        let mut reader = range.open_selective_reader(range.range, Vec::new(), counting).await?;
        let mut counted = 0;
        let mut finder = Finder::default();
        let mut own_undos = OwnUndos::new(activity.filter.clone());
        let mut grouping = Grouping::new(context.masks.clone());
        read_and_count(range.range, &mut reader, "reading", context, |batch, intervals| {
            for event in &batch.events {
                finder.add_event(event);
                let Some(seen) = own_undos.classify(event) else { continue };
                activity.add_event(&seen.event, seen.is_undo);
                match &*seen.event {
                    Event::Transaction(txn) if activity.has_grouped && seen.is_undo => {
                        grouping.add_undo(txn)
                    }
                    Event::Transaction(txn) if activity.has_grouped => grouping.add(txn),
                    _ => {}
                }
            }
            for (start_millis, interval) in intervals {
                counted += interval.transactions;
                activity.add_counted(start_millis, interval);
            }
            Ok(activity.bars <= max_bars)
        })
        .await?;
        activity.finish_transaction();
        activity.bytes = reader.read_bytes();
        activity.summary.gaps.extend_from_slice(reader.gaps());
        activity.ungrouped_updates = grouping.ungrouped_updates;
        activity.groups = grouping.finish();
        finder.end_transaction();
        Ok(Pass { activity, finder, counted })
    }
}

impl Pass {
    fn notable_commits(&self) -> Vec<Range> {
        let Activity { largest_transactions, longest_transactions, largest_delete, .. } =
            &self.activity;
        let ranked = largest_transactions.iter().chain(longest_transactions).chain(largest_delete);
        let commit = |through: CommitTs| Range { after: through.ts().prev().into(), through };
        let mut commits = ranked.map(|transaction| commit(transaction.commit_ts)).collect();
        Range::join(&mut commits);
        commits
    }
}
