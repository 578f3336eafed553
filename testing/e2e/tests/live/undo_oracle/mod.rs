//! Judges `reparo undo` by a model of rows and their versions. docs/design/tests.md describes it.
//!
//! ```text
//! generator::undo, or a file in testdata/undo ── the text of a scenario
//!   └─ judge         runs its `steps`
//!      ├─ model      says what must happen
//!      ├─ source     a real TiDB, or a MariaDB in its place
//!      ├─ operator   runs and kills reparo
//!      └─ tables, report   compare the rows and the output with the model
//! ```

mod judge;
pub(crate) mod model;
mod operator;
mod report;
mod source;
pub(crate) mod steps;
mod tables;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Result, ensure};
use libtest_mimic::Trial;

use self::judge::{INTERRUPTED_RUNS, judge};
use self::source::{Source, StandIn, Tidb};
use crate::generator;
use crate::generator::batch::{self, Scenario};
use crate::site::{Mode, Site};

const QUICK_SEEDS: Range<u64> = 0..100;
/// Each undo of these needs a new store and its index.
const QUICK_SEEDS_WITH_INDEX: Range<u64> = 0..30;
const LONG_SEEDS: Range<u64> = 0..2000;
/// In a real cluster, a scenario mostly waits for DDL and for the pumps' watermarks.
const LIVE_SCENARIOS_AT_ONCE: usize = 8;

pub(crate) fn trials_without_a_cluster() -> Result<Vec<Trial>> {
    let is_long = std::env::var_os("BINLOG_TEST_LONG").is_some();
    let seeds = generator::seeds(if is_long { LONG_SEEDS } else { QUICK_SEEDS })?;
    let mut trials = Vec::new();
    for mode in Mode::ALL {
        let run = move |scenarios: Result<Vec<Scenario>>| {
            judge_all(&mut [StandIn::start(mode)?], mode, &scenarios?)
        };
        let same_seeds =
            generator::seeds(if is_long { LONG_SEEDS } else { QUICK_SEEDS_WITH_INDEX })?;
        trials.push(crate::trial_with_servers(
            format!("undo_oracle::{mode}::seeds_with_an_index"),
            move || judge_with_index(mode, &generated(same_seeds, mode)?),
        ));
        let seeds = seeds.clone();
        trials.push(crate::trial_with_servers(format!("undo_oracle::{mode}::seeds"), move || {
            run(generated(seeds, mode))
        }));
        trials.push(crate::trial_with_servers(format!("undo_oracle::{mode}::files"), move || {
            run(files())
        }));
    }
    Ok(trials)
}

/// The model knows no index, so the results must be the same as without one.
fn judge_with_index(mode: Mode, scenarios: &[Scenario]) -> Result<()> {
    let scans_by_key = Arc::default();
    judge_all(&mut [StandIn::start(mode)?.with_index(&scans_by_key)], mode, scenarios)?;
    let count = scans_by_key.load(Ordering::Relaxed);
    ensure!(count >= scenarios.len() / 10, "only {count} scans have asked for keys");
    Ok(())
}

pub(crate) fn seeds_in_tidb(site: &mut Site, seeds: Range<u64>) -> Result<()> {
    judge_in_tidb(site, &generated(seeds, site.mode)?)
}

pub(crate) fn files_in_tidb(site: &mut Site) -> Result<()> {
    judge_in_tidb(site, &files()?)
}

fn judge_in_tidb(site: &Site, scenarios: &[Scenario]) -> Result<()> {
    let sources = (0..LIVE_SCENARIOS_AT_ONCE).map(|_| Tidb::connect(site));
    judge_all(&mut sources.collect::<Result<Vec<_>>>()?, site.mode, scenarios)
}

fn generated(seeds: Range<u64>, mode: Mode) -> Result<Vec<Scenario>> {
    let scenario = |seed| {
        let text = generator::undo::scenario_text(seed, mode)?;
        Ok(Scenario { name: format!("seed-{seed}"), text })
    };
    seeds.map(scenario).collect()
}

fn files() -> Result<Vec<Scenario>> {
    batch::files("undo", "BINLOG_UNDO_FILES")
}

fn judge_all(sources: &mut [impl Source + Send], mode: Mode, scenarios: &[Scenario]) -> Result<()> {
    let label = format!("undo-{mode}");
    let interrupted = AtomicUsize::new(0);
    batch::judge_all(&label, sources, scenarios, |source, text| {
        let tally = judge(source, mode, text)?;
        interrupted.fetch_add(tally.get(INTERRUPTED_RUNS).copied().unwrap_or(0), Ordering::Relaxed);
        Ok(tally)
    })?;
    // The undos are short, so all kills of a few scenarios may come too late.
    let are_few = scenarios.len() < QUICK_SEEDS.count();
    ensure!(are_few || interrupted.into_inner() > 0, "no kill has interrupted an undo");
    Ok(())
}
