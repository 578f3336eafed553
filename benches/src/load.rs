//! Load generation: writer threads, their timestamps and their quotas.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use binlog_storage::{Commit, Prewrite, Store, Write};
use binlog_types::{CommitTs, SchemaVersion, StartTs};
use bytes::Bytes;

use crate::options::Options;
use crate::payload::{Payloads, key};
use crate::store::FIRST_TS;

/// Hands out timestamps, as PD does.
#[derive(Debug)]
pub(crate) struct Oracle(AtomicU64);

impl Oracle {
    /// Starts above all timestamps in `store`.
    pub(crate) fn above(store: &Store) -> Self {
        Oracle(AtomicU64::new(
            store.max_commit_ts().raw().max(store.watermark().raw()).max(FIRST_TS),
        ))
    }

    /// The next timestamp.
    pub(crate) fn next(&self) -> u64 {
        self.0.fetch_add(1, Ordering::SeqCst) + 1
    }

    /// The last timestamp that was handed out.
    pub(crate) fn last(&self) -> CommitTs {
        CommitTs::new(self.0.load(Ordering::SeqCst))
    }
}

/// A writer's remaining work, as a number of transactions or a deadline.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Quota {
    left: u64,
    until: Option<Instant>,
}

impl Quota {
    /// Takes one transaction from the quota. Returns false if the quota is used up.
    pub(crate) fn take(&mut self) -> bool {
        match self.until {
            Some(until) => Instant::now() < until,
            None => {
                let taken = self.left > 0;
                self.left = self.left.saturating_sub(1);
                taken
            }
        }
    }
}

/// The quota of each writer.
pub(crate) fn quota(options: &Options) -> Quota {
    Quota {
        left: options.num.div_ceil(options.writers() as u64),
        until: options.duration.map(|duration| Instant::now() + duration),
    }
}

/// Runs `writer` in `--threads` threads. Returns their results.
pub(crate) fn run_threads<T: Send>(
    options: &Options,
    writer: impl Fn(usize, Quota) -> anyhow::Result<T> + Sync,
) -> anyhow::Result<Vec<T>> {
    let quota = quota(options);
    std::thread::scope(|scope| {
        let writer = &writer;
        let threads: Vec<_> =
            (0..options.writers()).map(|n| scope.spawn(move || writer(n, quota))).collect();
        let join = |thread: std::thread::ScopedJoinHandle<'_, _>| {
            thread.join().unwrap_or_else(|_| anyhow::bail!("a writer panicked"))
        };
        threads.into_iter().map(join).collect()
    })
}

/// The payloads of one writer.
pub(crate) fn payloads(options: &Options, writer: usize) -> Payloads {
    Payloads::new(options.payload, options.seed ^ (writer as u64) << 32, options.value_size)
}

/// The prewrite of a transaction.
pub(crate) fn prewrite(start: u64, payload: Bytes) -> Write {
    Write::Prewrite(Prewrite {
        start_ts: StartTs::new(start),
        schema_version: SchemaVersion(1),
        ddl: false,
        key: key(start),
        payload,
    })
}

/// The commit of a transaction.
pub(crate) fn commit(start: u64, commit_ts: u64) -> Write {
    Write::Commit(Commit {
        start_ts: StartTs::new(start),
        commit_ts: CommitTs::new(commit_ts),
        extra: Bytes::new(),
    })
}
