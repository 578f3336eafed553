//! Keys with their versions and locks, and the transactions that write them.
//!
//! Each transaction is a list of steps. A step writes the keys of one region, as one command does
//! in TiKV.

use std::collections::BTreeMap;
use std::time::Duration;

use binlog_capture::{Images, KeyRange};
use binlog_proto::cdcpb::event::{LogType, row::OpType};
use binlog_types::{CommitTs, RecordId, StartTs, Ts};
use rand::RngExt as _;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;

use super::regions::{Regions, encode};
use super::wire::Row;

pub(crate) type Key = Vec<u8>;
pub(crate) type Value = Option<Box<[u8]>>;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Mode {
    OnePhase,
    TwoPhase,
    /// Committed as soon as all keys have a prewrite. The keys' stores choose the commit_ts.
    Async,
    /// Prewrites its keys in this many flushes, each time with other values.
    Pipelined(u64),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Phase {
    Locking,
    Prewriting,
    Committing,
    RollingBack,
}

#[derive(Debug)]
struct Transaction {
    mode: Mode,
    phase: Phase,
    writes: BTreeMap<Key, Value>,
    /// The keys that the current phase has not reached. The primary key comes first.
    todo: Vec<Key>,
    commit_ts: u64,
    /// The number of the current flush, if it is pipelined.
    generation: u64,
    /// Its TiDB has died. Others may finish it after this time.
    abandoned: Option<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct Lock {
    start_ts: u64,
    /// Otherwise, it is a pessimistic lock.
    is_prewrite: bool,
    generation: u64,
}

#[derive(Debug, Default)]
struct Versions {
    lock: Option<Lock>,
    /// (commit_ts, start_ts, value), the oldest first.
    committed: Vec<(u64, u64, Value)>,
}

impl Versions {
    fn last(&self) -> (u64, Value) {
        self.committed
            .last()
            .map(|(commit_ts, _, value)| (*commit_ts, value.clone()))
            .unwrap_or_default()
    }
}

/// The rows that a step sends to the subscribers of a region.
pub(crate) type Sent = (u64, Vec<Row>);

#[derive(Debug)]
pub(crate) struct Transactions {
    now: Duration,
    last_ts: u64,
    /// The highest timestamp of all reads. Async commits are above it.
    max_ts: u64,
    keys: BTreeMap<Key, Versions>,
    running: BTreeMap<u64, Transaction>,
    /// Whether prewrites have the number of their flush, as in TiKV 8.4 to 8.5.3.
    pub(crate) sends_generations: bool,
    /// All committed changes that have an effect.
    pub(crate) committed: BTreeMap<RecordId, BTreeMap<Box<[u8]>, Images>>,
}

impl Transactions {
    pub(crate) fn new() -> Self {
        Transactions {
            now: Duration::ZERO,
            last_ts: 0,
            max_ts: 0,
            keys: BTreeMap::new(),
            running: BTreeMap::new(),
            sends_generations: true,
            committed: BTreeMap::new(),
        }
    }

    pub(crate) fn set_time(&mut self, now: Duration) {
        self.now = now;
    }

    /// Fetches a timestamp.
    pub(crate) fn next_ts(&mut self) -> u64 {
        self.last_ts = Ts::compose(1 + self.now.as_millis() as u64, 0).raw().max(self.last_ts + 1);
        self.last_ts
    }

    /// Reads at a new timestamp, so that later async commits are above it.
    pub(crate) fn read(&mut self) -> u64 {
        self.max_ts = self.next_ts();
        self.max_ts
    }

    pub(crate) fn running(&self) -> usize {
        self.running.len()
    }

    pub(crate) fn begin(&mut self, keys: &[Key], may_pipeline: bool, rng: &mut SmallRng) {
        let count = if rng.random_bool(0.1) { keys.len() } else { rng.random_range(1..=4) };
        let written: Vec<Key> = keys.sample(rng, count).cloned().collect();
        let start_ts = self.next_ts();
        let modes = [Mode::OnePhase, Mode::TwoPhase, Mode::Async, Mode::Pipelined(4)];
        let mode = *modes[..3 + usize::from(may_pipeline)].choose(rng).unwrap();
        let is_pipelined = matches!(mode, Mode::Pipelined(_));
        let transaction = Transaction {
            mode,
            phase: if !is_pipelined && rng.random() { Phase::Locking } else { Phase::Prewriting },
            writes: written.iter().map(|key| (key.clone(), random_value(rng))).collect(),
            todo: written,
            generation: is_pipelined.into(),
            commit_ts: 0,
            abandoned: None,
        };
        self.running.insert(start_ts, transaction);
    }

    /// Begins a transaction with these writes. Returns its start_ts.
    pub(crate) fn begin_with(&mut self, writes: BTreeMap<Key, Value>, mode: Mode) -> StartTs {
        let start_ts = self.next_ts();
        let todo = writes.keys().cloned().collect();
        let phase = Phase::Prewriting;
        let transaction =
            Transaction { mode, phase, writes, todo, commit_ts: 0, generation: 0, abandoned: None };
        self.running.insert(start_ts, transaction);
        StartTs::new(start_ts)
    }

    pub(crate) fn is_running(&self, start_ts: StartTs) -> bool {
        self.running.contains_key(&start_ts.raw())
    }

    /// Executes the next step of a random transaction.
    pub(crate) fn step(&mut self, regions: &Regions, rng: &mut SmallRng) -> Vec<Sent> {
        let all: Vec<u64> = self.running.keys().copied().collect();
        let Some(start_ts) = all.choose(rng).copied() else { return Vec::new() };
        let transaction = self.running.get_mut(&start_ts).unwrap();
        if let Some(expires) = transaction.abandoned {
            // Another transaction meets the locks, and finishes it.
            let meets = self.now >= expires && rng.random_bool(0.05);
            return if meets { self.finish(start_ts, regions, rng) } else { Vec::new() };
        }
        if rng.random_bool(0.01) {
            transaction.abandoned =
                Some(self.now + Duration::from_millis(rng.random_range(0..20_000)));
            return Vec::new();
        }
        self.advance(start_ts, regions, rng).into_iter().collect()
    }

    /// Finishes an abandoned transaction. It commits if its primary key has, or if it is an async
    /// commit with all prewrites.
    fn finish(&mut self, start_ts: u64, regions: &Regions, rng: &mut SmallRng) -> Vec<Sent> {
        let transaction = self.running.get_mut(&start_ts).unwrap();
        let is_decided = transaction.phase == Phase::Committing
            && (transaction.mode == Mode::Async
                || transaction.todo.len() < transaction.writes.len());
        if !is_decided {
            transaction.roll_back();
        }
        std::iter::from_fn(|| self.advance(start_ts, regions, rng)).collect()
    }

    /// Finishes abandoned transactions that have locks in a range. Returns whether others remain
    /// there.
    pub(crate) fn resolve_locks(
        &mut self,
        range: &KeyRange,
        through: u64,
        regions: &Regions,
        rng: &mut SmallRng,
    ) -> (bool, Vec<Sent>) {
        let locks = self.locks(range).filter(|start_ts| *start_ts <= through);
        let mut locks: Vec<u64> = locks.collect();
        locks.dedup();
        let mut any_alive = false;
        let mut sent = Vec::new();
        for start_ts in locks {
            match self.running.get(&start_ts).map(|transaction| transaction.abandoned) {
                Some(Some(expires)) if expires <= self.now => {
                    sent.extend(self.finish(start_ts, regions, rng))
                }
                Some(_) => any_alive = true,
                None => {}
            }
        }
        (any_alive, sent)
    }

    /// The transactions that hold back the resolved timestamp of a range.
    fn locks(&self, range: &KeyRange) -> impl Iterator<Item = u64> {
        let in_range = self.keys.iter().filter(|(key, _)| {
            let key = encode(key);
            range.start <= key && key < range.end
        });
        in_range
            .filter_map(|(_, key)| key.lock.filter(|lock| lock.is_prewrite))
            .map(|lock| lock.start_ts)
    }

    pub(crate) fn resolved(&self, range: &KeyRange, now: u64) -> u64 {
        self.locks(range).min().unwrap_or(now).min(now)
    }

    /// Executes the current phase for the keys of the next region. `None`: the transaction has
    /// ended.
    fn advance(&mut self, start_ts: u64, regions: &Regions, rng: &mut SmallRng) -> Option<Sent> {
        let transaction = self.running.get(&start_ts)?;
        let phase = transaction.phase;
        let mode = transaction.mode;
        let region = regions.of_key(&encode(&transaction.todo[0]));
        let mut keys = transaction.todo.clone();
        keys.retain(|key| regions.of_key(&encode(key)).id == region.id);
        let is_whole = keys.len() == transaction.writes.len();
        let rows = match phase {
            Phase::Locking | Phase::Prewriting if self.conflicts(start_ts, phase, &keys) => {
                self.running.get_mut(&start_ts)?.roll_back();
                return Some((region.id, Vec::new()));
            }
            Phase::Locking => {
                // The lock is taken at a new timestamp, above the last commit of the key.
                self.next_ts();
                keys.iter().for_each(|key| self.lock(key, start_ts, false));
                Vec::new()
            }
            Phase::Prewriting if mode == Mode::OnePhase && is_whole => {
                let newest = keys.iter().map(|key| self.keys[key].last().0).max()?;
                let commit_ts = self.max_ts.max(start_ts).max(newest) + 1;
                self.running.get_mut(&start_ts)?.commit_ts = commit_ts;
                keys.iter().map(|key| self.commit(start_ts, key, LogType::Committed)).collect()
            }
            Phase::Prewriting => self.prewrite(start_ts, &keys, rng),
            Phase::Committing => {
                keys.iter().map(|key| self.commit(start_ts, key, LogType::Commit)).collect()
            }
            Phase::RollingBack => {
                for key in &keys {
                    let lock = self.keys.get_mut(key).map(|versions| &mut versions.lock);
                    lock.and_then(|lock| lock.take_if(|lock| lock.start_ts == start_ts));
                }
                keys.iter().map(|key| row(LogType::Rollback, start_ts, key)).collect()
            }
        };
        let is_finished = matches!(phase, Phase::Committing | Phase::RollingBack)
            || rows.first().is_some_and(|row| row.r#type() == LogType::Committed);
        let transaction = self.running.get_mut(&start_ts)?;
        transaction.todo.retain(|key| !keys.contains(key));
        if transaction.todo.is_empty() {
            if is_finished {
                self.running.remove(&start_ts);
            } else {
                self.end_phase(start_ts);
            }
        }
        Some((region.id, rows))
    }

    fn end_phase(&mut self, start_ts: u64) {
        let commit_ts = self.next_ts();
        let transaction = self.running.get_mut(&start_ts).unwrap();
        transaction.todo = transaction.writes.keys().cloned().collect();
        if transaction.phase == Phase::Locking {
            transaction.phase = Phase::Prewriting;
            return;
        }
        if matches!(transaction.mode, Mode::Pipelined(flushes) if transaction.generation < flushes)
        {
            transaction.generation += 1;
            return;
        }
        transaction.phase = Phase::Committing;
        if transaction.mode != Mode::Async {
            transaction.commit_ts = commit_ts;
        }
    }

    fn conflicts(&mut self, start_ts: u64, phase: Phase, keys: &[Key]) -> bool {
        keys.iter().any(|key| {
            let key = &*self.keys.entry(key.clone()).or_default();
            let is_own = key.lock.is_some_and(|lock| lock.start_ts == start_ts);
            let is_newer = phase == Phase::Prewriting && key.last().0 >= start_ts;
            !is_own && (key.lock.is_some() || is_newer)
        })
    }

    fn lock(&mut self, key: &Key, start_ts: u64, is_prewrite: bool) {
        let generation = self.running[&start_ts].generation;
        self.keys.get_mut(key).unwrap().lock = Some(Lock { start_ts, is_prewrite, generation });
    }

    fn prewrite(&mut self, start_ts: u64, keys: &[Key], rng: &mut SmallRng) -> Vec<Row> {
        let mut rows = Vec::new();
        for key in keys {
            let newest = self.keys[key].last().0;
            self.lock(key, start_ts, true);
            let transaction = self.running.get_mut(&start_ts).unwrap();
            let min_commit_ts = self.max_ts.max(start_ts).max(newest) + 1;
            transaction.commit_ts = transaction.commit_ts.max(min_commit_ts);
            let mut is_insert = false;
            if transaction.generation > 1 {
                let value = random_value(rng);
                is_insert = value.is_some() && transaction.writes[key].is_none();
                transaction.writes.insert(key.clone(), value);
            }
            let mut row = self.prewrite_row(key, start_ts);
            if is_insert {
                // TiKV does not look for the old value of an insert. Only a scan does.
                row.old_value.clear();
            }
            rows.push(row);
        }
        // TiKV repeats some prewrites.
        if rng.random_bool(0.1) {
            rows.extend(rows.choose(rng).cloned());
        }
        rows
    }

    fn prewrite_row(&self, key: &Key, start_ts: u64) -> Row {
        let new = self.running[&start_ts].writes[key].as_deref();
        let versions = &self.keys[key];
        Row {
            generation: if self.sends_generations { versions.lock.unwrap().generation } else { 0 },
            ..change_row(LogType::Prewrite, (0, start_ts), key, new, versions.last().1.as_deref())
        }
    }

    fn commit(&mut self, start_ts: u64, key: &Key, kind: LogType) -> Row {
        let Transaction { commit_ts, writes, .. } = &self.running[&start_ts];
        let commit_ts = *commit_ts;
        let new = writes[key].clone();
        let versions = self.keys.get_mut(key).unwrap();
        versions.lock = None;
        let old = versions.last().1;
        versions.committed.push((commit_ts, start_ts, new.clone()));
        let row = match kind {
            LogType::Committed => {
                change_row(kind, (commit_ts, start_ts), key, new.as_deref(), old.as_deref())
            }
            _ => {
                let short = new.as_deref().map(|new| if new.len() <= 255 { new } else { &[] });
                change_row(kind, (commit_ts, start_ts), key, short, None)
            }
        };
        if new.is_some() || old.is_some() {
            let id =
                RecordId { commit_ts: CommitTs::new(commit_ts), start_ts: StartTs::new(start_ts) };
            let changes = self.committed.entry(id).or_default();
            changes.insert(key.as_slice().into(), Images { new, old, generation: 0 });
        }
        row
    }

    /// Returns all open prewrites in a range, and all versions above a commit_ts.
    pub(crate) fn scan(&self, range: &KeyRange, after: u64) -> Vec<Row> {
        let mut rows = Vec::new();
        for (key, versions) in &self.keys {
            let encoded = encode(key);
            if encoded < range.start || encoded >= range.end {
                continue;
            }
            rows.extend(
                versions
                    .lock
                    .filter(|lock| lock.is_prewrite)
                    .map(|lock| self.prewrite_row(key, lock.start_ts)),
            );
            let images = versions.committed.iter().enumerate().rev();
            for (index, (commit_ts, start_ts, new)) in
                images.take_while(|(_, version)| version.0 > after)
            {
                let old =
                    index.checked_sub(1).and_then(|before| versions.committed[before].2.as_deref());
                rows.push(change_row(
                    LogType::Committed,
                    (*commit_ts, *start_ts),
                    key,
                    new.as_deref(),
                    old,
                ));
            }
        }
        rows
    }
}

impl Transaction {
    fn roll_back(&mut self) {
        self.phase = Phase::RollingBack;
        self.todo = self.writes.keys().cloned().collect();
    }
}

fn random_value(rng: &mut SmallRng) -> Value {
    // Only prewrites have long values.
    let length = if rng.random() { 300 } else { 8 };
    rng.random_bool(0.8).then(|| (0..length).map(|_| rng.random()).collect())
}

fn row(kind: LogType, start_ts: u64, key: &Key) -> Row {
    Row { r#type: kind as i32, start_ts, key: key.clone(), ..Row::default() }
}

fn change_row(
    kind: LogType,
    (commit_ts, start_ts): (u64, u64),
    key: &Key,
    new: Option<&[u8]>,
    old: Option<&[u8]>,
) -> Row {
    Row {
        commit_ts,
        op_type: if new.is_some() { OpType::Put } else { OpType::Delete } as i32,
        value: new.unwrap_or_default().to_vec(),
        old_value: old.unwrap_or_default().to_vec(),
        ..row(kind, start_ts, key)
    }
}
