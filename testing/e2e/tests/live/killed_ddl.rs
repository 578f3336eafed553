//! Kills a drainer while a TiDB destination runs its DDL. The job goes on, so the next run must not
//! repeat it.

use anyhow::{Result, ensure};
use binlog_e2e::checkpoint;
use binlog_testkit::{LoneTidb, wait_until};

use crate::node::Node;
use crate::sessions::Sessions;
use crate::site::{PATIENCE, Site, expect_contents};

const TABLES: &str = "CREATE DATABASE Twice; USE Twice; CREATE TABLE Plain (k INT PRIMARY KEY);
    CREATE TABLE Parts (k INT PRIMARY KEY) PARTITION BY RANGE (k) (PARTITION a VALUES LESS THAN \
    (10), PARTITION b VALUES LESS THAN (20));
    INSERT INTO Plain VALUES (1); INSERT INTO Parts VALUES (2), (12)";
const RUNNING_JOBS: &str = "SELECT 1 FROM mysql.tidb_ddl_job";

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn on_partitions(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let tidb = LoneTidb::start(&site.programs)?;
    let config = format!(
        "initial-commit-ts = {}\n[syncer]\nto = {{ host = '127.0.0.1', port = {}, user = 'root' }}",
        site.source.now()?,
        tidb.client.port()
    );
    let mut drainer = Node::start("drainer", &site.source.pd_url(), &config)?;
    let expect_equal = |drainer: &mut Node| {
        let now = site.source.now()?;
        wait_until(PATIENCE, || {
            checkpoint(&tidb.client) >= Some(now.raw()) || !drainer.process.is_running()
        });
        drainer.ensure_running()?;
        ensure!(drainer.tables_in_doubt()?.is_empty(), "{}", drainer.process.output());
        expect_contents(&tidb.client, &source.dump_all()?)
    };
    source.sql(TABLES)?;
    expect_equal(&mut drainer)?;
    let mut reader = Sessions::new(tidb.client);
    for change in ["EXCHANGE PARTITION a WITH TABLE Twice.Plain", "DROP PARTITION b"] {
        // The metadata lock of this transaction holds the job up.
        for sql in ["BEGIN", "SELECT * FROM Twice.Parts, Twice.Plain"] {
            ensure!(reader.run(0, sql).await?.is_ok());
        }
        source.sql(&format!("ALTER TABLE Twice.Parts {change}"))?;
        ensure!(wait_until(PATIENCE / 10, || tidb
            .client
            .sql(RUNNING_JOBS)
            .is_ok_and(|jobs| !jobs.is_empty())));
        drainer.process.kill9();
        ensure!(reader.run(0, "COMMIT").await?.is_ok());
        drainer.restart()?;
        expect_equal(&mut drainer)?;
    }
    reader.close().await
}
