//! The source, the destination and the drainer of one scenario, with the model of its tables.

use std::collections::{BTreeMap, BTreeSet};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use binlog_testkit::{Process, SqlClient};

use super::destination::Destination;
use super::drainer::{Drainer, Status};
use super::model::Table;
use super::source::{Cluster, OUTSIDE, PULSE, Source};
use crate::generator::batch::Tally;
use crate::generator::table::Name;

/// Many scenarios share the machine. The benchmarks measure how long things take.
pub(super) const PATIENCE: Duration = Duration::from_secs(300);
/// How long the drainer may know of a doubt, and neither work on it nor give advice.
const TIME_TO_PLAN: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) struct World<'a> {
    pub(super) source: Source<'a>,
    pub(super) destination: Destination,
    pub(super) drainer: Drainer,
    /// By their names in the destination. A route changes only the database.
    pub(super) tables: BTreeMap<Name, Table>,
    pub(super) routed: BTreeSet<String>,
    /// Whether the drainer has `-repair`.
    pub(super) repairs: bool,
    /// The commands of `binlogctl` that may still run.
    pub(super) requests: Vec<Process>,
    tally: Tally,
    /// The steps with their times, to be read beside the drainer's log.
    timeline: String,
}

impl<'a> World<'a> {
    pub(super) fn create(cluster: Cluster<'a>, server: Option<SqlClient>) -> Result<Self> {
        let database = format!("up{:08x}", rand::random::<u32>());
        let source = Source::create(cluster, &database)?;
        Ok(World {
            destination: Destination::create(server, &database)?,
            drainer: Drainer::new(&source.pd_url)?,
            tables: [(source.name(PULSE), Table::default())].into(),
            source,
            routed: BTreeSet::new(),
            repairs: false,
            requests: Vec::new(),
            tally: Tally::new(),
            timeline: String::new(),
        })
    }

    pub(super) fn count(&mut self, what: &'static str) {
        *self.tally.entry(what).or_default() += 1;
    }

    pub(super) fn note(&mut self, event: &str) {
        self.timeline += &format!("{:.3} {event:.160}\n", jiff::Timestamp::now());
    }

    pub(super) fn log(&self) -> String {
        format!("{}\n{}", self.timeline, self.drainer.log())
    }

    /// The name that a table of the source has in the destination.
    pub(super) fn target(&self, table: &str) -> Name {
        let mut name = self.source.name(table);
        if self.routed.contains(table) {
            name.database.clone_from(&self.destination.far_database);
        }
        name
    }

    pub(super) fn model(&mut self, target: &Name) -> Result<&mut Table> {
        self.tables.get_mut(target).with_context(|| format!("unknown table: {target}"))
    }

    pub(super) fn selected(&self) -> Vec<Name> {
        let selected = self.tables.iter().filter(|(_, table)| !table.is_unselected);
        selected.map(|(name, _)| name.clone()).collect()
    }

    pub(super) fn difference(&mut self, target: &Name) -> Result<Option<String>> {
        let name = self.source.name(&target.table);
        self.source.connection.difference(&name, &mut self.destination.connection, target)
    }

    pub(super) fn let_time_pass(&mut self) {
        self.tables.values_mut().for_each(|table| table.time_passes(self.repairs));
    }

    pub(super) fn restart(&mut self) -> Result<()> {
        self.requests.clear();
        self.count("starts");
        self.let_time_pass();
        self.drainer.kill_and_start(&self.config())
    }

    fn config(&self) -> String {
        let database = &self.source.database;
        let ignore = |table: &str| format!("{{ db-name = '{database}', tbl-name = '{table}' }}");
        let mut ignored = vec![ignore(&format!("~^{OUTSIDE}"))];
        for (name, table) in &self.tables {
            if table.is_unselected && *name == self.target(&name.table) {
                ignored.push(ignore(&name.table));
            }
        }
        let end =
            |name: Name| format!("{{ schema = '{}', table = '{}' }}", name.database, name.table);
        let route = |table: &String| {
            let source = end(self.source.name(table));
            format!("{{ source = {source}, target = {} }}", end(self.target(table)))
        };
        let routes: Vec<String> = self.routed.iter().map(route).collect();
        format!(
            "copy = true\nrepair = {}\nrepairs-per-day = 100\n\
             source.url = '{}'\n[syncer]\nworker-count = 2\nreplicate-do-db = ['{database}']\n\
             ignore-table = [{}]\nroute = [{}]\n{}",
            self.repairs,
            self.source.url,
            ignored.join(", "),
            routes.join(", "),
            self.destination.config()
        )
    }

    /// Waits until the status is as wanted, or fails with `fault`.
    pub(super) fn wait(
        &mut self,
        fault: &str,
        mut is_done: impl FnMut(&mut Self, &Status) -> Result<bool>,
    ) -> Result<Status> {
        let deadline = Instant::now() + PATIENCE;
        while Instant::now() < deadline {
            if let Some(error) = self.drainer.last_words()? {
                self.follow_advice_of_stop(&error)?;
            }
            // A drainer that is starting does not answer.
            if let Ok(status) = self.drainer.status()
                && is_done(self, &status)?
            {
                return Ok(status);
            }
            sleep(POLL_INTERVAL);
        }
        bail!("{fault}")
    }

    fn follow_advice_of_stop(&mut self, error: &str) -> Result<()> {
        ensure!(!self.repairs, "the drainer stops despite -repair: {error}");
        let has_reason = self.selected().iter().any(|name| self.tables[name].may_refuse_changes());
        ensure!(has_reason, "the drainer stops without a reason: {error}");
        ensure!(error.contains("-repair"), "the drainer stops and does not name -repair: {error}");
        self.count("stops without -repair");
        self.repairs = true;
        self.restart()
    }

    /// Waits until all changes so far, and a new one, have arrived.
    pub(super) fn catch_up(&mut self) -> Result<()> {
        let now = self.source.beat()?;
        let pulse = self.source.name(PULSE);
        self.wait("a table without a problem stands still", |world, status| {
            Ok(status.has_passed(now) && world.difference(&pulse)?.is_none())
        })?;
        Ok(())
    }

    /// Waits until the drainer has done all that it will do by itself.
    pub(super) fn settle(&mut self) -> Result<Status> {
        self.catch_up()?;
        self.wait("a request does not end", |world, _| {
            Ok(!world.requests.iter_mut().any(Process::is_running))
        })?;
        let mut last_work = Instant::now();
        self.wait("the work does not end", |world, status| {
            if status.is_busy() {
                last_work = Instant::now();
                return Ok(false);
            }
            let is_open = |target: &Name| {
                status.doubts(target) && !status.advises(&world.source.name(&target.table))
            };
            Ok(!world.selected().iter().any(is_open) || last_work.elapsed() > TIME_TO_PLAN)
        })
    }

    pub(super) fn remove(self) -> Result<Tally> {
        self.drainer.remove();
        self.destination.remove()?;
        self.source.remove()?;
        Ok(self.tally)
    }
}
