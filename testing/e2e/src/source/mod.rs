//! A random TiDB: writes random transactions and DDLs to pumps, as TiDB would. It
//! also keeps the rows that a destination must have in the end. The seed determines all content.
//!
//! ```text
//! Source ── step, contents
//!   ├─ tables          the tables with their rows
//!   ├─ values          random values for each type
//!   ├─ changes         random row changes
//!   ├─ ddl             random schema changes
//!   ├─ sql_text        their real texts
//!   ├─ manual          tables and rows that a test chooses
//!   ├─ job             a DDL job
//!   └─ writer          one of:
//!      ├─ binlog_writer   sends schema objects and binlogs to the pumps of an embedded cluster
//!      └─ tidb            commits in the fake TiKV (schema_keys), and goes on when pumps fail
//! ```
//!
//! [`StandIn`] also writes through `tidb`, but takes its changes as SQL, and serves snapshots.

mod binlog_writer;
mod changes;
mod ddl;
mod job;
mod manual;
mod schema_keys;
mod sql_text;
mod stand_in;
mod tables;
mod tidb;
mod values;
mod writer;

use std::collections::BTreeMap;
use std::path::Path;

use binlog_catalog::encode::{Mutation, prewrite_value};
use binlog_catalog::{Database, Index};
use binlog_testkit::DatabaseContents;
use binlog_types::{SchemaVersion, TableId};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use binlog_writer::{BinlogWriter, CommitTsChoice};
use job::Job;
pub use stand_in::{StandIn, with_row_ids};
use tables::LiveTable;
pub use tidb::{Committed, Tidb};
use writer::Writer;

/// Maximum number of parallel transactions.
const MAX_PARALLEL: usize = 16;

/// A random TiDB.
#[derive(Debug)]
pub struct Source {
    rng: SmallRng,
    writer: Writer,
    databases: Vec<Database>,
    tables: Vec<LiveTable>,
    version: SchemaVersion,
    next_id: i64,
    next_name: u64,
    last_commit: u64,
    /// Number of committed transactions.
    transactions: u64,
    ddls: u64,
    has_real_ddl_texts: bool,
}

impl Source {
    /// Connects to all pumps of a cluster directory.
    ///
    /// # Errors
    /// When there is no pump, or a pump is not online.
    pub async fn connect(cluster: &Path, seed: u64) -> anyhow::Result<Self> {
        Ok(Self::new(Writer::Embedded(BinlogWriter::connect(cluster).await?), seed))
    }

    /// Writes through `tidb`, in a cluster with PD and TiKV. A step then waits until the pumps take
    /// its binlogs.
    pub fn through(tidb: Tidb, seed: u64) -> Self {
        Self::new(Writer::Tidb(tidb), seed)
    }

    fn new(writer: Writer, seed: u64) -> Self {
        Source {
            rng: SmallRng::seed_from_u64(seed),
            writer,
            databases: Vec::new(),
            tables: Vec::new(),
            version: SchemaVersion(0),
            next_id: 100,
            next_name: 0,
            last_commit: 0,
            transactions: 0,
            ddls: 0,
            has_real_ddl_texts: false,
        }
    }

    /// Gives each DDL a text that a server can run. Leaves out what a text does not tell: the time
    /// zone of the session, and the rows of partitions.
    pub fn with_real_ddl_texts(self) -> Self {
        Source { has_real_ddl_texts: true, ..self }
    }

    /// Connects again, to the pumps that are not offline.
    ///
    /// # Errors
    /// As [`Source::connect`].
    pub async fn reconnect(&mut self, cluster: &Path) -> anyhow::Result<()> {
        self.writer = Writer::Embedded(BinlogWriter::connect(cluster).await?);
        Ok(())
    }

    /// Runs a random DDL or some random transactions.
    ///
    /// # Errors
    /// When a pump refuses a binlog.
    pub async fn step(&mut self) -> anyhow::Result<()> {
        if self.tables.len() < 3 || self.rng.random_range(0..100) < 12 {
            self.change_schema().await
        } else {
            let count = self.rng.random_range(1..=MAX_PARALLEL);
            self.transact(count).await
        }
    }

    /// The last commit_ts.
    pub fn last_commit(&self) -> u64 {
        self.last_commit
    }

    /// Number of transactions and of DDLs so far.
    pub fn counts(&self) -> (u64, u64) {
        (self.transactions, self.ddls)
    }

    /// The contents that a destination must have.
    pub fn contents(&self) -> DatabaseContents {
        let mut contents = DatabaseContents::default();
        for live in &self.tables {
            contents
                .tables
                .insert((live.database.clone(), live.table.name.clone()), live.contents());
        }
        contents
    }

    fn id(&mut self) -> i64 {
        self.next_id += 1;
        self.next_id
    }

    fn name(&mut self, prefix: &str) -> String {
        self.next_name += 1;
        format!("{prefix}{}", self.next_name)
    }

    /// Runs `count` transactions in parallel. Their prewrites and commits arrive in another order
    /// than they started.
    async fn transact(&mut self, count: usize) -> anyhow::Result<()> {
        let mut prewrites = Vec::with_capacity(count);
        for _ in 0..count {
            let mut mutations: BTreeMap<usize, Vec<Mutation>> = BTreeMap::new();
            let mut oldest = SchemaVersion(0);
            for _ in 0..self.rng.random_range(1..4usize) {
                let at = self.rng.random_range(0..self.tables.len());
                let Some(live) = self.tables.get_mut(at) else { continue };
                oldest = oldest.max(live.table.version);
                changes::change(live, &mut self.rng, mutations.entry(at).or_default())?;
            }
            mutations.retain(|_, changes| !changes.is_empty());
            if mutations.is_empty() {
                continue;
            }
            let by_id = mutations
                .into_iter()
                .filter_map(|(at, changes)| Some((self.tables.get(at)?.table.id, changes)))
                .collect();
            // TiDB servers load schema changes some time later. Transactions on other tables may
            // still use an older version.
            let version = if self.rng.random_bool(0.3) { oldest } else { self.version };
            prewrites.push(prewrite_value(version, by_id));
        }
        self.transactions += prewrites.len() as u64;
        if let Some(last) = self.writer.transactions(prewrites, CommitTsChoice::Distinct).await? {
            self.last_commit = last;
        }
        Ok(())
    }

    /// Writes rows that are equal to others in the columns of `index`.
    async fn repeat_values(&mut self, at: usize, index: &Index) -> anyhow::Result<()> {
        let Some(live) = self.tables.get_mut(at) else { return Ok(()) };
        let mut mutations = Vec::new();
        changes::repeat_values(live, &mut self.rng, index, &mut mutations)?;
        if mutations.is_empty() {
            return Ok(());
        }
        let value = prewrite_value(self.version, vec![(live.table.id, mutations)]);
        self.transactions += 1;
        if let Some(last) = self.writer.transactions(vec![value], CommitTsChoice::Distinct).await? {
            self.last_commit = last;
        }
        Ok(())
    }

    /// Runs a DDL job on a database.
    async fn run_on_database(
        &mut self,
        database: &Database,
        kind: u8,
        query: String,
    ) -> anyhow::Result<()> {
        let table = None;
        let table_id = TableId(0);
        let job = Job {
            kind,
            database,
            makes_database: true,
            table,
            table_id,
            query,
            done: true,
            offset: 0,
        };
        self.run(job).await
    }

    async fn run(&mut self, job: Job<'_>) -> anyhow::Result<()> {
        let id = self.id();
        self.last_commit = self.writer.ddl(id, self.version, &job).await?;
        self.ddls += 1;
        Ok(())
    }
}
