//! Reads the files in `testdata/scenarios`, and runs their statements. docs/design/tests.md
//! describes their form.

use std::collections::BTreeMap;
use std::fs;
use std::process::Output;

use anyhow::{Context as _, bail, ensure};
use binlog_testkit::fixtures::testdata_dir;
use binlog_testkit::{SqlClient, TidbCluster, TidbVersion};
use binlog_types::Ts;

use crate::sessions::{Answer, Sessions};
use crate::site::Target;

/// The points before and after the statements that the undo takes back.
pub(crate) const BEFORE_MISTAKE: &str = "before_mistake";
pub(crate) const AFTER_MISTAKE: &str = "after_mistake";
/// The point after the last statement.
pub(crate) const END: &str = "end";

/// A database and a table.
pub(crate) type Name = (String, String);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Statement {
        line: usize,
        sql: String,
        expected: Expected,
    },
    /// Starts a DDL, which may fail.
    Meanwhile(String),
    /// Starts a client that tries a statement until the next `Wait`.
    Repeat(String),
    Wait,
    Session(u32),
    Point(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expected {
    Success,
    Failure,
    Either,
}

/// How TiDB has answered the statements that may fail.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) accepted: usize,
    pub(crate) refused: usize,
}

impl Outcome {
    pub(crate) fn add(&mut self, other: &Outcome) {
        self.accepted += other.accepted;
        self.refused += other.refused;
    }

    fn count(&mut self, answer: &Answer) {
        self.accepted += usize::from(answer.is_ok());
        self.refused += usize::from(answer.is_err());
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Scenario {
    pub(crate) name: String,
    /// The oldest TiDB that can run it.
    pub(crate) needs: TidbVersion,
    pub(crate) targets: Vec<Target>,
    undo_flags: Vec<String>,
    /// How many rows the undo must leave.
    undo_leaves: u64,
    /// What the undo's last line must name after `not undone:`.
    undo_omits: Option<String>,
    /// Queries that must give 1.
    checks: Vec<String>,
    steps: Vec<Step>,
    /// The tables that a destination may name as in doubt.
    may_doubt: Vec<Name>,
    /// A table that no repair can make equal in MySQL, as `database.table`.
    pub(crate) unequal: Option<String>,
    /// The drainers' routes, from the source's name to the destination's.
    pub(crate) routes: Vec<(Name, Name)>,
    /// The tables that the drainers' filter leaves out.
    pub(crate) ignored: Vec<Name>,
}

impl Scenario {
    pub(crate) fn all() -> anyhow::Result<Vec<Self>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(testdata_dir().join("scenarios"))? {
            let file = entry?.file_name().to_string_lossy().into_owned();
            names.push(
                file.strip_suffix(".sql")
                    .with_context(|| format!("{file} is no scenario"))?
                    .to_owned(),
            );
        }
        names.sort();
        names.iter().map(|name| Self::named(name)).collect()
    }

    pub(crate) fn named(name: &str) -> anyhow::Result<Self> {
        let file = format!("scenarios/{name}.sql");
        let text = fs::read_to_string(testdata_dir().join(&file)).map_err(anyhow::Error::from);
        text.and_then(|text| Self::parse(name, &text)).with_context(|| format!("testdata/{file}"))
    }

    pub(crate) fn parse(name: &str, text: &str) -> anyhow::Result<Self> {
        let mut scenario = Scenario {
            name: name.to_owned(),
            needs: TidbVersion::default(),
            targets: Target::ALL.into(),
            undo_flags: Vec::new(),
            undo_leaves: 0,
            undo_omits: None,
            checks: Vec::new(),
            steps: Vec::new(),
            may_doubt: Vec::new(),
            unequal: None,
            routes: Vec::new(),
            ignored: Vec::new(),
        };
        for (index, line) in text.trim_start_matches('\u{feff}').lines().enumerate() {
            scenario
                .add_line(index + 1, line.trim())
                .with_context(|| format!("line {}", index + 1))?;
        }
        let point = |name: &str| {
            scenario.steps.iter().position(|step| *step == Step::Point(name.to_owned()))
        };
        let before = point(BEFORE_MISTAKE);
        let after = point(AFTER_MISTAKE);
        ensure!(
            before.is_some() == after.is_some() && before <= after,
            "`-- end` must follow `-- mistake`"
        );
        scenario.add_point(END)?;
        Ok(scenario)
    }

    fn add_line(&mut self, line: usize, text: &str) -> anyhow::Result<()> {
        let statement =
            |sql: &str, expected| Step::Statement { line, sql: sql.to_owned(), expected };
        let Some(comment) = text.strip_prefix("--") else {
            self.steps.extend((!text.is_empty()).then(|| statement(text, Expected::Success)));
            return Ok(());
        };
        let (key, value) = comment.split_once(':').unwrap_or((comment, ""));
        match (key.trim(), value.trim()) {
            ("needs", version) => self.needs = version.parse()?,
            ("into", kind) => {
                self.targets.retain(|target| target.db_type() == kind);
                ensure!(!self.targets.is_empty(), "`-- into:` takes mysql or tidb");
            }
            ("undo-flags", flags) => {
                self.undo_flags = flags.split_whitespace().map(str::to_owned).collect()
            }
            ("undo-leaves", rows) => self.undo_leaves = rows.parse()?,
            ("undo-omits", text) => self.undo_omits = Some(text.to_owned()),
            ("check", sql) => self.checks.push(sql.to_owned()),
            ("fails", sql) => self.steps.push(statement(sql, Expected::Failure)),
            ("try", sql) => self.steps.push(statement(sql, Expected::Either)),
            ("meanwhile", sql) => self.steps.push(Step::Meanwhile(sql.to_owned())),
            ("repeat", sql) => self.steps.push(Step::Repeat(sql.to_owned())),
            ("wait", "") => self.steps.push(Step::Wait),
            ("session", number) => self.steps.push(Step::Session(number.parse()?)),
            ("may-doubt", table) => self.may_doubt.push(parse_name(table)?),
            ("unequal", table) => self.unequal = Some(table.to_owned()),
            ("ignore", table) => self.ignored.push(parse_name(table)?),
            ("route", tables) => {
                let (source, target) =
                    tables.split_once(" -> ").context("a route is SOURCE -> TARGET")?;
                self.routes.push((parse_name(source)?, parse_name(target)?));
            }
            ("point", name) => self.add_point(name)?,
            ("mistake", "") => self.add_point(BEFORE_MISTAKE)?,
            ("end", "") => self.add_point(AFTER_MISTAKE)?,
            ("source" | "symptom" | "expect" | "kind", _) => {}
            // A misspelt key would turn a check off in silence.
            (key, _) if comment.contains(':') && !key.contains(' ') => {
                bail!("there is no key `{key}`")
            }
            _ => {}
        }
        Ok(())
    }

    fn add_point(&mut self, name: &str) -> anyhow::Result<()> {
        let is_word =
            !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let point = Step::Point(name.to_owned());
        ensure!(
            is_word && !self.steps.contains(&point),
            "the point {name:?} needs a new name of one word"
        );
        self.steps.push(point);
        Ok(())
    }

    /// Whether only the [oracle](crate::oracle) can judge it, because its destinations need not
    /// equal the source.
    pub(crate) fn needs_oracle(&self) -> bool {
        !self.may_doubt.is_empty() || !self.routes.is_empty() || !self.ignored.is_empty()
    }

    /// The names that a destination may have in doubt, as `database.table` in lower case.
    pub(crate) fn allowed_doubts(&self) -> impl Iterator<Item = String> {
        let routes = self.routes.iter().filter(|(source, _)| self.may_doubt.contains(source));
        let names = self.may_doubt.iter().chain(routes.map(|(_, target)| target));
        names.map(|(database, table)| format!("{database}.{table}").to_lowercase())
    }

    /// The databases that the scenario creates.
    pub(crate) fn databases(&self) -> impl Iterator<Item = &str> {
        self.steps.iter().filter_map(|step| match step {
            Step::Statement { sql, .. } => {
                Some(sql.strip_prefix("CREATE DATABASE ")?.trim_matches(['`', ';']))
            }
            _ => None,
        })
    }

    /// Whether `text` names a database that the scenario creates, or routes to.
    pub(crate) fn has_database_of(&self, text: &str) -> bool {
        let routed = self.routes.iter().map(|(_, (database, _))| database.as_str());
        let text = text.to_lowercase();
        self.databases().chain(routed).any(|database| text.contains(&database.to_lowercase()))
    }

    /// Runs the statements. Returns the timestamps of the points.
    pub(crate) fn run(&self, source: &TidbCluster) -> anyhow::Result<BTreeMap<String, Ts>> {
        Ok(self.run_and_count(source)?.0)
    }

    #[tokio::main(flavor = "current_thread")]
    pub(crate) async fn run_and_count(
        &self,
        source: &TidbCluster,
    ) -> anyhow::Result<(BTreeMap<String, Ts>, Outcome)> {
        let mut sessions = Sessions::new(source.client());
        let mut session = 0;
        let mut points = BTreeMap::new();
        let mut outcome = Outcome::default();
        for step in &self.steps {
            match step {
                Step::Point(name) => _ = points.insert(name.clone(), source.now()?),
                Step::Session(number) => session = *number,
                Step::Meanwhile(sql) => sessions.start(session, sql).await?,
                Step::Repeat(sql) => sessions.repeat(sql).await?,
                Step::Wait => {
                    sessions.wait().await?.iter().for_each(|answer| outcome.count(answer))
                }
                Step::Statement { line, sql, expected } => {
                    match (sessions.run(session, sql).await?, expected) {
                        (Err(error), Expected::Success) => {
                            bail!("{}.sql:{line}: {sql}: {error}", self.name)
                        }
                        (Ok(()), Expected::Failure) => {
                            bail!("{}.sql:{line} does not fail", self.name)
                        }
                        (answer, Expected::Either) => outcome.count(&answer),
                        _ => {}
                    }
                }
            }
        }
        sessions.close().await?;
        Ok((points, outcome))
    }

    /// Lets `reparo` write the script that takes the mistake back, and runs it with the stock
    /// client.
    pub(crate) fn undo(
        &self,
        client: &SqlClient,
        point: impl Fn(&str) -> Ts,
        reparo: impl FnOnce(&[String]) -> anyhow::Result<Output>,
    ) -> anyhow::Result<()> {
        let range = [
            format!("-after-tso={}", point(BEFORE_MISTAKE)),
            format!("-stop={}", point(AFTER_MISTAKE)),
        ];
        let output = reparo(&[&range[..], &self.undo_flags].concat())?;
        let script = String::from_utf8(output.stdout)?;
        let report = String::from_utf8(output.stderr)?;
        let outcome = match &self.undo_omits {
            Some(text) => format!("; not undone: {text}\n"),
            None => format!(" back, {} are left\n", self.undo_leaves),
        };
        let is_complete = self.undo_leaves == 0 && self.undo_omits.is_none();
        ensure!(report.ends_with(&outcome) && output.status.success() == is_complete, "{report}");
        client.run_script(&script).and_then(|()| self.run_checks(client)).context(script)
    }

    pub(crate) fn has_checks(&self) -> bool {
        !self.checks.is_empty()
    }

    pub(crate) fn run_checks(&self, client: &SqlClient) -> anyhow::Result<()> {
        for check in &self.checks {
            let answer = client.sql(check).with_context(|| check.clone())?;
            ensure!(answer.trim() == "1", "this check gives {answer:?}: {check}");
        }
        Ok(())
    }
}

fn parse_name(text: &str) -> anyhow::Result<Name> {
    let (database, table) =
        text.split_once('.').with_context(|| format!("{text:?} is not DATABASE.TABLE"))?;
    Ok((database.to_owned(), table.to_owned()))
}
