//! The only source of time, order and chance in a schedule.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::event::Event;
use crate::faults::Faults;

/// The longest time for which a pump is down.
pub(crate) const MAX_OUTAGE: Duration = Duration::from_secs(900);

#[derive(Debug)]
pub(crate) struct Scheduler {
    pub(crate) now: Duration,
    pub(crate) seed: u64,
    pub(crate) rng: SmallRng,
    /// The faults that still happen.
    pub(crate) faults: Faults,
    pub(crate) faults_ended_at: Option<Duration>,
    /// By their time. Events of the same time keep the order in which they were added.
    events: BTreeMap<(Duration, u64), Event>,
    added_events: u64,
    /// The rare situations that this schedule has reached.
    pub(crate) situations: BTreeSet<&'static str>,
    /// All events and notes. `None`: they are not recorded, which is faster.
    pub(crate) trace: Option<Vec<String>>,
}

impl Scheduler {
    pub(crate) fn new(seed: u64, has_trace: bool) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed);
        let faults = Faults::random(&mut rng);
        Scheduler {
            now: Duration::ZERO,
            seed,
            rng,
            faults,
            faults_ended_at: None,
            events: BTreeMap::new(),
            added_events: 0,
            situations: BTreeSet::new(),
            trace: has_trace.then(|| vec![format!("{faults:?}")]),
        }
    }

    /// Takes the next event, and moves the time to it.
    pub(crate) fn next_event(&mut self) -> Event {
        let ((at, _), event) = self.events.pop_first().expect("something is always scheduled");
        self.now = at;
        self.note(|| format!("{event:?}"));
        event
    }

    pub(crate) fn after(&mut self, delay: Duration, event: Event) {
        self.added_events += 1;
        self.events.insert((self.now + delay, self.added_events), event);
    }

    /// Schedules an event after the time that a message or a disk takes.
    pub(crate) fn soon(&mut self, event: Event) {
        let delay = self.delay();
        self.after(delay, event);
    }

    /// Like [`Scheduler::soon`], but the message may get lost.
    pub(crate) fn send(&mut self, event: Event) {
        if !self.loses_message() {
            self.soon(event);
        }
    }

    /// Removes the timers and the messages of a process that has crashed.
    pub(crate) fn cancel(&mut self, is_cancelled: impl Fn(&Event) -> bool) {
        self.events.retain(|_, event| !is_cancelled(event));
    }

    pub(crate) fn delay(&mut self) -> Duration {
        let is_slow = self.chance(self.faults.slow_message);
        self.up_to(if is_slow { self.faults.max_delay } else { Duration::from_millis(2) })
    }

    pub(crate) fn loses_message(&mut self) -> bool {
        self.chance(self.faults.lost_message)
    }

    pub(crate) fn chance(&mut self, probability: f64) -> bool {
        probability > 0.0 && self.rng.random_bool(probability)
    }

    pub(crate) fn up_to(&mut self, max: Duration) -> Duration {
        Duration::from_micros(self.rng.random_range(0..=max.as_micros() as u64))
    }

    /// No new fault begins. Processes that are down still start at their time.
    pub(crate) fn end_faults(&mut self) {
        self.note(|| "the faults end".to_owned());
        self.faults = Faults::default();
        self.faults_ended_at = Some(self.now);
    }

    pub(crate) fn reach(&mut self, situation: &'static str) {
        self.note(|| situation.to_owned());
        self.situations.insert(situation);
    }

    /// Adds a line to the trace.
    pub(crate) fn note(&mut self, text: impl FnOnce() -> String) {
        if let Some(trace) = &mut self.trace {
            trace.push(format!("{:11.6} {}", self.now.as_secs_f64(), text()));
        }
    }
}
