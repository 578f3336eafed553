//! A run: rounds of faults, each followed by a check. The source and the restores have threads of
//! their own.
//!
//! The source also drops and empties tables. So one check at the end would miss most wrong rows of
//! a long run.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::thread::{self, JoinHandle, sleep};
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow, ensure};
use binlog_e2e::Source;
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::checks::{self, POLL_INTERVAL, STALL_TIMEOUT, Truth};
use crate::cluster::Cluster;
use crate::faults;
use crate::options::Options;
use crate::part::{PUMPS, Part};
use crate::plan::Plan;

const ROUND: Duration = Duration::from_secs(60);
/// How many faults can last at the same time.
const MAX_FAULTS: usize = 6;
/// The shortest time from the start of one restore to the next.
const RESTORE_INTERVAL: Duration = Duration::from_secs(3);

struct Run {
    options: Options,
    cluster: Cluster,
    source: Mutex<Source>,
    is_writing: AtomicBool,
    /// The commit_ts of the last restore that was compared.
    restored: AtomicU64,
    restores: AtomicU64,
}

/// Prints the report, and returns whether all checks have passed.
pub(crate) fn run(options: Options, folder: &Path) -> anyhow::Result<bool> {
    let has_kills = options.kinds().iter().any(|kind| kind.is_kill());
    ensure!(has_kills || options.kills.is_none(), "--kills needs one of the kills in --faults");
    let command = format!("./dev chaos {}", options.flags().join(" "));
    eprintln!("{command}\nStarting the cluster in {}", folder.display());
    let cluster = Cluster::start(folder, &options)?;
    let source = Mutex::new(Source::through(cluster.tidb.clone(), options.seed));
    let (is_writing, restored, restores) = Default::default();
    // Never dropped: the servers would delete their directories, and threads may hang after a
    // failure.
    let run: &'static Run =
        Box::leak(Box::new(Run { options, cluster, source, is_writing, restored, restores }));
    run.spawn(|| run.supervise());
    run.spawn(|| run.write());
    run.spawn(|| run.restore());
    let result = run.rounds();
    let text = result.as_ref().map_or_else(|error| format!("FAILED: {error:#}"), String::clone);
    run.cluster.journal.summarize(&format!("{text}\nTo repeat: {command}"));
    Ok(result.is_ok())
}

impl Run {
    /// Starts a thread. Its error or panic fails the run.
    fn spawn(
        &'static self,
        work: impl FnOnce() -> anyhow::Result<()> + Send + 'static,
    ) -> JoinHandle<()> {
        thread::spawn(|| {
            let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
            if let Err(error) =
                result.unwrap_or_else(|_| Err(anyhow!("a thread of the test has panicked")))
            {
                self.cluster.journal.fail(&error);
            }
        })
    }

    /// Returns what the checks have shown.
    fn rounds(&'static self) -> anyhow::Result<String> {
        let Run { options, cluster, .. } = self;
        let mut plan = Plan::new(options.seed, options.kinds(), options.rate);
        let mut rounds = 0;
        let mut kills = 0;
        let has_all_kills = |kills| options.kills.is_some_and(|wanted| kills >= wanted);
        // Only later restores have `-continue`. Without it, one that is killed just after its end
        // would run again.
        self.is_writing.store(true, SeqCst);
        checks::wait_for(cluster, Part::Reparo, 1, || self.restored.load(SeqCst))?;
        loop {
            self.is_writing.store(true, SeqCst);
            let begun = Instant::now();
            let mut lasting = Vec::new();
            while (begun.elapsed() < ROUND || !plan.has_had_each_kind()) && !has_all_kills(kills) {
                self.wait_for_faults(&mut lasting, MAX_FAULTS - 1)?;
                let fault = plan.next_fault();
                let pause = fault.pause;
                kills += u64::from(fault.kind.is_kill());
                lasting.push(self.spawn(move || {
                    faults::inject(cluster, &fault).with_context(|| fault.to_string())
                }));
                sleep(pause.min(ROUND.saturating_sub(begun.elapsed())));
            }
            self.wait_for_faults(&mut lasting, 0)?;
            self.is_writing.store(false, SeqCst);
            let healed = Instant::now();
            let truth = truth(
                &*self
                    .source
                    .try_lock_for(STALL_TIMEOUT)
                    .context("no pump takes TiDB's binlogs")?,
            );
            checks::check_destination(cluster, &truth)?;
            checks::wait_for(cluster, Part::Reparo, truth.commit_ts, || {
                self.restored.load(SeqCst)
            })?;
            rounds += 1;
            cluster.journal.note(&format!(
                "== round {rounds}: both destinations equal the source, {:.0?} after the last \
                 fault. So far {kills} kills, {} transactions, {} restores",
                healed.elapsed(),
                self.source.lock().counts().0,
                self.restores.load(SeqCst)
            ));
            if has_all_kills(kills) || (options.kills.is_none() && rounds >= options.minutes) {
                break;
            }
        }
        let twice = checks::check_pumps(cluster)?;
        for part in PUMPS.into_iter().chain([Part::Drainer]) {
            cluster.nodes[&part].lock().output()?;
        }
        cluster.journal.check()?;
        let (transactions, ddls) = self.source.lock().counts();
        Ok(format!(
            "PASSED: the pumps have all {transactions} transactions and {ddls} DDLs, without a \
             gap; {twice} reached a second pump.\n\
             Equal to the source: the drainer's destination after each round ({rounds}), and \
             reparo's after each restore ({}).",
            self.restores.load(SeqCst)
        ))
    }

    /// Waits until no more than `limit` faults last.
    fn wait_for_faults(
        &self,
        lasting: &mut Vec<JoinHandle<()>>,
        limit: usize,
    ) -> anyhow::Result<()> {
        let begun = Instant::now();
        loop {
            lasting.retain(|thread| !thread.is_finished());
            self.cluster.journal.check()?;
            if lasting.len() <= limit {
                return Ok(());
            }
            ensure!(
                begun.elapsed() < STALL_TIMEOUT,
                "a fault does not end, or finds no process to hit"
            );
            sleep(POLL_INTERVAL);
        }
    }

    fn supervise(&self) -> anyhow::Result<()> {
        loop {
            self.cluster.advance_pd(0);
            self.cluster.restart_ended_nodes()?;
            sleep(POLL_INTERVAL);
        }
    }

    fn write(&self) -> anyhow::Result<()> {
        loop {
            sleep(Duration::from_secs(1) / self.options.load);
            let mut source = self.source.lock();
            if self.is_writing.load(SeqCst) {
                self.cluster.runtime.block_on(source.step())?;
            }
        }
    }

    /// Restores again and again, each time from the end of the last restore up to the present.
    fn restore(&self) -> anyhow::Result<()> {
        let mut rng = SmallRng::seed_from_u64(self.options.seed ^ 0x4e_57);
        loop {
            let begun = Instant::now();
            let restored = self.restored.load(SeqCst);
            let truth = truth(&self.source.lock());
            if truth.commit_ts > restored {
                let mut flags = vec![["-memory=100KiB", "-memory=512MiB"][rng.random_range(0..2)]];
                flags.extend((restored > 0).then_some("-continue"));
                flags.extend(rng.random_bool(0.25).then_some("-replay"));
                checks::check_restore(&self.cluster, &truth, &flags)?;
                self.restores.fetch_add(1, SeqCst);
                self.restored.store(truth.commit_ts, SeqCst);
            }
            sleep(RESTORE_INTERVAL.saturating_sub(begun.elapsed()));
        }
    }
}

fn truth(source: &Source) -> Truth {
    Truth { commit_ts: source.last_commit(), contents: source.contents() }
}
