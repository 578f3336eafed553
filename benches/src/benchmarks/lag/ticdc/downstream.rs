//! The MySQL that all tools write to, and the table that they replicate.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use binlog_testkit::{Mysql, SqlClient, SqlServer};
use sqlx::{Connection as _, MySqlConnection};
use tokio::time::{Instant, sleep};

use crate::process::Usage;
use crate::rpc;

pub(super) const TABLE: &str = "sbtest.sbtest1";
const CHECKSUM: &str =
    "SELECT COUNT(*), SUM(CRC32(CONCAT_WS(',', id, k, c, pad))) FROM sbtest.sbtest1";
const INSERT_ROWS: u64 = 20_000;
/// The resolution of the measured times.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const PATIENCE: Duration = Duration::from_secs(3600);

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

    /// Restores the initial rows, and drops the database `marker`.
    pub(super) fn reset(&self, marker: &str) -> anyhow::Result<()> {
        self.server.sql(&format!(
            "DROP DATABASE IF EXISTS {marker}; DROP TABLE IF EXISTS {TABLE};
             CREATE TABLE {TABLE} LIKE initial.t; INSERT INTO {TABLE} SELECT * FROM initial.t"
        ))?;
        Ok(())
    }

    /// Drops the drainer's checkpoint, so that the next drainer starts where it is told to.
    pub(super) fn drop_checkpoint(&self) -> anyhow::Result<()> {
        self.server.sql("DROP DATABASE IF EXISTS tidb_binlog").map(drop)
    }

    /// Waits until the database `marker` exists, and returns what `sample` gave when MySQL had
    /// written its last row. Both tools finish all rows before they run a DDL, but TiCDC takes
    /// longer to run one, which this leaves out.
    pub(super) fn usage_at_last_row(
        &self,
        marker: &str,
        mut sample: impl FnMut() -> anyhow::Result<Usage>,
    ) -> anyhow::Result<Usage> {
        const STATE: &str = "SELECT
            (SELECT COUNT(*) FROM information_schema.schemata WHERE schema_name = ?),
            (SELECT CAST(SUM(count_write) AS SIGNED)
             FROM performance_schema.table_io_waits_summary_by_table
             WHERE object_schema = 'sbtest')";
        rpc::runtime()?.block_on(async {
            let mut connection = MySqlConnection::connect(&self.server.url()).await?;
            let deadline = Instant::now() + PATIENCE;
            let mut last: Option<(Option<i64>, Usage)> = None;
            loop {
                let (markers, writes): (i64, Option<i64>) =
                    sqlx::query_as(STATE).bind(marker).fetch_one(&mut connection).await?;
                let now = sample()?;
                let usage = last.filter(|(before, _)| *before == writes).map_or(now, |last| last.1);
                if markers > 0 {
                    return Ok(usage);
                }
                last = Some((writes, usage));
                ensure!(Instant::now() < deadline, "{marker} has not arrived in {PATIENCE:?}");
                sleep(POLL_INTERVAL).await;
            }
        })
    }

    /// The number of REPLACE statements that MySQL has run.
    pub(super) fn replace_statements(&self) -> anyhow::Result<u64> {
        let row = self.server.sql("SHOW GLOBAL STATUS LIKE 'Com_replace'")?;
        Ok(row.split_whitespace().nth(1).context("MySQL has no Com_replace")?.parse()?)
    }

    /// Fails unless the table has the upstream's checksum.
    pub(super) fn verify(&self, upstream: &str) -> anyhow::Result<()> {
        let found = checksum(self.client())?;
        ensure!(
            found == upstream,
            "the row count and checksum are {} upstream, but {} downstream",
            upstream.trim(),
            found.trim()
        );
        Ok(())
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
        downstream.reset("done").unwrap();

        // The CPU time counts the samples. The fourth is the first to see the last row.
        let mut samples = 0;
        let usage = downstream.usage_at_last_row("done", || {
            samples += 1;
            match samples {
                1 | 3 => {
                    mysql.sql(&format!("REPLACE INTO {TABLE} VALUES ({samples}, 0, '', '')"))?
                }
                6 => mysql.sql("CREATE DATABASE done")?,
                _ => String::new(),
            };
            Ok(Usage { elapsed: Duration::ZERO, cpu: f64::from(samples), written: 0, peak: 0 })
        });
        assert_eq!((usage.unwrap().cpu, samples), (4.0, 7));
        assert_eq!(downstream.replace_statements().unwrap(), 2);
        assert!(downstream.verify(&initial).is_err());

        downstream.reset("done").unwrap();
        downstream.verify(&initial).unwrap();
        assert!(!mysql.databases().unwrap().contains(&"done".to_owned()));
    }
}
