//! A drainer that crashes, with its destination.
//!
//! The position, the sink's statements and the order of its jobs are real. The loop around them is
//! a model.

use std::time::Duration;

use binlog_pump_client::RecordBatch;
use binlog_sink::internals::{Jobs, Statements};
use binlog_sink::{Checkpoint, Submissions};
use binlog_types::{CommitTs, Range, SchemaVersion};
use rand::RngExt as _;

use crate::destination::Destination;
use crate::event::{DrainerEvent, Event};
use crate::reader::Reader;
use crate::rows;
use crate::scheduler::Scheduler;
use crate::source::Source;
use crate::truth::Truth;

const MAX_SUBMISSIONS: usize = 6;

/// What a crash loses.
struct Process {
    reader: Reader,
    /// The batches keep their memory reserved until they are durable.
    position: Submissions<Checkpoint, Vec<RecordBatch>>,
    saved: Checkpoint,
    jobs: Jobs,
    idle_connections: usize,
    is_save_scheduled: bool,
}

pub(crate) struct Drainer {
    number: usize,
    process: Option<Process>,
    destination: Destination,
    /// The gaps that earlier processes were told of.
    gaps: Vec<Range>,
}

impl Drainer {
    pub(crate) fn new(number: usize, scheduler: &mut Scheduler) -> Self {
        scheduler.soon(Event::Drainer(number, DrainerEvent::Start));
        Drainer { number, process: None, destination: Destination::default(), gaps: Vec::new() }
    }

    pub(crate) fn checkpoint(&self) -> CommitTs {
        self.destination.position()
    }

    pub(crate) fn handle(
        &mut self,
        event: DrainerEvent,
        source: &dyn Source,
        scheduler: &mut Scheduler,
        truth: &Truth,
    ) {
        let own = |event| Event::Drainer(self.number, event);
        let Some(process) = &mut self.process else { return self.start(source, scheduler) };
        let may_crash = !matches!(event, DrainerEvent::Pull(_));
        match event {
            DrainerEvent::Start => panic!("the drainer runs already"),
            DrainerEvent::Pull(pump) => {
                let pause = process.reader.pull(pump, source, scheduler);
                scheduler.after(pause, own(DrainerEvent::Pull(pump)));
            }
            DrainerEvent::Execute(job, statements) => {
                self.destination.execute(&statements, scheduler);
                if matches!(statements, Statements::Keyed { .. }) && scheduler.loses_message() {
                    scheduler.reach("a statement runs twice");
                    scheduler.soon(own(DrainerEvent::Execute(job, statements)));
                } else {
                    scheduler.soon(own(DrainerEvent::Finished(job)));
                }
            }
            DrainerEvent::Finished(job) => {
                process.jobs.finish(job);
                process.idle_connections += 1;
            }
            DrainerEvent::SaveCheckpoint => {
                let checkpoint = process.position.durable();
                assert!(
                    checkpoint.commit_ts >= self.destination.position(),
                    "the checkpoint goes back"
                );
                self.destination.checkpoint = Some(checkpoint);
                process.saved = checkpoint;
                process.is_save_scheduled = false;
                self.destination
                    .check(truth, &[self.gaps.as_slice(), &process.reader.stream.gaps].concat());
            }
        }
        if may_crash && scheduler.chance(scheduler.faults.drainer_crash) {
            return self.crash(scheduler);
        }
        process.submit(truth, scheduler);
        while process.idle_connections > 0
            && let Some((job, statements)) = process.jobs.take_ready_job()
        {
            process.idle_connections -= 1;
            scheduler.soon(own(DrainerEvent::Execute(job, statements)));
        }
        if process.position.durable() != process.saved
            && !std::mem::replace(&mut process.is_save_scheduled, true)
        {
            let max_millis = if scheduler.chance(0.7) { 5 } else { 1000 };
            let pause = scheduler.up_to(Duration::from_millis(max_millis));
            scheduler.after(pause, own(DrainerEvent::SaveCheckpoint));
        }
    }

    fn start(&mut self, source: &dyn Source, scheduler: &mut Scheduler) {
        let saved = self.destination.checkpoint.unwrap_or_default();
        self.process = Some(Process {
            reader: Reader::new(source, saved.commit_ts, None, scheduler),
            position: Submissions::new(saved),
            saved,
            jobs: Jobs::new(self.destination.progress),
            idle_connections: scheduler.rng.random_range(1..=4),
            is_save_scheduled: false,
        });
        for pump in 0..source.pump_count() {
            scheduler.soon(Event::Drainer(self.number, DrainerEvent::Pull(pump)));
        }
    }

    fn crash(&mut self, scheduler: &mut Scheduler) {
        let process = self.process.take().unwrap();
        let is_busy = process.position.unfinished() > 0;
        scheduler.reach(if is_busy {
            "a drainer crashes while it applies"
        } else {
            "an idle drainer crashes"
        });
        self.gaps.extend(process.reader.stream.gaps);
        scheduler
            .cancel(|event| matches!(event, Event::Drainer(number, _) if *number == self.number));
        let outage = scheduler.up_to(scheduler.faults.max_delay);
        scheduler.after(outage, Event::Drainer(self.number, DrainerEvent::Start));
    }

    /// Compares the destination with the truth, at the end of a schedule.
    pub(crate) fn check(&self, truth: &Truth) {
        let gaps =
            self.process.iter().flat_map(|process| &process.reader.stream.gaps).chain(&self.gaps);
        self.destination.check(truth, &gaps.copied().collect::<Vec<_>>());
    }
}

impl Process {
    /// Moves the position past the finished jobs, and gives the sink what the stream has.
    fn submit(&mut self, truth: &Truth, scheduler: &mut Scheduler) {
        loop {
            self.position.finish(self.jobs.last_done_ticket());
            if self.position.unfinished() >= MAX_SUBMISSIONS {
                return;
            }
            let max_batches = scheduler.rng.random_range(1..=4);
            let batches = std::iter::from_fn(|| self.reader.next_batch(truth, scheduler));
            let batches: Vec<RecordBatch> = batches.take(max_batches).collect();
            let Some(through) = batches.last().map(|last| last.complete_through) else { return };
            let transactions: Vec<_> =
                batches.iter().flat_map(|batch| &batch.records).map(rows::decode).collect();
            let through = Checkpoint {
                commit_ts: through,
                schema_version: SchemaVersion(1),
                consistent: false,
            };
            if transactions.is_empty() {
                self.position.pass(through);
            } else {
                let ticket =
                    self.jobs.submit(&transactions, scheduler.rng.random_range(1..=4)).unwrap();
                self.position.add(ticket, through, batches);
            }
        }
    }
}
