//! A quiet database with one accident, and its user.

use anyhow::{Context as _, Result, ensure};
use binlog_testkit::{SqlClient, wait_until};

use super::user::User;
use crate::site::{PATIENCE, Site};

pub(super) const NUMBERS: &str =
    "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100)";

pub(super) struct Case {
    pub(super) client: SqlClient,
    pub(super) user: User,
}

impl Case {
    /// In `tables`, `$ROWS` selects from the numbers `i` up to 100.
    pub(super) fn new(site: &Site, tables: &str, accident: &str) -> Result<Self> {
        let client = site.source.client();
        client.sql(&format!(
            "CREATE DATABASE shop; USE shop; {}",
            tables.replace("$ROWS", &format!("{NUMBERS} SELECT"))
        ))?;
        let mut case = Case { client, user: User::new(site, site.source.now()?)? };
        case.user.trusts_the_list = true;
        case.sql(accident)?;
        Ok(case)
    }

    pub(super) fn sql(&self, sql: &str) -> Result<String> {
        Ok(self.client.sql(&format!("USE shop; {sql}"))?.trim_end().replace(['\t', '\n'], " "))
    }

    pub(super) fn expect(&self, query: &str, expected: &str) -> Result<()> {
        let found = self.sql(query)?;
        ensure!(found == expected, "{}{query} gives {found}, not {expected}", self.user.transcript);
        Ok(())
    }

    pub(super) fn newest(&mut self, flags: &str) -> Result<String> {
        self.user.list(flags)?.into_iter().next().with_context(|| self.user.transcript.clone())
    }

    /// The command for the oldest incident. In capture mode, the deletes of a TTL are listed as a
    /// newer incident than its DDL.
    pub(super) fn oldest(&mut self) -> Result<String> {
        self.user.list("")?.pop().with_context(|| self.user.transcript.clone())
    }

    pub(super) fn run(&mut self, command: &str, code: i32, part: &str) -> Result<()> {
        let answer = self.user.run(command)?;
        ensure!(
            answer.code == Some(code) && answer.text.contains(part),
            "{}expected {code} and {part}",
            self.user.transcript
        );
        Ok(())
    }

    /// Runs a command, and kills it as soon as `query` gives another result.
    pub(super) fn kill_at_a_change(&mut self, command: &str, query: &str) -> Result<()> {
        let client = self.client;
        let before = client.sql(query)?;
        let waiting = tempfile::NamedTempFile::new()?;
        let path = waiting.path().display();
        let line = format!("{command} & while [ -e {path} ]; do sleep 0.1; done; kill -9 $!");
        std::thread::scope(|scope| {
            scope.spawn(|| {
                wait_until(PATIENCE, || client.sql(query).is_ok_and(|now| now != before));
                drop(waiting);
            });
            self.run(&line, 0, "")
        })
    }

    /// The undo of the first member of the newest incident.
    pub(super) fn undo_command(&mut self, site: &Site) -> Result<String> {
        let command = self.newest("")?;
        let commit_ts = command.rsplit([' ', 'x']).nth(1).context("an id")?;
        Ok(format!(
            "reparo undo -from pd://{} -txn {commit_ts} -into {}",
            site.source.pd_address(),
            self.client.url()
        ))
    }
}
