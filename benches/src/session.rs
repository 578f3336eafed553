//! One round of the benchmarks, and the state that they share.

use std::path::PathBuf;

use crate::child::Pump;
use crate::options::Options;
use crate::process::{Meter, Usage};
use crate::report::{self, Report};
use crate::{plot, rpc};

/// The transactions that grpcwrite wrote, for the benchmarks that read them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Written {
    /// All their commit_ts are above this timestamp.
    pub(crate) after: u64,
    pub(crate) transactions: u64,
}

/// The state of a run.
pub(crate) struct Session {
    pub(crate) options: Options,
    /// The reports of all benchmarks so far, in order.
    pub(crate) reports: Vec<Report>,
    pub(crate) written: Option<Written>,
    pump: Option<Pump>,
    /// `--db`, or a temporary directory.
    dir: PathBuf,
}

/// What the grpc benchmarks read.
pub(crate) struct RangeToRead {
    pub(crate) after: u64,
    pub(crate) transactions: u64,
    /// All of them were committed before this timestamp.
    through: u64,
}

impl RangeToRead {
    /// Fails if a reader that has `read` transactions up to `commit_ts` would wait forever.
    pub(crate) fn ensure_more_after(&self, commit_ts: u64, read: u64) -> anyhow::Result<()> {
        anyhow::ensure!(
            commit_ts <= self.through,
            "the pump has only {read} of {} transactions: lower --num, or run grpcwrite first",
            self.transactions
        );
        Ok(())
    }
}

impl Session {
    pub(crate) fn new(options: Options) -> Self {
        let temporary =
            || std::env::temp_dir().join(format!("binlog-bench-{}", std::process::id()));
        let dir = options.db.clone().unwrap_or_else(temporary);
        Session { options, reports: Vec::new(), written: None, pump: None, dir }
    }

    /// Creates the directory `name` if it does not exist, and returns its path.
    pub(crate) fn create_dir(&self, name: &str) -> anyhow::Result<PathBuf> {
        let dir = self.dir.join(name);
        std::fs::create_dir_all(&dir)?;
        Ok(dir)
    }

    /// The path of a binary in the directory of `--pump`, or else in that of this binary.
    pub(crate) fn program(&self, name: &str) -> anyhow::Result<PathBuf> {
        match &self.options.pump {
            Some(pump) if name == "pump" => Ok(pump.clone()),
            Some(pump) => Ok(pump.with_file_name(name)),
            None => Ok(std::env::current_exe()?.with_file_name(name)),
        }
    }

    /// The directory of the store under test.
    pub(crate) fn store_dir(&self) -> anyhow::Result<PathBuf> {
        self.create_dir("store")
    }

    /// The last report of the benchmark `name`.
    pub(crate) fn report(&self, name: &str) -> Option<&Report> {
        self.reports.iter().rev().find(|report| report.name == name)
    }

    /// The address of the pump that the grpc benchmarks measure. With `--pump`, starts that pump if
    /// it does not run.
    pub(crate) fn connect_pump(&mut self) -> anyhow::Result<rpc::Target> {
        let Some(program) = self.options.pump.clone() else {
            let Options { addr, cluster_id, pid, .. } = &self.options;
            return Ok(rpc::Target { addr: addr.clone(), cluster_id: *cluster_id, pid: *pid });
        };
        let pump = match self.pump.take() {
            Some(pump) => pump,
            None => Pump::start(&program, &self.create_dir("pump")?)?,
        };
        Ok(self.pump.insert(pump).target())
    }

    pub(crate) fn range_to_read(&self) -> RangeToRead {
        let (after, transactions) = self
            .written
            .map_or((0, self.options.num), |written| (written.after, written.transactions));
        RangeToRead { after, transactions, through: rpc::WallOracle::new().next() }
    }

    /// Stops the pump that this program started, if any, so that all its data is flushed. Returns
    /// the pump's resource usage since `meter` started. The next call of [`Self::connect_pump`]
    /// restarts it.
    pub(crate) fn stop_pump(&mut self, meter: &Meter) -> anyhow::Result<Option<Usage>> {
        self.pump.take().map(|pump| pump.stop_metered(meter)).transpose()
    }

    /// Prints a human-readable line, unless `--json` is set.
    pub(crate) fn print(&self, line: &str) {
        if !self.options.json {
            report::print(line);
        }
    }

    /// Compares a report with the earlier ones, prints it and keeps it.
    pub(crate) fn add_report(&mut self, mut report: Report) -> anyhow::Result<()> {
        if let Some(baseline) = report.baseline.and_then(|name| self.report(name)) {
            report.add_ratio_to(baseline);
        }
        for earlier in self.reports.iter().filter(|earlier| earlier.baseline == Some(report.name)) {
            report.add_ratio_of(earlier);
        }
        report::print(&if self.options.json { report.json()? } else { report.to_string() });
        self.reports.push(report);
        Ok(())
    }

    /// Adds all reports but the last one, which the benchmark returns.
    pub(crate) fn add_all_but_last(&mut self, mut reports: Vec<Report>) -> anyhow::Result<Report> {
        let last = reports.pop().ok_or_else(|| anyhow::anyhow!("nothing was measured"))?;
        reports.into_iter().try_for_each(|report| self.add_report(report))?;
        Ok(last)
    }

    /// Stops the pump and draws the plots. Returns all reports.
    pub(crate) fn finish(mut self) -> anyhow::Result<Vec<Report>> {
        if let Some(pump) = self.pump.take() {
            pump.stop()?;
        }
        if let Some(dir) = &self.options.plot {
            plot::draw(dir, &self.reports)?;
        }
        Ok(std::mem::take(&mut self.reports))
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        drop(self.pump.take());
        if self.options.db.is_none() {
            // Best effort: it is a temporary directory.
            let _ = std::fs::remove_dir_all(&self.dir);
        }
    }
}
