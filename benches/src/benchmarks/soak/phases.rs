//! The timeline of a run. Times are in scaled *minutes*, each a thirtieth of the run's duration.

use std::ops::Range;
use std::time::{Duration, Instant};

pub(super) const MINUTES: f64 = 30.0;
pub(super) const RETENTION_MINUTES: f64 = 4.0;
pub(super) const ARCHIVE_INTERVAL_MINUTES: f64 = 0.5;

/// What runs concurrently with the writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Activity {
    /// The store grows to its retention, and the indexer begins.
    WarmUp,
    Nothing,
    ColdScans,
    Searches,
    Hold,
    /// GC deletes what was held.
    Release,
    Stall,
    /// The copier works off the backlog, and all readers follow.
    CatchUp,
}

pub(super) struct Phase {
    pub(super) name: &'static str,
    pub(super) activity: Activity,
    pub(super) minutes: Range<f64>,
}

const fn phase(name: &'static str, activity: Activity, minutes: Range<f64>) -> Phase {
    Phase { name, activity, minutes }
}

/// The steady state, which is the baseline for the other phases.
pub(super) const CALM: Phase = phase("calm", Activity::Nothing, 5.0..10.0);

pub(super) const PHASES: [Phase; 12] = [
    phase("warm-up", Activity::WarmUp, 0.0..5.0),
    CALM,
    phase("cold scan", Activity::ColdScans, 10.0..11.5),
    phase("search", Activity::Searches, 11.5..13.0),
    phase("hold", Activity::Hold, 13.0..15.0),
    phase("release", Activity::Release, 15.0..16.0),
    phase("short stall", Activity::Stall, 16.0..16.5),
    phase("short catch-up", Activity::CatchUp, 16.5..18.0),
    phase("stall", Activity::Stall, 18.0..23.0),
    phase("catch-up", Activity::CatchUp, 23.0..24.5),
    phase("late catch-up", Activity::CatchUp, 24.5..27.5),
    phase("end", Activity::Nothing, 27.5..MINUTES),
];

pub(super) fn stalls() -> impl Iterator<Item = &'static Phase> {
    PHASES.iter().filter(|phase| phase.activity == Activity::Stall)
}

/// Converts between the minutes of a run and real time.
#[derive(Clone, Copy)]
pub(super) struct RunClock {
    pub(super) begun: Instant,
    pub(super) minute: Duration,
}

impl RunClock {
    pub(super) fn at(self, minutes: f64) -> Instant {
        self.begun + self.minute.mul_f64(minutes)
    }

    pub(super) fn now(self) -> f64 {
        self.begun.elapsed().div_duration_f64(self.minute)
    }

    pub(super) async fn sleep_until(self, minutes: f64) {
        tokio::time::sleep_until(self.at(minutes).into()).await;
    }
}
