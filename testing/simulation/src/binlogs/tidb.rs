//! A model of TiDB. Each transaction has a server of its own, which may die at each step.
//!
//! A transaction sends its prewrite to a pump while it locks its primary key in TiKV. After a
//! timeout, it tries another pump. When both are done, it takes a commit_ts, commits in TiKV, and
//! reports the outcome to the pump that answered.

use std::collections::BTreeMap;
use std::time::Duration;

use binlog_storage::{Commit, Prewrite, Write};
use binlog_types::{CommitTs, RecordId, SchemaVersion, StartTs};
use bytes::Bytes;
use rand::RngExt as _;
use rand::seq::{IndexedRandom as _, IteratorRandom as _, SliceRandom as _};

use super::tikv::Tikv;
use crate::event::{Call, Event, PumpEvent, TidbEvent};
use crate::rows::{self, Change, Key, Value};
use crate::scheduler::Scheduler;
use crate::truth::Truth;

const KEYS: Key = 16;
/// So few that rows often take the unique value of another row.
const UNIQUE_VALUES: u8 = 20;
const MAX_PREWRITE_CALLS: usize = 4;
/// The longest pause between two reports of an outcome. Unlike the real TiDB, the model never gives
/// up.
const MAX_REPORT_PAUSE: Duration = Duration::from_secs(60);

#[derive(Debug)]
struct Transaction {
    start_ts: StartTs,
    changes: Vec<Change>,
    is_faulty: bool,
    is_locked: bool,
    /// The pump of the last call.
    pump: usize,
    calls: usize,
    is_acknowledged: bool,
    commit_ts: Option<CommitTs>,
    /// The binlog with the outcome, once there is one.
    outcome: Option<Write>,
}

#[derive(Debug)]
pub(super) struct Tidb {
    pump_count: usize,
    timeout: Duration,
    remaining_transactions: usize,
    running: BTreeMap<StartTs, Transaction>,
    /// The transactions that have taken a commit_ts, with the pump that has acknowledged their
    /// prewrite.
    commit_pumps: BTreeMap<RecordId, usize>,
}

impl Tidb {
    pub(super) fn new(pump_count: usize, scheduler: &mut Scheduler) -> Self {
        scheduler.soon(Event::Tidb(TidbEvent::Begin));
        let timeout = Duration::from_millis(*[10, 300, 15_000].choose(&mut scheduler.rng).unwrap());
        let remaining_transactions = scheduler.rng.random_range(5..60);
        let running = BTreeMap::new();
        let commit_pumps = BTreeMap::new();
        Tidb { pump_count, timeout, remaining_transactions, running, commit_pumps }
    }

    pub(super) fn is_finished(&self) -> bool {
        self.remaining_transactions == 0 && self.running.is_empty()
    }

    /// The transactions of a pump that have committed up to `through`, or still may.
    pub(super) fn commits_through(
        &self,
        pump: usize,
        through: CommitTs,
    ) -> impl Iterator<Item = RecordId> {
        let commits = self.commit_pumps.range(..=RecordId::last_at(through));
        commits.filter(move |(_, own)| **own == pump).map(|(id, _)| *id)
    }

    pub(super) fn handle(
        &mut self,
        event: TidbEvent,
        tikv: &mut Tikv,
        scheduler: &mut Scheduler,
        truth: &mut Truth,
    ) {
        let start_ts = match event {
            TidbEvent::Begin => return self.begin(tikv, scheduler, truth),
            TidbEvent::Lock(start_ts)
            | TidbEvent::TakeCommitTs(start_ts)
            | TidbEvent::Commit(start_ts) => start_ts,
            TidbEvent::Answered(call) | TidbEvent::TimedOut(call) => call.start_ts,
        };
        let Some(transaction) = self.running.get_mut(&start_ts) else { return };
        let has_outcome = transaction.outcome.is_some();
        if !has_outcome && !transaction.is_faulty && scheduler.chance(scheduler.faults.tidb_death) {
            return self.die(start_ts, scheduler);
        }
        let was_ready = transaction.is_ready();
        match event {
            TidbEvent::Answered(call) | TidbEvent::TimedOut(call)
                if call.number != transaction.calls => {}
            TidbEvent::Answered(_) if has_outcome => self.end(start_ts),
            TidbEvent::TimedOut(_) if has_outcome => self.call(start_ts, scheduler),
            _ if has_outcome => {}
            TidbEvent::Answered(_) => transaction.is_acknowledged = true,
            TidbEvent::TimedOut(_) if transaction.is_acknowledged => {}
            TidbEvent::TimedOut(_) if transaction.calls < MAX_PREWRITE_CALLS => {
                self.call(start_ts, scheduler)
            }
            TidbEvent::Lock(_) if scheduler.chance(0.9) && tikv.lock(start_ts, 10_000) => {
                transaction.is_locked = true
            }
            TidbEvent::TimedOut(_) | TidbEvent::Lock(_) => {
                tikv.roll_back(start_ts);
                self.report(start_ts, Write::Rollback(start_ts), scheduler);
            }
            TidbEvent::TakeCommitTs(_) if was_ready => {
                self.take_commit_ts(start_ts, tikv, scheduler)
            }
            TidbEvent::Commit(_) => self.commit(start_ts, tikv, scheduler, truth),
            TidbEvent::TakeCommitTs(_) | TidbEvent::Begin => {}
        }
        if !was_ready && self.running.get(&start_ts).is_some_and(Transaction::is_ready) {
            scheduler.soon(Event::Tidb(TidbEvent::TakeCommitTs(start_ts)));
        }
    }

    fn end(&mut self, start_ts: StartTs) {
        self.running.remove(&start_ts);
    }

    fn die(&mut self, start_ts: StartTs, scheduler: &mut Scheduler) {
        let is_locked = self.running[&start_ts].is_locked;
        scheduler.reach(if is_locked {
            "TiDB dies with a lock"
        } else {
            "TiDB dies before it has a lock"
        });
        self.commit_pumps.retain(|id, _| id.start_ts != start_ts);
        self.end(start_ts);
    }

    fn begin(&mut self, tikv: &mut Tikv, scheduler: &mut Scheduler, truth: &Truth) {
        if self.remaining_transactions == 0 {
            return scheduler.end_faults();
        }
        self.remaining_transactions -= 1;
        let max_millis = match scheduler.rng.random_range(0..100) {
            _ if scheduler.faults.has_long_outages && self.remaining_transactions == 0 => 1_200_000,
            0..2 if scheduler.faults.has_long_outages => 300_000,
            0..15 => 3_000,
            _ => 3,
        };
        let pause = scheduler.up_to(Duration::from_millis(max_millis));
        scheduler.after(pause, Event::Tidb(TidbEvent::Begin));
        let changes = self.random_changes(scheduler, truth);
        if changes.is_empty() {
            return;
        }
        let start_ts = tikv.next_ts(scheduler.now).into();
        let is_faulty = scheduler.chance(scheduler.faults.faulty_client);
        let transaction = Transaction {
            start_ts,
            changes,
            is_faulty,
            is_locked: false,
            pump: 0,
            calls: 0,
            is_acknowledged: is_faulty,
            commit_ts: None,
            outcome: None,
        };
        self.running.insert(start_ts, transaction);
        self.call(start_ts, scheduler);
        scheduler.soon(Event::Tidb(TidbEvent::Lock(start_ts)));
    }

    /// Chooses keys and unique values that no other transaction uses.
    fn random_changes(&self, scheduler: &mut Scheduler, truth: &Truth) -> Vec<Change> {
        let rng = &mut scheduler.rng;
        let undecided = self.running.values().filter(|other| other.outcome.is_none());
        let others: Vec<&Change> = undecided.flat_map(|other| &other.changes).collect();
        let free_keys = (0..KEYS).filter(|key| others.iter().all(|c| c.key != *key));
        let count = rng.random_range(1..=3);
        let keys = free_keys.sample(rng, count);
        let current = |key| truth.value_at(key, CommitTs::MAX);
        let used = (0..KEYS)
            .filter(|key| !keys.contains(key))
            .map(current)
            .chain(others.iter().map(|c| c.new));
        let used: Vec<u8> = used.flatten().map(|value| value.unique).collect();
        let mut free_values: Vec<u8> =
            (0..UNIQUE_VALUES).filter(|unique| !used.contains(unique)).collect();
        free_values.shuffle(rng);
        let change = |key| {
            let unique = free_values.pop().filter(|_| rng.random_bool(0.8));
            Change {
                key,
                old: current(key),
                new: unique.map(|unique| Value { unique, other: rng.random() }),
            }
        };
        keys.into_iter()
            .map(change)
            .filter(|change| change.old.is_some() || change.new.is_some())
            .collect()
    }

    /// Sends the prewrite to any pump, or the outcome to the pump that has the prewrite.
    fn call(&mut self, start_ts: StartTs, scheduler: &mut Scheduler) {
        let transaction = self.running.get_mut(&start_ts).unwrap();
        transaction.calls += 1;
        let call = Call { start_ts, number: transaction.calls };
        let (write, timeout) = match &transaction.outcome {
            Some(outcome) => {
                (outcome.clone(), (self.timeout * (1 << call.number.min(16))).min(MAX_REPORT_PAUSE))
            }
            None => {
                transaction.pump = scheduler.rng.random_range(0..self.pump_count);
                (transaction.prewrite(), self.timeout)
            }
        };
        scheduler.send(Event::Pump(transaction.pump, PumpEvent::Binlog(call, write)));
        scheduler.after(timeout, Event::Tidb(TidbEvent::TimedOut(call)));
    }

    /// Other transactions that are ready may get the same commit_ts.
    fn take_commit_ts(&mut self, start_ts: StartTs, tikv: &mut Tikv, scheduler: &mut Scheduler) {
        let commit_ts = CommitTs::from(tikv.next_ts(scheduler.now));
        for transaction in self.running.values_mut().filter(|transaction| transaction.is_ready()) {
            if transaction.start_ts != start_ts {
                if scheduler.chance(0.3) {
                    continue;
                }
                scheduler.reach("transactions share a commit_ts");
            }
            transaction.commit_ts = Some(commit_ts);
            if !transaction.is_faulty {
                self.commit_pumps.insert(
                    RecordId { commit_ts, start_ts: transaction.start_ts },
                    transaction.pump,
                );
            }
            scheduler.soon(Event::Tidb(TidbEvent::Commit(transaction.start_ts)));
        }
    }

    fn commit(
        &mut self,
        start_ts: StartTs,
        tikv: &mut Tikv,
        scheduler: &mut Scheduler,
        truth: &mut Truth,
    ) {
        let Transaction { commit_ts, changes, is_faulty, .. } = &self.running[&start_ts];
        let id = RecordId { commit_ts: commit_ts.unwrap(), start_ts };
        let is_faulty = *is_faulty;
        let is_unknown = !is_faulty && scheduler.chance(scheduler.faults.unknown_commit);
        if (is_unknown && scheduler.chance(0.3)) || !tikv.commit(start_ts, id.commit_ts) {
            self.commit_pumps.remove(&id);
            return self.report(start_ts, Write::Rollback(start_ts), scheduler);
        }
        truth.commit(id, changes);
        truth.of_faulty_clients.extend(is_faulty.then_some(id));
        if is_unknown {
            scheduler.reach("TiDB reports a rollback of a committed transaction");
            self.report(start_ts, Write::Rollback(start_ts), scheduler);
        } else if !is_faulty && scheduler.chance(scheduler.faults.tidb_death) {
            scheduler.reach("TiDB dies after its commit in TiKV");
            self.end(start_ts);
        } else {
            let commit = Commit { start_ts, commit_ts: id.commit_ts, extra: Bytes::new() };
            self.report(start_ts, Write::Commit(commit), scheduler);
        }
    }

    fn report(&mut self, start_ts: StartTs, outcome: Write, scheduler: &mut Scheduler) {
        let transaction = self.running.get_mut(&start_ts).unwrap();
        transaction.outcome = Some(outcome);
        if transaction.is_acknowledged {
            self.call(start_ts, scheduler)
        } else {
            self.end(start_ts)
        }
    }
}

impl Transaction {
    /// Whether it waits only for its commit_ts.
    fn is_ready(&self) -> bool {
        self.is_locked && self.is_acknowledged && self.commit_ts.is_none() && self.outcome.is_none()
    }

    fn prewrite(&self) -> Write {
        let key = Bytes::from_static(b"key");
        let payload = rows::encode(&self.changes);
        Write::Prewrite(Prewrite {
            start_ts: self.start_ts,
            schema_version: SchemaVersion(1),
            ddl: false,
            key,
            payload,
        })
    }
}
