//! Measures how soon a reader that follows the watermark sees a commit.

use std::collections::HashMap;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use binlog_storage::{Store, Write};
use binlog_types::{CommitTs, Range};
use parking_lot::Mutex;

use crate::fill::run_writers;
use crate::latency::{Latencies, Recorder};
use crate::load::Oracle;
use crate::process::Meter;
use crate::report::Report;
use crate::session::Session;
use crate::store;

/// The time at which each commit was submitted, by commit_ts.
type Submitted = Mutex<HashMap<u64, Instant>>;

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let store = store::open(&session.store_dir()?)?;
    let oracle = Oracle::above(&store);
    store::wait_for_watermark(&store, oracle.last())?;
    let writes = Latencies::new();
    let lags = Latencies::new();
    let submitted = Submitted::default();
    // The reader's thread may begin after the first commits.
    let before_writes = store.watermark();
    let meter = Meter::start(None)?;
    let (read, written) = std::thread::scope(|scope| {
        let (wake, woken) = channel();
        let wake = Mutex::new(wake);
        let guard = store.on_watermark(Box::new(move |_| {
            // The reader may have ended with an error.
            let _ = wake.lock().send(());
        }));
        let reader = scope.spawn(|| {
            let woken = woken;
            let mut follower = Follower {
                store: &store,
                at: before_writes,
                submitted: &submitted,
                lags: lags.recorder(),
            };
            loop {
                let ended = woken.recv_timeout(Duration::from_secs(60));
                while woken.try_recv().is_ok() {}
                follower.read()?;
                match ended {
                    Ok(()) => {}
                    Err(RecvTimeoutError::Disconnected) => return Ok(follower.at),
                    Err(RecvTimeoutError::Timeout) => {
                        anyhow::bail!("the watermark has not moved for 60 s")
                    }
                }
            }
        });
        let written = run_writers(session, &store, &oracle, &writes, |writer| {
            while writer.quota.take() {
                let (start, prewrite) = writer.new_prewrite();
                writer.write(vec![prewrite])?;
                let commit = writer.new_commit(start);
                if let Write::Commit(commit) = &commit {
                    submitted.lock().insert(commit.commit_ts.raw(), Instant::now());
                }
                writer.write(vec![commit])?;
            }
            Ok(())
        });
        let settled = store::wait_for_watermark(&store, oracle.last());
        drop(guard);
        (reader.join(), settled.and(written))
    });
    let usage = meter.usage()?;
    let at: CommitTs = read.map_err(|_| anyhow::anyhow!("the reader panicked"))??;
    let written = written?;
    store.close()?;
    let unseen = submitted.lock().len();
    anyhow::ensure!(unseen == 0, "the reader missed {unseen} commits up to {at}");
    let p99 = writes.summary().0.p99;
    let report = Report::new("tail", written.transactions, written.bytes, &usage);
    Ok(report
        .with_latency(lags.summary())
        .with("write p99 us", p99 as f64)
        .with_note("latencies are from a commit's submission until it is read"))
}

struct Follower<'a> {
    store: &'a Store,
    at: CommitTs,
    submitted: &'a Submitted,
    lags: Recorder<'a>,
}

impl Follower<'_> {
    fn read(&mut self) -> anyhow::Result<()> {
        let mut scan =
            self.store.scan(Range { after: self.at, through: self.store.watermark() })?;
        loop {
            let batch = scan.next_batch(1 << 20)?;
            if batch.is_empty() {
                break;
            }
            let mut submitted = self.submitted.lock();
            for fragment in batch {
                if let Some(begun) = submitted.remove(&fragment.commit_ts.raw()) {
                    self.lags.record_since(begun);
                }
            }
        }
        self.at = scan.complete_through();
        Ok(())
    }
}
