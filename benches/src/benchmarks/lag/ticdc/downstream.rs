//! The MySQL that all tools write to, and the table that they replicate.

use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use binlog_testkit::{Mysql, SqlClient, SqlServer};
use sqlx::{Connection as _, MySqlConnection};

use crate::process::Usage;
use crate::rpc;

pub(super) const TABLE: &str = "sbtest.sbtest1";
const CHECKSUM: &str =
    "SELECT COUNT(*), SUM(CRC32(CONCAT_WS(',', id, k, c, pad))) FROM sbtest.sbtest1";
const INSERT_ROWS: u64 = 20_000;
/// The resolution of the measured times.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The checksum takes CPU from the tool, so it is computed only after this long without a write
/// or a checksum.
const QUIET_TIME: Duration = Duration::from_secs(1);

/// Creates sysbench's table with the ids 1 to `rows`. Every server gets the same rows.
pub(super) fn fill(server: SqlClient, rows: u64) -> anyhow::Result<()> {
    server.sql(&format!(
        "CREATE DATABASE sbtest;
         CREATE TABLE {TABLE} (id INT PRIMARY KEY, k INT NOT NULL, c CHAR(120) NOT NULL,
             pad CHAR(60) NOT NULL, KEY k_1 (k)) COLLATE utf8mb4_bin"
    ))?;
    for first in (1..=rows).step_by(INSERT_ROWS as usize) {
        let last = rows.min(first + INSERT_ROWS - 1);
        server.sql(&format!(
            "SET cte_max_recursion_depth = {INSERT_ROWS};
             INSERT INTO {TABLE} WITH RECURSIVE n (i) AS
                 (SELECT CAST({first} AS SIGNED) UNION ALL SELECT i + 1 FROM n WHERE i < {last})
             SELECT i, CRC32(i) % {rows}, LEFT(SHA2(i, 512), 119), LEFT(SHA2(i, 256), 59) FROM n"
        ))?;
    }
    Ok(())
}

pub(super) fn checksum(server: SqlClient) -> anyhow::Result<String> {
    server.sql(CHECKSUM)
}

pub(super) struct Downstream {
    server: SqlServer,
}

impl Downstream {
    /// Starts a MySQL that is large enough for the table and for the connections of idle tools.
    pub(super) fn start() -> anyhow::Result<Self> {
        let server = Mysql::start_with(&[
            "--innodb-buffer-pool-size=1G",
            "--innodb-redo-log-capacity=1G",
            "--max-connections=1000",
        ])?;
        Ok(Downstream { server })
    }

    pub(super) fn client(&self) -> SqlClient {
        *self.server
    }

    /// Makes the table's current rows the state that [`Self::reset`] returns to.
    pub(super) fn save_initial_rows(&self) -> anyhow::Result<()> {
        self.server.sql(&format!(
            "DROP DATABASE IF EXISTS initial; CREATE DATABASE initial;
             RENAME TABLE {TABLE} TO initial.t"
        ))?;
        Ok(())
    }

    /// Restores the initial rows.
    pub(super) fn reset(&self) -> anyhow::Result<()> {
        self.server.sql(&format!(
            "DROP TABLE IF EXISTS {TABLE};
             CREATE TABLE {TABLE} LIKE initial.t; INSERT INTO {TABLE} SELECT * FROM initial.t"
        ))?;
        Ok(())
    }

    /// Drops the drainer's checkpoint, so that the next drainer starts where it is told to.
    pub(super) fn drop_checkpoint(&self) -> anyhow::Result<()> {
        self.server.sql("DROP DATABASE IF EXISTS tidb_binlog").map(drop)
    }

    /// Calls `start`, and waits until the table has the checksum `expected`. Returns the result of
    /// `start`, and what `sample` gave for it when MySQL had written the last row. Fails after
    /// `patience` without a write.
    ///
    /// A DDL would be a simpler end marker, but it restarts a TiCDC that was just suspended.
    pub(super) fn measure<T>(
        &self,
        expected: &str,
        patience: Duration,
        start: impl FnOnce() -> anyhow::Result<T>,
        mut sample: impl FnMut(&mut T) -> anyhow::Result<Usage>,
    ) -> anyhow::Result<(T, Usage)> {
        const WRITES: &str = "SELECT CAST(SUM(count_write) AS SIGNED)
            FROM performance_schema.table_io_waits_summary_by_table WHERE object_schema = 'sbtest'";
        let runtime = rpc::runtime()?;
        let mut connection = runtime.block_on(MySqlConnection::connect(&self.server.url()))?;
        let mut count_writes = || -> sqlx::Result<i64> {
            runtime.block_on(sqlx::query_scalar(WRITES).fetch_one(&mut connection))
        };
        let mut writes = count_writes()?;
        let mut tool = start()?;
        let mut written_at = Instant::now();
        let mut at_last_write = None;
        let mut checked_at = written_at;
        loop {
            sleep(POLL_INTERVAL);
            let before = std::mem::replace(&mut writes, count_writes()?);
            let usage = sample(&mut tool)?;
            if writes != before {
                written_at = Instant::now();
                at_last_write = Some(usage);
            } else if let Some(final_usage) = at_last_write
                && written_at.max(checked_at).elapsed() > QUIET_TIME
            {
                if checksum(self.client())? == expected {
                    return Ok((tool, final_usage));
                }
                // The tool has paused, or has not committed its last rows yet.
                at_last_write = Some(usage);
                checked_at = Instant::now();
            }
            ensure!(
                written_at.elapsed() < patience,
                "the row count and checksum are {} upstream, but {} downstream",
                expected.trim(),
                checksum(self.client())?.trim()
            );
        }
    }

    /// The number of REPLACE statements that MySQL has run.
    pub(super) fn replace_statements(&self) -> anyhow::Result<u64> {
        let row = self.server.sql("SHOW GLOBAL STATUS LIKE 'Com_replace'")?;
        Ok(row.split_whitespace().nth(1).context("MySQL has no Com_replace")?.parse()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs a server: ./dev test --all"]
    fn a_run_ends_with_its_last_row_and_counts_only_with_the_right_rows() {
        let downstream = Downstream::start().unwrap();
        let mysql = downstream.client();
        fill(mysql, INSERT_ROWS + 1).unwrap();
        let initial = checksum(mysql).unwrap();
        assert!(initial.starts_with("20001\t"), "{initial}");
        downstream.save_initial_rows().unwrap();
        downstream.reset().unwrap();
        let replace =
            |id: u32| mysql.sql(&format!("REPLACE INTO {TABLE} VALUES ({id}, 0, '', '')"));
        replace(1).and_then(|_| replace(3)).unwrap();
        let expected = checksum(mysql).unwrap();

        // The CPU time counts the samples, and each of the given ones writes a row.
        let run = |writing: &[u32], patience| {
            downstream.reset().unwrap();
            assert_eq!(checksum(mysql).unwrap(), initial);
            let sample = |samples: &mut u32| {
                *samples += 1;
                if writing.contains(samples) {
                    replace(*samples)?;
                }
                Ok(Usage { elapsed: Duration::ZERO, cpu: f64::from(*samples), written: 0, peak: 0 })
            };
            downstream.measure(&expected, patience, || Ok(0), sample)
        };
        let (_, usage) = run(&[1, 3], Duration::from_secs(60)).unwrap();
        assert_eq!(usage.cpu, 4.0, "the fourth sample is the first after the last row");
        assert_eq!(downstream.replace_statements().unwrap(), 4);
        let error = run(&[1], 2 * QUIET_TIME).unwrap_err();
        assert!(error.to_string().contains("checksum"), "{error}");
    }
}
