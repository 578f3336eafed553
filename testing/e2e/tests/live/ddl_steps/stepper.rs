//! Steps a DDL job through its schema states, and writes in each one.
//!
//! After each step, TiDB waits for the transactions that have used the table's previous definition:
//! <https://docs.pingcap.com/tidb/stable/metadata-lock/>. Two sessions take turns at holding such a
//! transaction, so the job advances by exactly one state when the older one commits.

use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use binlog_e2e::connect;
use binlog_testkit::{SqlClient, TidbCluster};
use binlog_types::Ts;
use sqlx::{AssertSqlSafe, MySqlConnection, Row as _};
use tokio::time::sleep;

use crate::site::PATIENCE;

/// Longer than a pump waits for the job of a schema version.
const LONG_STATE: Duration = Duration::from_secs(7);
/// How long TiDB may take to load a schema version.
const SCHEMA_LOAD: Duration = Duration::from_millis(300);
/// Each writer in each state gets this many ids in each range.
const BLOCK: u32 = 10;
const BLOCKS: u32 = 24;
/// The first ids of three ranges. RANGE tables have a bound at 1000, and get one at 500.
const RANGES: [u32; 3] = [0, 500, 1000];

/// The times of one state of the job.
#[derive(Clone, Copy, Debug)]
pub(super) struct State {
    /// After the autocommit statements, and before the transaction that began one state earlier.
    pub(super) before_commit: Ts,
    pub(super) after_commit: Ts,
}

/// The statement that fills the table `t`.
pub(super) fn initial_rows() -> String {
    let ids = (0..BLOCKS).flat_map(|block| RANGES.map(|range| range + block * BLOCK));
    let rows = ids.flat_map(|first| first + 1..=first + 5).map(|id| format!("({id}, {id}, 0, 1)"));
    format!("INSERT INTO t VALUES {}", Vec::from_iter(rows).join(", "))
}

/// Writes of each kind, for the old and the new definition. TiDB refuses some in each state.
fn writes(table: &str, block: u32) -> Vec<String> {
    // The rows of `other` must fit into the first partition, so that it can be exchanged.
    let ranges = if table == "other" { [0, 240, 750] } else { RANGES };
    let [a, b, c] = ranges.map(|range| range + block * BLOCK);
    let update = |set: &str, ids: &[u32]| {
        let ids = Vec::from_iter(ids.iter().map(u32::to_string)).join(", ");
        format!("UPDATE {table} SET {set} WHERE id IN ({ids})")
    };
    vec![
        format!("INSERT INTO {table} (id, v) VALUES ({}, 1), ({}, 1)", a + 6, c + 6),
        update("v = v + 1", &[a + 1, b + 1, c + 1]),
        // Rows that the previous writer has inserted or updated.
        update("v = v + 10", &[(a + 6).saturating_sub(BLOCK), (b + 1) - BLOCK]),
        update("d = 9", &[a + 1]),
        update("c = 3", &[a + 1, a + 2]),
        update("u = u + 5000", &[b + 1]),
        // Keys change within a partition, across the new bound, and across the old one.
        update("id = id + 5", &[a + 2]),
        update("id = id + 505", &[a + 3]),
        update("id = id + 504", &[b + 4]),
        format!("DELETE FROM {table} WHERE id IN ({}, {})", a + 5, c + 5),
        format!("INSERT INTO {table} (id, v) VALUES ({}, 2)", a + 5),
    ]
}

struct Writer {
    connection: MySqlConnection,
    accepted: usize,
}

impl Writer {
    async fn connect(source: SqlClient, database: &str) -> Result<Self> {
        let mut writer = Writer { connection: connect(source).await?, accepted: 0 };
        ensure!(writer.tries(&format!("USE {database}")).await?, "there is no {database}");
        Ok(writer)
    }

    async fn tries(&mut self, sql: &str) -> Result<bool> {
        match sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut self.connection).await {
            Ok(_) => Ok(true),
            Err(sqlx::Error::Database(_)) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Begins a transaction that holds the present definitions.
    async fn hold(&mut self) -> Result<()> {
        for sql in ["BEGIN", "SELECT 1 FROM t LIMIT 1", "SELECT 1 FROM other LIMIT 1"] {
            self.tries(sql).await?;
        }
        Ok(())
    }

    async fn write(&mut self, block: u32) -> Result<()> {
        for sql in writes("t", block).into_iter().chain(writes("other", block)) {
            self.accepted += usize::from(self.tries(&sql).await?);
        }
        Ok(())
    }

    /// The schema version for which the job in this database waits.
    async fn awaited_version(&mut self, database: &str) -> Result<Option<i64>> {
        let sql = format!(
            "SELECT i.version FROM mysql.tidb_mdl_info i JOIN mysql.tidb_ddl_job j USING (job_id) \
             WHERE INSTR(CONVERT(j.job_meta USING utf8mb4), '\"{database}\"')"
        );
        let rows = sqlx::raw_sql(AssertSqlSafe(sql)).fetch_all(&mut self.connection).await?;
        Ok(rows.first().map(|row| row.try_get(0)).transpose()?)
    }
}

/// Runs `ddl` in `database`. Calls `in_state` with the number of each state, after its autocommit
/// statements. With `is_slow`, the first two states and the last one outlast the pumps' timeout.
/// Returns `Err` inside if TiDB refuses the DDL.
#[tokio::main(flavor = "current_thread")]
pub(super) async fn run(
    cluster: &TidbCluster,
    database: &str,
    ddl: &str,
    is_slow: bool,
    in_state: impl Fn(usize) -> Result<()>,
) -> Result<(Vec<State>, Result<String>)> {
    let source = cluster.client();
    let mut older = Writer::connect(source, database).await?;
    let mut newer = Writer::connect(source, database).await?;
    let mut autocommit = Writer::connect(source, database).await?;
    older.hold().await?;
    let statement = format!("USE {database}; {ddl}");
    let job = std::thread::spawn(move || source.sql(&statement));
    let mut states = Vec::new();
    let mut version = None;
    let mut since = Instant::now();
    while !job.is_finished() {
        let awaited = autocommit.awaited_version(database).await?;
        if awaited <= version {
            ensure!(since.elapsed() < PATIENCE, "the job makes no step after version {version:?}");
            sleep(Duration::from_millis(50)).await;
            continue;
        }
        version = awaited;
        sleep(SCHEMA_LOAD).await;
        let block = 2 * states.len() as u32;
        if block + 2 >= BLOCKS {
            bail!("the job has more than {} states", states.len());
        }
        autocommit.write(block).await?;
        if is_slow && (states.len() < 2 || is_done(source, database)?) {
            sleep(LONG_STATE).await;
        }
        in_state(states.len())?;
        newer.hold().await?;
        older.write(block + 1).await?;
        let before_commit = cluster.now()?;
        older.tries("COMMIT").await?;
        states.push(State { before_commit, after_commit: cluster.now()? });
        std::mem::swap(&mut older, &mut newer);
        since = Instant::now();
    }
    older.tries("ROLLBACK").await?;
    let Ok(answer) = job.join() else { bail!("the DDL has panicked") };
    let accepted = older.accepted + newer.accepted;
    ensure!(states.is_empty() || accepted > 0, "TiDB has refused all transactions");
    Ok((states, answer))
}

/// Whether the job in this database is in its last state.
fn is_done(source: SqlClient, database: &str) -> Result<bool> {
    let sql = format!(
        "SELECT 1 FROM (SELECT CONVERT(job_meta USING utf8mb4) AS job FROM mysql.tidb_ddl_job) j \
         WHERE job->>'$.schema_name' = '{database}' AND job->'$.state' = 4"
    );
    Ok(!source.sql(&sql)?.is_empty())
}
