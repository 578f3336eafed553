//! A consistent view of which records a pump's store and archive (its *history*) hold, and of their
//! gaps. Scans and verification start from it. Unrelated to TiDB's snapshots.

use std::sync::Arc;

use binlog_storage::{CorruptRange, VerifyReport};
use binlog_types::{CommitTs, Gap, GapReason, Range};

use crate::catalog::Catalog;
use crate::{Error, History};

/// The reason of a gap between the end of the archive and the start of the store.
pub(crate) const NOT_ARCHIVED: &str = "GC deleted the binlogs before they were archived";

/// A point-in-time view of a history.
///
/// **Invariant:** a scan of a snapshot omits only what the same snapshot reports as a gap. If
/// records disappear later, the scan fails.
#[derive(Clone, Debug)]
pub struct Snapshot {
    pub(crate) history: History,
    /// The safe point of the store. Earlier records come from the archive.
    pub(crate) stored_after: CommitTs,
    pub(crate) catalog: Option<Arc<Catalog>>,
}

impl Snapshot {
    /// Records at or below this commit_ts are neither in the store nor in the archive.
    pub fn safe_point(&self) -> CommitTs {
        let archived = match &self.catalog {
            Some(catalog) => Some(catalog.manifest.range),
            None => self.history.archive.as_ref().and_then(|archive| archive.remembered),
        };
        archived
            .filter(|range| !range.is_empty())
            .map_or(self.stored_after, |range| range.after.min(self.stored_after))
    }

    /// All gaps, in order of their start.
    pub fn gaps(&self) -> Vec<Gap> {
        let mut gaps = self.history.store().gaps();
        gaps.retain(|gap| !self.is_only_purged(gap));
        gaps.extend(self.archive_gaps());
        gaps.sort_by_key(|gap| gap.range.after);
        gaps.dedup();
        gaps
    }

    /// The first gap that overlaps `range`, and for which `is_known` returns `false`.
    pub fn first_gap(&self, range: Range, is_known: impl Fn(&Gap) -> bool) -> Option<Gap> {
        let stored =
            self.history.store().first_gap(range, |gap| is_known(gap) || self.is_only_purged(gap));
        if range.after >= self.stored_after {
            return stored;
        }
        let archived = self.archive_gaps().find(|gap| gap.range.overlaps(range) && !is_known(gap));
        archived.into_iter().chain(stored).min_by_key(|gap| gap.range.after)
    }

    /// Whether the store reports this gap only because GC did not wait for a drainer. The archive
    /// may have the records.
    fn is_only_purged(&self, gap: &Gap) -> bool {
        let safe_point = self.safe_point();
        gap.reason == GapReason::Purged
            && safe_point < self.stored_after
            && gap.range.through > safe_point
    }

    /// The gaps in the part that is read from the archive.
    fn archive_gaps(&self) -> impl Iterator<Item = Gap> {
        let archived = Range { after: self.safe_point(), through: self.stored_after };
        let catalog = if archived.is_empty() { None } else { self.catalog.as_ref() };
        catalog.into_iter().flat_map(move |catalog| {
            let between =
                Range { after: catalog.manifest.range.through, through: archived.through };
            let between = Some(Gap::new(between, NOT_ARCHIVED)).filter(|gap| !gap.range.is_empty());
            catalog
                .gaps
                .iter()
                .filter(move |gap| gap.range.overlaps(archived))
                .cloned()
                .chain(between)
        })
    }

    /// Reads all segments of the archive, and reports the damaged ones.
    ///
    /// # Errors
    /// When the bucket fails.
    pub fn verify(self) -> Result<VerifyReport, Error> {
        let range = Range { after: self.safe_point(), through: self.stored_after };
        let mut report = VerifyReport {
            range,
            records: 0,
            bytes: 0,
            corrupt_ranges: Vec::new(),
            gaps: self.gaps(),
        };
        let mut after = range.after;
        while let Some(segment) =
            self.catalog.as_ref().and_then(|catalog| catalog.segment_after(after))
        {
            let part = Range { after, through: segment.name.through };
            let mut scan = self.clone().scan(part, None, false);
            loop {
                match scan.next_batch(1 << 20) {
                    Ok(batch) => {
                        report.records +=
                            batch.fragments.iter().filter(|fragment| fragment.last).count() as u64;
                        report.bytes += batch.read_bytes;
                        if batch.is_last {
                            break;
                        }
                    }
                    Err(error) if error.is_damage() => {
                        report
                            .corrupt_ranges
                            .push(CorruptRange { range: part, problem: error.to_string() });
                        break;
                    }
                    Err(error) => return Err(error),
                }
            }
            after = part.through;
        }
        Ok(report)
    }
}

impl History {
    /// Takes a snapshot of the history.
    pub fn snapshot(&self) -> Snapshot {
        // Read the safe point before the catalog. GC advances the safe point only after the records
        // are in the catalog, so this order cannot produce a spurious gap.
        let stored_after = self.store.safe_point();
        Snapshot { history: self.clone(), stored_after, catalog: self.catalog() }
    }
}
