//! The drainer of one scenario, as its operator sees it.

use anyhow::{Context as _, Result};
use binlog_e2e::program;
use binlog_testkit::{Process, free_port};
use serde_json::Value;
use tempfile::TempDir;

use super::http::get_json;
use crate::generator::table::Name;

/// At these rates, a kill can hit the work on a grown table. They are variables, because an earlier
/// release would refuse a flag that it does not know.
const RATES: [(&str, &str); 2] =
    [("BINLOG_SERVER_COMPARE_RATE", "4000"), ("BINLOG_SERVER_COPY_RATE", "2000")];

pub(super) struct Drainer {
    pub(super) node_id: String,
    process: Option<Process>,
    pd_url: String,
    address: String,
    earlier_logs: String,
    folder: TempDir,
}

impl Drainer {
    pub(super) fn new(pd_url: &str) -> Result<Self> {
        let port = free_port();
        Ok(Drainer {
            node_id: format!("upkeep-{port}"),
            process: None,
            pd_url: pd_url.to_owned(),
            address: format!("127.0.0.1:{port}"),
            earlier_logs: String::new(),
            folder: tempfile::tempdir()?,
        })
    }

    /// Does not wait for it, so that the next kill can hit its start.
    pub(super) fn kill_and_start(&mut self, config: &str) -> Result<()> {
        self.kill();
        let file = self.folder.path().join("drainer.toml");
        std::fs::write(&file, config)?;
        let flags = [
            format!("-addr={}", self.address),
            format!("-config={}", file.display()),
            format!("-data-dir={}", self.folder.path().join("data").display()),
        ];
        self.process = Some(self.launch("drainer", &flags)?);
        Ok(())
    }

    fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill9();
            self.earlier_logs += &(process.output() + "-- the end of a run\n");
        }
    }

    fn launch(&self, name: &str, words: &[String]) -> Result<Process> {
        let common = [format!("-pd-urls={}", self.pd_url), format!("-node-id={}", self.node_id)];
        Process::start_with_env(program(name), [words, &common].concat(), &RATES)
    }

    /// Starts a command of `binlogctl`, for one table or for all.
    pub(super) fn request(&self, command: &str, table: Option<&Name>) -> Result<Process> {
        let mut words = vec![command.to_owned()];
        words.extend(table.map(|name| format!("-table={name}")));
        self.launch("binlogctl", &words)
    }

    pub(super) fn has_started(&self) -> bool {
        self.process.is_some()
    }

    /// The error with which it has stopped. `None`: it runs.
    pub(super) fn last_words(&mut self) -> Result<Option<String>> {
        let process = self.process.as_mut().context("the scenario has no start")?;
        if process.is_running() {
            return Ok(None);
        }
        let log = process.output();
        Ok(Some(log.lines().rfind(|line| !line.contains("[INFO]")).unwrap_or_default().to_owned()))
    }

    pub(super) fn status(&self) -> Result<Status> {
        get_json(&self.address, "/status").map(Status)
    }

    pub(super) fn log(&self) -> String {
        let last = self.process.as_ref().map(Process::output).unwrap_or_default();
        let status = self.status().map(|status| status.0).unwrap_or_default();
        format!("{}{last}{status}", self.earlier_logs)
    }

    /// A new pump would wait for a drainer that is only killed.
    pub(super) fn remove(mut self) {
        if let Some(process) = &mut self.process
            && process.is_running()
        {
            let _ = process.stop(std::time::Duration::from_secs(30));
        }
    }
}

pub(super) struct Status(Value);

impl Status {
    fn list(&self, key: &str) -> impl Iterator<Item = &Value> {
        self.0[key].as_array().into_iter().flatten()
    }

    pub(super) fn has_passed(&self, moment: u64) -> bool {
        self.0["LastTS"].as_u64() >= Some(moment)
    }

    pub(super) fn is_busy(&self) -> bool {
        self.list("Tables")
            .any(|table| table["awaits_copy"] == true || !table["awaits_comparison"].is_null())
    }

    pub(super) fn doubts(&self, target: &Name) -> bool {
        self.list("TablesInDoubt").any(|doubt| is_about(doubt, target) || doubt["table"] == "*.*")
    }

    /// The position of the last repair or copy of a table of the source.
    pub(super) fn mended_as_of(&self, name: &Name) -> Option<u64> {
        let table = self.list("Tables").find(|table| is_about(table, name))?;
        table["repaired_as_of"].as_u64().max(table["copied_as_of"].as_u64())
    }

    /// Whether it says why it leaves a table of the source alone, and which command helps.
    pub(super) fn advises(&self, name: &Name) -> bool {
        let mut tables = self.list("Tables").filter(|table| is_about(table, name));
        tables.any(|table| table["advice"].as_str().is_some_and(|text| text.contains("binlogctl ")))
    }
}

fn is_about(entry: &Value, name: &Name) -> bool {
    entry["table"].as_str().is_some_and(|table| table.eq_ignore_ascii_case(&name.to_string()))
}
