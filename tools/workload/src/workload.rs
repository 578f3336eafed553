//! Runs the workload.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use binlog_catalog::{Row, SchemaHistory, meta};
use binlog_cluster::{EmbeddedCluster, Oracle};
use binlog_types::{CommitTs, SchemaVersion, TableId};
use bytes::Bytes;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::executor::{Executor, Outcome};
use crate::model::{Change, TableModel};
use crate::pumps::Pumps;
use crate::schema::{self, ACCOUNTS, Job, JobHead, TABLES};
use crate::session::{AccountLocks, MAX_SESSIONS, Session, opening_accounts};
use crate::{Error, Snapshot};

/// How often [`Workload::run`] reports its progress.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);
/// How many accounts [`Workload::create_schema`] inserts in a transaction.
const ACCOUNTS_PER_TRANSACTION: usize = 100;

/// The settings of a workload.
#[derive(Clone, Debug)]
pub struct Options {
    /// The seed of all random content.
    pub seed: u64,
    /// The name of the database. Default: `bank`.
    pub database: String,
    /// The number of accounts, at least 2. Default: 500.
    pub accounts: u32,
}

impl Default for Options {
    fn default() -> Self {
        Options { seed: 1, database: "bank".to_owned(), accounts: 500 }
    }
}

/// When [`Workload::run`] ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// After this duration.
    Time(Duration),
    /// After this many transactions in each session. All runs with the same seed then write the
    /// same content.
    Transactions(u64),
}

/// Counts what the workload has done so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The number of committed transactions.
    pub committed: u64,
    /// The number of transactions that were rolled back.
    pub rolled_back: u64,
    /// The number of row changes in committed transactions.
    pub rows: u64,
}

/// A DELETE of all rows of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deletion {
    /// The number of deleted rows.
    pub rows: u64,
    /// When it committed. 0 if there were no rows.
    pub commit_ts: CommitTs,
}

#[derive(Debug, Default)]
struct Counters {
    committed: AtomicU64,
    rolled_back: AtomicU64,
    rows: AtomicU64,
}

impl Counters {
    fn progress(&self) -> Progress {
        Progress {
            committed: self.committed.load(Ordering::Relaxed),
            rolled_back: self.rolled_back.load(Ordering::Relaxed),
            rows: self.rows.load(Ordering::Relaxed),
        }
    }

    fn count(&self, outcome: Outcome, rows: usize) {
        match outcome {
            Outcome::Commit => {
                self.committed.fetch_add(1, Ordering::Relaxed);
                self.rows.fetch_add(rows as u64, Ordering::Relaxed);
            }
            Outcome::Rollback => {
                self.rolled_back.fetch_add(1, Ordering::Relaxed);
            }
        }
    }
}

/// Writes a bank's binlogs to all pumps of an embedded cluster.
#[derive(Debug)]
pub struct Workload {
    options: Options,
    executor: Arc<Executor>,
    locks: Arc<AccountLocks>,
    sessions: Vec<Session>,
    counters: Arc<Counters>,
    schema_version: SchemaVersion,
    last_object_id: i64,
    database_id: i64,
}

impl Workload {
    /// Connects to the timestamp oracle and to the pumps that are currently online.
    ///
    /// # Errors
    /// If no pump is online, or a pump or the oracle cannot be reached.
    pub async fn connect(cluster: &EmbeddedCluster, options: Options) -> Result<Self, Error> {
        if options.accounts < 2 {
            return Err(Error::InvalidCall("set at least 2 accounts".to_owned()));
        }
        let pumps = Pumps::connect(&cluster.registry(), cluster.cluster_id()).await?;
        let schema_version = pumps.schema_version().await?;
        let executor = Executor::new(Oracle::embedded(cluster), pumps);
        Ok(Workload {
            options,
            executor: Arc::new(executor),
            locks: Arc::new(AccountLocks::new()),
            sessions: Vec::new(),
            counters: Arc::default(),
            schema_version,
            // An earlier workload used at most three ids for each schema version. Start above these
            // ids.
            last_object_id: 100 + schema_version.0 * 4,
            database_id: 0,
        })
    }

    /// Creates the database, its tables, and the accounts.
    ///
    /// # Errors
    /// If the database exists already, or a pump fails.
    pub async fn create_schema(&mut self) -> Result<(), Error> {
        if self.database_id != 0 {
            return Err(Error::InvalidCall("the database exists already".to_owned()));
        }
        let database = self.options.database.clone();
        let database_id = self.next_object_id();
        self.run_ddl(database_id, |head| schema::create_database_job(head, &database)).await?;
        self.database_id = database_id;
        let mut tables = Vec::with_capacity(TABLES.len());
        for def in &TABLES {
            let table_id = self.next_object_id();
            let history = self
                .run_ddl(database_id, |head| {
                    schema::create_table_job(head, &database, table_id, def)
                })
                .await?;
            let table = history.table_at(TableId(table_id), self.schema_version);
            tables.push(TableModel::new(table.ok_or_else(|| {
                Error::InvalidCall(format!("the catalog cannot read table {}", def.name))
            })?));
        }
        self.executor.model().tables = tables;
        let accounts = opening_accounts(self.options.seed, i64::from(self.options.accounts));
        for batch in accounts.chunks(ACCOUNTS_PER_TRANSACTION) {
            let insert =
                |(handle, row): &(i64, Row)| Change::insert(ACCOUNTS, *handle, row.clone());
            let changes: Vec<Change> = batch.iter().map(insert).collect();
            self.counters.count(Outcome::Commit, changes.len());
            self.executor.execute(self.schema_version, changes, Outcome::Commit).await?;
        }
        Ok(())
    }

    /// Runs `sessions` sessions in parallel until `limit`. Another call continues the same
    /// sessions.
    ///
    /// # Errors
    /// The first error of any session.
    pub async fn run(
        &mut self,
        sessions: usize,
        limit: Limit,
        mut progress: impl FnMut(Progress),
    ) -> Result<Progress, Error> {
        if !(1..=MAX_SESSIONS).contains(&sessions) {
            return Err(Error::InvalidCall(format!(
                "set 1 to {MAX_SESSIONS} sessions, not {sessions}"
            )));
        }
        for number in self.sessions.len()..sessions {
            self.sessions.push(Session::new(
                self.options.seed,
                number,
                i64::from(self.options.accounts),
            ));
        }
        let started = Instant::now();
        let mut tasks = JoinSet::new();
        let idle_sessions = self.sessions.split_off(sessions);
        for mut session in self.sessions.drain(..) {
            let executor = self.executor.clone();
            let locks = self.locks.clone();
            let counters = self.counters.clone();
            let schema_version = self.schema_version;
            tasks.spawn(async move {
                let mut transactions = 0;
                while !limit.reached(started, transactions) {
                    let result = session.run_transaction(&executor, &locks, schema_version).await?;
                    counters.count(result.outcome, result.rows);
                    transactions += 1;
                }
                Ok::<Session, Error>(session)
            });
        }
        let mut ended_sessions = Vec::with_capacity(sessions);
        let mut progress_timer = tokio::time::interval(PROGRESS_INTERVAL);
        while !tasks.is_empty() {
            tokio::select! {
                Some(result) = tasks.join_next() => {
                    let result = result.map_err(|e| Error::SessionPanicked(e.to_string()))?;
                    ended_sessions.push(result?);
                }
                _ = progress_timer.tick() => progress(self.counters.progress()),
            }
        }
        ended_sessions.extend(idle_sessions);
        ended_sessions.sort_by_key(Session::number);
        self.sessions = ended_sessions;
        let total = self.counters.progress();
        progress(total);
        Ok(total)
    }

    /// Deletes all rows of a table in one transaction, as a user would by mistake.
    ///
    /// # Errors
    /// If the table does not exist, or a pump fails.
    pub async fn delete_all(&mut self, table: &str) -> Result<Deletion, Error> {
        let changes: Vec<Change> = {
            let model = self.executor.model();
            let table_model =
                model.tables.iter().enumerate().find(|(_, t)| t.definition.name == table);
            let (table_index, table_model) = table_model
                .ok_or_else(|| Error::InvalidCall(format!("table {table} does not exist")))?;
            let delete =
                |(handle, row): (&i64, &Row)| Change::delete(table_index, *handle, row.clone());
            table_model.rows.iter().map(delete).collect()
        };
        let rows = changes.len();
        if rows == 0 {
            return Ok(Deletion { rows: 0, commit_ts: CommitTs::new(0) });
        }
        let commit_ts =
            self.executor.execute(self.schema_version, changes, Outcome::Commit).await?;
        self.counters.count(Outcome::Commit, rows);
        Ok(Deletion { rows: rows as u64, commit_ts })
    }

    /// Drops the database, as a user would by mistake. Returns a timestamp after the DROP.
    ///
    /// # Errors
    /// If the database does not exist, or a pump fails.
    pub async fn drop_database(&mut self) -> Result<CommitTs, Error> {
        if self.database_id == 0 {
            return Err(Error::InvalidCall("the database does not exist".to_owned()));
        }
        let tables: Vec<i64> =
            self.executor.model().tables.iter().map(|t| t.definition.id.0).collect();
        let database = self.options.database.clone();
        let database_id = self.database_id;
        self.run_ddl(database_id, |head| schema::drop_database_job(head, &database, &tables))
            .await?;
        self.executor.model().tables.clear();
        self.database_id = 0;
        self.sessions.clear();
        Ok(CommitTs::from(self.executor.oracle.now().await?))
    }

    /// Returns the current expected row count and digest of each table.
    ///
    /// # Errors
    /// If the oracle fails.
    pub async fn snapshot(&mut self) -> Result<Snapshot, Error> {
        let ts = self.executor.oracle.now().await?;
        Ok(self.executor.model().snapshot(ts, &self.options.database))
    }

    /// The sum of all balances in cents. Transfers do not change it.
    pub fn total_cents(&self) -> i64 {
        let model = self.executor.model();
        let accounts = model.tables.get(ACCOUNTS);
        accounts.map_or(0, |t| t.rows.values().filter_map(crate::session::cents_of).sum())
    }

    /// The sum that [`Workload::total_cents`] must return.
    pub fn expected_cents(&self) -> i64 {
        i64::from(self.options.accounts) * crate::session::OPENING_CENTS
    }

    fn next_object_id(&mut self) -> i64 {
        self.last_object_id += 1;
        self.last_object_id
    }

    /// Runs a DDL: sends its schema objects to all pumps, and then its binlogs. Returns a schema
    /// history with only this DDL.
    async fn run_ddl(
        &mut self,
        database_id: i64,
        make_job: impl FnOnce(JobHead) -> Job,
    ) -> Result<SchemaHistory, Error> {
        let start_ts = self.executor.oracle.now().await?;
        let schema_version = SchemaVersion(self.schema_version.0 + 1);
        let id = self.next_object_id();
        let job = make_job(JobHead {
            id,
            version: schema_version.0,
            start_ts: start_ts.raw(),
            database_id,
        });
        let objects = meta::objects_of_job(&job.json)?;
        let mut history = SchemaHistory::default();
        for object in objects.clone() {
            history.insert(object)?;
        }
        self.executor.pumps.put_schema(objects, schema_version).await?;
        let key = Bytes::from(format!("mDBs:{database_id}"));
        self.executor.execute_ddl(start_ts.raw(), id, job, key).await?;
        self.schema_version = schema_version;
        Ok(history)
    }
}

impl Limit {
    fn reached(self, started: Instant, transactions: u64) -> bool {
        match self {
            Limit::Time(time) => started.elapsed() >= time,
            Limit::Transactions(count) => transactions >= count,
        }
    }
}
