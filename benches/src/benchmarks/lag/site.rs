//! A real cluster whose pumps and drainer replicate into a private MariaDB.

use std::path::{Path, PathBuf, absolute};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use binlog_testkit::{
    FarServer, Mariadb, Process, SqlClient, SqlServer, TidbCluster, TidbPart, TidbPrograms,
    free_port,
};
use binlog_types::Ts;
use tempfile::TempDir;

use super::probe;
use crate::process::{Meter, Usage};
use crate::report::Report;
use crate::session::Session;

const START_TIMEOUT: Duration = Duration::from_secs(600);
/// An automatic ANALYZE would take CPU from the processes being measured.
pub(super) const NO_AUTO_ANALYZE: &str = "SET GLOBAL tidb_enable_auto_analyze = 0";

/// The programs of the real cluster.
pub(super) fn tidb_programs() -> anyhow::Result<TidbPrograms> {
    TidbPrograms::given()?
        .context("set BINLOG_CLUSTER to a directory with pd-server, tikv-server and tidb-server")
}

/// Which programs replicate.
#[derive(Clone, Debug)]
pub(super) struct Setup {
    pub(super) pump: PathBuf,
    pub(super) drainer: PathBuf,
    pub(super) reparo: PathBuf,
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
        let reparo = absolute(session.program("reparo")?)?;
        Ok(Setup { pump, drainer, reparo, ready: "pump is online", pumps: 1, captures: false })
    }

    /// One pump of the Go implementation, whose binaries are in `dir`.
    pub(super) fn original(dir: &Path) -> anyhow::Result<Self> {
        let pump = absolute(dir.join("pump"))?;
        let drainer = absolute(dir.join("drainer"))?;
        let reparo = absolute(dir.join("reparo"))?;
        let ready = "start to server request";
        Ok(Setup { pump, drainer, reparo, ready, pumps: 1, captures: false })
    }
}

/// A cluster with its pumps. Dropping it stops the processes.
pub(super) struct Source {
    pub(super) pumps: Vec<Process>,
    pub(super) pump_addresses: Vec<String>,
    pub(super) cluster: TidbCluster,
    /// Has a data directory for each node.
    pub(super) folder: TempDir,
}

impl Source {
    /// Starts all programs with their default settings.
    pub(super) fn start(programs: &TidbPrograms, setup: &Setup) -> anyhow::Result<Self> {
        let cluster = TidbCluster::for_benchmarks(programs, !setup.captures)?;
        let mut source = Source {
            pumps: Vec::new(),
            pump_addresses: Vec::new(),
            cluster,
            folder: tempfile::tempdir()?,
        };
        for number in 0..setup.pumps {
            let capture = setup.captures.then(|| "-capture".to_owned());
            let name = format!("pump{number}");
            let address = free_address();
            let mut pump = source.start_node(&setup.pump, &name, &address, capture.as_slice())?;
            pump.wait_for_output(setup.ready, START_TIMEOUT)?;
            source.pumps.push(pump);
            source.pump_addresses.push(address);
        }
        source.cluster.start(TidbPart::Tidb)?;
        source.cluster.client().sql(NO_AUTO_ANALYZE)?;
        Ok(source)
    }

    /// Sets how often TiKV sends resolved timestamps.
    pub(super) fn set_min_ts_interval(&self, interval: &str) -> anyhow::Result<()> {
        let set = format!("SET CONFIG tikv `cdc.min-ts-interval` = '{interval}'; SHOW WARNINGS");
        let warnings = self.cluster.client().sql(&set)?;
        ensure!(warnings.trim().is_empty(), "TiKV refuses cdc.min-ts-interval: {warnings}");
        Ok(())
    }

    /// Starts a drainer for the changes after `after`. `syncer` configures the downstream, in TOML.
    pub(super) fn start_drainer(
        &self,
        setup: &Setup,
        name: &str,
        syncer: &str,
        after: Ts,
    ) -> anyhow::Result<Process> {
        let config = self.folder.path().join(format!("{name}.toml"));
        std::fs::write(&config, format!("[syncer]\n{syncer}\n"))?;
        let flags =
            [format!("-config={}", config.display()), format!("-initial-commit-ts={after}")];
        self.start_node(&setup.drainer, name, &free_address(), &flags)
    }

    pub(super) fn start_node(
        &self,
        program: &Path,
        name: &str,
        address: &str,
        more: &[String],
    ) -> anyhow::Result<Process> {
        let flags = [
            format!("-addr={address}"),
            format!("-pd-urls={}", self.cluster.pd_url()),
            format!("-node-id={name}"),
            format!("-data-dir={}", self.folder.path().join(name).display()),
        ];
        Process::start(program, flags.iter().chain(more))
    }
}

pub(super) fn free_address() -> String {
    format!("127.0.0.1:{}", free_port())
}

/// Reaches `server` over a link with this round trip, or directly if that is zero.
pub(super) fn at_distance(server: SqlClient, round_trip: Duration) -> anyhow::Result<SqlClient> {
    if round_trip.is_zero() {
        return Ok(server);
    }
    Ok(FarServer::before(server, round_trip)?.client())
}

/// The options with which a drainer or reparo connects to `server`.
pub(super) fn connection_keys(server: &SqlClient) -> String {
    format!("host = '127.0.0.1'\nport = {}\nuser = 'root'", server.port())
}

/// The configuration of a drainer that writes to `server`.
pub(super) fn syncer_into(server: &SqlClient) -> String {
    format!("db-type = 'mysql'\n[syncer.to]\n{}", connection_keys(server))
}

/// Dropping it stops the processes.
pub(super) struct Site {
    drainer: Process,
    pub(super) source: Source,
    pub(super) destination: SqlServer,
}

impl Site {
    /// Starts all programs with their default settings, and waits until a first row has arrived.
    pub(super) fn start(programs: &TidbPrograms, setup: &Setup) -> anyhow::Result<Self> {
        Self::start_with(programs, setup, "", Duration::ZERO)
    }

    /// `keys` go into the drainer's section `[syncer]`.
    pub(super) fn start_with(
        programs: &TidbPrograms,
        setup: &Setup,
        keys: &str,
        round_trip: Duration,
    ) -> anyhow::Result<Self> {
        let source = Source::start(programs, setup)?;
        let destination = Mariadb::start()?;
        let syncer = format!("{keys}\n{}", syncer_into(&at_distance(*destination, round_trip)?));
        let mut drainer = source.start_drainer(setup, "drainer", &syncer, source.cluster.now()?)?;
        probe::create_table(source.cluster.client())?;
        let read = format!("SELECT id FROM {}", probe::TABLE);
        let has_row = |_: &Process| destination.sql(&read).is_ok_and(|rows| !rows.is_empty());
        drainer.wait_for(probe::MAX_LAG, "first row in the downstream", has_row)?;
        Ok(Site { drainer, source, destination })
    }

    pub(super) fn drainer_log(&self) -> String {
        format!("the drainer has logged:\n{}", self.drainer.output())
    }

    pub(super) fn meters(&self) -> anyhow::Result<Meters> {
        let meter = |process: &Process| Meter::start(Some(process.pid()));
        Ok(Meters {
            drainer: meter(&self.drainer)?,
            pumps: self.source.pumps.iter().map(meter).collect::<Result<_, _>>()?,
            pd: Meter::start(self.source.cluster.pid(TidbPart::Pd))?,
            tikv: Meter::start(self.source.cluster.pid(TidbPart::Tikv))?,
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
