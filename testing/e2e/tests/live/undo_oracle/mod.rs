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
use std::path::PathBuf;

use anyhow::{Result, bail};
use binlog_testkit::fixtures::testdata_dir;
use libtest_mimic::Trial;
use parking_lot::Mutex;

use self::judge::{Tally, judge};
use self::source::{Source, StandIn, Tidb};
use crate::generator::{self, shrink};
use crate::site::{Mode, Site};

const QUICK_SEEDS: Range<u64> = 0..100;
const LONG_SEEDS: Range<u64> = 0..2000;
const LIVE_SEEDS: Range<u64> = 0..300;
/// In a real cluster, a scenario mostly waits for DDL and for the pumps' watermarks.
const LIVE_SCENARIOS_AT_ONCE: usize = 8;
/// So many failures are shrunk and shown. Each one gets a log in the same directory.
const MAX_SHOWN: usize = 8;

struct Scenario {
    name: String,
    text: String,
}

pub(crate) fn trials_without_a_cluster() -> Result<Vec<Trial>> {
    let is_long = std::env::var_os("BINLOG_TEST_LONG").is_some();
    let seeds = generator::seeds(if is_long { LONG_SEEDS } else { QUICK_SEEDS })?;
    let mut trials = Vec::new();
    for mode in Mode::ALL {
        let run = move |scenarios: Result<Vec<Scenario>>| {
            judge_all(&mut [StandIn::start(mode)?], mode, &scenarios?)
        };
        let seeds = seeds.clone();
        trials.push(Trial::test(format!("undo_oracle::{mode}::seeds"), move || {
            run(generated(seeds, mode)).map_err(crate::failure)
        }));
        trials.push(Trial::test(format!("undo_oracle::{mode}::files"), move || {
            run(files()).map_err(crate::failure)
        }));
    }
    Ok(trials)
}

pub(crate) fn seeds_in_tidb(site: &mut Site) -> Result<()> {
    judge_in_tidb(site, &generated(generator::seeds(LIVE_SEEDS)?, site.mode)?)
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

/// The files in `testdata/undo`, or in the directory `BINLOG_UNDO_FILES`.
fn files() -> Result<Vec<Scenario>> {
    let named = std::env::var_os("BINLOG_UNDO_FILES").map(PathBuf::from);
    let mut scenarios = Vec::new();
    for entry in std::fs::read_dir(named.unwrap_or_else(|| testdata_dir().join("undo")))? {
        let path = entry?.path();
        let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        scenarios.push(Scenario { name, text: std::fs::read_to_string(path)? });
    }
    Ok(scenarios)
}

/// Each source runs one scenario at a time.
fn judge_all(sources: &mut [impl Source + Send], mode: Mode, scenarios: &[Scenario]) -> Result<()> {
    let queue = Mutex::new(scenarios.iter());
    let total = Mutex::new(Tally::new());
    let failures = Mutex::new(Vec::new());
    let work = |source: &mut dyn Source| {
        for scenario in std::iter::from_fn(|| queue.lock().next()) {
            match judge(source, mode, &scenario.text) {
                Ok(tally) => {
                    for (what, count) in tally {
                        *total.lock().entry(what).or_default() += count;
                    }
                }
                Err(error) => {
                    eprintln!("{} fails with {mode}: {}", scenario.name, kind(&error.to_string()));
                    let name = format!("undo-{mode}-{}.log", scenario.name);
                    let log = format!("{}\n{error}", scenario.text);
                    if let Err(error) = shrink::save_as(&name, &log) {
                        eprintln!("cannot save {name}: {error}");
                    }
                    failures.lock().push((scenario, error.to_string()));
                }
            }
        }
    };
    std::thread::scope(|threads| {
        for source in &mut *sources {
            threads.spawn(|| work(source));
        }
    });
    eprintln!("{} scenarios with {mode}: {:?}", scenarios.len(), total.into_inner());
    let failures = failures.into_inner();
    for (scenario, fault) in failures.iter().take(MAX_SHOWN) {
        show_shrunk(&mut sources[0], mode, scenario, fault.clone())?;
    }
    if !failures.is_empty() {
        bail!("{} of {} scenarios fail", failures.len(), scenarios.len());
    }
    Ok(())
}

/// Removes lines for as long as the same kind of fault remains, and saves the rest.
fn show_shrunk(
    source: &mut dyn Source,
    mode: Mode,
    scenario: &Scenario,
    mut fault: String,
) -> Result<()> {
    let is_removable = |line: &str| !line.starts_with('#');
    let lines = shrink::shortest(&scenario.text, is_removable, |shorter| {
        let error = judge(source, mode, shorter).err().map(|error| error.to_string());
        let Some(error) = error.filter(|error| kind(error) == kind(&fault)) else {
            return Ok(false);
        };
        fault = error;
        Ok(true)
    })?;
    let text = lines.join("\n") + "\n";
    let path = shrink::save_as(&format!("undo-{mode}-{}.txt", scenario.name), &text)?;
    eprintln!("\n{}:\n{text}\n{fault}", path.display());
    Ok(())
}

fn kind(fault: &str) -> &str {
    fault.split([':', '\n']).next().unwrap_or_default()
}
