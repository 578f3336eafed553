//! Pumps share a cluster, while they crash and tables move between them. One more pump, the
//! *oracle*, captures everything. Readers do not know it, and must get what it has.
//!
//! `site` has the pumps and their operator, `tidb` writes the tables, and `checks` judges what each
//! `reader` has got.

mod checks;
mod pump;
mod reader;
mod shares;
mod site;
mod tidb;

use std::time::Duration;

use binlog_types::CommitTs;
use rand::RngExt as _;
use rand::seq::IteratorRandom as _;

use self::reader::Reader;
use self::shares::Shares;
use self::site::Site;
use crate::event::Event;
use crate::scheduler::Scheduler;

const TIME_WITH_FAULTS: Duration = Duration::from_secs(30);
/// Far more than abandoned transactions, slow messages and pauses between attempts can take.
const LONGEST_WAIT: Duration = Duration::from_secs(600);

struct World {
    site: Site,
    /// Also those that have ended.
    readers: Vec<Reader>,
}

/// Panics if a check fails.
pub(crate) fn run(scheduler: &mut Scheduler) {
    // Waiting for these would take most of the time. The schedules of replicas have them.
    scheduler.faults.forgotten_request = 0.0;
    let mut world = World { site: Site::new(scheduler), readers: Vec::new() };
    let may_lose = scheduler.faults.has_long_outages || world.site.is_careless;
    scheduler.after(Duration::ZERO, Event::CaptureStep);
    for wanted in [Shares::all(), Shares::random(&mut scheduler.rng)] {
        world.start_reader(wanted, CommitTs::ZERO, None, scheduler);
    }
    while scheduler.now < TIME_WITH_FAULTS {
        world.handle_event(scheduler);
    }
    scheduler.end_faults();
    let settled_at = world.catch_up(scheduler);
    world.go_on_without_a_pump(settled_at, scheduler);
    world.catch_up(scheduler);
    checks::check_oracle(&world.site, scheduler);
    for reader in &world.readers {
        checks::check_reader(&world.site, reader, scheduler);
        let is_whole = !reader.has_failed && reader.stream.gaps.is_empty();
        assert!(is_whole || may_lose, "a reader lacks something, but nothing could get lost");
    }
}

impl World {
    fn handle_event(&mut self, scheduler: &mut Scheduler) {
        match scheduler.next_event() {
            Event::ReaderPulls { reader, .. } if !self.readers[reader].is_running => {}
            Event::ReaderPulls { reader, pump } => {
                let pause = self.readers[reader].pull(pump, &self.site.pumps[pump], scheduler);
                scheduler.after(pause, Event::ReaderPulls { reader, pump });
            }
            _ => {
                self.site.cluster.set_time(scheduler.now);
                let has_faults = scheduler.faults_ended_at.is_none();
                if has_faults {
                    self.site.disturb(scheduler);
                    self.disturb_readers(scheduler);
                }
                self.site.work(scheduler);
                let pause =
                    scheduler.up_to(Duration::from_millis(if has_faults { 60 } else { 300 }));
                scheduler.after(pause, Event::CaptureStep);
            }
        }
    }

    fn start_reader(
        &mut self,
        wanted: Shares,
        after: CommitTs,
        through: Option<CommitTs>,
        scheduler: &mut Scheduler,
    ) {
        let reader = self.readers.len();
        let pumps = self.site.pumps.len();
        scheduler.note(|| format!("reader {reader} wants {wanted:?} in ({after}, {through:?}]"));
        self.readers.push(Reader::new(wanted, after, through, pumps, scheduler));
        (0..pumps).for_each(|pump| scheduler.soon(Event::ReaderPulls { reader, pump }));
    }

    /// Restarts a reader at its position, as a drainer does, or starts one for a range, as reparo
    /// does, or does nothing.
    fn disturb_readers(&mut self, scheduler: &mut Scheduler) {
        let rng = &mut scheduler.rng;
        match rng.random_range(0..1000) {
            0..2 => {
                let running = self.readers.iter_mut().filter(|reader| reader.is_running);
                let Some(old) = running.choose(rng) else { return };
                old.is_running = false;
                let Reader { read, through, .. } = *old;
                let wanted = old.wanted.clone();
                self.start_reader(wanted, read.through, through, scheduler);
            }
            2..4 => {
                let commits = self.site.cluster.tikv.transactions.committed.keys();
                let Some(id) = commits.choose(rng).copied() else { return };
                let wanted = if rng.random() { Shares::all() } else { Shares::random(rng) };
                let now = self.site.now().max(id.commit_ts);
                self.start_reader(wanted, id.commit_ts.ts().prev().into(), Some(now), scheduler);
            }
            _ => {}
        }
    }

    fn run_until(
        &mut self,
        goal: &str,
        scheduler: &mut Scheduler,
        is_done: impl Fn(&World) -> bool,
    ) {
        let limit = scheduler.now + LONGEST_WAIT;
        while !is_done(self) {
            assert!(scheduler.now < limit, "without faults, it never happens that {goal}");
            self.handle_event(scheduler);
        }
    }

    /// Lets the transactions end. Returns a moment after all commits.
    fn end_transactions(&mut self, scheduler: &mut Scheduler) -> CommitTs {
        self.run_until("all transactions end", scheduler, |world| {
            world.site.cluster.tikv.transactions.running() == 0
        });
        let now = self.site.now();
        let last = self.site.cluster.tikv.transactions.committed.keys().next_back();
        last.map_or(now, |id| id.commit_ts.max(now))
    }

    /// Returns a moment after all moves and commits, which the oracle and the readers have reached.
    fn catch_up(&mut self, scheduler: &mut Scheduler) -> CommitTs {
        self.run_until("all pumps run", scheduler, |world| world.site.is_settled());
        let end = self.end_transactions(scheduler);
        self.run_until("all readers catch up", scheduler, |world| {
            let mut running = world.readers.iter().filter(|reader| reader.is_running);
            world.site.oracle.log.watermark >= end
                && running.all(|reader| reader.read.through >= end)
        });
        end
    }

    /// A pump that is down must hold up exactly the readers of shares that no other pump has. That
    /// includes new readers, who cannot ask it what it selects.
    fn go_on_without_a_pump(&mut self, after: CommitTs, scheduler: &mut Scheduler) {
        let down = scheduler.rng.random_range(0..self.site.pumps.len());
        self.site.keep_down(down, scheduler);
        for wanted in [Shares::all(), Shares::random(&mut scheduler.rng)] {
            self.start_reader(wanted, after, None, scheduler);
        }
        self.site.write_rows(scheduler);
        let end = self.end_transactions(scheduler);
        self.run_until("readers pass a pump that they do not need", scheduler, |world| {
            let mut running = world.readers.iter().filter(|reader| reader.is_running);
            world.site.pumps.iter().all(|pump| !pump.is_up() || pump.log.watermark >= end)
                && running.all(|reader| reader.read.through >= end || !world.can_serve(reader))
        });
        for reader in self.readers.iter().filter(|reader| reader.is_running) {
            if self.can_serve(reader) {
                scheduler.reach("a reader passes a pump that is down");
            } else {
                scheduler.reach("a reader waits for a pump that is down");
                assert!(reader.read.through < end, "a reader has passed a pump that it needs");
            }
        }
        self.site.pumps[down].down_until = Some(scheduler.now);
    }

    fn can_serve(&self, reader: &Reader) -> bool {
        let running = || self.site.pumps.iter().filter(|pump| pump.is_up());
        reader.wanted.iter().all(|share| running().any(|pump| pump.flags.contains(share)))
    }
}
