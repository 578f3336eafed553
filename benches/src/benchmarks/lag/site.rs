//! A real cluster whose pumps and drainer replicate into a private MariaDB.

use std::path::{Path, PathBuf, absolute};
use std::time::Duration;

use binlog_testkit::{Mariadb, Process, SqlServer, TidbCluster, TidbPart, TidbPrograms, free_port};
use tempfile::TempDir;

use super::probe;
use crate::process::{Meter, Usage};
use crate::report::Report;
use crate::session::Session;

const START_TIMEOUT: Duration = Duration::from_secs(600);

/// Which programs replicate.
#[derive(Clone, Debug)]
pub(super) struct Setup {
    pub(super) pump: PathBuf,
    pub(super) drainer: PathBuf,
    /// What a pump logs once it is registered.
    pub(super) ready: &'static str,
    pub(super) pumps: usize,
    pub(super) captures: bool,
}

impl Setup {
    /// One of our pumps, for binlogs.
    pub(super) fn ours(session: &Session) -> anyhow::Result<Self> {
        let pump = absolute(session.program("pump")?)?;
        let drainer = absolute(session.program("drainer")?)?;
        Ok(Setup { pump, drainer, ready: "pump is online", pumps: 1, captures: false })
    }

    /// One pump of the original, whose programs are in `dir`.
    pub(super) fn original(dir: &Path) -> anyhow::Result<Self> {
        let pump = absolute(dir.join("pump"))?;
        let drainer = absolute(dir.join("drainer"))?;
        Ok(Setup { pump, drainer, ready: "start to server request", pumps: 1, captures: false })
    }
}

/// Dropping it stops the processes.
pub(super) struct Site {
    drainer: Process,
    pumps: Vec<Process>,
    pub(super) cluster: TidbCluster,
    pub(super) destination: SqlServer,
    _folder: TempDir,
}

impl Site {
    /// Starts all programs with their default settings, and waits until a first row has arrived.
    pub(super) fn start(programs: &TidbPrograms, setup: &Setup) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let mut cluster = TidbCluster::without_tidb(programs, !setup.captures)?;
        let pd_url = cluster.pd_url();
        let start_node = |program: &Path, name: &str, more: &[String]| {
            let flags = [
                format!("-addr=127.0.0.1:{}", free_port()),
                format!("-pd-urls={pd_url}"),
                format!("-node-id={name}"),
                format!("-data-dir={}", folder.path().join(name).display()),
            ];
            Process::start(program, flags.iter().chain(more))
        };
        let mut pumps = Vec::new();
        for number in 0..setup.pumps {
            let capture = setup.captures.then(|| "-capture".to_owned());
            let mut pump = start_node(&setup.pump, &format!("pump{number}"), capture.as_slice())?;
            pump.wait_for_output(setup.ready, START_TIMEOUT)?;
            pumps.push(pump);
        }
        cluster.start(TidbPart::Tidb)?;

        let destination = Mariadb::start()?;
        let config = folder.path().join("drainer.toml");
        let to = format!("host = '127.0.0.1'\nport = {}\nuser = 'root'", destination.port());
        std::fs::write(&config, format!("[syncer]\ndb-type = 'mysql'\n[syncer.to]\n{to}\n"))?;
        let flags = [
            format!("-config={}", config.display()),
            format!("-initial-commit-ts={}", cluster.now()?),
        ];
        let mut drainer = start_node(&setup.drainer, "drainer", &flags)?;
        probe::create_table(cluster.client())?;
        let read = format!("SELECT id FROM {}", probe::TABLE);
        let has_row = |_: &Process| destination.sql(&read).is_ok_and(|rows| !rows.is_empty());
        drainer.wait_for(probe::MAX_LAG, "first row in the destination", has_row)?;
        Ok(Site { drainer, pumps, cluster, destination, _folder: folder })
    }

    pub(super) fn drainer_log(&self) -> String {
        format!("the drainer has logged:\n{}", self.drainer.output())
    }

    pub(super) fn meters(&self) -> anyhow::Result<Meters> {
        let meter = |process: &Process| Meter::start(Some(process.pid()));
        Ok(Meters {
            drainer: meter(&self.drainer)?,
            pumps: self.pumps.iter().map(meter).collect::<Result<_, _>>()?,
            pd: Meter::start(self.cluster.pid(TidbPart::Pd))?,
            tikv: Meter::start(self.cluster.pid(TidbPart::Tikv))?,
        })
    }
}

/// Measures the processes of a site.
pub(super) struct Meters {
    drainer: Meter,
    pumps: Vec<Meter>,
    pd: Meter,
    tikv: Meter,
}

impl Meters {
    /// A report with the CPU of each kind of process, in percent of one core.
    pub(super) fn report(&self, name: &'static str, rows: u64) -> anyhow::Result<Report> {
        let percent = |meter: &Meter| {
            meter.usage().map(|usage| 100.0 * usage.cpu / usage.elapsed.as_secs_f64())
        };
        Ok(Report::new(name, rows, 0, &Usage { written: 0, ..self.drainer.usage()? })
            .with("cpu % drainer", percent(&self.drainer)?)
            .with("cpu % pumps", self.pumps.iter().map(percent).sum::<anyhow::Result<f64>>()?)
            .with("cpu % PD", percent(&self.pd)?)
            .with("cpu % TiKV", percent(&self.tikv)?))
    }
}
