//! A replica whose account has the documented grants, and the checks that all destinations share.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use binlog_sql_client::{Destination, MySqlDestination, Session};
use binlog_testkit::{Replica, SqlClient, wait_until};
use binlog_types::Ts;
use tokio::runtime::{Builder, Runtime};

const PATIENCE: Duration = Duration::from_secs(30);
const TABLES: &str = "CREATE DATABASE shop; USE shop;
    CREATE TABLE maker (id INT PRIMARY KEY, n INT, a VARCHAR(9)); CREATE TABLE log (n INT, a TEXT);
    CREATE TABLE beat (id INT PRIMARY KEY); INSERT INTO maker VALUES (1, 1, 'a'), (2, 2, 'b');
    INSERT INTO log VALUES (1, 'a'), (1, 'a')";
const GRANTS: &str = "DROP USER IF EXISTS copier@'127.0.0.1'; CREATE USER copier@'127.0.0.1';
    GRANT SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, ALTER, INDEX, REFERENCES, TRIGGER
        ON shop.* TO copier@'127.0.0.1';
    GRANT SELECT, INSERT, UPDATE, DELETE, CREATE, DROP ON tidb_binlog.* TO copier@'127.0.0.1'";

pub(crate) struct Copies<'a> {
    source: &'a dyn Fn(&str) -> Result<String>,
    pub(crate) replica: Replica,
    admin: Session,
    reader: Session,
    runtime: Runtime,
    beats: u32,
}

impl<'a> Copies<'a> {
    pub(crate) fn start(
        source: &'a dyn Fn(&str) -> Result<String>,
        mut replica: Replica,
        server: Option<SqlClient>,
    ) -> Result<Self> {
        source(TABLES)?;
        let mut destination = Destination::Sqlite(replica.file());
        if let Some(server) = server {
            server.sql(GRANTS)?;
            destination = Destination::MySql(MySqlDestination {
                host: "127.0.0.1".to_owned(),
                port: server.port(),
                user: "root".to_owned(),
                ..MySqlDestination::default()
            });
        }
        replica.syncer =
            replica.syncer.replace("'root'", "'copier'") + "replicate-do-db = ['shop']\n";
        replica.start(&["-copy", "-repair"])?;
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let admin = runtime.block_on(Session::open(&destination))?;
        let reader = runtime.block_on(Session::open(&destination))?;
        Ok(Copies { source, replica, admin, reader, runtime, beats: 0 })
    }

    /// Runs statements in the destination. Returns all values, with blanks between them.
    pub(crate) fn sql(&mut self, sql: &str) -> Result<String> {
        let rows = self.runtime.block_on(self.admin.fetch_texts(sql))?;
        Ok(Vec::from_iter(rows.into_iter().flatten().flatten()).join(" "))
    }

    /// Runs statements in a second connection.
    pub(crate) fn read(&mut self, sql: &str) -> Result<()> {
        Ok(self.runtime.block_on(self.reader.execute(sql)).map(drop)?)
    }

    pub(crate) fn wait_for(&mut self, query: &str, wanted: &str) -> Result<()> {
        let is_there = wait_until(PATIENCE, || self.sql(query).is_ok_and(|rows| rows == wanted));
        ensure!(is_there, "{}\n{query} gives {:?}", self.replica.log(), self.sql(query));
        Ok(())
    }

    /// Orders a copy, and waits until its status has `activity`.
    pub(crate) fn copy_until(&mut self, table: &str, activity: &str) -> Result<()> {
        self.replica.http("PUT", &format!("/copy/{table}"))?;
        self.replica.wait_for_status(|status| status["Tables"].to_string().contains(activity))
    }

    /// Expects a refusal before any row is copied.
    pub(crate) fn expect_refusal(&mut self, table: &str, why: &str) -> Result<()> {
        let fills = self.replica.log().matches("copying a table").count();
        let output = self.replica.ctl(&format!("copy-table -table {table}"), 1)?;
        ensure!(output.contains(why), "{output}");
        assert_eq!(self.replica.log().matches("copying a table").count(), fills);
        self.expect_end()
    }

    /// Writes to another table for two seconds. Returns the longest time until a row has arrived.
    pub(crate) fn longest_delay(&mut self) -> Result<Duration> {
        let started_at = Instant::now();
        let mut longest = Duration::ZERO;
        while started_at.elapsed() < Duration::from_secs(2) {
            self.beats += 1;
            (self.source)(&format!("INSERT INTO shop.beat VALUES ({})", self.beats))?;
            let written_at = Instant::now();
            self.wait_for("SELECT MAX(id) FROM shop.beat", &self.beats.to_string())?;
            longest = longest.max(written_at.elapsed());
        }
        Ok(longest)
    }

    /// Waits until no order is open, and expects that no temporary table is left.
    pub(crate) fn expect_end(&mut self) -> Result<()> {
        self.replica.wait_for_repairs(Ts::ZERO)?;
        let tables = self.sql(if self.admin.is_sqlite() {
            "SELECT name FROM sqlite_master"
        } else {
            "SHOW TABLES FROM shop; SHOW TABLES FROM tidb_binlog"
        })?;
        let parts = ["_binlog_copy_", "catch_up", "fill2_", "writer_", "ddl_intent_"];
        ensure!(!parts.iter().any(|part| tables.contains(part)), "{tables}");
        Ok(())
    }

    /// Lets the drainer copy `table` by itself. Returns the name of the replaced table.
    pub(crate) fn repair(&mut self, table: &str) -> Result<String> {
        self.replica.ctl(&format!("compare -table {table}"), 3)?;
        self.expect_end()?;
        let log = self.replica.log();
        let line = log.lines().rfind(|line| line.contains("the replaced table is kept"));
        let name = line.and_then(|line| line.split_once("saved_in=")).context(log.clone())?.1;
        let name = name.trim_end_matches(']');
        // The log writes a value with double quotes as JSON.
        Ok(serde_json::from_str(name).unwrap_or_else(|_| name.to_owned()))
    }
}
