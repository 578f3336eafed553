//! Reads the files in `testdata/scenarios`, and runs their statements. docs/design/tests.md describes their form.

use std::collections::BTreeMap;
use std::fs;
use std::process::Output;

use anyhow::{Context as _, bail, ensure};
use binlog_testkit::fixtures::testdata_dir;
use binlog_testkit::{SqlClient, TidbCluster, TidbVersion};
use binlog_types::Ts;
use sqlx::mysql::MySqlConnectOptions;
use sqlx::{AssertSqlSafe, Connection as _, MySqlConnection};

use crate::site::Target;

/// The points before and after the statements that the undo takes back.
pub(crate) const BEFORE_MISTAKE: &str = "before_mistake";
pub(crate) const AFTER_MISTAKE: &str = "after_mistake";
/// The point after the last statement.
pub(crate) const END: &str = "end";

#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Statement { line: usize, sql: String, must_fail: bool },
    Point(String),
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
    /// Queries that must give 1.
    checks: Vec<String>,
    steps: Vec<Step>,
}

impl Scenario {
    pub(crate) fn all() -> anyhow::Result<Vec<Self>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(testdata_dir().join("scenarios"))? {
            let file = entry?.file_name().to_string_lossy().into_owned();
            names.push(
                file.strip_suffix(".sql").with_context(|| format!("{file} is no scenario"))?.to_owned(),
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

    fn parse(name: &str, text: &str) -> anyhow::Result<Self> {
        let mut scenario = Scenario {
            name: name.to_owned(),
            needs: TidbVersion::default(),
            targets: Target::ALL.into(),
            undo_flags: Vec::new(),
            undo_leaves: 0,
            checks: Vec::new(),
            steps: Vec::new(),
        };
        for (index, line) in text.trim_start_matches('\u{feff}').lines().enumerate() {
            scenario.add_line(index + 1, line.trim()).with_context(|| format!("line {}", index + 1))?;
        }
        let point = |name: &str| scenario.steps.iter().position(|step| *step == Step::Point(name.to_owned()));
        let (before, after) = (point(BEFORE_MISTAKE), point(AFTER_MISTAKE));
        ensure!(before.is_some() == after.is_some() && before <= after, "`-- end` must follow `-- mistake`");
        scenario.add_point(END)?;
        Ok(scenario)
    }

    fn add_line(&mut self, line: usize, text: &str) -> anyhow::Result<()> {
        let statement = |sql: &str, must_fail| Step::Statement { line, sql: sql.to_owned(), must_fail };
        let Some(comment) = text.strip_prefix("--") else {
            self.steps.extend((!text.is_empty()).then(|| statement(text, false)));
            return Ok(());
        };
        let (key, value) = comment.split_once(':').unwrap_or((comment, ""));
        match (key.trim(), value.trim()) {
            ("needs", version) => self.needs = version.parse()?,
            ("into", kind) => {
                self.targets.retain(|target| target.db_type() == kind);
                ensure!(!self.targets.is_empty(), "`-- into:` takes mysql or tidb");
            }
            ("undo-flags", flags) => self.undo_flags = flags.split_whitespace().map(str::to_owned).collect(),
            ("undo-leaves", rows) => self.undo_leaves = rows.parse()?,
            ("check", sql) => self.checks.push(sql.to_owned()),
            ("fails", sql) => self.steps.push(statement(sql, true)),
            ("point", name) => self.add_point(name)?,
            ("mistake", "") => self.add_point(BEFORE_MISTAKE)?,
            ("end", "") => self.add_point(AFTER_MISTAKE)?,
            ("source" | "symptom" | "expect" | "kind", _) => {}
            // A misspelt key would turn a check off in silence.
            (key, _) if comment.contains(':') && !key.contains(' ') => bail!("there is no key `{key}`"),
            _ => {}
        }
        Ok(())
    }

    fn add_point(&mut self, name: &str) -> anyhow::Result<()> {
        let is_word = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let point = Step::Point(name.to_owned());
        ensure!(is_word && !self.steps.contains(&point), "the point {name:?} needs a new name of one word");
        self.steps.push(point);
        Ok(())
    }

    /// Runs the statements in one session. Returns the timestamps of the points.
    pub(crate) fn run(&self, source: &TidbCluster) -> anyhow::Result<BTreeMap<String, Ts>> {
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
            let (mut session, mut points) = (connect(source.client()).await?, BTreeMap::new());
            for step in &self.steps {
                match step {
                    Step::Point(name) => _ = points.insert(name.clone(), source.now()?),
                    Step::Statement { line, sql, must_fail } => {
                        match sqlx::raw_sql(AssertSqlSafe(sql.clone())).execute(&mut session).await {
                            Err(sqlx::Error::Database(_)) if *must_fail => {}
                            Err(error) => bail!("{}.sql:{line}: {sql}: {error}", self.name),
                            Ok(_) => ensure!(!must_fail, "{}.sql:{line} does not fail", self.name),
                        }
                    }
                }
            }
            session.close().await?;
            Ok(points)
        })
    }

    /// Lets `reparo` write the script that takes the mistake back, and runs it with the stock client.
    pub(crate) fn undo(
        &self,
        client: &SqlClient,
        point: impl Fn(&str) -> Ts,
        reparo: impl FnOnce(&[String]) -> anyhow::Result<Output>,
    ) -> anyhow::Result<()> {
        let range =
            [format!("-after-tso={}", point(BEFORE_MISTAKE)), format!("-stop={}", point(AFTER_MISTAKE))];
        let output = reparo(&[&range[..], &self.undo_flags].concat())?;
        let (script, report) = (String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?);
        let has_outcome = report.ends_with(&format!(" back, {} are left\n", self.undo_leaves));
        ensure!(has_outcome && output.status.success() == (self.undo_leaves == 0), "{report}");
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

/// Opens a session with the server's own settings, as the `mysql` client does.
pub(crate) async fn connect(client: SqlClient) -> sqlx::Result<MySqlConnection> {
    let options = MySqlConnectOptions::new().host("127.0.0.1").port(client.port()).username("root");
    let options = options.pipes_as_concat(false).no_engine_substitution(false).timezone(None);
    MySqlConnection::connect_with(&options).await
}
