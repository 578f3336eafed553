//! The oracle of rescues that add up. `docs/design/rescue.md` says what it checks.
//!
//! A seed gives a `scenario`. The `judge` plays it in a site, and asks the `model` about each
//! command. One site has the `pure` steps and a `simulated_tidb`. The other has the `programs`.

mod judge;
mod model;
mod programs;
mod pure;
mod scenario;
mod simulated_tidb;

use std::ops::Range;

use anyhow::{Result, ensure};
use binlog_e2e::StandIn;
use binlog_types::Ts;
use libtest_mimic::Trial;

use self::judge::{Coverage, judge};
use self::programs::{Programs, Source};
use self::pure::PureSite;
use self::scenario::{Abilities, Scenario, Step, generate, known_cases};
use crate::generator;
use crate::site::Site;

const MAX_SHOWN_FAULTS: usize = 6;

pub(crate) fn trials_without_a_cluster() -> Result<Vec<Trial>> {
    let factor = if std::env::var_os("BINLOG_TEST_LONG").is_some() { 20 } else { 1 };
    let many = generator::seeds(0..2000 * factor)?;
    let few = generator::seeds(0..4 * factor)?;
    Ok(vec![
        Trial::test("rescue_oracle::pure_steps", || {
            Ok(in_memory(many).map_err(|error| format!("{error:#}"))?)
        }),
        crate::trial_with_servers("main_jobs::rescue_oracle".to_owned(), || {
            let source = StandIn::start()?;
            source.sql("CREATE DATABASE tidb_binlog_reparo")?;
            source
                .client()
                .run_script(include_str!("../../../../../testdata/formats/rescue-plans-1.sql"))?;
            source.sync()?;
            with_programs(&source, few)
        }),
    ])
}

pub(crate) fn seeds_in_tidb(site: &mut Site, seeds: Range<u64>) -> Result<()> {
    with_programs(site, seeds)
}

fn in_memory(seeds: Range<u64>) -> Result<()> {
    let coverage = judge_all(seeds, Abilities { has_ddls: true, takes_plans: true }, |scenario| {
        in_two_orders(scenario).or_else(|_| in_two_orders(&shortened(scenario.clone())))
    })?;
    ensure!(2 * coverage.exact >= coverage.commands, "the model predicts too little");
    Ok(())
}

/// Also runs the last rescues the other way round.
fn in_two_orders(scenario: &Scenario) -> Result<Coverage> {
    let (coverage, data) = judge(&mut PureSite::new(scenario), scenario)?;
    let mut other = scenario.clone();
    let last = other.steps.iter().rposition(|step| !matches!(step, Step::Rescue(_)));
    if let rescues @ [_, _, ..] = &mut other.steps[last.map_or(0, |at| at + 1)..] {
        rescues.reverse();
        let (_, reversed) = judge(&mut PureSite::new(&other), &other)?;
        ensure!(
            data.zip(reversed).is_none_or(|(one, other)| one == other),
            "the order matters: {other:?}"
        );
    }
    Ok(coverage)
}

fn shortened(mut failing: Scenario) -> Scenario {
    for at in (0..failing.steps.len()).rev() {
        let step = failing.steps.remove(at);
        if in_two_orders(&failing).is_ok() {
            failing.steps.insert(at, step);
        }
    }
    failing
}

fn with_programs(source: &dyn Source, seeds: Range<u64>) -> Result<()> {
    let play = |scenario: &Scenario| {
        let mut site = Programs::new(source, scenario.has_answers)?;
        let (coverage, _) = judge(&mut site, scenario)?;
        site.remove().map(|()| coverage)
    };
    judge_all(seeds, Abilities { has_ddls: source.is_tidb(), takes_plans: false }, play).map(drop)
}

/// The known cases come before the seed 0.
fn judge_all(
    seeds: Range<u64>,
    site: Abilities,
    play: impl Fn(&Scenario) -> Result<Coverage>,
) -> Result<Coverage> {
    let known = known_cases()
        .into_iter()
        .take(usize::from(seeds.start == 0) * (1 + usize::from(site.has_ddls)));
    let known = known.zip(1..).map(|(scenario, number)| (format!("case {number}"), scenario));
    let mut sum = Coverage::default();
    let mut faults = Vec::new();
    for (name, scenario) in
        known.chain(seeds.map(|seed| (format!("seed {seed}"), generate(seed, site))))
    {
        match play(&scenario) {
            Ok(coverage) => {
                sum.commands += coverage.commands;
                sum.exact += coverage.exact;
            }
            Err(error) => {
                eprintln!("{name}: FAULT: {error:#}\n");
                faults.push(name);
            }
        }
        ensure!(faults.len() < MAX_SHOWN_FAULTS, "the first faults are in {faults:?}");
    }
    eprintln!("the model has predicted all rows of {} of {} commands", sum.exact, sum.commands);
    ensure!(faults.is_empty(), "there are faults in {faults:?}");
    Ok(sum)
}

impl Source for Site {
    fn sql(&self, sql: &str) -> Result<String> {
        self.source.client().sql(sql)
    }

    fn now(&self) -> Result<Ts> {
        self.source.now()
    }

    fn addresses(&self) -> [String; 2] {
        [format!("pd://{}", self.source.pd_address()), self.source.client().url()]
    }

    fn sync(&self) -> Result<()> {
        Ok(())
    }

    fn is_tidb(&self) -> bool {
        true
    }
}

impl Source for StandIn {
    fn sql(&self, sql: &str) -> Result<String> {
        StandIn::sql(self, sql)
    }

    fn now(&self) -> Result<Ts> {
        Ok(StandIn::now(self))
    }

    fn addresses(&self) -> [String; 2] {
        [self.pd_url().replace("http://", "pd://"), self.url()]
    }

    fn sync(&self) -> Result<()> {
        self.commit_outside_tables_and_writes()
    }

    fn is_tidb(&self) -> bool {
        false
    }
}
