//! The database `shop` of a site, its accidents and their undos.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::program;
use binlog_testkit::Process;

use crate::site::Site;

pub(super) const PATIENCE: Duration = Duration::from_secs(180);

#[derive(Clone, Copy)]
pub(super) struct Shop<'a>(pub(super) &'a Site);

impl<'a> Shop<'a> {
    /// Creates the database with `tables`, and the account of the manual.
    pub(super) fn open(site: &'a Site, tables: &str) -> Result<Self> {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/undo-ddl.md");
        let page = std::fs::read_to_string(path)?;
        let grants: String = page.lines().filter(|line| line.starts_with("GRANT ")).collect();
        site.source.client().sql(&format!(
            "CREATE DATABASE shop; USE shop; CREATE USER IF NOT EXISTS rescue; {grants} {tables}"
        ))?;
        Ok(Shop(site))
    }

    /// Returns the rows, as in `1 a,2 b`.
    pub(super) fn sql(self, sql: &str) -> Result<String> {
        let rows = self.0.source.client().sql(&format!("USE shop; {sql}"))?;
        Ok(rows.trim_end().replace('\t', " ").replace('\n', ","))
    }

    pub(super) fn expect(self, query: &str, expected: &str) -> Result<()> {
        let found = self.sql(query)?;
        ensure!(found == expected, "{query} gives\n{found}\ninstead of\n{expected}");
        Ok(())
    }

    /// Runs a DDL, and returns its commit_ts.
    pub(super) fn accident(self, ddl: &str) -> Result<String> {
        let after = format!("-after-tso={}", self.0.source.now()?);
        self.sql(ddl)?;
        let stop = format!("-stop={}", self.0.source.now()?);
        let events = self.0.reparo("restore", &[&after, &stop, "-format=json", "-allow-doubts"])?;
        let line = events.lines().rfind(|line| line.contains("DROP") || line.contains("TRUNCATE"));
        let event: serde_json::Value = serde_json::from_str(line.context("no DDL")?)?;
        Ok(event["commit_ts"].as_str().context("no commit_ts")?.to_owned())
    }

    /// Starts an undo that reads from `scheme://`.
    pub(super) fn start_undo(self, scheme: &str, ddl: &str, flags: &[&str]) -> Result<Process> {
        let from = format!("{scheme}://{}", self.0.source.pd_address());
        let into = self.0.source.client().url().replace("root", "rescue");
        let words = ["undo", "-with-ddl", "-from", &from, "-into", &into, "-txn", ddl];
        Process::start(program("reparo"), words.iter().chain(flags))
    }

    pub(super) fn undo(self, ddl: &str, end: &str) -> Result<String> {
        finish(self.start_undo("pd", ddl, &[])?, end)
    }
}

/// Checks the end of an undo's report, and its exit code. Returns the report.
pub(super) fn finish(mut undo: Process, end: &str) -> Result<String> {
    let status = undo.wait(PATIENCE)?;
    let report = undo.output();
    let is_complete = end.ends_with(" 0 are left");
    ensure!(report.trim_end().ends_with(end) && status.success() == is_complete, "{report}");
    ensure!(!report.contains("a DDL had begun to drop data"), "a warning for copies: {report}");
    Ok(report)
}
