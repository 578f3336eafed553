//! Reads the records of a range that a selection needs.

use std::sync::Arc;

use binlog_proto::store as wire;
use binlog_storage::{Error, Scan, Store};
use binlog_types::{CommitTs, Fragment, Range};

use crate::directory::IndexDirectory;
use crate::layered_plan::LayeredPlan;
use crate::plan::Search;
use crate::selection::Selection;
use crate::source::IndexSource;

/// Where a [`SelectiveScan`] reads the records that it cannot skip.
pub trait RecordSource {
    /// Why records cannot be read.
    type Error: From<Error>;

    /// Records at or below this commit_ts are purged.
    fn safe_point(&self) -> CommitTs;

    /// Starts to read `range`. The scan may cover only the start of the range, but must advance
    /// past `range.after`.
    ///
    /// # Errors
    /// When the records cannot be read.
    fn scan_first_part(&mut self, range: Range) -> Result<Scan, Self::Error>;
}

impl RecordSource for Store {
    type Error = Error;

    fn safe_point(&self) -> CommitTs {
        Store::safe_point(self)
    }

    fn scan_first_part(&mut self, range: Range) -> Result<Scan, Error> {
        self.scan(range)
    }
}

/// Reads the records of a range in order, without the records that the index excludes. Like a
/// [`Scan`], it sees the store as it was at the start.
///
/// The index can only rule records out. So a scan may return records that are not selected, and
/// returns all records of unindexed ranges.
#[derive(Debug)]
pub struct SelectiveScan<S = Store> {
    source: S,
    through: CommitTs,
    /// All selected records at or below this commit_ts were returned.
    position: CommitTs,
    /// Decides which blocks to read. It is `None` if all records are selected.
    plan: Option<LayeredPlan>,
    /// Reads the current part.
    scan: Option<Scan>,
}

/// The next records of a scan.
#[derive(Debug, Default)]
pub struct ScanBatch {
    /// The fragments. May be empty even before the end of the scan, after a long skip.
    pub fragments: Vec<Fragment>,
    /// All selected records at or below this commit_ts were returned.
    pub complete_through: CommitTs,
    /// Whether the scan has reached its end.
    pub is_last: bool,
    /// The size of the payloads in `fragments`.
    pub read_bytes: u64,
    /// The size of the payloads that were skipped or counted since the last batch.
    pub skipped_bytes: u64,
    /// The changes that were counted since the last batch.
    pub counts: Vec<wire::IntervalCounts>,
}

// Servers move scans between the threads of a blocking pool.
const _: fn() = || {
    fn is_send<T: Send>() {}
    is_send::<SelectiveScan>();
};

impl SelectiveScan {
    /// Starts a scan of `range`, up to the watermark. If `deletes_damaged` is set, the scan deletes
    /// corrupt index files, so that the indexer rebuilds them.
    ///
    /// # Errors
    /// As [`Store::scan`].
    pub fn new(
        store: &Store,
        directory: &IndexDirectory,
        deletes_damaged: bool,
        selection: Option<Arc<Selection>>,
        range: Range,
    ) -> Result<Self, Error> {
        let through = range.through.min(store.watermark()).max(range.after);
        let range = Range { after: range.after, through };
        // Fails if the start of the range is purged.
        let scan = store.scan(range)?;
        let plan = selection.map(|selection| {
            let index = Arc::new(directory.clone());
            let repairs = deletes_damaged.then(|| directory.clone());
            LayeredPlan::new(&Search { store: store.clone(), index, repairs, selection, range })
        });
        let scan = plan.is_none().then_some(scan);
        Ok(SelectiveScan { source: store.clone(), through, position: range.after, plan, scan })
    }
}

impl<S: RecordSource> SelectiveScan<S> {
    /// Starts to read `range` from `source`, such as an archive. `store` is where the records came
    /// from, and provides the table names. While `index` is unavailable, the batches are empty.
    pub fn of_source(
        source: S,
        store: &Store,
        index: Arc<dyn IndexSource>,
        selection: Option<Arc<Selection>>,
        range: Range,
    ) -> Self {
        let plan = selection.map(|selection| {
            LayeredPlan::new(&Search {
                store: store.clone(),
                index,
                repairs: None,
                selection,
                range,
            })
        });
        SelectiveScan { source, through: range.through, position: range.after, plan, scan: None }
    }

    /// Where the records come from.
    pub fn source(&self) -> &S {
        &self.source
    }

    /// Returns the next records: up to about `max_bytes`.
    ///
    /// # Errors
    /// As [`Scan::next_batch`].
    pub fn next_batch(&mut self, max_bytes: usize) -> Result<ScanBatch, S::Error> {
        let mut batch = ScanBatch::default();
        loop {
            if let Some(scan) = &mut self.scan {
                let fragments = scan.next_batch(max_bytes)?;
                self.position = self.position.max(scan.complete_through());
                if !fragments.is_empty() {
                    batch.read_bytes =
                        fragments.iter().map(|fragment| fragment.payload.len() as u64).sum();
                    batch.fragments = fragments;
                    break;
                }
                self.scan = None;
            }
            if self.position >= self.through {
                batch.is_last = true;
                break;
            }
            let safe_point = self.source.safe_point();
            if self.position < safe_point {
                return Err(Error::Purged { safe_point }.into());
            }
            let remaining = Range { after: self.position, through: self.through };
            let Some(plan) = &mut self.plan else {
                self.scan = Some(self.source.scan_first_part(remaining)?);
                continue;
            };
            let Ok(step) = plan.next_step(remaining) else { break };
            if step.must_read {
                self.scan = Some(
                    self.source.scan_first_part(Range { through: step.through, ..remaining })?,
                );
                continue;
            }
            self.position = step.through;
            batch.skipped_bytes += step.skipped_bytes;
            if step.ends_file {
                // Show the client that the scan makes progress.
                break;
            }
        }
        batch.counts = self.plan.as_mut().map(LayeredPlan::take_counts).unwrap_or_default();
        batch.complete_through = self.position;
        Ok(batch)
    }
}
