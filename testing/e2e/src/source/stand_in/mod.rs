//! A stand-in for a TiDB cluster: it takes SQL, sends binlogs, and answers each snapshot with the
//! rows of that moment.
//!
//! A MariaDB runs the statements. After each commit, `engine` freezes a copy of every changed
//! table, and sends the binlog: `rows` makes it for a transaction, and `definitions` for a DDL.
//! `versions` knows which copy belongs to which moment, and directs the `queries` of a snapshot
//! there.
//!
//! It has no partitions, foreign keys or generated columns. Every primary key is clustered. A view
//! can only be created.

mod definitions;
mod engine;
mod pump;
mod queries;
mod rows;
mod versions;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use binlog_testkit::{FakeCluster, Mariadb, Replica, SqlClient, SqlServer, TidbSnapshots};
use binlog_types::Ts;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

use self::engine::Engine;
use self::pump::Pump;
pub use self::queries::with_row_ids;
use self::versions::{FROZEN, Versions};
use super::tidb::{Committed, Tidb};
use crate::Connection;
use crate::programs::program;

const OPTIONS: [&str; 8] = [
    TidbSnapshots::VERSION,
    "--collation-server=utf8mb4_bin",
    "--default-time-zone=+00:00",
    "--explicit-defaults-for-timestamp",
    "--max-connections=1000",
    // These make DDL fast.
    "--debug-no-sync",
    "--innodb-file-per-table=0",
    "--innodb-stats-persistent=0",
];

/// The fake PD and TiKV, real pumps, and a MariaDB as TiDB. Its functions block, so do not use it
/// in an async test.
#[derive(Debug)]
pub struct StandIn {
    engine: Mutex<Engine>,
    port: u16,
    pumps: Mutex<Vec<Pump>>,
    cluster: Arc<Mutex<FakeCluster>>,
    server: SqlServer,
}

impl StandIn {
    /// Starts a cluster without databases.
    ///
    /// # Errors
    /// When a program does not start.
    pub fn start() -> Result<Self> {
        Self::with_pumps(&program("pump"), 1)
    }

    /// Like [`StandIn::start`], with `count` pumps that run `program`. They take turns.
    ///
    /// # Errors
    /// When a program does not start.
    pub fn with_pumps(program: &Path, count: usize) -> Result<Self> {
        Self::launch(program, count, &[])
    }

    /// Like [`StandIn::start`], with `count` pumps that get these flags, too.
    ///
    /// # Errors
    /// When a program does not start.
    pub fn with_pump_flags(count: usize, flags: &[&str]) -> Result<Self> {
        Self::launch(&program("pump"), count, flags)
    }

    fn launch(program: &Path, count: usize, flags: &[&str]) -> Result<Self> {
        let cluster = FakeCluster::start()?;
        let pd_url = cluster.url();
        let mut pumps = (0..count).map(|_| Pump::new(flags)).collect::<Result<Vec<_>>>()?;
        pumps.iter_mut().try_for_each(|pump| pump.start(program, &pd_url))?;
        let server = Mariadb::start_with(&OPTIONS)?;
        server.sql(&format!(
            "CREATE DATABASE {FROZEN};
             GRANT SELECT ON {FROZEN}.* TO PUBLIC;
             CREATE TABLE mysql.tidb_ddl_job (job_meta BLOB);
             CREATE TABLE mysql.tidb SELECT 'cluster_id' VARIABLE_NAME, '{}' VARIABLE_VALUE",
            cluster.cluster_id()
        ))?;
        let cluster = Arc::new(Mutex::new(cluster));
        let versions = Arc::default();
        let port = serve_snapshots(&server, &cluster, Arc::clone(&versions))?;
        let connection = Connection::open(*server)?;
        let hosts = Vec::from_iter(pumps.iter().map(Pump::host));
        let tidb = connection.block_on(Tidb::connect(Arc::clone(&cluster), &pd_url, &hosts))?;
        let engine = Mutex::new(Engine::new(connection, tidb, versions));
        Ok(StandIn { engine, port, pumps: Mutex::new(pumps), cluster, server })
    }

    /// Stops pump `i` with SIGTERM. The other pumps then get all binlogs.
    ///
    /// # Errors
    /// When the pump does not end well.
    pub fn stop_pump(&self, i: usize) -> Result<()> {
        self.pumps.lock().get_mut(i).context("no such pump")?.stop()
    }

    /// Kills pump `i`, like a crash.
    ///
    /// # Errors
    /// When the pump does not run.
    pub fn kill_pump(&self, i: usize) -> Result<()> {
        self.pumps.lock().get_mut(i).context("no such pump")?.kill9()
    }

    /// The port of pump `i`.
    pub fn pump_port(&self, i: usize) -> u16 {
        self.pumps.lock()[i].port
    }

    /// What pump `i` has logged since its last start.
    pub fn pump_log(&self, i: usize) -> String {
        self.pumps.lock()[i].log()
    }

    /// Starts `program` with the data of the stopped pump `i`, and waits until it is online.
    ///
    /// # Errors
    /// When the pump ends.
    pub fn start_pump(&self, i: usize, program: &Path) -> Result<()> {
        let pd_url = self.pd_url();
        self.pumps.lock().get_mut(i).context("no such pump")?.start(program, &pd_url)
    }

    /// Runs statements, and sends their binlogs. Returns the rows of queries, with tabs between the
    /// values. USE and BEGIN last at most until the end of `sql`.
    ///
    /// # Errors
    /// At the first statement that fails.
    pub fn sql(&self, sql: &str) -> Result<String> {
        self.engine.lock().run(sql)
    }

    /// Commits, as one transaction, what other connections have written to these tables.
    ///
    /// # Errors
    /// When the tables cannot be read.
    pub fn commit_outside_writes(&self, database: &str, tables: &[&str]) -> Result<()> {
        let names = tables.iter().chain([&database]).map(|name| (*name).to_owned());
        self.engine.lock().commit_rows(&names.collect())
    }

    /// Commits what other connections have written to a table, without a binlog.
    ///
    /// # Errors
    /// When the table cannot be read.
    pub fn commit_without_a_binlog(&self, database: &str, table: &str) -> Result<()> {
        let now = self.now();
        self.engine.lock().commit_unlogged(database, table, now)
    }

    /// Commits the tables that other connections have created in the stand-in's databases. Then
    /// commits all that they have written, as one transaction.
    ///
    /// # Errors
    /// When the stand-in cannot follow the definition of a table.
    pub fn commit_outside_tables_and_writes(&self) -> Result<()> {
        self.engine.lock().commit_outside_tables_and_writes()
    }

    /// Puts the current rows of a table into TiKV, which otherwise has only the schema. Returns
    /// their keys, in order.
    ///
    /// # Errors
    /// Unless the table's primary key is one signed integer.
    pub fn store_rows_in_tikv(&self, database: &str, table: &str) -> Result<Vec<Bytes>> {
        let rows = self.engine.lock().stored_rows(database, table)?;
        let commit_ts = self.last_commit();
        for (key, value) in &rows {
            self.cluster().put(key.clone(), commit_ts, Some(value));
        }
        Ok(rows.into_keys().collect())
    }

    /// All transactions and DDLs so far, in commit order.
    pub fn committed(&self) -> Vec<Committed> {
        self.engine.lock().tidb.committed()
    }

    /// Creates a view. A query of it reads the current rows, at any snapshot.
    ///
    /// # Errors
    /// When the statement fails.
    pub fn create_view(&self, database: &str, name: &str, query: &str) -> Result<()> {
        self.engine.lock().create_view(database, name, query)
    }

    /// Runs one query at a snapshot, as the drainer does.
    ///
    /// # Errors
    /// When the query fails, or GC has passed the snapshot.
    pub fn sql_at(&self, snapshot: Ts, query: &str) -> Result<String> {
        let mut connection = Connection::open(SqlClient::new(self.port))?;
        connection.run(&format!("SET SESSION tidb_snapshot = '{snapshot}'"))?;
        connection.lines(query)
    }

    /// A client that reads the current rows. Its writes are in no binlog and no snapshot, until
    /// [`StandIn::commit_outside_writes`].
    pub fn client(&self) -> SqlClient {
        *self.server
    }

    /// The port that answers `tidb_snapshot`.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// The value for `-source`.
    pub fn url(&self) -> String {
        format!("mysql://root@127.0.0.1:{}", self.port)
    }

    /// PD and TiKV. Snapshots below their GC safe point fail.
    pub fn cluster(&self) -> MutexGuard<'_, FakeCluster> {
        self.cluster.lock()
    }

    /// The value for `-pd-urls`.
    pub fn pd_url(&self) -> String {
        self.cluster().url()
    }

    /// A new TSO.
    pub fn now(&self) -> Ts {
        self.cluster().now()
    }

    /// The commit_ts of the last transaction or DDL.
    pub fn last_commit(&self) -> Ts {
        self.engine.lock().last_commit
    }

    /// Prepares a drainer for this cluster. Without a server, its destination is SQLite.
    ///
    /// # Errors
    /// When there is no temporary directory.
    pub fn replica(&self, server: Option<SqlClient>) -> Result<Replica> {
        Replica::new(&program("drainer"), &self.pd_url(), &self.url(), server)
    }

    /// The holds on TiKV's GC, by service.
    pub fn service_safe_points(&self) -> BTreeMap<String, Ts> {
        self.cluster().service_safe_points()
    }

    /// Whether any drainer holds TiKV's GC.
    pub fn holds_gc(&self) -> bool {
        self.service_safe_points().keys().any(|service| service.starts_with("drainer-"))
    }
}

fn serve_snapshots(
    server: &SqlServer,
    cluster: &Arc<Mutex<FakeCluster>>,
    versions: Arc<Mutex<Versions>>,
) -> Result<u16> {
    // The proxy outlives the test, and must not keep its etcd running.
    let cluster = Arc::downgrade(cluster);
    let moments = &[(Ts::MAX, server)];
    let tidb = TidbSnapshots { moments, present: Ts::ZERO, safe_point: Ts::ZERO };
    let pd = cluster.clone();
    let oracle = move || pd.upgrade().map_or(Ts::ZERO, |pd| pd.lock().now());
    tidb.serve_with_oracle(oracle, move |snapshot, sql| {
        if cluster.upgrade().is_none_or(|cluster| snapshot < cluster.lock().gc_safe_point()) {
            return TidbSnapshots::TOO_OLD.to_owned();
        }
        with_row_ids(&versions.lock().redirect(sql, snapshot))
    })
}
