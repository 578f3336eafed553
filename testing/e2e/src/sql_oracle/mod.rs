//! The oracle of the MySQL port: sends the statements of `testdata/mysql-clients` to a real MySQL
//! 8.0 and to the drainer, and compares their answers. It shares no code with the drainer.

mod compare;
mod intended;

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};
use binlog_testkit::{ServerKind, SqlServer, fixtures};
use serde::Deserialize;

use self::compare::differences;
use self::intended::Intended;
use crate::raw_client::{Answer, RawClient};

/// The settings that the drainer claims to have.
const MYSQL_OPTIONS: &[&str] = &[
    "--log-bin=tidb-bin",
    "--gtid-mode=ON",
    "--enforce-gtid-consistency",
    "--binlog-row-metadata=FULL",
    "--collation-server=utf8mb4_bin",
    "--default-time-zone=+00:00",
    "--read-only",
    "--sql-mode=",
    "--binlog-expire-logs-seconds=0",
    "--binlog-transaction-dependency-tracking=WRITESET",
    "--event-scheduler=OFF",
    "--interactive-timeout=3600",
    "--wait-timeout=3600",
    "--net-write-timeout=600",
    "--max-binlog-size=512M",
    "--max-connections=100",
    "--max-prepared-stmt-count=1024",
];
const ACCOUNTS: &str = "CREATE USER repl IDENTIFIED WITH mysql_native_password BY 'secret';
    GRANT SELECT, RELOAD, PROCESS, LOCK TABLES, REPLICATION SLAVE, REPLICATION CLIENT, EVENT,
        TRIGGER, BACKUP_ADMIN, SESSION_VARIABLES_ADMIN ON *.* TO repl;
    CREATE USER judge IDENTIFIED WITH mysql_native_password;
    GRANT ALL ON *.* TO judge";
const SHOWN_CHARACTERS: usize = 300;

/// What a client has sent on one connection.
#[derive(Deserialize)]
struct Connection {
    database: Option<String>,
    statements: Vec<String>,
}

struct Recording {
    client: String,
    connections: Vec<Connection>,
}

impl Recording {
    fn all() -> Result<Vec<Self>> {
        let mut recordings = Vec::new();
        for entry in fs::read_dir(dir())? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            let Some(client) = name.strip_suffix(".json") else { continue };
            let mut connections: Vec<Connection> =
                serde_json::from_slice(&fs::read(entry.path())?).with_context(|| name.clone())?;
            for connection in &mut connections {
                // Its number would mean another connection now.
                connection.statements.retain(|sql| !sql.starts_with("KILL"));
            }
            recordings.push(Recording { client: client.to_owned(), connections });
        }
        recordings.sort_by(|a, b| a.client.cmp(&b.client));
        Ok(recordings)
    }

    fn statements(&self) -> impl Iterator<Item = &String> {
        self.connections.iter().flat_map(|connection| &connection.statements)
    }

    /// Returns the answers to each packet.
    fn replay(&self, port: u16) -> Result<Vec<Vec<Answer>>> {
        let mut answers = Vec::new();
        for connection in &self.connections {
            let mut client = RawClient::connect(port, "repl", "secret")?;
            if let Some(database) = &connection.database {
                client.sql(&format!("USE `{database}`"))?;
            }
            for sql in &connection.statements {
                answers.push(client.query(sql).with_context(|| format!("{}: {sql}", self.client))?);
            }
        }
        Ok(answers)
    }
}

fn dir() -> PathBuf {
    fixtures::testdata_dir().join("mysql-clients")
}

/// The statements that the drainer's source must have run.
///
/// # Errors
/// When their file cannot be read.
pub fn schema() -> Result<String> {
    let text = fs::read_to_string(dir().join("schema.sql"))?;
    Ok(text.lines().filter(|line| !line.starts_with("--")).collect())
}

fn start_mysql() -> Result<SqlServer> {
    let mysql = ServerKind::Mysql80.start(MYSQL_OPTIONS)?;
    mysql.sql(&schema()?)?;
    mysql.sql(ACCOUNTS)?;
    Ok(mysql)
}

/// Replaces each answer to SHOW CREATE TABLE by how MySQL shows the table that it creates. So two
/// answers are equal if they mean the same.
fn respell_definitions(answers: &mut [Vec<Answer>], mysql: &SqlServer) -> Result<()> {
    let mut client = RawClient::connect(mysql.port(), "judge", "")?;
    client.sql("USE shop; SET sql_mode = 'ANSI_QUOTES'")?;
    for result in answers.iter_mut().flatten().flatten() {
        if result.columns.last().is_none_or(|column| column.name != "Create Table") {
            continue;
        }
        for row in &mut result.rows {
            let [Some(name), Some(definition)] = &mut row[..] else { continue };
            let name = str::from_utf8(name)?;
            let create = str::from_utf8(definition)?.replacen("TABLE", "TEMPORARY TABLE", 1);
            let shown = client.sql(&format!(
                "{create} AUTO_INCREMENT = 1; SHOW CREATE TABLE {name}; DROP TEMPORARY TABLE {name}"
            ))?;
            *definition = shown.into_bytes();
        }
    }
    Ok(())
}

/// Judges the drainer at `port`.
///
/// # Errors
/// With a list of the differences that are not intended.
pub fn judge(port: u16) -> Result<()> {
    let intended = Intended::parse(&fs::read_to_string(dir().join("differences.txt"))?)?;
    let recordings = Recording::all()?;
    ensure!(!recordings.is_empty(), "there are no recordings");
    let mysql = start_mysql()?;
    let mut report = String::new();
    let mut differing = BTreeSet::new();
    for recording in &recordings {
        let mut found = recording.replay(port)?;
        let mut expected = recording.replay(mysql.port())?;
        respell_definitions(&mut expected, &mysql)?;
        respell_definitions(&mut found, &mysql)?;
        for ((sql, expected), found) in recording.statements().zip(expected).zip(found) {
            let lines = differences(sql, &expected, &found, &intended);
            if lines.is_empty() || !differing.insert(sql) {
                continue;
            }
            report.push_str(&format!("\n{}: {sql:.SHOWN_CHARACTERS$}", recording.client));
            for line in lines {
                report.push_str(&format!("\n    {line}"));
            }
        }
    }
    ensure!(report.is_empty(), "{} statements differ from MySQL:{report}", differing.len());
    Ok(())
}
