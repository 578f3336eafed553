//! The short-lived snapshots that all consistency checks share.
//!
//! MySQL cannot share a snapshot between connections, so a single replication pause opens it on
//! several connections at once. Each of these, paired with an upstream connection, is a *lane*,
//! which a check borrows for one range at a time. The number of pauses therefore depends on the
//! elapsed time, not on the number of tables or ranges.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use binlog_catalog::names::QualifiedName;
use binlog_snapshot::{Side, Sides};
use binlog_sql_client::{DbKind, Destination};
use binlog_types::CommitTs;
use binlog_upstream::{Failure, GcHold};
use futures::future::try_join_all;
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::idle_readers::IdleReaders;
use super::verdict::Interruption;
use crate::access::{Access, POLL_INTERVAL};
use crate::position::{self, ExactPause};

pub(super) const LANES: usize = 4;
/// No range begins in an older snapshot.
const LENDING_TIME: Duration = Duration::from_secs(3);
/// A range that has not ended when its snapshot has this age is cut off.
const MAX_AGE: Duration = Duration::from_secs(8);
/// How long the destination may take to release a lane's locks.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the destination may take to open a snapshot, while the replication waits.
const OPEN_TIMEOUT: Duration = Duration::from_millis(500);
/// A distant or busy destination gets as long as it took to connect, up to this limit.
const LONGEST_OPEN_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a new snapshot of SQLite waits for the end of the last one.
const HANDOVER_TIME: Duration = Duration::from_secs(1);

/// Lends lanes. Clones share them. A snapshot closes by itself.
#[derive(Clone, Debug)]
pub(crate) struct Snapshots {
    permits: Arc<Semaphore>,
    sources: IdleReaders,
    /// Stays locked while a snapshot is opened.
    newest: Arc<tokio::sync::Mutex<Weak<Snapshot>>>,
    /// A table cannot use the snapshots that were opened before this time. By
    /// [`QualifiedName::folded`].
    outdated: Arc<Mutex<BTreeMap<QualifiedName, Instant>>>,
}

#[derive(Debug)]
struct Snapshot {
    position: CommitTs,
    opened_at: Instant,
    /// The free connections to the destination. `None` once the snapshot lends no more.
    idle: Mutex<Option<Vec<Side>>>,
    retired: Notify,
    _versions: GcHold,
}

/// The last event that a table's snapshot must show: its request, a DDL or a copy.
#[derive(Clone, Copy)]
pub(super) struct Since {
    pub(super) position: CommitTs,
    /// Some time after the event. It decides between snapshots at that very position.
    pub(super) time: Instant,
}

/// A borrowed lane. Dropping it closes its connections, which ends their statements and locks.
pub(super) struct Lane {
    pub(super) sides: Sides,
    snapshot: Arc<Snapshot>,
    sources: IdleReaders,
    _permit: Option<OwnedSemaphorePermit>,
}

impl Default for Snapshots {
    fn default() -> Self {
        let permits = Arc::new(Semaphore::new(LANES));
        Snapshots {
            permits,
            sources: IdleReaders::default(),
            newest: Arc::default(),
            outdated: Arc::default(),
        }
    }
}

impl Snapshots {
    /// Borrows a lane. The caller pins the source to the lane's position.
    pub(super) async fn lane(
        &self,
        access: &Access,
        name: &QualifiedName,
        since: Since,
    ) -> Result<Lane, Interruption> {
        // Nobody closes the semaphore.
        let permit = Arc::clone(&self.permits).acquire_owned().await.ok();
        let source = match self.sources.take() {
            Some(source) => source,
            None => Side::Server(access.reader().await?),
        };
        let mut newest = self.newest.lock().await;
        loop {
            if let Some(snapshot) = newest.upgrade()
                && self.suits(&snapshot, name, since)
                && let Some(replica) = snapshot.lend()
            {
                let sides = Sides { source, replica };
                return Ok(Lane {
                    sides,
                    snapshot,
                    sources: self.sources.clone(),
                    _permit: permit,
                });
            }
            retire(access, &newest).await;
            *newest = Snapshot::open(access, since.position).await?;
        }
    }

    /// Keeps a table from the snapshots that are open now, for example after its repair.
    pub(super) fn outdate(&self, name: &QualifiedName) {
        let mut outdated = self.outdated.lock();
        outdated.retain(|_, time| time.elapsed() < LENDING_TIME);
        outdated.insert(name.folded(), Instant::now());
    }

    fn suits(&self, snapshot: &Snapshot, name: &QualifiedName, since: Since) -> bool {
        let outdated_at = self.outdated.lock().get(&name.folded()).copied();
        (snapshot.position, snapshot.opened_at) >= (since.position, since.time)
            && snapshot.opened_at.elapsed() < LENDING_TIME
            && outdated_at.is_none_or(|time| time < snapshot.opened_at)
    }
}

/// Lets a snapshot end with its running ranges. For SQLite, waits for that: its log grows for as
/// long as readers overlap:
/// <https://www.sqlite.org/wal.html#avoiding_excessively_large_wal_files>.
async fn retire(access: &Access, snapshot: &Weak<Snapshot>) {
    if let Some(snapshot) = snapshot.upgrade() {
        snapshot.retired.notify_one();
    }
    let began = Instant::now();
    while matches!(access.destination, Destination::Sqlite(_))
        && snapshot.strong_count() > 0
        && began.elapsed() < HANDOVER_TIME
    {
        sleep(POLL_INTERVAL / 10).await;
    }
}

impl Snapshot {
    /// Opens a snapshot. A task keeps it while it lends, and after that only its lanes do.
    async fn open(access: &Access, earliest: CommitTs) -> Result<Weak<Self>, Interruption> {
        let began = Instant::now();
        let connecting = (0..LANES).map(|_| Side::connect(&access.destination));
        let mut replicas = try_join_all(connecting).await?;
        let limit = began.elapsed().clamp(OPEN_TIMEOUT, LONGEST_OPEN_TIMEOUT);
        empty_log(&mut replicas).await?;
        let ExactPause { pause, versions } = position::pause(access, earliest).await?;
        let position = pause.position;
        let opened_at = Instant::now();
        let begun = timeout(limit, begin_all(&mut replicas)).await;
        drop(pause);
        begun.map_err(|_| Interruption::GaveWay("the downstream is slow to open a snapshot"))??;
        let snapshot = Arc::new(Snapshot {
            position,
            opened_at,
            idle: Mutex::new(Some(replicas)),
            retired: Notify::new(),
            _versions: versions,
        });
        let weak = Arc::downgrade(&snapshot);
        tokio::spawn(snapshot.keep_while_lending());
        Ok(weak)
    }

    async fn keep_while_lending(self: Arc<Self>) {
        tokio::select! {
            () = sleep_until(self.opened_at + LENDING_TIME) => {}
            () = self.retired.notified() => {}
        }
        let idle = self.idle.lock().take();
        for replica in idle.unwrap_or_default() {
            replica.close().await;
        }
    }

    fn lend(&self) -> Option<Side> {
        self.idle.lock().as_mut()?.pop()
    }
}

async fn begin_all(replicas: &mut [Side]) -> Result<(), Failure> {
    empty_log(replicas).await?;
    try_join_all(replicas.iter_mut().map(begin)).await?;
    Ok(())
}

async fn begin(replica: &mut Side) -> Result<(), binlog_snapshot::Error> {
    replica.read_now().await?;
    run_if_locking(replica, "SAVEPOINT no_locks").await
}

/// Moves SQLite's log into the database. Readers that begin then do not keep it from starting over.
async fn empty_log(replicas: &mut [Side]) -> Result<(), Failure> {
    if let Some(Side::File(session)) = replicas.first_mut() {
        session.execute("PRAGMA wal_checkpoint(PASSIVE)").await?;
    }
    Ok(())
}

/// Whether a reader takes locks for which others may wait. In TiDB and SQLite, it does not.
pub(super) fn takes_locks(replica: &Side) -> bool {
    !matches!(replica.kind(), DbKind::TiDb | DbKind::Sqlite)
}

async fn run_if_locking(replica: &mut Side, sql: &str) -> Result<(), binlog_snapshot::Error> {
    if takes_locks(replica)
        && let Side::Server(reader) = replica
    {
        reader.fetch(sql).await?;
    }
    Ok(())
}

impl Lane {
    pub(super) fn position(&self) -> CommitTs {
        self.snapshot.position
    }

    pub(super) fn deadline(&self) -> Deadline {
        Deadline(self.snapshot.opened_at + MAX_AGE)
    }

    /// Returns the lane for the next range. Fails if the destination has ended its snapshot.
    pub(super) async fn give_back(self) -> Result<(), Interruption> {
        let Sides { source, mut replica } = self.sides;
        self.sources.put(source);
        // This releases the metadata locks and keeps the snapshot, as in mysqldump.
        let release = run_if_locking(&mut replica, "ROLLBACK TO SAVEPOINT no_locks");
        Deadline(Instant::now() + RELEASE_TIMEOUT).limit(release).await?;
        if let Some(idle) = self.snapshot.idle.lock().as_mut() {
            idle.push(replica);
            return Ok(());
        }
        replica.close().await;
        Ok(())
    }
}

/// When the reads of a range must have ended.
#[derive(Clone, Copy)]
pub(super) struct Deadline(Instant);

impl Deadline {
    pub(super) async fn limit<T, E: Into<Interruption>>(
        self,
        read: impl Future<Output = Result<T, E>>,
    ) -> Result<T, Interruption> {
        match timeout_at(self.0, read).await {
            Ok(result) => result.map_err(E::into),
            Err(_) => Err(Interruption::GaveWay("a table is locked, or a server is very slow")),
        }
    }
}
