//! Runs the steps of a scenario, and tells the model of them.

use std::ops::Range;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};

use super::checks;
use super::connection::Connection;
use super::model::{Fate, OwnRow};
use super::steps::{Action, Change, Damage, Occupant, Step};
use super::world::World;
use crate::generator::table::Name;

/// A requested copy or repair has this long to run into a reader or a lock.
const HOLD_TIME: Duration = Duration::from_secs(2);
/// The drainer may copy a table with more rows instead of repairing them.
const MANY_ROWS: u64 = 1000;
/// Every partitioned table takes these keys.
const CHURNED_KEYS: Range<u32> = 12..64;
const CHURN_INTERVAL: Duration = Duration::from_millis(100);

pub(super) fn play<'a>(world: &mut World<'_>, lines: impl Iterator<Item = &'a str>) -> Result<()> {
    let mut player = Player { world, holder: None, is_settled: false };
    for line in lines {
        let step = Step::parse(line)?;
        player.world.note(line);
        player.step(step).map_err(|error| anyhow!("{error:#}\nat: {line}"))?;
        player.is_settled =
            matches!(step, Step::Check | Step::On(_, Action::Damage(_) | Action::Add(_)));
        player.world.let_time_pass();
    }
    player.end_hold()?;
    world.note("the end");
    checks::finish(world)
}

struct Player<'a, 'b> {
    world: &'a mut World<'b>,
    /// Has an open transaction in the destination, during the requests that follow a `hold`.
    holder: Option<Connection>,
    /// The drainer was idle, and has learnt of nothing since.
    is_settled: bool,
}

impl Player<'_, '_> {
    fn step(&mut self, step: Step<'_>) -> Result<()> {
        if !matches!(step, Step::On(_, Action::Request(_))) {
            self.end_hold()?;
        }
        match step {
            Step::Start { repairs } => {
                self.world.repairs = repairs;
                self.world.restart()
            }
            Step::Kill { after_ms } => {
                sleep(Duration::from_millis(after_ms));
                self.world.restart()
            }
            Step::Check => checks::check(self.world).map(drop),
            Step::On(table, action) => self.act(&self.world.target(table), action),
        }
    }

    fn act(&mut self, target: &Name, action: Action<'_>) -> Result<()> {
        // The model must know what the administrator finds. All else races with the drainer.
        let races = matches!(action, Action::Source(_) | Action::Churn | Action::Request(_));
        if !races && !self.is_settled && self.world.drainer.has_started() {
            self.world.settle()?;
        }
        match action {
            Action::Source(change) => self.change_source(target, change)?,
            Action::Churn => self.churn(target)?,
            Action::Damage(damage) => self.damage(target, damage)?,
            Action::Add(kind) => {
                let added = self.world.destination.add(target, kind);
                let object = self.accepted("objects", added);
                self.world.model(target)?.objects.extend(object);
            }
            Action::Hold(hold) => {
                let holder = self.world.destination.hold(target, hold);
                self.holder = self.accepted("holds", holder);
            }
            Action::Unselect => {
                self.world.model(target)?.is_unselected = true;
                if self.world.drainer.has_started() {
                    self.world.restart()?;
                }
            }
            Action::Select(occupant) => {
                ensure!(self.world.model(target)?.is_unselected, "it is selected already");
                self.select(target, occupant)?;
            }
            Action::Route(occupant) => self.route(target, occupant)?,
            Action::Request(command) => self.request(target, command)?,
        }
        Ok(())
    }

    /// A server may refuse a generated statement. The tally shows how often.
    fn accepted<T>(&mut self, what: &'static str, result: Result<T>) -> Option<T> {
        self.world.count(if result.is_ok() { what } else { "refused statements" });
        result.inspect_err(|error| self.world.note(&error.root_cause().to_string())).ok()
    }

    fn change_source(&mut self, target: &Name, change: Change<'_>) -> Result<()> {
        let result = self.world.source.change(&target.table, change);
        match change {
            Change::Write(_) | Change::Violate | Change::Alter(_) => {
                if self.accepted("changes", result).is_none() {
                    return Ok(());
                }
            }
            _ => result?,
        }
        let model = self.world.tables.entry(target.clone()).or_default();
        if let Change::Create(body) = change {
            let has_unique_key = body.contains("UNIQUE KEY") && body.contains("NOT NULL, w");
            model.is_keyless = !body.contains("PRIMARY KEY") && !has_unique_key;
        }
        model.source_changes(change);
        Ok(())
    }

    /// Writes each key once, so that a later write does not make up for a lost one.
    fn churn(&mut self, target: &Name) -> Result<()> {
        let table = self.world.source.name(&target.table).sql();
        for key in CHURNED_KEYS.step_by(4).flat_map(|key| [key + 1, key + 2]) {
            let writer = key % 4;
            let sql = match key % 3 {
                0 => format!("DELETE FROM {table} WHERE w = {writer} ORDER BY n LIMIT 1"),
                _ => format!("REPLACE INTO {table} (k, w, n) VALUES ({key}, {writer}, {key})"),
            };
            self.change_source(target, Change::Write(&sql))?;
            sleep(CHURN_INTERVAL);
        }
        Ok(())
    }

    fn damage(&mut self, target: &Name, damage: Damage) -> Result<()> {
        let is_equal = self.world.difference(target)?.is_none();
        let is_large = self.world.destination.count(target)? > MANY_ROWS;
        let result = self.world.destination.damage(target, damage);
        let Some(rows) = self.accepted("damages", result) else { return Ok(()) };
        let model = self.world.model(target)?;
        // The drainer may have noticed that an earlier difference is gone.
        model.is_protected &= !is_equal;
        model.is_damaged(damage, is_large);
        model.rows.extend(rows.into_iter().map(|values| OwnRow { values, fate: Fate::Stays }));
        Ok(())
    }

    fn select(&mut self, target: &Name, wanted: Occupant) -> Result<()> {
        let body = self.world.source.body(&target.table)?;
        let occupant = self.world.destination.occupy(target, wanted, &body)?;
        if occupant != Occupant::None {
            self.damage(target, Damage::ExtraRows)?;
        }
        let has_rows = self.world.destination.count(target)? > 0;
        self.world.model(target)?.is_selected(occupant, has_rows);
        self.world.restart()
    }

    /// The table under the old name must stay as it is.
    fn route(&mut self, old: &Name, occupant: Occupant) -> Result<()> {
        ensure!(self.world.routed.insert(old.table.clone()), "it has a route already");
        let model = self.world.model(old)?;
        model.is_unselected = true;
        let successor = model.successor();
        let target = self.world.target(&old.table);
        self.world.tables.insert(target.clone(), successor);
        self.select(&target, occupant)
    }

    fn request(&mut self, target: &Name, command: &str) -> Result<()> {
        self.world.wait("the drainer does not start", |_, status| Ok(status.has_passed(1)))?;
        match command {
            "copy-table" => self.world.model(target)?.copy_is_requested(),
            "cancel" => self.world.model(target)?.work_is_cancelled(),
            _ => {}
        }
        let name = self.world.source.name(&target.table);
        self.world.requests.push(self.world.drainer.request(command, Some(&name))?);
        self.world.count("requests");
        Ok(())
    }

    /// The other tables must move while the hold lasts.
    fn end_hold(&mut self) -> Result<()> {
        let Some(mut holder) = self.holder.take() else { return Ok(()) };
        sleep(HOLD_TIME);
        self.world.catch_up()?;
        holder.run("ROLLBACK")
    }
}
