//! Measures how fast each tool moves a backlog from TiKV into MySQL.
//!
//! Each backlog is written once. The tools then take turns, and each reads it from TiKV again.

use std::fmt::{self, Write as _};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use binlog_testkit::{Process, SqlClient};
use binlog_types::Ts;

use super::downstream::{self, TABLE};
use super::testbed::{Replicator, Testbed, Tuning};
use crate::process::Usage;
use crate::report::{self, Report};
use crate::session::Session;
use crate::summary::median;

const NAME: &str = "catch-up-ticdc";
const ROUNDS: usize = 3;
const BULK_ROWS: u64 = 1000;
/// A sysbench transaction runs two UPDATEs, a DELETE and an INSERT, on three rows.
const SYSBENCH_ROWS: u64 = 3;
const PATIENCE: Duration = Duration::from_secs(3600);
/// A tool that writes nothing for this long has failed.
const MAX_PAUSE: Duration = Duration::from_secs(600);

#[derive(Clone, Copy, Debug)]
enum Workload {
    Sysbench,
    BulkUpdates,
    OneTransaction,
}

impl Workload {
    /// Changes a table of `rows` rows. Returns the number of changed rows and a description.
    fn write(self, upstream: SqlClient, rows: u64) -> anyhow::Result<(u64, String)> {
        match self {
            Workload::Sysbench => {
                let transactions = rows.div_ceil(5);
                let flags = format!(
                    "oltp_write_only --mysql-host=127.0.0.1 --mysql-port={} --mysql-user=root \
                     --table-size={rows} --rand-type=uniform --threads=16 --time=0 \
                     --events={transactions} run",
                    upstream.port()
                );
                let mut sysbench = Process::start("sysbench", flags.split_whitespace())?;
                ensure!(sysbench.wait(PATIENCE)?.success(), "sysbench: {}", sysbench.output());
                Ok((transactions * SYSBENCH_ROWS, format!("{transactions} sysbench transactions")))
            }
            Workload::BulkUpdates => {
                let mut script = String::new();
                for first in (1..=rows).step_by(BULK_ROWS as usize) {
                    let range = format!("id >= {first} AND id < {}", first + BULK_ROWS);
                    writeln!(script, "UPDATE {TABLE} SET c = REVERSE(c) WHERE {range};")?;
                }
                upstream.run_script(&script)?;
                Ok((rows, format!("updates of {BULK_ROWS} rows")))
            }
            Workload::OneTransaction => {
                upstream.sql(&format!(
                    "SET tidb_mem_quota_query = 8 << 30; UPDATE {TABLE} SET c = REVERSE(c)"
                ))?;
                Ok((rows, "one transaction".to_owned()))
            }
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum Tool {
    Ours,
    Ticdc { tuning: Tuning, safe_mode: bool },
}

/// Ours comes first, because the reports of the others refer to it.
const TOOLS: [Tool; 5] = [
    Tool::Ours,
    Tool::Ticdc { tuning: Tuning::Default, safe_mode: true },
    Tool::Ticdc { tuning: Tuning::Default, safe_mode: false },
    Tool::Ticdc { tuning: Tuning::Tuned, safe_mode: true },
    Tool::Ticdc { tuning: Tuning::Tuned, safe_mode: false },
];

impl fmt::Display for Tool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Tool::Ticdc { tuning, safe_mode } = *self else {
            return f.write_str("pump and drainer");
        };
        let tuning = if tuning == Tuning::Tuned { "tuned" } else { "default" };
        write!(f, "{tuning} TiCDC {} safe mode", if safe_mode { "in" } else { "outside" })
    }
}

/// Starts a tool after the backlog is written.
type Start<'a> = Box<dyn FnOnce() -> anyhow::Result<Replicator> + 'a>;

impl Tool {
    /// Does what must precede the backlog.
    fn prepare(self, testbed: &Testbed, after: Ts) -> anyhow::Result<Start<'_>> {
        Ok(match self {
            Tool::Ours => Box::new(move || testbed.start_ours(after)),
            Tool::Ticdc { tuning, safe_mode: true } => {
                Box::new(move || testbed.start_ticdc(tuning, after))
            }
            Tool::Ticdc { tuning, safe_mode: false } => {
                let suspended = testbed.suspended_ticdc(tuning, after)?;
                Box::new(move || suspended.resume())
            }
        })
    }
}

pub(crate) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let rows = session.options.num;
    ensure!(rows > 0, "--num must be at least 1");
    let testbed = Testbed::start(session)?;
    downstream::fill(testbed.cluster().client(), rows)?;
    downstream::fill(testbed.downstream.client(), rows)?;
    // The largest transaction goes first, while TiKV's scans meet few old row versions.
    for workload in [Workload::OneTransaction, Workload::BulkUpdates] {
        for report in measure(&testbed, workload, rows)? {
            session.add_report(report)?;
        }
    }
    let reports = measure(&testbed, Workload::Sysbench, rows)?;
    session.add_all_but_last(reports)
}

/// The indexes into [`TOOLS`] of all runs. Each round begins with another tool, so that none is
/// always the first to read a backlog.
fn turns() -> impl Iterator<Item = usize> {
    (0..ROUNDS).flat_map(|round| (0..TOOLS.len()).map(move |at| (2 * round + at) % TOOLS.len()))
}

/// Returns a report for each tool that has a valid run.
fn measure(testbed: &Testbed, workload: Workload, rows: u64) -> anyhow::Result<Vec<Report>> {
    let (upstream, downstream) = (testbed.cluster().client(), &testbed.downstream);
    let after = testbed.cluster().now()?;
    let starts = turns().map(|index| Ok((index, TOOLS[index].prepare(testbed, after)?)));
    let starts = starts.collect::<anyhow::Result<Vec<_>>>()?;
    downstream.save_initial_rows()?;

    let (changed_rows, description) = workload.write(upstream, rows)?;
    let checksum = downstream::checksum(upstream)?;

    let mut usages = TOOLS.map(|_| Vec::new());
    for (index, start) in starts {
        let tool = TOOLS[index];
        let run = || {
            downstream.reset()?;
            let replaced_before = downstream.replace_statements()?;
            let (replicator, usage) =
                downstream.measure(&checksum, MAX_PAUSE, start, Replicator::usage)?;
            let errors = replicator.errors();
            testbed.stop(replicator)?;
            if let Tool::Ticdc { safe_mode, .. } = tool {
                let has_replaced = downstream.replace_statements()? > replaced_before;
                ensure!(has_replaced || !safe_mode, "it has not used safe mode");
                // A suspension can time out one of TiCDC's calls, which restarts the changefeed.
                if has_replaced && !safe_mode {
                    report::print_error(&format!("TiCDC has entered safe mode:\n{errors}"));
                    return Ok(None);
                }
            }
            anyhow::Ok(Some(usage))
        };
        let usage = run().with_context(|| format!("{description}, {tool}"))?;
        let time = usage.map_or("discarded".to_owned(), |usage| format!("{:.1?}", usage.elapsed));
        report::print_error(&format!("{description}, {tool}: {time}"));
        usages[index].push(usage);
    }

    let reports = TOOLS.iter().zip(&usages).filter_map(|(tool, rounds)| {
        let pairs = usages[0].iter().zip(rounds).filter_map(|(ours, theirs)| ours.zip(*theirs));
        let (ours, theirs): (Vec<_>, Vec<_>) = pairs.unzip();
        if theirs.is_empty() {
            return None;
        }
        let note = format!("{description}, {tool}; an op is a changed row; {}", testbed.versions);
        let report = Report::new(NAME, changed_rows, 0, &median_usage(&theirs))
            .with("rounds", theirs.len() as f64)
            .with_note(note);
        Some(match tool {
            Tool::Ours => report,
            Tool::Ticdc { .. } => with_ratios(report, &ours, &theirs),
        })
    });
    Ok(reports.collect())
}

fn median_usage(rounds: &[Usage]) -> Usage {
    let of = |figure: fn(&Usage) -> f64| median(rounds.iter().map(figure).collect());
    Usage {
        elapsed: Duration::from_secs_f64(of(|usage| usage.elapsed.as_secs_f64())),
        cpu: of(|usage| usage.cpu),
        written: 0,
        peak: of(|usage| usage.peak as f64) as u64,
    }
}

/// Adds the median and the range of each ratio. A ratio compares two runs of the same round.
fn with_ratios(mut report: Report, ours: &[Usage], theirs: &[Usage]) -> Report {
    let figures = |usage: &Usage| [usage.elapsed.as_secs_f64(), usage.cpu, usage.peak as f64];
    for (index, name) in ["time", "cpu", "memory"].into_iter().enumerate() {
        let ratio = |(ours, theirs)| figures(ours)[index] / figures(theirs)[index];
        let ratios = Vec::from_iter(ours.iter().zip(theirs).map(ratio));
        let extreme = |pick: fn(f64, f64) -> f64| ratios.iter().copied().fold(f64::NAN, pick);
        report = report
            .with(format!("our {name}/this min"), extreme(f64::min))
            .with(format!("our {name}/this max"), extreme(f64::max))
            .with(format!("our {name}/this"), median(ratios));
    }
    report
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_round_runs_all_tools_and_begins_with_another() {
        assert_eq!(Vec::from_iter(turns()), [0, 1, 2, 3, 4, 2, 3, 4, 0, 1, 4, 0, 1, 2, 3]);
    }

    #[test]
    fn ratios_compare_the_runs_of_one_round() {
        let usage = |seconds: u32| Usage {
            elapsed: Duration::from_secs(seconds.into()),
            cpu: f64::from(seconds),
            written: 0,
            peak: 100,
        };
        // The ratio of the medians would be 2 / 8.
        let (ours, theirs) = ([1, 2, 6].map(usage), [8, 4, 8].map(usage));
        let report = with_ratios(Report::new(NAME, 1, 0, &median_usage(&theirs)), &ours, &theirs);
        assert_eq!(report.seconds, 8.0);
        let time = [" min", "", " max"].map(|at| report.figures[&format!("our time/this{at}")]);
        assert_eq!(time, [0.125, 0.5, 0.75]);
        assert_eq!(report.figures["our memory/this"], 1.0);
    }
}
