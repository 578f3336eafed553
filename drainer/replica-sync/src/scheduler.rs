//! Executes the requests for several tables concurrently, with at most one task per table.
//!
//! Table copies and consistency checks have separate slots. A check saves its progress, so it can
//! be preempted: by the repair of a suspect table that needs its slot, or by a copy of the same
//! table. The scheduler never interrupts a copy, because it may be in the middle of its swap.
//! Instead, a copy stops on its own when its request is gone.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::names::QualifiedName;
use binlog_sql_client::Destination;
use binlog_types::CommitTs;
use binlog_upstream::Lease;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use super::access::Access;
use super::comparing::{self, Snapshots};
use super::journal::Journal;
use super::results::{self, Compared};
use super::{table_copy, views};
use crate::table_states::{CompareRequest, States, TableState};

const MAX_COPIES: usize = 4;
const MAX_COMPARISONS: usize = 4;
/// How often all states are searched for requests.
const SCAN_INTERVAL: Duration = Duration::from_millis(200);
/// How many requests of each kind a scan queues. They last until the next scan.
const QUEUE_LENGTH: usize = 256;
/// The time between two attempts to remove the copies that have no request.
const DISCARD_INTERVAL: Duration = Duration::from_secs(30);

/// A running task.
enum Task {
    Copy,
    Comparison { may_repair: bool, interrupt: CancellationToken },
}

pub(super) struct Scheduler {
    access: Arc<Access>,
    journal: Arc<Journal>,
    snapshots: Snapshots,
    /// The holds on TiKV's GC for the copies of an earlier run, by [`QualifiedName::folded`].
    inherited: BTreeMap<QualifiedName, Lease>,
    /// Each task returns its table.
    tasks: JoinSet<QualifiedName>,
    /// By [`QualifiedName::folded`].
    running: BTreeMap<QualifiedName, Task>,
    /// The tables that wait for a copy, the next one last.
    copies: Vec<QualifiedName>,
    /// The tables that wait for a comparison, the next one last.
    comparisons: Vec<QualifiedName>,
    discard_at: Instant,
}

impl Scheduler {
    /// Call this before anything else in this run holds TiKV's GC, unless the journal has no copy.
    pub(super) fn new(access: Arc<Access>, journal: Journal) -> Self {
        let resumable = journal.copies().into_iter().filter(|copy| copy.needs_versions());
        let inherited =
            resumable.map(|copy| (copy.table.folded(), access.gc.inherit(copy.snapshot))).collect();
        Scheduler {
            access,
            journal: Arc::new(journal),
            snapshots: Snapshots::default(),
            inherited,
            tasks: JoinSet::new(),
            running: BTreeMap::new(),
            copies: Vec::new(),
            comparisons: Vec::new(),
            discard_at: Instant::now(),
        }
    }

    /// Runs forever. Dropping the future aborts all tasks.
    pub(super) async fn run(mut self) -> Infallible {
        let mut scans = interval(SCAN_INTERVAL);
        scans.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = scans.tick() => self.scan(),
                Some(ended) = self.tasks.join_next() => match ended {
                    Ok(name) => self.note_end(&name),
                    Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                    // The runtime is shutting down.
                    Err(_) => {}
                },
            }
            self.fill_slots();
        }
    }

    fn note_end(&mut self, name: &QualifiedName) {
        self.running.remove(&name.folded());
        self.inherited.remove(&name.folded());
        self.access.context.tables.with(name, |state| state.activity = None);
    }

    fn scan(&mut self) {
        if Instant::now() >= self.discard_at {
            self.discard_at = Instant::now() + DISCARD_INTERVAL;
            self.discard_orphans();
        }
        self.inherited.retain(|name, hold| {
            let copy = self.journal.copy_of(name);
            copy.is_some_and(|copy| copy.needs_versions() && copy.snapshot == hold.position())
        });
        let context = Arc::clone(&self.access.context);
        let states = context.tables.lock();
        let waiting =
            states.all().filter(|state| state.has_request() && !self.is_running(&state.name));
        let (mut copies, mut comparisons): (Vec<_>, Vec<_>) =
            waiting.partition(|state| state.copy.is_some());
        copies.sort_by_cached_key(|state| {
            let can_resume = self.inherited.contains_key(&state.name.folded());
            (Reverse(can_resume), state.copy_requested_at)
        });
        // The newest request goes first, because an operator may be waiting for its result.
        comparisons.sort_by_key(|state| {
            let requested_at = state.comparison.map(|request| request.at);
            Reverse((state.is_urgent, requested_at, state.progress.is_some()))
        });
        self.interrupt_comparisons(
            &states,
            comparisons.iter().filter(|state| state.is_urgent).count(),
        );
        self.copies = queue_of(&copies);
        self.comparisons = queue_of(&comparisons);
    }

    fn is_running(&self, name: &QualifiedName) -> bool {
        self.running.contains_key(&name.folded())
    }

    /// Removes the copies whose request is lost, or that could not remove themselves.
    fn discard_orphans(&mut self) {
        for copy in self.journal.copies() {
            let name = copy.table;
            let request = self.access.context.tables.lock().get(&name).and_then(|state| state.copy);
            if request.is_some() || self.is_running(&name) {
                continue;
            }
            let journal = Arc::clone(&self.journal);
            self.running.insert(name.folded(), Task::Copy);
            self.tasks.spawn(async move {
                if let Err(error) = journal.discard(&name).await {
                    tracing::warn!(table = %name, %error, "cannot remove an unfinished copy");
                }
                name
            });
        }
    }

    /// Interrupts the comparisons that are no longer wanted, and enough others to free a slot for
    /// each of the `waiting_repairs`.
    fn interrupt_comparisons(&self, states: &States, waiting_repairs: usize) {
        let mut free_slots = MAX_COMPARISONS;
        let mut ordinary = Vec::new();
        for (name, task) in &self.running {
            let Task::Comparison { may_repair, interrupt } = task else { continue };
            let is_wanted = |state: &&TableState| {
                let must_begin_to_repair = !may_repair && self.access.awaits_repair(state);
                state.comparison.is_some() && state.copy.is_none() && !must_begin_to_repair
            };
            match states.get(name).filter(is_wanted) {
                Some(state) if !interrupt.is_cancelled() => {
                    free_slots -= 1;
                    if !state.is_urgent {
                        ordinary.push((state, interrupt));
                    }
                }
                _ => interrupt.cancel(),
            }
        }
        // The comparison of a keyless table has no progress to resume from, so it goes last.
        ordinary.sort_by_key(|(state, _)| state.progress.is_none());
        for (_, interrupt) in ordinary.iter().take(waiting_repairs.saturating_sub(free_slots)) {
            interrupt.cancel();
        }
    }

    fn running_copies(&self) -> usize {
        self.running.values().filter(|task| matches!(task, Task::Copy)).count()
    }

    fn fill_slots(&mut self) {
        // SQLite has one writer at a time, and the replication needs its turns.
        let is_sqlite = matches!(self.access.destination, Destination::Sqlite(_));
        let max_copies = if is_sqlite { 1 } else { MAX_COPIES };
        while self.running_copies() < max_copies
            && let Some(name) = self.copies.pop()
        {
            self.start_copy(name);
        }
        while self.running.len() - self.running_copies() < MAX_COMPARISONS
            && let Some(name) = self.comparisons.pop()
        {
            self.start_comparison(name);
        }
    }

    fn start_copy(&mut self, name: QualifiedName) {
        let mut states = self.access.context.tables.lock();
        let Some(state) = states.get_mut(&name).filter(|state| state.copy.is_some()) else {
            return;
        };
        state.activity = Some(format!("copying {name}"));
        self.running.insert(name.folded(), Task::Copy);
        let job = CopyJob { name, is_view: state.is_view, requested_at: state.copy_requested_at };
        self.tasks.spawn(job.run(Arc::clone(&self.access), Arc::clone(&self.journal)));
    }

    fn start_comparison(&mut self, name: QualifiedName) {
        let mut states = self.access.context.tables.lock();
        let Some(state) = states.get_mut(&name) else { return };
        let Some(request) = state.comparison else { return };
        state.activity = Some(format!("comparing {name}"));
        let may_repair = self.access.may_repair(state, request);
        let interrupt = CancellationToken::new();
        self.running
            .insert(name.folded(), Task::Comparison { may_repair, interrupt: interrupt.clone() });
        let job = CompareJob { name, request, may_repair, interrupt };
        self.tasks.spawn(job.run(Arc::clone(&self.access), self.snapshots.clone()));
    }
}

fn queue_of(sorted: &[&TableState]) -> Vec<QualifiedName> {
    sorted.iter().take(QUEUE_LENGTH).rev().map(|state| state.name.clone()).collect()
}

struct CopyJob {
    name: QualifiedName,
    is_view: bool,
    requested_at: CommitTs,
}

impl CopyJob {
    async fn run(self, access: Arc<Access>, journal: Arc<Journal>) -> QualifiedName {
        let result = if self.is_view {
            views::create(&access, &self.name).await
        } else {
            table_copy::run(&access, &journal, &self.name).await
        };
        results::record_copy(&access, &self.name, self.requested_at, result).await;
        self.name
    }
}

struct CompareJob {
    name: QualifiedName,
    request: CompareRequest,
    may_repair: bool,
    interrupt: CancellationToken,
}

impl CompareJob {
    async fn run(self, access: Arc<Access>, snapshots: Snapshots) -> QualifiedName {
        let CompareJob { name, request, may_repair, interrupt } = self;
        let allowed = CompareRequest { repairs: may_repair, ..request };
        let comparison = Box::pin(comparing::run(&access, &snapshots, &name, allowed));
        if let Some(result) = interrupt.run_until_cancelled(comparison).await {
            results::record_comparison(&access, &name, Compared { request, may_repair, result })
                .await;
        }
        name
    }
}
