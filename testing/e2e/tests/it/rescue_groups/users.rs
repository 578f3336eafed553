//! Generated accidents for two users: one accepts every proposal, and one answers at random.
//!
//! Neither knows the truth, so this checks only what must hold for any answers: no row is lost
//! without a saved copy, and `-revert` restores every row that nobody has changed since.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::{Shell, StandIn};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;

use super::advice::{skip_time, source, wait_for_the_pump};

/// How long the application has run before the accident.
const HISTORY_SECONDS: [u64; 4] = [0, 3, 90, 3 * 3600];
const ROWS: u64 = 300;

/// The value of `v` for each table and id.
type Rows = BTreeMap<(&'static str, u64), u64>;

struct Trial<'a> {
    tidb: &'a StandIn,
    shell: Shell,
    rng: SmallRng,
    database: String,
    /// Each write of a visitor has a value of its own, above this one.
    last_value: u64,
}

impl Trial<'_> {
    fn sql(&self, sql: &str) -> Result<String> {
        self.tidb.sql(&format!("USE {}; {sql}", self.database))
    }

    fn visit(&mut self) -> Result<()> {
        self.last_value += 1;
        let (id, value) = (self.rng.random_range(1..=ROWS), self.last_value);
        let sql = match self.rng.random_range(0..4) {
            0 => format!("UPDATE users SET v = {value} WHERE id = {id}"),
            1 => format!("UPDATE posts SET v = {value} WHERE id = {id}"),
            2 => format!("INSERT posts VALUES ({value}, {id}, {value})"),
            _ => format!("DELETE FROM posts WHERE id = {id}"),
        };
        self.sql(&sql).map(drop)
    }

    /// A loop over users, with visitors between its steps.
    fn accident(&mut self, kind: u64) -> Result<()> {
        for first in (1..240).step_by(60) {
            let users = format!("BETWEEN {first} AND {}", first + 59);
            self.sql(&match kind % 3 {
                0 => format!(
                    "DELETE FROM posts WHERE user_id {users}; DELETE FROM users WHERE id {users}"
                ),
                1 => format!("UPDATE users SET v = 1 WHERE id {users}"),
                _ => format!(
                    "UPDATE users SET v = 1 WHERE id {users};
                     INSERT posts SELECT id + 500, id, 1 FROM users WHERE id {users}"
                ),
            })?;
            for _ in 0..self.rng.random_range(0..3) {
                self.visit()?;
            }
            skip_time(self.tidb, 200);
        }
        Ok(())
    }

    fn rows(&self) -> Result<Rows> {
        let mut rows = Rows::new();
        for table in ["users", "posts"] {
            let sql = format!("SELECT id, v FROM {}.{table}", self.database);
            for line in self.tidb.client().sql(&sql)?.lines() {
                let (id, value) = line.split_once('\t').context("two columns")?;
                rows.insert((table, id.parse()?), value.parse()?);
            }
        }
        Ok(rows)
    }

    /// The rows that the statements in `undo_rows_1` would insert.
    fn saved_rows(&self) -> Result<BTreeSet<((&'static str, u64), u64)>> {
        let (client, database) = (self.tidb.client(), &self.database);
        let sql = format!(
            "SELECT statement FROM tidb_binlog_reparo.undo_rows_1 WHERE table_name LIKE '{database}.%'"
        );
        let mut saved = BTreeSet::new();
        // The table exists only once a row has been saved.
        for statement in client.sql(&sql).unwrap_or_default().lines() {
            let table = if statement.contains("`users`") { "users" } else { "posts" };
            let values = statement.rsplit_once("VALUES").context("an INSERT")?.1;
            let mut numbers = values.split(|c: char| !c.is_ascii_digit()).flat_map(str::parse);
            let id = numbers.next().context("an id")?;
            saved.insert(((table, id), numbers.last().context("a value")?));
        }
        Ok(saved)
    }

    fn json(&self, command: &str) -> Result<Value> {
        let (_, errors) = self.shell.try_run(&format!("{command} -format json > out"))?;
        self.tidb.commit_outside_tables_and_writes()?;
        serde_json::from_slice(&std::fs::read(self.shell.path("out"))?).context(errors)
    }

    fn random_answers(&mut self, plan: &Value) -> Result<String> {
        let mut command = text(&plan["command"])?;
        let groups = plan["groups"].as_array().into_iter().flatten();
        for group in groups.filter(|group| group["label"] == "question") {
            let flag = if self.rng.random_bool(0.5) { "-also" } else { "-except" };
            command += &format!(" {flag} {}", group["id"]);
        }
        Ok(command)
    }

    /// Returns the number of visitors' rows that the rescue has deleted or overwritten.
    fn play(&mut self, seed: u64, accepts: bool) -> Result<usize> {
        let start = self.tidb.now();
        self.tidb.sql(&format!("CREATE DATABASE {}", self.database))?;
        self.sql(&format!(
            "CREATE TABLE users (id INT PRIMARY KEY, v INT);
             CREATE TABLE posts (id INT PRIMARY KEY, user_id INT, v INT);
             INSERT users SELECT seq, 0 FROM seq_1_to_{ROWS}; INSERT posts SELECT id, id, 0 FROM users"
        ))?;
        let seconds = HISTORY_SECONDS[seed as usize % HISTORY_SECONDS.len()];
        for _ in 0..seconds.min(20) {
            skip_time(self.tidb, seconds * 1000 / seconds.min(20));
            self.visit()?;
        }
        self.accident(seed)?;
        skip_time(self.tidb, 40_000);
        self.visit()?;
        wait_for_the_pump(self.tidb, &self.shell)?;

        let rescue = format!("reparo rescue {} -live {}", source(self.tidb), self.tidb.url());
        let list = self.json(&format!("{rescue} -start {start} -db {}", self.database))?;
        let entries = list["incidents"].as_array().into_iter().flatten();
        let mut entries = entries.filter(|entry| entry["tables"].to_string().contains("users"));
        let entry = entries.next().with_context(|| list.to_string())?;
        let plan = self.json(&text(&entry["rescue"])?)?;
        let command =
            if accepts { text(&plan["proposed_command"])? } else { self.random_answers(&plan)? };
        let damaged = self.rows()?;
        let verdict = self.json(&format!("{command} -yes"))?;
        let (rescued, saved) = (self.rows()?, self.saved_rows()?);
        let mut guesses = 0;
        for (key, value) in damaged.iter().filter(|(key, value)| rescued.get(key) != Some(value)) {
            let is_of_a_visitor = *value > 1;
            guesses += usize::from(is_of_a_visitor);
            let is_selected_update = !is_of_a_visitor && rescued.contains_key(key);
            ensure!(
                is_selected_update || saved.contains(&(*key, *value)),
                "{key:?} = {value} is lost: {verdict}"
            );
        }
        ensure!(rescued != damaged, "nothing has changed: {verdict}");

        (0..5).try_for_each(|_| self.visit())?;
        let later = self.rows()?;
        let verdict = self.json(&format!("{rescue} -revert {} -yes", entry["id"]))?;
        let reverted = self.rows()?;
        for key in damaged.keys().chain(rescued.keys()).chain(later.keys()) {
            let expected = if later.get(key) == rescued.get(key) { &damaged } else { &later };
            ensure!(
                reverted.get(key) == expected.get(key),
                "{key:?} is {:?} after {verdict}",
                reverted.get(key)
            );
        }
        Ok(guesses)
    }
}

fn text(command: &Value) -> Result<String> {
    Ok(command.as_str().context("a command")?.replace(" -format json", ""))
}

/// Returns the number of visitors' rows that all rescues have deleted or overwritten.
fn play_seeds(accepts: bool) -> Result<usize> {
    let tidb = StandIn::start()?;
    tidb.sql("CREATE DATABASE tidb_binlog_reparo")?;
    let seeds = if std::env::var_os("BINLOG_TEST_LONG").is_some() { 48 } else { 4 };
    let play = |seed| {
        let (rng, database) = (SmallRng::seed_from_u64(seed), format!("d{seed}"));
        let mut trial =
            Trial { tidb: &tidb, shell: Shell::new()?, rng, database, last_value: 1000 };
        trial.play(seed, accepts).with_context(|| format!("seed {seed}"))
    };
    (0..seeds).map(play).sum()
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn whoever_accepts_every_proposal_loses_no_row_and_can_revert() -> Result<()> {
    play_seeds(true).map(drop)
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn whoever_answers_at_random_loses_no_row_and_can_revert() -> Result<()> {
    ensure!(play_seeds(false)? > 0, "no answer has reverted a visitor, so nothing was checked");
    Ok(())
}
