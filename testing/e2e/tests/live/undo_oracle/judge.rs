//! Runs a scenario in the model and in a real database, and compares them after each undo.

use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context as _, Result, anyhow, ensure};
use parking_lot::Mutex;

use super::model::{Author, Changes, History, Prediction};
use super::operator::{NextRun, SavedRun, Terminal, forget_runs};
use super::report::outcome;
use super::source::{DATABASE, Source};
use super::steps::{self, Run, Statement, Step};
use super::tables::{self, Contents};
use crate::generator::batch::Tally;
use crate::site::Mode;

/// Reparo allows one undo at a time in a server, and none while another one is incomplete.
static TURN: Mutex<()> = Mutex::new(());
/// Gives the tables of each scenario their own names.
static NEXT_NUMBER: AtomicU64 = AtomicU64::new(0);
/// Leaves time for a kill between the transactions of an undo.
const SLOW_RATE: &str = "-rate=100";
/// The name in the tally for kills that came after the start of an undo and before its end.
pub(super) const INTERRUPTED_RUNS: &str = "interrupted runs";

/// The text of an error names the kind of the fault before its first colon.
pub(super) fn judge(source: &mut dyn Source, mode: Mode, scenario: &str) -> Result<Tally> {
    let steps = steps::parse(scenario)?;
    source.reset()?;
    let mut judge = Judge {
        source,
        history: History::new(mode),
        prefix: format!("s{}_", NEXT_NUMBER.fetch_add(1, Ordering::Relaxed)),
        mistakes: Vec::new(),
        mistakes_start: None,
        mistakes_end: 0,
        race_start: None,
        last_run: None,
        run_ids: Vec::new(),
        is_complete: false,
        terminal: Terminal::default(),
        tally: Tally::new(),
    };
    let result = steps.iter().try_for_each(|step| judge.step(step));
    let _turn = TURN.lock();
    forget_runs(judge.source.connection(), &judge.run_ids)?;
    result.map_err(|error| anyhow!("{error:#}\n{}", judge.terminal.text))?;
    Ok(judge.tally)
}

/// A run with `-into` that has changed rows.
struct PastRun {
    saved: SavedRun,
    before: Contents,
}

struct Judge<'a> {
    source: &'a mut dyn Source,
    history: History,
    prefix: String,
    /// As `-txn` names them.
    mistakes: Vec<String>,
    /// The earliest commit_ts that the first one can have.
    mistakes_start: Option<u64>,
    mistakes_end: u64,
    /// The next undo reads the binlogs only up to here.
    race_start: Option<u64>,
    last_run: Option<PastRun>,
    run_ids: Vec<String>,
    /// A run with `-into` has left nothing, so reparo may refuse the next one.
    is_complete: bool,
    terminal: Terminal,
    tally: Tally,
}

impl Judge<'_> {
    fn step(&mut self, step: &Step) -> Result<()> {
        match step {
            Step::Create { table, body } => {
                let name = self.name(table);
                self.history.create(&name, body)?;
                let sql = format!("CREATE TABLE {name} {body}");
                self.source.define(&sql, &name, self.history.definition(&name))
            }
            Step::Alter { table, clause } => {
                let name = self.name(table);
                self.history.alter(&name, clause)?;
                let sql = format!("ALTER TABLE {name} {clause}");
                self.source.define(&sql, &name, self.history.definition(&name))
            }
            Step::Transaction { author, statements } => self.transaction(*author, statements),
            Step::Undo(run) => self.undo(run),
            Step::Expect(line) => {
                let last = outcome(&self.terminal.text);
                ensure!(last == line, "the scenario expects another last line: {line}");
                Ok(())
            }
        }
    }

    fn name(&self, table: &str) -> String {
        format!("{}{table}", self.prefix)
    }

    fn count(&mut self, what: &'static str, number: usize) {
        *self.tally.entry(what).or_default() += number;
    }

    fn transaction(&mut self, author: Author, statements: &[Statement]) -> Result<()> {
        let mut changes = Changes::new();
        let mut sql = String::new();
        for Statement { table, write } in statements {
            let name = self.name(table);
            let table = self.history.table(&name)?;
            let earlier = changes.entry(name.clone()).or_default();
            let own = table.write(write, earlier)?;
            sql += &tables::sql_of(&name, &table.definition, write, &own);
            earlier.extend(own);
        }
        if author == Author::Racer && self.race_start.is_none() {
            self.race_start = Some(self.source.now()?);
        }
        let start_ts = self.source.commit(&sql, &changes)?;
        if author == Author::Mistake {
            ensure!(!self.history.effects(&changes).is_empty(), "a mistake changes nothing");
            self.mistakes.push(self.source.last_transaction(start_ts)?);
            self.mistakes_start.get_or_insert(start_ts + 1);
            self.mistakes_end = self.source.now()?;
        }
        self.history.commit(author, changes);
        Ok(())
    }

    fn undo(&mut self, run: &Run) -> Result<()> {
        self.compare().context("the model and the server differ before the undo")?;
        let prediction = Prediction::of(&self.history, run.flags).context("no rule decides")?;
        let follows_undo =
            self.history.transactions.last().is_some_and(|last| last.author == Author::Undo);
        let undone = self.last_run.as_ref().filter(|_| run.flags.of_undo && follows_undo);
        let earlier_state = undone.map(|past| past.before.clone());
        let flags = self.flags(run)?;
        if run.flags.into {
            let _turn = TURN.lock();
            let next = NextRun::expect(self.source.connection());
            let result = self.undo_in_database(run, &flags, &prediction, &next);
            self.run_ids.extend(next.ids(self.source.connection()));
            if result.is_err() {
                // An incomplete run would stop those of the other scenarios.
                forget_runs(self.source.connection(), &self.run_ids)?;
                return result;
            }
        } else {
            self.undo_by_script(run, &flags, &prediction)?;
        }
        if let Some(state) = earlier_state.filter(|_| !run.is_abandoned) {
            self.expect_taken_back(&state)?;
        }
        self.count("runs", 1);
        self.count("runs that stop", usize::from(prediction.stops));
        self.count("rows that can come back", prediction.came_back());
        self.count("conflicts", prediction.conflicts.len());
        self.count("rows that the database refuses", prediction.refused.len());
        self.count("rows that cannot be undone", prediction.impossible);
        self.count("dependents", prediction.dependents);
        Ok(())
    }

    fn flags(&mut self, run: &Run) -> Result<Vec<String>> {
        let now = self.source.now()?;
        let seen = self.race_start.take().unwrap_or(now);
        let mut flags = self.source.flags_to_read(seen)?;
        flags.push(format!("-start={}", self.mistakes_start.context("there is no mistake")?));
        if run.flags.of_undo {
            let past = self.last_run.as_ref().context("there is no undo to take back")?;
            flags.extend([format!("-of-undo={}", past.saved.id), format!("-stop={seen}")]);
        } else {
            flags.extend([self.selection(), format!("-stop={}", self.mistakes_end)]);
        }
        if run.flags.into {
            flags.push(format!("-into={}", self.source.connection().client.url()));
        }
        flags.extend(run.arguments.iter().cloned());
        Ok(flags)
    }

    /// Selects several mistakes in a row by their time and tables, and others by their start_ts.
    fn selection(&self) -> String {
        let authors = self.history.transactions.iter().map(|transaction| transaction.author);
        let is_mistake = |author: &Author| *author == Author::Mistake;
        let in_a_row = authors.skip_while(|own| !is_mistake(own)).take_while(is_mistake).count();
        let has_partitions =
            self.history.tables.values().any(|table| !table.definition.partitions.is_empty());
        // A range would also select a DROP PARTITION between them.
        if in_a_row > 1 && in_a_row == self.mistakes.len() && !has_partitions {
            return format!("-table={DATABASE}.{}*", self.prefix);
        }
        format!("-txn={}", self.mistakes.join(","))
    }

    fn undo_by_script(&mut self, run: &Run, flags: &[String], model: &Prediction) -> Result<()> {
        let (plan, script) = self.terminal.undo(flags)?;
        let result = self.terminal.script(self.source.connection().client, &script)?;
        self.expect_rows(run, model)?;
        plan.check_plan(&self.history, model)?;
        // Only with this flag can the numbers of a script differ from those of its plan.
        if model.stops || run.flags.leave_conflicts {
            return result.check_result(model);
        }
        ensure!(result.exit_code == Some(0) && model.refused.is_empty(), "the script ends wrongly");
        Ok(())
    }

    fn undo_in_database(
        &mut self,
        run: &Run,
        flags: &[String],
        model: &Prediction,
        next: &NextRun,
    ) -> Result<()> {
        let before = tables::in_model(&self.history);
        let killed = self.kill(run, flags, model, next)?;
        match killed {
            Some(saved) if run.is_abandoned => return self.abandon(PastRun { saved, before }),
            // The kill came too late to stop anything but the report.
            Some(saved) if saved.is_finished => self.expect_rows(run, model)?,
            _ => {
                let (report, _) = self.terminal.undo(flags)?;
                let is_repeated = self.is_complete && !run.flags.of_undo;
                if is_repeated && report.text.contains("this undo has already run") {
                    return self.compare().context("a refused undo changes rows");
                }
                self.expect_rows(run, model)?;
                report.check_run(&self.history, model)?;
            }
        }
        self.is_complete |= model.left() == 0;
        if let Some(saved) = next.settled(self.source.connection()) {
            ensure!(saved.is_finished || saved.done_changes == 0, "the undo stays incomplete");
            if tables::in_model(&self.history) != before {
                self.last_run = Some(PastRun { saved, before });
            }
        }
        Ok(())
    }

    /// Kills a first attempt, if the scenario says so. Returns what it has saved.
    fn kill(
        &mut self,
        run: &Run,
        flags: &[String],
        model: &Prediction,
        next: &NextRun,
    ) -> Result<Option<SavedRun>> {
        let Some(rows) = run.kill_after else { return Ok(None) };
        let mut flags = flags.to_vec();
        flags.extend(run.batch.map(|_| SLOW_RATE.to_owned()));
        let connection = self.source.connection();
        self.terminal.kill_undo(&flags, rows, next, connection)?;
        let saved = next.settled(connection);
        let mut after = self.history.clone();
        model.happen(&mut after, run.flags);
        let max_rows = run.batch.unwrap_or(usize::MAX).max(2);
        tables::check_whole_units(connection, &self.history, &after, model, max_rows)?;
        // The next attempt finds the binlogs of this one.
        self.source.now()?;
        let is_interrupted = saved.as_ref().is_some_and(|saved| !saved.is_finished);
        self.count(INTERRUPTED_RUNS, usize::from(is_interrupted));
        Ok(saved)
    }

    /// Takes a killed run back, in TiDB with the command that it has saved.
    fn abandon(&mut self, killed: PastRun) -> Result<()> {
        let before = killed.before.clone();
        let words = killed.saved.take_back.split_whitespace().skip(2);
        let mut flags: Vec<String> = words.map(|word| word.replace('\'', "")).collect();
        let blocks_others = !killed.saved.is_finished && killed.saved.done_changes > 0;
        self.last_run = Some(killed);
        if flags.is_empty() {
            flags = self.flags(&Run::parse("into of-undo")?)?;
        }
        // If a finished run has only skipped rows, reparo says that it finds nothing to take back.
        let is_unchanged = tables::compare(self.source.connection(), &before).is_ok();
        let (report, _) = self.terminal.undo(&flags)?;
        self.expect_taken_back(&before)?;
        let may_fail = is_unchanged && !blocks_others;
        ensure!(may_fail || report.exit_code == Some(0), "taking a killed undo back fails");
        Ok(())
    }

    fn expect_rows(&mut self, run: &Run, model: &Prediction) -> Result<()> {
        model.happen(&mut self.history, run.flags);
        self.compare().context("the rows are wrong")
    }

    fn expect_taken_back(&mut self, state: &Contents) -> Result<()> {
        self.count("runs that are taken back", 1);
        tables::compare(self.source.connection(), state).context("the undo is not taken back")
    }

    fn compare(&mut self) -> Result<()> {
        tables::compare(self.source.connection(), &tables::in_model(&self.history))
    }
}
