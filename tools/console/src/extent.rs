//! The range that the source holds and that can be read without waiting.

use std::time::Duration;

use anyhow::ensure;
use binlog_inspect::Window;
use binlog_range::RangeSettings;
use binlog_status_page::page::Tone;
use binlog_types::{CommitTs, Range};
use maud::{Html, html};

use crate::command::Command;
use crate::console::Console;
use crate::parts::notice;
use crate::scope::Scope;
use crate::text;

/// A page warns if its data lags more than this behind the present. Some lag is normal, because an
/// idle pump advances only every few seconds.
const MAX_LAG: Duration = Duration::from_secs(30);

/// Where the binlogs begin, and up to where all pumps are complete.
///
/// Without `-stop`, reparo waits until all pumps have caught up with the fastest one. A page that
/// only shows changes ends at the slowest pump instead. So it answers at once, even if a pump is
/// stuck.
#[derive(Debug)]
pub(crate) struct Extent {
    pub(crate) range: Range,
    /// How far the end of `range` is behind the present. Without a registry, the newest binlog
    /// counts as the present.
    lag: Duration,
}

impl Extent {
    /// Reads the extent of the scope's tables. Pumps that capture other tables do not limit it.
    pub(crate) async fn read(console: &Console, scope: &Scope) -> anyhow::Result<Self> {
        let only_tables = Scope { table: scope.table.clone(), ..Scope::default() };
        let tables = Command::of_range(console, &only_tables).range()?.tables;
        let range = RangeSettings { tables, ..console.settings.window.range.clone() };
        let window = binlog_inspect::window_of_ranges(&range, &[]).await?;
        Self::of(console, &window).await
    }

    pub(crate) async fn of(console: &Console, window: &Window) -> anyhow::Result<Self> {
        let ranges = || window.holdings.iter().map(|holding| holding.range);
        // The slowest pump sets the end. Of replicas, the fastest one of each table is enough.
        let complete = window.complete_ranges.last().map(|range| range.through);
        let slowest = ranges().map(|range| range.through).min();
        let through = slowest.max(complete).unwrap_or_default().min(window.newest);
        let mut range =
            Range { after: ranges().map(|range| range.after).min().unwrap_or_default(), through };
        if range.after == CommitTs::ZERO && !range.is_empty() {
            // The source does not report where it begins, so read its first event.
            range.after = through;
            let everything = Scope { stop: through.to_string(), ..Scope::default() };
            let command = Command::of_range(console, &everything);
            command
                .look(|event| {
                    range.after = event.commit_ts().ts().prev().into();
                    false
                })
                .await?;
        }
        let present = if console.settings.window.range.cluster.has_registry() {
            console.now()
        } else {
            window.newest.ts()
        };
        let lag =
            present.max(window.newest.ts()).physical().saturating_sub(through.ts().physical());
        Ok(Extent { range, lag: Duration::from_millis(lag) })
    }

    /// The part of `range` that the source has.
    pub(crate) fn clamp(&self, range: Range) -> Range {
        Range {
            after: range.after.max(self.range.after),
            through: range.through.min(self.range.through),
        }
    }

    /// Returns the part of the scope's range that the source has, and the scope for a command that
    /// reads it.
    pub(crate) fn limit(&self, console: &Console, scope: &Scope) -> anyhow::Result<(Range, Scope)> {
        ensure!(!self.range.is_empty(), "the source has no binlogs yet");
        let range = self.clamp(scope.range(console.now())?);
        ensure!(
            !range.is_empty(),
            "this range is empty, or outside the binlogs. They reach from {}",
            text::range(self.range)
        );
        let mut scope = scope.within(range);
        if range.after == self.range.after {
            scope.start.clear();
        }
        Ok((range, scope))
    }

    /// Renders a warning if `range` reaches the end of the extent, and the pumps lag.
    pub(crate) fn warning(&self, range: Range) -> Html {
        html! {
            @if range.through == self.range.through && self.lag > MAX_LAG {
                (notice(Tone::Warning, html! {
                    "The pumps are complete only up to " (text::time(range.through.ts()))
                    ". This page omits the last "
                    (text::duration(self.lag)) ". " a href="/now" { "See what they wait for." }
                }))
            }
        }
    }
}
