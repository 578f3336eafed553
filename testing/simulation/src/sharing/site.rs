//! The cluster, its pumps, and the operator who moves shares between them.

use std::time::Duration;

use binlog_types::CommitTs;
use rand::RngExt as _;
use rand::seq::{IndexedRandom as _, IteratorRandom as _};

use super::pump::Pump;
use super::shares::{Share, Shares};
use super::tidb::Tidb;
use crate::capture::cluster::Cluster;
use crate::capture::tikv::transactions::Sent;
use crate::scheduler::Scheduler;

/// A pump does this many things in a step. With fewer, it would rarely catch up between two faults.
const PUMP_SPEED: usize = 4;
/// How long a dropped share may wait for its new pump. Readers that get there first must fail.
const LONGEST_NEGLECT: Duration = Duration::from_secs(25);

/// One half of a move.
struct Restart {
    pump: usize,
    flags: Shares,
}

/// A move whose first pump is starting.
struct Move {
    first_pump: usize,
    second: Restart,
    not_before: Duration,
}

pub(super) struct Site {
    pub(super) cluster: Cluster,
    pub(super) tidb: Tidb,
    /// The pumps that readers know.
    pub(super) pumps: Vec<Pump>,
    /// Captures everything, and never crashes.
    pub(super) oracle: Pump,
    moving: Option<Move>,
    /// Whether the operator may drop a share before the other pump has taken it.
    pub(super) is_careless: bool,
}

impl Site {
    pub(super) fn new(scheduler: &mut Scheduler) -> Self {
        let mut cluster = Cluster::new(3..=5, scheduler);
        cluster.tikv.keys = Tidb::keys();
        let rng = &mut scheduler.rng;
        let mut selections = vec![Vec::new(); cluster.subscribers.len() - 1];
        for share in Share::ALL {
            for _ in 0..*[1, 1, 2].choose(rng).unwrap() {
                selections.iter_mut().choose(rng).unwrap().push(share);
            }
        }
        Site {
            cluster,
            tidb: Tidb::new(rng),
            pumps: selections.into_iter().map(Shares::at_least).map(Pump::new).collect(),
            oracle: Pump::new(Shares::all()),
            moving: None,
            is_careless: rng.random_bool(0.25),
        }
    }

    pub(super) fn now(&mut self) -> CommitTs {
        CommitTs::new(self.cluster.tikv.transactions.read())
    }

    /// Whether all pumps run, and no share moves.
    pub(super) fn is_settled(&self) -> bool {
        self.moving.is_none() && self.pumps.iter().all(Pump::is_up)
    }

    /// Begins a transaction, a move or a fault, or does nothing.
    pub(super) fn disturb(&mut self, scheduler: &mut Scheduler) {
        let pump = scheduler.rng.random_range(0..self.pumps.len());
        match scheduler.rng.random_range(0..1000) {
            0..50 => self.write_rows(scheduler),
            50..58 if !self.tidb.is_in_ddl() => {
                self.tidb.begin_ddl(&mut self.cluster.tikv.transactions, &mut scheduler.rng)
            }
            60..66 => self.cluster.change_region(scheduler),
            66 => self.cluster.fail_store(scheduler),
            70..73 => self.crash(pump, scheduler),
            80..85 if self.moving.is_none() => self.begin_move(pump, scheduler),
            _ => {}
        }
    }

    /// Transactions that begin together often share their commit_ts.
    pub(super) fn write_rows(&mut self, scheduler: &mut Scheduler) {
        for _ in 0..scheduler.rng.random_range(1..=3) {
            self.tidb.write_rows(&mut self.cluster.tikv.transactions, &mut scheduler.rng);
        }
    }

    fn crash(&mut self, pump: usize, scheduler: &mut Scheduler) {
        scheduler.note(|| format!("pump {pump} is killed"));
        let now = self.now();
        self.cluster.subscribers[pump].disconnect();
        self.pumps[pump].crash(now, scheduler);
    }

    /// Kills a pump, which does not start by itself.
    pub(super) fn keep_down(&mut self, pump: usize, scheduler: &mut Scheduler) {
        self.crash(pump, scheduler);
        self.pumps[pump].down_until = Some(Duration::MAX);
    }

    fn restart(&mut self, restart: Restart, scheduler: &mut Scheduler) {
        self.crash(restart.pump, scheduler);
        self.pumps[restart.pump].flags = restart.flags;
    }

    fn begin_move(&mut self, from: usize, scheduler: &mut Scheduler) {
        let rng = &mut scheduler.rng;
        let share = self.pumps[from].flags.iter().choose(rng).unwrap();
        let to = (0..self.pumps.len()).filter(|pump| *pump != from).choose(rng).unwrap();
        let take = Restart { pump: to, flags: self.pumps[to].flags.with(share) };
        let give = Restart { pump: from, flags: self.pumps[from].flags.without(share) };
        if give.flags.contains(share) {
            return;
        }
        let drops_first = self.is_careless && rng.random();
        let [first, second] = if drops_first { [give, take] } else { [take, give] };
        let pause = if drops_first { scheduler.up_to(LONGEST_NEGLECT) } else { Duration::ZERO };
        let not_before = scheduler.now + pause;
        self.moving = Some(Move { first_pump: first.pump, second, not_before });
        self.restart(first, scheduler);
    }

    /// Does what goes on without faults, too.
    pub(super) fn work(&mut self, scheduler: &mut Scheduler) {
        // The operator does not wait until the first pump has caught up.
        let is_due = |half: &mut Move| {
            self.pumps[half.first_pump].is_up() && scheduler.now >= half.not_before
        };
        if let Some(half) = self.moving.take_if(is_due) {
            scheduler.reach("a share has moved");
            self.restart(half.second, scheduler);
        }
        let tikv = &mut self.cluster.tikv;
        let sent = tikv.transactions.step(&tikv.regions, &mut scheduler.rng);
        self.send(sent, scheduler);
        self.cluster.heartbeat(scheduler);
        for number in 0..self.cluster.subscribers.len() {
            for _ in 0..PUMP_SPEED {
                let Cluster { tikv, subscribers, .. } = &mut self.cluster;
                let pump = self.pumps.get_mut(number).unwrap_or(&mut self.oracle);
                let sent = pump.work(&mut subscribers[number], tikv, &self.tidb, scheduler);
                self.send(sent, scheduler);
            }
        }
    }

    fn send(&mut self, sent: Vec<Sent>, scheduler: &mut Scheduler) {
        for (region, rows) in sent {
            self.cluster.send(region, &rows, scheduler);
            self.tidb.follow_ddl(&self.cluster.tikv.transactions);
        }
    }
}
