//! Lets an oracle judge many scenarios side by side, and shrinks those that fail.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Result, bail};
use binlog_testkit::fixtures::testdata_dir;
use parking_lot::Mutex;

use super::shrink;

/// So many failures are shrunk and shown. Each one gets a log in the same directory.
const MAX_SHOWN: usize = 8;

/// How often each thing has happened. It shows what the scenarios reach.
pub(crate) type Tally = BTreeMap<&'static str, usize>;

pub(crate) struct Scenario {
    pub(crate) name: String,
    pub(crate) text: String,
}

/// The files in a directory of `testdata`, or in the one that the environment's `variable` names.
pub(crate) fn files(directory: &str, variable: &str) -> Result<Vec<Scenario>> {
    let named = std::env::var_os(variable).map(PathBuf::from);
    let mut scenarios = Vec::new();
    for entry in std::fs::read_dir(named.unwrap_or_else(|| testdata_dir().join(directory)))? {
        let path = entry?.path();
        let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        scenarios.push(Scenario { name, text: std::fs::read_to_string(path)? });
    }
    Ok(scenarios)
}

/// Each source runs one scenario at a time. An error of `judge` begins with the kind of the fault,
/// up to a colon. The names of the saved files begin with `label`.
pub(crate) fn judge_all<S: Send>(
    label: &str,
    sources: &mut [S],
    scenarios: &[Scenario],
    judge: impl Fn(&mut S, &str) -> Result<Tally> + Sync,
) -> Result<()> {
    let queue = Mutex::new(scenarios.iter());
    let total = Mutex::new(Tally::new());
    let failures = Mutex::new(Vec::new());
    let work = |source: &mut S| {
        for scenario in std::iter::from_fn(|| queue.lock().next()) {
            match judge(source, &scenario.text) {
                Ok(tally) => {
                    for (what, count) in tally {
                        *total.lock().entry(what).or_default() += count;
                    }
                }
                Err(error) => {
                    eprintln!("{label}: {} fails: {}", scenario.name, kind(&error.to_string()));
                    let name = format!("{label}-{}.log", scenario.name);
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
    eprintln!("{label}: {} scenarios: {:?}", scenarios.len(), total.into_inner());
    let failures = failures.into_inner();
    for (scenario, fault) in failures.iter().take(MAX_SHOWN) {
        show_shrunk(label, scenario, fault.clone(), |text| judge(&mut sources[0], text))?;
    }
    if !failures.is_empty() {
        bail!("{} of {} scenarios fail", failures.len(), scenarios.len());
    }
    Ok(())
}

/// Removes lines for as long as the same kind of fault remains, and saves the rest.
fn show_shrunk(
    label: &str,
    scenario: &Scenario,
    mut fault: String,
    mut judge: impl FnMut(&str) -> Result<Tally>,
) -> Result<()> {
    let is_removable = |line: &str| !line.starts_with('#');
    let lines = shrink::shortest(&scenario.text, is_removable, |shorter| {
        let error = judge(shorter).err().map(|error| error.to_string());
        let Some(error) = error.filter(|error| kind(error) == kind(&fault)) else {
            return Ok(false);
        };
        fault = error;
        Ok(true)
    })?;
    let text = lines.join("\n") + "\n";
    let path = shrink::save_as(&format!("{label}-{}.txt", scenario.name), &text)?;
    eprintln!("\n{}:\n{text}\n{fault}", path.display());
    Ok(())
}

fn kind(fault: &str) -> &str {
    fault.split([':', '\n']).next().unwrap_or_default()
}
