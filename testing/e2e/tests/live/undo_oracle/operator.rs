//! Does what a person does during an undo: runs reparo and its scripts, kills it, and looks into
//! its table.

use std::fmt::Write as _;
use std::io::{Seek as _, Write as _};
use std::process::{Command, Output};
use std::time::Duration;

use anyhow::Result;
use binlog_e2e::{Connection, program};
use binlog_testkit::{Process, SqlClient};

use super::report::Report;

const UNDO_TABLE: &str = "tidb_binlog_reparo.`undo`";
const POLL_INTERVAL: Duration = Duration::from_millis(4);

/// A row of reparo's table.
pub(super) struct SavedRun {
    pub(super) id: String,
    pub(super) is_finished: bool,
    pub(super) done_changes: usize,
    /// The command that takes the run back. Reparo knows it only in TiDB.
    pub(super) take_back: String,
}

/// Finds the row that the next run adds to reparo's table. An attempt that has changed nothing may
/// leave one, too.
pub(super) struct NextRun {
    condition: String,
}

impl NextRun {
    pub(super) fn expect(connection: &mut Connection) -> Self {
        let ids = run_ids(connection, "TRUE");
        NextRun { condition: format!("id NOT IN ('{}')", ids.join("', '")) }
    }

    /// Waits for a transaction that is still committing.
    pub(super) fn settled(&self, connection: &mut Connection) -> Option<SavedRun> {
        self.read(connection, "FOR UPDATE")
    }

    fn read(&self, connection: &mut Connection, lock: &str) -> Option<SavedRun> {
        let sql = format!(
            "BEGIN; SELECT id, state, done_changes, take_back FROM {UNDO_TABLE} WHERE {} ORDER BY \
             done_changes DESC {lock}",
            self.condition
        );
        let row = connection.first_row(&sql);
        connection.run("ROLLBACK").ok()?;
        let [id, state, done, take_back] = row.ok()?.try_into().ok()?;
        let is_finished = state == "finished";
        Some(SavedRun { id, is_finished, done_changes: done.parse().ok()?, take_back })
    }

    pub(super) fn ids(&self, connection: &mut Connection) -> Vec<String> {
        run_ids(connection, &self.condition)
    }
}

fn run_ids(connection: &mut Connection, condition: &str) -> Vec<String> {
    let rows = connection.rows(&format!("SELECT id FROM {UNDO_TABLE} WHERE {condition}"));
    // Before the first run, there is no table.
    rows.unwrap_or_default().into_iter().flatten().flatten().collect()
}

/// Deletes runs from reparo's table.
pub(super) fn forget_runs(connection: &mut Connection, ids: &[String]) -> Result<()> {
    if !ids.is_empty() {
        connection
            .run(&format!("DELETE FROM {UNDO_TABLE} WHERE id IN ('{}')", ids.join("', '")))?;
    }
    Ok(())
}

/// Keeps all commands and their output, for the message of a failure.
#[derive(Default)]
pub(super) struct Terminal {
    pub(super) text: String,
}

impl Terminal {
    /// Runs `reparo undo`. Returns its report and its script.
    pub(super) fn undo(&mut self, flags: &[String]) -> Result<(Report, Vec<u8>)> {
        let mut output = Command::new(program("reparo")).arg("undo").args(flags).output()?;
        let script = std::mem::take(&mut output.stdout);
        Ok((self.show(&format!("reparo undo {}", flags.join(" ")), &output)?, script))
    }

    /// Runs a script with the stock client.
    pub(super) fn script(&mut self, server: SqlClient, script: &[u8]) -> Result<Report> {
        let mut file = tempfile::tempfile()?;
        file.write_all(script)?;
        file.rewind()?;
        let output = Command::new("mariadb")
            .args(["--no-defaults", "--host=127.0.0.1", "--user=root", "--skip-ssl"])
            .arg(format!("--port={}", server.port()))
            .stdin(file)
            .output()?;
        self.show("mariadb < undo.sql", &output)
    }

    /// Starts `reparo undo`, and kills it as soon as it has changed so many rows.
    pub(super) fn kill_undo(
        &mut self,
        flags: &[String],
        rows: usize,
        run: &NextRun,
        connection: &mut Connection,
    ) -> Result<()> {
        let arguments = ["undo"].into_iter().chain(flags.iter().map(String::as_str));
        let mut process = Process::start(program("reparo"), arguments)?;
        let mut is_early = || run.read(connection, "").is_none_or(|run| run.done_changes < rows);
        while process.is_running() && is_early() {
            std::thread::sleep(POLL_INTERVAL);
        }
        process.kill9();
        Ok(writeln!(self.text, "$ reparo undo {}\n{}Killed", flags.join(" "), process.output())?)
    }

    fn show(&mut self, command: &str, output: &Output) -> Result<Report> {
        let text = String::from_utf8([&output.stdout[..], &output.stderr].concat())?;
        write!(self.text, "$ {command}\n{text}")?;
        Ok(Report { text, exit_code: output.status.code() })
    }
}
