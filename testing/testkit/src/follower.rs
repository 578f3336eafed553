//! Flink CDC, Debezium and the other clients of MySQL's binlog in `clients/`. `./dev` installs them
//! for the long and the live tests.
#![expect(clippy::missing_errors_doc, reason = "every function fails if the client does")]

use std::collections::{BTreeMap, HashSet};
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::Value;
use tempfile::TempDir;

use crate::fixtures::testdata_dir;
use crate::process::Process;
use crate::sql_client::SqlClient;

const PATIENCE: Duration = Duration::from_secs(180);

/// A running client.
#[derive(Debug)]
pub struct Follower {
    /// Its present run. The output is its log.
    pub process: Process,
    client: String,
    port: u16,
    folder: TempDir,
}

impl Follower {
    /// Starts a client by its name in the script `clients/run`.
    pub fn start(client: &str, port: u16) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let process = run(client, port, folder.path())?;
        Ok(Follower { process, client: client.to_owned(), port, folder })
    }

    /// Starts Debezium with the settings of the manual, and waits for the end of its snapshot.
    pub fn debezium(port: u16) -> Result<Self> {
        let mut follower = Self::start("debezium-3.0", port)?;
        follower.process.wait_for_output("Connected to binlog", PATIENCE)?;
        Ok(follower)
    }

    /// Starts python-mysql-replication at the beginning of the last file.
    pub fn python(port: u16) -> Result<Self> {
        Self::start("python", port)
    }

    /// Starts a client that has ended again, with what it has stored.
    pub fn start_again(&mut self) -> Result<()> {
        self.process = run(&self.client, self.port, self.folder.path())?;
        Ok(())
    }

    /// The lines that all its runs have delivered.
    pub fn delivered(&self) -> Result<String> {
        let mut text = String::new();
        for file in fs::read_dir(self.folder.path().join("changes")).into_iter().flatten() {
            let file = file?;
            // Flink hides a file until a checkpoint commits it.
            if !file.file_name().to_string_lossy().starts_with('.') {
                text += &String::from_utf8_lossy(&fs::read(file.path())?);
                text.push('\n');
            }
        }
        Ok(text)
    }

    /// Waits until `check` accepts what it has delivered.
    pub fn wait_for(&mut self, check: impl Fn(&str) -> Result<()>) -> Result<()> {
        let start = Instant::now();
        while let Err(error) = check(&self.delivered()?) {
            let may_come = self.process.is_running() && start.elapsed() < PATIENCE;
            ensure!(may_come, "{}\n{}: {error}", self.process.output(), self.client);
            std::thread::sleep(Duration::from_millis(300));
        }
        Ok(())
    }

    /// Waits until its changes add up to the rows that a server has in these columns. They never do
    /// after a lost change, one that the binlog has twice, or a second snapshot.
    pub fn expect(&mut self, server: &SqlClient, table: &str, columns: &[&str]) -> Result<()> {
        let expected = server.sql(&format!("SELECT {} FROM {table}", columns.join(", ")))?;
        ensure!(!expected.is_empty(), "{table} has no rows to compare");
        let name = table.split_once('.').map_or(table, |(_, name)| name);
        self.wait_for(|delivered| {
            let mut counts = count_rows(delivered, name, columns);
            expected.lines().for_each(|row| *counts.entry(row.to_owned()).or_default() -= 1);
            let first = Vec::from_iter(counts.iter().filter(|(_, count)| **count != 0).take(10));
            ensure!(first.is_empty(), "{table} differs: {first:?}");
            Ok(())
        })
    }
}

fn run(client: &str, port: u16, folder: &Path) -> Result<Process> {
    let script = testdata_dir().join("../testing/testkit/clients/run");
    Process::start(script, [client, &port.to_string(), &folder.display().to_string()])
}

/// How often each row of a table has come, less how often it has gone.
fn count_rows(delivered: &str, table: &str, columns: &[&str]) -> BTreeMap<String, i64> {
    let mut counts = BTreeMap::new();
    let mut seen = HashSet::new();
    for change in delivered.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
        let source = &change["source"];
        // A client that reads only one table does not name it.
        if source.is_object() && source["table"] != table {
            continue;
        }
        let is_from_binlog = change["op"] != "r" && !source["pos"].is_null();
        let place = format!("{}:{}:{}", source["file"], source["pos"], source["row"]);
        for (image, sign) in [(&change["before"], -1), (&change["after"], 1)] {
            if image.is_object() {
                let row = Vec::from_iter(columns.iter().map(|name| text(&image[name]))).join("\t");
                // A client that starts again may repeat what came after its stored position.
                if !is_from_binlog || seen.insert(format!("{place} {sign} {row}")) {
                    *counts.entry(row).or_default() += sign;
                }
            }
        }
    }
    counts
}

/// A value as the program `mysql` prints it.
fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string().to_uppercase(), str::to_owned)
}
