//! Gives each live test its cluster, or says why it cannot run.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use binlog_testkit::fixtures::testdata_dir;
use binlog_testkit::{TidbPrograms, TidbVersion};
use libtest_mimic::{Completion, Failed, Trial};
use parking_lot::Mutex;

use crate::results::Results;
use crate::site::{Mode, Site};

pub(crate) const NEEDS_CLUSTER: &str = "needs a real cluster: ./dev test --cluster DIR";

/// What a test needs of the cluster.
#[derive(Clone, Copy, Default)]
pub(crate) struct Needs {
    pub(crate) version: TidbVersion,
    pub(crate) program: Option<&'static str>,
}

pub(crate) const FOREIGN_KEYS: Needs = Needs { version: TidbVersion(6, 6), program: None };

pub(crate) struct Live {
    programs: Option<TidbPrograms>,
    /// The clusters that the last test has left in order.
    site: Arc<Mutex<Option<Site>>>,
    results: Arc<Results>,
}

impl Live {
    pub(crate) fn new(programs: Option<TidbPrograms>) -> Self {
        let resumes = std::env::var("BINLOG_RESUMES").is_ok_and(|text| text == "true");
        let results = Results::new(std::env::var_os("BINLOG_RESULTS").map(Into::into), resumes);
        Live { programs, site: Arc::default(), results: Arc::new(results) }
    }

    /// The test needs foreign keys.
    pub(crate) fn with_own_cluster(
        &self,
        mode: Mode,
        name: &str,
        test: impl FnOnce(&TidbPrograms, Mode) -> Result<()> + Send + 'static,
    ) -> Trial {
        self.alone(mode, name, FOREIGN_KEYS, move |programs| test(programs, mode))
    }

    /// Stops the shared clusters before the test.
    pub(crate) fn alone(
        &self,
        mode: Mode,
        name: &str,
        needs: Needs,
        test: impl FnOnce(&TidbPrograms) -> Result<()> + Send + 'static,
    ) -> Trial {
        let shared = Arc::clone(&self.site);
        self.with_programs(mode, name, needs, move |programs| {
            // Idle clusters need CPU, too.
            drop(shared.lock().take());
            test(programs)
        })
    }

    pub(crate) fn trial(
        &self,
        mode: Mode,
        name: &str,
        needs: Needs,
        test: impl FnOnce(&mut Site) -> Result<()> + Send + 'static,
    ) -> Trial {
        let shared = Arc::clone(&self.site);
        self.with_programs(mode, name, needs, move |programs| {
            let mut shared = shared.lock();
            let mut site = match shared.take().filter(|site| site.mode == mode) {
                Some(site) => site,
                None => Site::start(programs, mode)?,
            };
            let result = test(&mut site).with_context(|| site.pump_logs());
            match site.clear() {
                Ok(()) => *shared = Some(site),
                Err(error) => eprintln!("The next test starts new clusters: {error:#}"),
            }
            result
        })
    }

    fn with_programs(
        &self,
        mode: Mode,
        name: &str,
        needs: Needs,
        test: impl FnOnce(&TidbPrograms) -> Result<()> + Send + 'static,
    ) -> Trial {
        let name = format!("{mode}::{name}");
        let programs = self.programs.clone();
        let results = Arc::clone(&self.results);
        let trial = Trial::ignorable_test(name.clone(), move || {
            let programs = programs.ok_or(NEEDS_CLUSTER)?;
            if let Some(reason) = lack(&programs, mode, needs) {
                return Ok(Completion::ignored_with(reason));
            }
            let result = results.run(&name, || test(&programs));
            // The report comes only after the last test, which may be hours later.
            result.inspect_err(|error| eprintln!("{error:#}")).map_err(failure)
        });
        trial.with_ignored_flag(true)
    }
}

pub(crate) fn failure(error: anyhow::Error) -> Failed {
    format!("{error:#}").into()
}

/// The names of the tests for `--short`. Fails if one of them is not among `trials`.
pub(crate) fn short_set(trials: &[Trial]) -> Result<Vec<String>> {
    let file = testdata_dir().join("short-live-tests.txt");
    let text = std::fs::read_to_string(&file)?;
    let names = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let names: Vec<String> = names.map(str::to_owned).collect();
    for name in &names {
        let exists = trials.iter().any(|trial| trial.name() == name);
        ensure!(exists, "{}: there is no test {name}", file.display());
    }
    Ok(names)
}

/// Says why these programs cannot run a test.
fn lack(programs: &TidbPrograms, mode: Mode, needs: Needs) -> Option<String> {
    let TidbVersion(major, minor) = needs.version;
    match needs.program {
        _ if !mode.works_with(programs) => Some(format!("this TiDB has no {mode}")),
        _ if programs.version < needs.version => Some(format!("needs TiDB {major}.{minor}")),
        Some(name) if programs.find(name).is_none() => Some(format!("needs the program {name}")),
        _ => None,
    }
}
