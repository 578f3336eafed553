//! A MariaDB in the place of TiDB. The model says what the scenario's statements change. MariaDB's
//! own binlog says what reparo and its scripts have changed. Both go to the pump.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use anyhow::{Context as _, Result, bail, ensure};
use binlog_e2e::Connection;
use binlog_testkit::{FakePump, Mariadb, SqlServer};

use super::binlogs::Binlogs;
use super::real_index::{RECORD_DISTANCE, RealIndex};
use super::{Source, open_database};
use crate::site::Mode;
use crate::undo_oracle::model::{Change, Changes, Column, Definition, Kind, Value};

const OPTIONS: [&str; 6] = [
    "--log-bin=binlog",
    "--binlog-format=ROW",
    "--binlog-annotate-row-events=0",
    // These make DDL fast.
    "--debug-no-sync",
    "--innodb-file-per-table=0",
    "--innodb-stats-persistent=0",
];

pub(crate) struct StandIn {
    connection: Connection,
    binlogs: Binlogs,
    tables: Vec<String>,
    /// The pump has MariaDB's binlog up to this offset.
    forwarded: String,
    /// Set if the pump has an index.
    scans_by_key: Option<Arc<AtomicUsize>>,
    server: SqlServer,
}

impl StandIn {
    pub(crate) fn start(mode: Mode) -> Result<Self> {
        let server = Mariadb::start_with(&OPTIONS)?;
        let mut connection = open_database(*server)?;
        connection.run("SET sql_log_bin = 0")?;
        let binlogs = Binlogs::new(mode, connection.block_on(FakePump::start("pump")));
        Ok(StandIn {
            connection,
            binlogs,
            tables: Vec::new(),
            forwarded: String::new(),
            scans_by_key: None,
            server,
        })
    }

    /// Gives the pump a real index. It counts the scans that ask for rows by their keys.
    pub(crate) fn with_index(mut self, scans_by_key: &Arc<AtomicUsize>) -> Self {
        self.binlogs.distance = RECORD_DISTANCE;
        self.scans_by_key = Some(Arc::clone(scans_by_key));
        self
    }

    /// The name and the length of MariaDB's binlog.
    fn binlog_end(&mut self) -> Result<(String, String)> {
        match &self.connection.first_row("SHOW MASTER STATUS")?[..] {
            [file, length, ..] => Ok((file.clone(), length.clone())),
            _ => bail!("MariaDB writes no binlog"),
        }
    }

    /// Gives the pump what other connections have committed.
    fn forward(&mut self) -> Result<()> {
        let (file, end) = self.binlog_end()?;
        if end == self.forwarded {
            return Ok(());
        }
        let output = Command::new("mariadb-binlog")
            .args(["--no-defaults", "--verbose", "--base64-output=decode-rows"])
            .args(["--start-position", &self.forwarded, "--stop-position", &end])
            .arg(self.server.folder().join("data").join(file))
            .output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        self.forwarded = end;
        for transaction in String::from_utf8(output.stdout)?.split("\nCOMMIT") {
            let changes = self.parse_transaction(transaction)?;
            if !changes.is_empty() {
                self.binlogs.commit(&changes)?;
            }
        }
        Ok(())
    }

    /// A change has a line with its table. `WHERE` and `SET` begin its old and its new values.
    fn parse_transaction(&self, text: &str) -> Result<Changes> {
        let mut changes = Changes::new();
        let mut lines = text.lines().filter_map(|line| line.strip_prefix("### ")).peekable();
        while let Some(head) = lines.next() {
            let table = head.rsplit('`').nth(1).filter(|_| !head.starts_with(' ')).unwrap_or("");
            let Some(Definition { columns, .. }) = self.binlogs.definition(table) else { continue };
            let mut image = |word| {
                lines.next_if_eq(&word)?;
                let values = columns.iter().zip(&mut lines);
                Some(values.map(|(column, line)| parse_value(column, line)).collect::<Result<_>>())
            };
            let before = image("WHERE").transpose()?;
            let after = image("SET").transpose()?;
            changes.entry(table.to_owned()).or_default().push(Change { before, after });
        }
        Ok(changes)
    }
}

/// Reads for example `@1='a'`, or `@2=-1 (4294967295)`.
fn parse_value(column: &Column, line: &str) -> Result<Value> {
    let (_, text) = line.split_once('=').with_context(|| format!("{line:?} has no value"))?;
    let quoted = text.strip_prefix('\'').and_then(|text| text.strip_suffix('\''));
    Ok(match (&column.kind, quoted) {
        _ if text == "NULL" => None,
        (_, Some(text)) => Some(text.replace(r"\x27", "'").replace(r"\x5c", r"\")),
        (Kind::Enum { members }, _) => {
            let position = text.parse::<usize>()?.checked_sub(1);
            Some(position.map(|position| members[position].clone()).unwrap_or_default())
        }
        _ => text.split(' ').next().map(str::to_owned),
    })
}

impl Source for StandIn {
    fn connection(&mut self) -> &mut Connection {
        &mut self.connection
    }

    fn reset(&mut self) -> Result<()> {
        for table in self.tables.drain(..) {
            self.connection.run(&format!("DROP TABLE IF EXISTS {table}"))?;
        }
        (_, self.forwarded) = self.binlog_end()?;
        self.binlogs.reset()
    }

    fn define(&mut self, sql: &str, table: &str, definition: &Definition) -> Result<()> {
        self.forward()?;
        self.connection.run(sql)?;
        self.tables.push(table.to_owned());
        self.binlogs.define(sql, table, definition)
    }

    fn commit(&mut self, sql: &str, changes: &Changes) -> Result<u64> {
        self.forward()?;
        self.connection.run(&format!("BEGIN; {sql} COMMIT"))?;
        self.binlogs.commit(changes)
    }

    fn now(&mut self) -> Result<u64> {
        self.forward()?;
        Ok(self.binlogs.last_ts)
    }

    fn flags_to_read(&mut self, seen: u64) -> Result<Vec<String>> {
        if let Some(scans_by_key) = &self.scans_by_key {
            let mut pump = self.binlogs.pump.state.lock();
            pump.index = Some(Box::new(RealIndex::of(&pump, Arc::clone(scans_by_key))?));
        }
        let mut flags = vec![format!("-from-pump={}", self.binlogs.pump.host())];
        if seen < self.binlogs.last_ts {
            flags.push(format!("-seen-tso={seen}"));
        }
        Ok(flags)
    }
}
