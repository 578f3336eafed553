//! A drainer that serves MySQL's binlog, and MySQL's own programs as its clients.
#![expect(clippy::missing_errors_doc, reason = "every function fails if a program does")]

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use binlog_types::Ts;

use crate::process::{free_port, wait_until};
use crate::replica::Replica;
use crate::servers::cache;
use crate::sql_server::{Mysql, SqlServer};

/// One of MySQL's programs, logged in at a port as `repl` with the password `secret`.
pub fn mysql_client(name: &str, port: u16) -> Command {
    let mut command = Command::new(cache().join("mysql/bin").join(name));
    command
        .args(["--no-defaults", "-h127.0.0.1", "-urepl", &format!("-P{port}")])
        .env("MYSQL_PWD", "secret");
    command
}

/// Dropping it stops the drainer.
#[derive(Debug)]
pub struct BinlogServer {
    /// The drainer.
    pub drainer: Replica,
    /// Its `-mysql-addr`, on 127.0.0.1.
    pub port: u16,
}

impl BinlogServer {
    /// Prepares the program `drainer`. `source` may be empty.
    pub fn new(drainer: &Path, pd_url: &str, source: &str) -> anyhow::Result<Self> {
        let mut drainer = Replica::new(drainer, pd_url, source, None)?;
        drainer.syncer =
            "db-type = 'mysql-binlog'\nrecycle-bin = '24h'\nto.user = 'repl'\nto.password = \
             'secret'\n"
                .to_owned();
        Ok(BinlogServer { drainer, port: free_port() })
    }

    /// As [`Replica::start`].
    pub fn start(&mut self, flags: &[&str]) -> anyhow::Result<()> {
        self.drainer.start(&[&["-mysql-addr", &format!("127.0.0.1:{}", self.port)], flags].concat())
    }

    /// The directory of the files.
    pub fn dir(&self) -> PathBuf {
        self.drainer.file().with_file_name("data")
    }

    /// Runs one of MySQL's programs. Returns its standard output. An error has its standard error.
    pub fn run(&self, name: &str, flags: &[&str]) -> anyhow::Result<String> {
        let output = mysql_client(name, self.port).args(flags).output()?;
        ensure!(
            output.status.success(),
            "{name} {flags:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Runs statements, and returns their rows.
    pub fn sql(&self, statements: &str) -> anyhow::Result<String> {
        Ok(self.run("mysql", &["-NBe", statements])?.trim().to_owned())
    }

    /// Waits until the files have passed `position`, and returns their GTIDs.
    pub fn gtids_after(&self, position: Ts) -> anyhow::Result<String> {
        self.drainer.wait_for_status(|status| status["LastTS"].as_u64() >= Some(position.raw()))?;
        self.sql("SELECT @@gtid_executed")
    }

    /// Starts a MySQL that can be a replica.
    pub fn mysql() -> anyhow::Result<SqlServer> {
        Mysql::start_with(&[
            "--gtid-mode=ON",
            "--enforce-gtid-consistency",
            "--relay-log-recovery",
            "--innodb-strict-mode=0",
        ])
    }

    /// Lets a MySQL follow this drainer, by GTID.
    pub fn lead(&self, replica: &SqlServer) -> anyhow::Result<()> {
        let sql = format!(
            "STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_HOST='127.0.0.1', SOURCE_PORT={}, \
             SOURCE_USER='repl', SOURCE_PASSWORD='secret', SOURCE_AUTO_POSITION=1, SOURCE_SSL=0, \
             SOURCE_CONNECT_RETRY=1, SOURCE_RETRY_COUNT=1000, SOURCE_HEARTBEAT_PERIOD=0.2; START \
             REPLICA",
            self.port
        );
        replica.sql(&sql).map(drop)
    }

    /// Waits until a replica has applied everything through `position`.
    pub fn wait_for(&self, replica: &SqlServer, position: Ts) -> anyhow::Result<()> {
        const ERRORS: &str = "USE performance_schema; SELECT last_error_message FROM \
            replication_applier_status_by_worker UNION SELECT last_error_message FROM \
            replication_applier_status_by_coordinator UNION SELECT last_error_message FROM \
            replication_connection_status WHERE service_state = 'OFF'";
        let has_all =
            format!("SELECT GTID_SUBSET('{}', @@gtid_executed)", self.gtids_after(position)?);
        let is_done = || replica.sql(&has_all).is_ok_and(|answer| answer == "1\n");
        wait_until(Duration::from_secs(180), || {
            is_done() || replica.sql(ERRORS).is_ok_and(|errors| !errors.trim().is_empty())
        });
        is_done().then_some(()).context(replica.sql(&format!("{ERRORS}; SHOW REPLICA STATUS"))?)
    }
}
