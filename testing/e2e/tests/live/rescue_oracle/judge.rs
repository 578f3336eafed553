//! Plays a scenario in a site, and holds each command against the model.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, ensure};

use super::model::{Event, Key, Mistakes, Model, Prediction, rows_with, without};
use super::scenario::{Data, Ddl, ID, Mistake, Scenario, Statement, Step, TABLES, TOKEN, Table};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Command {
    Rescue,
    Kill(u32),
    Revert,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    Complete,
    Incomplete,
    /// It has stored no plan, or GC has settled it.
    Refused,
}

/// A database with the first data, and the rescue.
pub(super) trait Site {
    fn has_foreign_key(&self) -> bool;
    /// Whether its ending also covers the rows that may be wrong at their targets.
    fn reports_suspects(&self) -> bool {
        false
    }
    fn data(&mut self) -> Result<Data>;
    /// These two return false if the database refuses.
    fn write(&mut self, mistake: Option<Mistake>, statements: &[Statement]) -> Result<bool>;
    fn alter(&mut self, mistake: Option<Mistake>, table: Table, ddl: Ddl) -> Result<bool>;
    fn undo_last_write(&mut self) -> Result<()>;
    fn run(&mut self, command: Command, mistakes: &Mistakes) -> Result<Ending>;
    fn collect(&mut self, through: Mistake);
    fn transcript(&self) -> String;
}

/// How much the model could say. A generator of nothing but conflicts would test little.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Coverage {
    pub(super) commands: usize,
    /// Those in whose rows the model has no conflict.
    pub(super) exact: usize,
}

struct Judge<'a> {
    site: &'a mut dyn Site,
    scenario: &'a Scenario,
    model: Model,
    data: Data,
    time: usize,
    settled: Mistakes,
    /// The plans that have run to their end since the last write, kill or revert.
    fresh: Mistakes,
    /// The plans whose last command was killed, or has left something.
    unfinished: Mistakes,
    /// The rows that a command has left.
    left: BTreeSet<Key>,
    /// Those of them that another mistake has hit, and the rows of settled plans.
    unknown: BTreeSet<Key>,
    coverage: Coverage,
}

/// Also returns the last data, if the model has no conflict in it.
pub(super) fn judge(site: &mut dyn Site, scenario: &Scenario) -> Result<(Coverage, Option<Data>)> {
    let has_foreign_key = site.has_foreign_key();
    let mut judge = Judge {
        data: site.data()?,
        site,
        scenario,
        model: Model { has_answers: scenario.has_answers, has_foreign_key, ..Model::default() },
        time: 0,
        settled: Mistakes::new(),
        fresh: Mistakes::new(),
        unfinished: Mistakes::new(),
        left: BTreeSet::new(),
        unknown: BTreeSet::new(),
        coverage: Coverage::default(),
    };
    for (time, step) in scenario.steps.iter().enumerate() {
        judge.time = time;
        judge.play(step).with_context(|| {
            let steps = scenario.steps[..=time].iter().map(|step| format!("  {step:?}\n"));
            let Scenario { has_answers, parts, .. } = scenario;
            format!(
                "answers {has_answers}, parts {parts:?}\n{}{}",
                String::from_iter(steps),
                judge.site.transcript()
            )
        })?;
    }
    let is_exact = judge.predict().values().all(|row| !row.has_conflict);
    Ok((judge.coverage, is_exact.then_some(judge.data)))
}

fn has_halves(statements: &[Statement], table: Table) -> bool {
    let inserts =
        statements.iter().any(|one| matches!(one, Statement::Insert(of, _) if *of == table));
    statements.iter().any(|one| match one {
        Statement::Set(of, _, column, _) | Statement::Add(of, _, column, _) => {
            *of == table && (*column == ID || table == Table::Bag)
        }
        Statement::Delete(..) => inserts,
        Statement::Insert(..) => false,
    })
}

impl Judge<'_> {
    fn play(&mut self, step: &Step) -> Result<()> {
        match step {
            Step::Write(mistake, statements) if self.site.write(*mistake, statements)? => {
                self.record(*mistake, None, Some(statements))
            }
            Step::Alter(mistake, table, ddl) if self.site.alter(*mistake, *table, *ddl)? => {
                self.record(*mistake, Some((*table, *ddl)), Some(&[]))
            }
            Step::Write(..) | Step::Alter(..) => Ok(()),
            Step::Undo => {
                self.site.undo_last_write()?;
                self.record(None, None, None)
            }
            Step::Rescue(mistakes) => self.run(Command::Rescue, mistakes),
            Step::Kill(mistake, percent) => self.run(Command::Kill(*percent), &[*mistake]),
            Step::Revert(mistake) if self.model.counted.contains(mistake) => {
                self.run(Command::Revert, &[*mistake])
            }
            Step::Revert(_) => Ok(()),
            Step::Collect(through) => self.collect(*through),
        }
    }

    /// Without statements, this is an undo.
    fn record(
        &mut self,
        mistake: Option<Mistake>,
        ddl: Option<(Table, Ddl)>,
        statements: Option<&[Statement]>,
    ) -> Result<()> {
        let before = std::mem::replace(&mut self.data, self.site.data()?);
        let part = self.scenario.parts.iter().find(|(plan, _)| Some(*plan) == mistake);
        for (table, before) in TABLES.into_iter().zip(before) {
            let after = self.data[table as usize].clone();
            let ddl = ddl.filter(|(altered, _)| *altered == table).map(|(_, ddl)| ddl);
            let is_hit = |key: &&Key| {
                key.0 == table
                    && (ddl.is_some() || rows_with(&before, key.1) != rows_with(&after, key.1))
            };
            self.unknown.extend(self.left.iter().filter(is_hit).filter(|_| mistake.is_some()));
            let is_selected =
                part.is_none_or(|(_, named)| (*named == Table::Bag) == (table == Table::Bag));
            if before != after || ddl.is_some() {
                self.model.events.push(Event {
                    time: self.time,
                    mistake: mistake.filter(|_| is_selected),
                    table,
                    ddl,
                    is_undo: statements.is_none(),
                    has_halves: statements.is_some_and(|all| has_halves(all, table)),
                    before,
                    after,
                });
            }
        }
        self.fresh.clear();
        Ok(())
    }

    /// Whatever GC takes, a finished rescue has nothing to do afterwards.
    fn collect(&mut self, through: Mistake) -> Result<()> {
        let fresh = &self.fresh - &self.unfinished;
        let mut younger = fresh.range(through + 1..);
        younger.clone().try_for_each(|plan| self.run(Command::Rescue, &[*plan]))?;
        self.site.collect(through);
        self.settled.extend(0..=through);
        let has_run =
            |plan: &Mistake| self.model.commands.iter().any(|(_, own, _)| own.contains(plan));
        for (key, row) in self.predict() {
            self.unknown.extend(row.labels.intersection(&self.settled).any(has_run).then_some(key));
        }
        younger.try_for_each(|plan| {
            self.expect_nothing_to_do(Command::Rescue, &[*plan].into()).map(drop)
        })
    }

    fn predict(&self) -> BTreeMap<Key, Prediction> {
        self.model.predict(&self.data, &self.unknown)
    }

    fn run(&mut self, command: Command, mistakes: &[Mistake]) -> Result<()> {
        let has_happened =
            |plan: &&Mistake| self.model.events.iter().any(|one| one.mistake == Some(**plan));
        let own =
            &Mistakes::from_iter(mistakes.iter().filter(has_happened).copied()) - &self.settled;
        if own.is_empty() {
            return Ok(());
        }
        let ending = self.site.run(command, &own)?;
        let before = std::mem::replace(&mut self.data, self.site.data()?);
        if ending == Ending::Refused {
            ensure!(self.data == before, "a command without a plan has changed rows");
            return Ok(());
        }
        let counted = &mut self.model.counted;
        *counted = if command == Command::Revert { &*counted - &own } else { &*counted | &own };
        self.model.commands.push((self.time, own.clone(), counted.clone()));
        self.fresh = if command == Command::Rescue { &self.fresh | &own } else { Mistakes::new() };
        let rows = self.predict();
        self.left = rows
            .iter()
            .filter(|(key, row)| {
                row.has_conflict || rows_with(&self.data[key.0 as usize], key.1) != row.rows
            })
            .map(|(key, _)| *key)
            .collect();
        self.unfinished = &self.unfinished - &own;
        let is_killed = matches!(command, Command::Kill(_));
        if !is_killed {
            self.check_rows(&rows, &own, &before)?;
        }
        self.unfinished.extend(own.iter().filter(|_| ending != Ending::Complete));
        if is_killed {
            return Ok(());
        }
        let own_rows = || rows.values().filter(|row| !row.labels.is_disjoint(&own));
        let is_exact = own_rows().all(|row| !row.has_conflict);
        self.coverage.commands += 1;
        self.coverage.exact += usize::from(is_exact);
        let may_ask = own_rows().any(|row| row.may_be_chance) && self.site.reports_suspects();
        ensure!(
            ending == Ending::Complete || !is_exact || may_ask,
            "the verdict names no real difference"
        );
        let must_name = own_rows().any(|row| !row.must_name.is_disjoint(&own));
        ensure!(ending == Ending::Incomplete || !must_name, "the verdict hides a conflict");
        if command == Command::Rescue {
            self.check_kept_writes(&rows, &before)?;
        }
        let second = self.expect_nothing_to_do(command, &own)?;
        ensure!(second != Ending::Incomplete || ending != Ending::Complete, "a second run fails");
        ensure!(second == Ending::Incomplete || !must_name, "a second run hides a conflict");
        Ok(())
    }

    fn expect_nothing_to_do(&mut self, command: Command, own: &Mistakes) -> Result<Ending> {
        let ending = self.site.run(command, own)?;
        let [old, new] = [self.data.concat(), self.site.data()?.concat()];
        ensure!(
            old == new,
            "a second run turns {:?} into {:?}",
            without(&old, &new),
            without(&new, &old)
        );
        Ok(ending)
    }

    /// Once all plans have run without a write between them, their order must not show.
    fn check_rows(
        &self,
        rows: &BTreeMap<Key, Prediction>,
        own: &Mistakes,
        before: &Data,
    ) -> Result<()> {
        let have_all_run = self.model.counted.is_subset(&self.fresh);
        for (&(table, id), row) in rows.iter().filter(|(_, row)| !row.has_conflict) {
            let found = rows_with(&self.data[table as usize], id);
            // One id stands for several rows of the bag, and a rescue writes only its own.
            if table == Table::Bag && !row.labels.is_disjoint(&self.unfinished) {
                continue;
            }
            let may_stay = row.labels.is_disjoint(own) && !have_all_run;
            ensure!(
                found == row.rows || may_stay && found == rows_with(&before[table as usize], id),
                "{table:?} {id} is {found:?}, and should be {:?}",
                row.rows
            );
        }
        Ok(())
    }

    /// Also in a row with a conflict, the last kept token stays.
    fn check_kept_writes(&self, rows: &BTreeMap<Key, Prediction>, before: &Data) -> Result<()> {
        for &(table, id) in rows.keys().filter(|key| key.0 != Table::Bag && rows[key].has_conflict)
        {
            let token = |rows: &[_]| rows_with(rows, id).first().map(|row| row[TOKEN]);
            let mut events = self.model.events.iter().filter(|one| one.table == table);
            let Some(last) = events.rfind(|one| token(&one.before) != token(&one.after)) else {
                continue;
            };
            let kept = token(&last.after).filter(|_| last.mistake.is_none() && !last.is_undo);
            let is_there = |data: &Data| token(&data[table as usize]) == kept;
            ensure!(
                kept.is_none() || !is_there(before) || is_there(&self.data),
                "{table:?} {id} has lost the kept token {kept:?}"
            );
        }
        Ok(())
    }
}
