//! Opens, reads and writes the store under test.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use binlog_storage::{Error, Options as StoreOptions, Store, Write, WriteCallback, WriteResult};
use binlog_types::{ClusterId, CommitTs, NodeId, Range, SystemClock};
use parking_lot::{Condvar, Mutex};

/// The first timestamp in a new store.
pub(crate) const FIRST_TS: u64 = 1_700_000_000_000 << 18;
/// How long the watermark may take to reach the last commit. Generous, for busy machines.
const WATERMARK_TIMEOUT: Duration = Duration::from_secs(300);
/// Bytes that a scan reads at once.
const SCAN_BYTES: usize = 1 << 20;

/// Opens the store in `dir`.
pub(crate) fn open(dir: &Path) -> anyhow::Result<Store> {
    open_with(dir, |_| {})
}

/// Opens the store in `dir`, with options modified by `change`.
pub(crate) fn open_with(
    dir: &Path,
    change: impl FnOnce(&mut StoreOptions),
) -> anyhow::Result<Store> {
    let mut settings =
        StoreOptions::new(ClusterId(1), NodeId::new("bench")?, SystemClock::handle());
    settings.oracle_ts = CommitTs::MAX;
    change(&mut settings);
    Ok(Store::open(dir, settings)?)
}

/// The store's metric `name`; 0 if there is none.
pub(crate) fn figure(store: &Store, name: &str) -> u64 {
    store.metrics().into_iter().find(|(known, _)| known == name).map_or(0, |(_, value)| value)
}

/// Moves the watermark to `last`, and waits until it is there.
pub(crate) fn wait_for_watermark(store: &Store, last: CommitTs) -> anyhow::Result<()> {
    let deadline = Instant::now() + WATERMARK_TIMEOUT;
    store.offer_ts(last);
    while store.watermark() < last {
        anyhow::ensure!(
            Instant::now() < deadline,
            "the watermark stopped at {}",
            store.watermark()
        );
        std::thread::sleep(Duration::from_millis(2));
    }
    Ok(())
}

#[derive(Default)]
struct Outstanding {
    writes: usize,
    error: Option<Error>,
}

/// Lets one writer wait until its writes are acknowledged.
#[derive(Default)]
pub(crate) struct Waiter {
    outstanding: Mutex<Outstanding>,
    wake: Condvar,
}

impl WriteCallback for Waiter {
    fn completed(&self, results: Vec<(u64, WriteResult)>) {
        let mut outstanding = self.outstanding.lock();
        outstanding.writes = outstanding.writes.saturating_sub(results.len());
        for (_, result) in results {
            if let Err(error) = result {
                outstanding.error.get_or_insert(error);
            }
        }
        if outstanding.writes == 0 {
            self.wake.notify_one();
        }
    }
}

impl Waiter {
    /// Submits `writes` and waits until all are durable. Returns the first error.
    pub(crate) fn write(self: &Arc<Self>, store: &Store, writes: Vec<Write>) -> WriteResult {
        let sink: Arc<dyn WriteCallback> = Arc::clone(self) as Arc<dyn WriteCallback>;
        self.outstanding.lock().writes = writes.len();
        store.submit(writes.into_iter().map(|write| (0, write)).collect(), &sink);
        let mut outstanding = self.outstanding.lock();
        while outstanding.writes > 0 {
            self.wake.wait(&mut outstanding);
        }
        outstanding.error.take().map_or(Ok(()), Err)
    }
}

/// The range of all records that can be read now.
pub(crate) fn readable(store: &Store) -> Range {
    Range { after: store.safe_point(), through: store.watermark().max(CommitTs::new(1)) }
}

/// Reads all records in `range`. Returns their number and the bytes of their payloads.
pub(crate) fn scan(store: &Store, range: Range) -> anyhow::Result<(u64, u64)> {
    let mut scan = store.scan(range)?;
    let mut records = 0;
    let mut bytes = 0;
    loop {
        let batch = scan.next_batch(SCAN_BYTES)?;
        if batch.is_empty() {
            return Ok((records, bytes));
        }
        records += batch.iter().filter(|fragment| fragment.last).count() as u64;
        bytes += batch.iter().map(|fragment| fragment.payload.len() as u64).sum::<u64>();
    }
}
