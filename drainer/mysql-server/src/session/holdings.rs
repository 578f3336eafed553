//! A session's transaction and locks, which determine the snapshot timestamp of each statement.
//!
//! A statement uses the first of these that exists:
//!
//! 1. the snapshot of its transaction;
//! 2. the timestamp of its session's lock;
//! 3. for table reads, the timestamp whose binlog position the client was [`Told`];
//! 4. the timestamp of another session's lock;
//! 5. the current time.
//!
//! A `Moment` is such a snapshot timestamp. A *hold* keeps TiKV's GC from passing it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use binlog_catalog::names::QualifiedName;
use binlog_formats::mysql_binlog::Point;
use binlog_mysql_query::variables::Variables;
use binlog_mysql_query::{SqlError, SqlResult};
use tokio::time::{Instant, timeout};

use super::ddl_wait::{Concern, DdlWait};
use super::transaction::{Isolation, Transaction};
use crate::catalog::Catalog;
use crate::clients::Client;
use crate::moments::expiring::Expiring;
use crate::moments::moment::Moment;
use crate::moments::read_lock::HeldLock;
use crate::server::Server;
use crate::tidb::Tidb;
use crate::wire::CommandError;

/// How long a position that was reported without a lock stays valid for the first read.
const TOLD_LASTS: Duration = Duration::from_secs(60);
/// How long to wait for the binlog files to catch up, if a stale result with a warning is allowed.
const STALE_AFTER: Duration = Duration::from_secs(5);

/// A timestamp whose binlog position the client received in a transaction, before reading any rows.
///
/// Unlike in MySQL, it outlasts COMMIT while autocommit is off, because Debezium 3.0 commits
/// between its position and its reads. The first read of rows makes it an ordinary snapshot.
enum Told {
    /// The client relies on it.
    UnderLock(Arc<Moment>),
    /// MySQL promises nothing here, and most such clients never read. So it expires.
    WithoutLock(Expiring<Arc<Moment>>),
}

/// What a statement reads of tables.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Definitions,
    /// Only this begins the snapshot of a transaction.
    Rows,
}

/// A guard that reports a client's GC hold and read lock to operators until it is dropped.
struct Shown(Arc<Client>);

impl Drop for Shown {
    fn drop(&mut self) {
        self.0.set_hold(None);
        self.0.set_read_lock(false);
    }
}

pub(super) struct Holdings<'a> {
    server: &'a Server,
    client: Arc<Client>,
    pub(super) tidb: Tidb<'a>,
    pub(super) transaction: Transaction,
    global_lock: Option<Arc<HeldLock>>,
    /// LOCK TABLES takes the global lock, too: one binlog cannot stand still for some tables only.
    /// But other statements end it.
    table_lock: Option<Arc<HeldLock>>,
    /// The lock of another session, under which this one has last read.
    foreign_lock: Weak<HeldLock>,
    told: Option<Told>,
    /// The moment of the running statement.
    statement: Option<Arc<Moment>>,
    /// Why the running statement lacks earlier commits, if its moment does not say so.
    warning: Option<String>,
    shown: Option<Expiring<Shown>>,
}

impl<'a> Holdings<'a> {
    pub(super) fn new(server: &'a Server, client: Arc<Client>) -> Self {
        Holdings {
            server,
            tidb: Tidb::new(server, client.id),
            client,
            transaction: Transaction::default(),
            global_lock: None,
            table_lock: None,
            foreign_lock: Weak::new(),
            told: None,
            statement: None,
            warning: None,
            shown: None,
        }
    }

    /// Returns the moment at which the running statement reads tables.
    pub(super) async fn for_tables(
        &mut self,
        access: Access,
        concern: Concern<'_>,
    ) -> Result<Arc<Moment>, CommandError> {
        let moment = self.fit_moment(access, |_| concern).await?;
        if access == Access::Rows {
            self.told = None;
            self.transaction.read_at(&moment);
        }
        self.use_in_statement(&moment);
        Ok(moment)
    }

    /// Returns the tables that the next statement would see. Changes nothing, and needs no TiDB.
    pub(super) async fn peek(&mut self) -> Result<Arc<Catalog>, CommandError> {
        let locked = self.server.read_lock.current().await.map(|lock| Arc::clone(&lock.moment));
        let moment = match self.fixed_moment().or_else(|| self.told_moment()).or(locked) {
            Some(moment) => moment,
            None => self.server.latest_with_definitions().await?,
        };
        moment.check_age()?;
        Ok(self.server.catalog(&moment).await?)
    }

    /// Returns a snapshot timestamp at which no DDL interferes with the tables in `concern`. Waits
    /// for such a DDL, or fails if a transaction or lock has already fixed the timestamp.
    async fn fit_moment<'c>(
        &mut self,
        access: Access,
        concern: impl Fn(&DdlWait<'a>) -> Concern<'c>,
    ) -> Result<Arc<Moment>, CommandError> {
        let wait = DdlWait::begin(self.server);
        loop {
            let moment = match self.fixed_moment().or_else(|| self.told_moment()) {
                Some(moment) => moment,
                None => self.shared_moment(access).await?,
            };
            moment.check_age()?;
            let obstacle = concern(&wait).obstacle(self.server, &mut self.tidb, &moment).await?;
            let Some(obstacle) = obstacle else { return Ok(moment) };
            if self.fixed_moment().is_some() || matches!(self.told, Some(Told::UnderLock(_))) {
                let message = format!(
                    "Table definition has changed, please retry transaction: at its snapshot, \
                     {obstacle}"
                );
                return Err(CommandError::Reply(1412, message));
            }
            self.told = None;
            wait.pause(&obstacle).await?;
        }
    }

    /// Returns the position for the running statement.
    pub(super) async fn position(&mut self) -> Result<Point, CommandError> {
        let fixed = self.statement.clone().or_else(|| self.fixed_moment());
        let moment = match fixed {
            Some(moment) => moment,
            None => self.reached_moment().await?,
        };
        moment.check_age()?;
        let point = self.server.positions.of(&moment).await?.clone();
        self.told = None;
        if self.transaction.awaits_snapshot() && self.server.source.is_some() {
            // The position is right without the hold. A read tries again, and reports a failure.
            drop(timeout(STALE_AFTER, self.server.hold_gc(&moment)).await);
            let told = Arc::clone(&moment);
            self.told = Some(match self.own_lock() {
                Some(_) => Told::UnderLock(told),
                None => Told::WithoutLock(Expiring::new(told, Instant::now() + TOLD_LASTS)),
            });
        }
        self.use_in_statement(&moment);
        Ok(point)
    }

    /// Waits briefly for the binlog files to catch up before a statement lists them. It only warns
    /// if they do not, because clients list them to connect.
    pub(super) async fn await_files(&mut self) {
        let server = self.server;
        let reach = async {
            let present = server.present().await?;
            server.positions.of(&present).await.map(drop)
        };
        let reached = timeout(STALE_AFTER, reach).await;
        let failure = reached.unwrap_or_else(|_| Err(server.positions.lag())).err();
        self.warning = failure.map(|failure| failure.to_string());
    }

    /// Returns a new snapshot timestamp that the binlog files have reached.
    async fn reached_moment(&mut self) -> Result<Arc<Moment>, CommandError> {
        let server = self.server;
        let moment = self.shared_moment(Access::Rows).await?;
        let may_be_stale = server.settings.allows_stale_positions;
        let patience = if may_be_stale { STALE_AFTER } else { Duration::MAX };
        let reached = timeout(patience, server.positions.of(&moment)).await;
        match reached.unwrap_or_else(|_| Err(server.positions.lag())).err() {
            None => Ok(moment),
            Some(failure) if may_be_stale || server.halt().is_some() => {
                Ok(server.end_of_files(failure.to_string())?)
            }
            Some(failure) => Err(failure.into()),
        }
    }

    /// Returns the moment of another session's lock, or else a new one.
    async fn shared_moment(&mut self, access: Access) -> Result<Arc<Moment>, CommandError> {
        // This may be a thread of a dump, which cannot know that its lock has expired.
        if let Some(lock) = std::mem::take(&mut self.foreign_lock).upgrade() {
            lock.moment.check_age()?;
        }
        let new = match access {
            Access::Definitions => self.server.latest_with_definitions().await,
            Access::Rows => self.server.latest().await,
        };
        // In this order, a lock that is not seen here has a later moment than `new`.
        let Some(lock) = self.server.read_lock.current().await else { return Ok(new?) };
        self.foreign_lock = Arc::downgrade(&lock);
        Ok(self.server.with_own_age(&lock.moment))
    }

    fn own_lock(&self) -> Option<&Arc<HeldLock>> {
        self.global_lock.as_ref().or(self.table_lock.as_ref())
    }

    fn fixed_moment(&self) -> Option<Arc<Moment>> {
        self.transaction.snapshot().or(self.own_lock().map(|lock| &lock.moment)).cloned()
    }

    fn told_moment(&self) -> Option<Arc<Moment>> {
        match self.told.as_ref().filter(|_| self.transaction.awaits_snapshot())? {
            Told::UnderLock(moment) => Some(Arc::clone(moment)),
            Told::WithoutLock(moment) => moment.get(),
        }
    }

    /// Follows a SET. Turning autocommit on ends the transaction.
    pub(super) fn configure(&mut self, variables: &Variables) {
        if variables.autocommit() && !self.transaction.autocommits() {
            self.rollback(false);
        }
        let isolation = Isolation::new(variables.reads_committed());
        self.transaction.configure(variables.autocommit(), isolation);
    }

    pub(super) async fn begin(&mut self, with_snapshot: bool) -> Result<(), CommandError> {
        self.told = None;
        self.table_lock = None;
        self.transaction.begin();
        if with_snapshot && self.transaction.awaits_snapshot() {
            let taken = self.fit_moment(Access::Rows, DdlWait::for_later).await;
            let moment = taken.inspect_err(|_| self.transaction.end())?;
            self.transaction.read_at(&moment);
            self.use_in_statement(&moment);
        }
        Ok(())
    }

    pub(super) fn commit(&mut self, chain: bool) {
        if self.transaction.autocommits() {
            self.told = None;
        }
        if chain { self.transaction.chain() } else { self.transaction.end() }
    }

    pub(super) fn rollback(&mut self, chain: bool) {
        self.told = None;
        self.commit(chain);
    }

    pub(super) async fn lock_globally(&mut self) -> Result<(), CommandError> {
        if self.table_lock.is_some() {
            let message = "Can't execute the given command because you have active locked tables";
            return Err(SqlError::new(1192, message).into());
        }
        self.global_lock = Some(self.take_lock(Concern::Everything).await?);
        Ok(())
    }

    pub(super) async fn lock_tables(
        &mut self,
        names: &[QualifiedName],
    ) -> Result<(), CommandError> {
        self.table_lock = None;
        self.table_lock = Some(self.take_lock(Concern::Named(names)).await?);
        Ok(())
    }

    async fn take_lock(&mut self, concern: Concern<'_>) -> Result<Arc<HeldLock>, CommandError> {
        self.rollback(false);
        if let Some(lock) = self.own_lock() {
            lock.moment.check_age()?;
            return Ok(Arc::clone(lock));
        }
        let server = self.server;
        let wait = DdlWait::begin(server);
        loop {
            self.warning = server.read_lock.current().await.map(|lock| {
                format!(
                    "another connection has a read lock. This one shares its commit_ts {}, and \
                     expires with it in {} s",
                    lock.moment.at,
                    lock.moment.deadline.duration_since(Instant::now()).as_secs()
                )
            });
            let lock = server.read_lock.take(server.latest()).await?;
            let needed = concern.obstacle(server, &mut self.tidb, &lock.moment).await?;
            let other = wait.for_later().obstacle(server, &mut self.tidb, &lock.moment).await?;
            let Some(obstacle) = needed.or(other) else {
                self.use_in_statement(&lock.moment);
                server.read_lock.tail.extend_to(server.positions.of(&lock.moment).await?);
                return Ok(lock);
            };
            drop(lock);
            wait.pause(&obstacle).await?;
        }
    }

    /// Ends the locks. Fails if they had expired, because others may have read without them.
    pub(super) fn unlock(&mut self) -> SqlResult<()> {
        let result = self.own_lock().map_or(Ok(()), |lock| lock.moment.check_age());
        if self.table_lock.take().is_some() {
            self.rollback(false);
        }
        self.global_lock = None;
        result
    }

    fn use_in_statement(&mut self, moment: &Arc<Moment>) {
        self.statement = Some(Arc::clone(moment));
        self.show();
    }

    /// Releases the statement's moment. Returns the warning that comes with it.
    pub(super) fn end_statement(&mut self) -> Option<String> {
        let moment = self.statement.take();
        self.show();
        self.warning.take().or_else(|| moment?.staleness.clone())
    }

    fn show(&mut self) {
        self.shown = None;
        let mut deadline = None;
        let moment = self.fixed_moment().or_else(|| self.statement.clone()).or_else(|| {
            if let Some(Told::WithoutLock(told)) = &self.told {
                deadline = Some(told.deadline);
            }
            self.told_moment()
        });
        let Some(moment) = moment.filter(|moment| moment.check_age().is_ok()) else { return };
        self.client.set_hold(moment.hold.initialized().then_some(moment.at));
        self.client.set_read_lock(self.own_lock().is_some());
        let deadline = deadline.map_or(moment.deadline, |lapse| lapse.min(moment.deadline));
        self.shown = Some(Expiring::new(Shown(Arc::clone(&self.client)), deadline));
    }
}
