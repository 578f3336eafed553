//! Generates scenarios from seeds, and lets the [oracle](crate::oracle) judge them.
//! Those of `undo` are for the [undo's oracle](crate::undo_oracle), and those of `upkeep` for the
//! [upkeep's](crate::upkeep_oracle). docs/design/tests.md describes all three.

pub(crate) mod batch;
mod moves;
mod script;
pub(crate) mod shrink;
mod spelling;
pub(crate) mod table;
pub(crate) mod types;
pub(crate) mod undo;
pub(crate) mod upkeep;

use std::ops::Range;

use anyhow::{Context as _, Result, bail, ensure};
use binlog_testkit::fixtures::testdata_dir;

use self::script::scenario_text;
use crate::oracle::{Oracle, REPLICAS, Verdict};
use crate::scenario::Scenario;
use crate::site::{Mode, Site};

/// These seeds share their drainers. Each has its own databases.
const SEEDS_AT_ONCE: usize = 25;

/// `BINLOG_SEEDS=100..200` names the seeds.
pub(crate) fn seeds(default: Range<u64>) -> Result<Range<u64>> {
    let Ok(text) = std::env::var("BINLOG_SEEDS") else { return Ok(default) };
    let (first, end) = text.split_once("..").context("BINLOG_SEEDS must be FIRST..END")?;
    Ok(first.parse()?..end.parse()?)
}

pub(crate) fn scenario(seed: u64, mode: Mode) -> Result<Scenario> {
    Scenario::parse(&format!("seed-{seed}"), &scenario_text(seed, mode))
}

/// Writes the scenario `seed-NUMBER` into `testdata`, so that it can be recorded.
pub(crate) fn save_if_seed(name: &str) -> Result<()> {
    let path = testdata_dir().join(format!("scenarios/{name}.sql"));
    if let Some(seed) = name.strip_prefix("seed-")
        && !path.exists()
    {
        std::fs::write(path, scenario_text(seed.parse()?, Mode::Binlogs))?;
    }
    Ok(())
}

/// The groups of seeds take turns.
fn set_conditions(oracle: &mut Oracle, seed: u64) {
    const KEY_RULES: [Option<&str>; 4] =
        [Some("sql_require_primary_key"), Some("sql_generate_invisible_primary_key"), None, None];
    let group = seed as usize / SEEDS_AT_ONCE;
    oracle.killed = Some(REPLICAS[group % REPLICAS.len()]);
    oracle.key_rule = KEY_RULES[group % KEY_RULES.len()];
}

pub(crate) fn judge_seeds(site: &mut Site, seeds: Range<u64>) -> Result<()> {
    let oracle = Oracle::start(site)?;
    judge_with(site, oracle, seeds)
}

pub(crate) fn judge_seeds_behind_a_balancer(site: &mut Site, seeds: Range<u64>) -> Result<()> {
    let oracle = Oracle::behind_a_balancer(site)?;
    judge_with(site, oracle, seeds)
}

/// Runs all seeds. Then shrinks the first one that has failed.
fn judge_with(site: &mut Site, mut oracle: Oracle, seeds: Range<u64>) -> Result<()> {
    let seeds: Vec<u64> = seeds.collect();
    let mut total = Verdict::default();
    let mut failed = Vec::new();
    for group in seeds.chunks(SEEDS_AT_ONCE) {
        let scenarios =
            group.iter().map(|seed| scenario(*seed, site.mode)).collect::<Result<Vec<_>>>()?;
        set_conditions(&mut oracle, group[0]);
        let verdict = oracle.judge(site, &scenarios)?;
        eprintln!("seeds {group:?}: {verdict}");
        let has_fault = |(_, scenario): &(&u64, &Scenario)| {
            verdict.faults.iter().any(|fault| scenario.has_database_of(fault))
        };
        let earlier = failed.len();
        failed.extend(group.iter().zip(&scenarios).filter(has_fault).map(|(seed, _)| *seed));
        for seed in &failed[earlier..] {
            shrink::save(*seed, &scenario_text(*seed, site.mode))?;
        }
        total.add(verdict);
    }
    eprintln!("{} seeds: {}", seeds.len(), total.counts());
    if let Some(seed) = failed.first() {
        set_conditions(&mut oracle, *seed);
        let path = shrink::shrink(site, &oracle, *seed, &scenario_text(*seed, site.mode))?;
        bail!(
            "the seeds {failed:?} fail. {} has the first one, as short as it got",
            path.display()
        );
    }
    ensure!(total.faults.is_empty(), "{total}");
    ensure!(
        2 * total.outcome.refused < total.outcome.accepted,
        "TiDB has refused too much: {total}"
    );
    Ok(())
}

/// Needs no cluster.
pub(crate) fn seeds_repeat_and_differ() -> Result<()> {
    let texts: Vec<String> = (0..300).map(|seed| scenario_text(seed, Mode::Binlogs)).collect();
    for (seed, text) in (0..).zip(&texts) {
        ensure!(*text == scenario_text(seed, Mode::Binlogs), "seed {seed} gives two scenarios");
        scenario(seed, Mode::Capture)?;
    }
    let kinds = [
        "TRUNCATE PARTITION",
        "WITHOUT VALIDATION",
        "NO_BACKSLASH",
        "CASCADE",
        "CREATE VIEW",
        "MODIFY",
        "-- route",
        "-- ignore",
        ".attic_1 TO ",
        "-- meanwhile",
        "-- repeat",
        "ADD PRIMARY KEY",
        "AUTO_INCREMENT",
        " f62 ",
        "Ц",
    ];
    for kind in kinds {
        let count = texts.iter().filter(|text| text.contains(kind)).count();
        ensure!(count >= 10, "only {count} of 300 seeds have {kind}");
    }
    Ok(())
}
