//! A real cluster with a pump and a large table, for the benchmarks that read from TiDB.

use std::time::Duration;

use anyhow::Context as _;
use binlog_testkit::{Process, SqlClient, TidbCluster, TidbPart, TidbPrograms, free_port};
use tempfile::TempDir;

const PATIENCE: Duration = Duration::from_secs(600);
const INSERT_ROWS: u64 = 20_000;

/// The primary key of `sb.t`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Key {
    Integer,
    /// A text and a number, in a table with four partitions.
    CompositeText,
}

/// Dropping it stops the processes.
pub(crate) struct LiveSource {
    pub(crate) cluster: TidbCluster,
    pub(crate) pump: Process,
    pub(crate) pump_address: String,
    pump_flags: Vec<String>,
    pub(crate) programs: TidbPrograms,
    /// Holds the pump's store and scratch files.
    pub(crate) folder: TempDir,
}

impl LiveSource {
    /// Starts the programs in `$BINLOG_CLUSTER`, and fills `sb.t` with the ids below `rows`.
    pub(crate) fn start(rows: u64, key: Key) -> anyhow::Result<Self> {
        let programs = TidbPrograms::given()?.context(
            "set BINLOG_CLUSTER to a directory with pd-server, tikv-server and tidb-server",
        )?;
        let folder = tempfile::tempdir()?;
        let mut cluster = TidbCluster::for_benchmarks(&programs, programs.has_binlogs())?;
        let pump_address = format!("127.0.0.1:{}", free_port());
        let pump_flags = vec![
            format!("-addr={pump_address}"),
            format!("-pd-urls={}", cluster.pd_url()),
            format!("-data-dir={}", folder.path().join("pump").display()),
            format!("-capture={}", !programs.has_binlogs()),
        ];
        let pump = start_pump(&pump_flags)?;
        cluster.start(TidbPart::Tidb)?;
        fill(cluster.client(), rows, key)?;
        Ok(LiveSource { cluster, pump, pump_address, pump_flags, programs, folder })
    }

    /// `config` is the text of its configuration file.
    pub(crate) fn restart_pump(&mut self, config: &str) -> anyhow::Result<()> {
        let file = self.folder.path().join("pump.toml");
        std::fs::write(&file, config)?;
        self.pump.stop(PATIENCE)?;
        self.pump =
            start_pump(&[&self.pump_flags[..], &[format!("-config={}", file.display())]].concat())?;
        Ok(())
    }

    pub(crate) fn client(&self) -> SqlClient {
        self.cluster.client()
    }
}

fn start_pump(flags: &[String]) -> anyhow::Result<Process> {
    let mut pump = Process::start(std::env::current_exe()?.with_file_name("pump"), flags)?;
    pump.wait_for_output("pump is online", PATIENCE)?;
    Ok(pump)
}

fn fill(client: SqlClient, rows: u64, key: Key) -> anyhow::Result<()> {
    let rest = match key {
        Key::Integer => "PRIMARY KEY (id))",
        Key::CompositeText => {
            "PRIMARY KEY (pad, id) CLUSTERED) PARTITION BY HASH (id) PARTITIONS 4"
        }
    };
    client.sql(&format!(
        "SET GLOBAL tidb_enable_auto_analyze = 0;
         CREATE DATABASE sb;
         CREATE TABLE sb.t (id BIGINT, k INT, c CHAR(128), pad CHAR(40), at DATETIME, {rest}"
    ))?;
    for first in (0..rows).step_by(INSERT_ROWS as usize) {
        let end = rows.min(first + INSERT_ROWS);
        client.sql(&format!(
            "SET cte_max_recursion_depth = {INSERT_ROWS};
             INSERT INTO sb.t WITH RECURSIVE n (i) AS
                 (SELECT {first} UNION ALL SELECT i + 1 FROM n WHERE i + 1 < {end})
             SELECT i, CRC32(i) % 100000, SHA2(i, 512), SHA1(i), FROM_UNIXTIME(i) FROM n"
        ))?;
    }
    Ok(())
}
