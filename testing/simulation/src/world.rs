//! Runs one schedule: passes each event to its process, until all have finished.

use std::time::Duration;

use rand::RngExt as _;

use crate::binlogs::Binlogs;
use crate::capture::Capture;
use crate::drainer::Drainer;
use crate::event::Event;
use crate::faults::GIVES_UP;
use crate::reparo::Reparo;
use crate::scheduler::Scheduler;
use crate::sharing;
use crate::source::Source;
use crate::truth::Truth;

/// The time for slow messages to arrive, and for readers to catch up.
const CATCH_UP: Duration = Duration::from_secs(200);

/// Where the pumps get their records from.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Kind {
    Binlogs,
    Capture,
    /// Each pump captures only some tables.
    Sharing,
}

/// Panics if a check fails.
pub(crate) fn run(kind: Kind, scheduler: &mut Scheduler) {
    let faults = scheduler.faults;
    let mut source: Box<dyn Source> = match kind {
        Kind::Binlogs => Box::new(Binlogs::new(scheduler)),
        Kind::Capture => Box::new(Capture::new(scheduler)),
        Kind::Sharing => return sharing::run(scheduler),
    };
    let drainer_count = scheduler.rng.random_range(1..=2);
    let mut drainers: Vec<Drainer> =
        (0..drainer_count).map(|number| Drainer::new(number, scheduler)).collect();
    let mut truth = Truth::default();
    let mut reparo = None::<Reparo>;
    let reparo_start = scheduler.up_to(Duration::from_secs(10));
    scheduler.after(reparo_start, Event::StartReparo);
    let time_limit = source.longest_wait() + CATCH_UP;
    loop {
        match scheduler.next_event() {
            Event::Drainer(number, event) => {
                drainers[number].handle(event, &*source, scheduler, &truth)
            }
            Event::StartReparo => reparo = Some(Reparo::start(&*source, scheduler, &truth)),
            Event::ReparoPulls(pump) => {
                reparo.as_mut().unwrap().pull(pump, &*source, scheduler, &truth)
            }
            event => source.handle(event, scheduler, &mut truth),
        }
        let Some(faults_ended_at) = scheduler.faults_ended_at else { continue };
        let last = truth.last_commit_ts();
        let waits_for = if drainers.iter().any(|drainer| drainer.checkpoint() < last) {
            "a drainer"
        } else if !reparo.as_ref().is_some_and(|reparo| reparo.is_finished) {
            "reparo"
        } else if !source.is_finished(&truth) {
            "the source"
        } else {
            break;
        };
        let is_stuck = scheduler.now > faults_ended_at + time_limit;
        assert!(
            !is_stuck,
            "{time_limit:?} after the last fault, {waits_for} has not reached {last}"
        );
    }
    source.check(&truth);
    drainers.iter().for_each(|drainer| drainer.check(&truth));
    reparo.unwrap().check(&truth);
    let gaps = (0..source.pump_count()).flat_map(|pump| &source.log(pump).unwrap().gaps);
    for gap in gaps {
        assert!(
            faults.may_cause_gaps() || scheduler.situations.contains(GIVES_UP),
            "a pump reports the gap {gap}, but nothing could get lost"
        );
    }
}
