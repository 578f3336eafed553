//! Reads a range from the archive, and continues in the store.

use std::sync::Arc;
use std::thread::JoinHandle;

use binlog_index::{
    RecordSource, ScanBatch, Selection, SelectiveScan, condensed, possible_duplicates,
};
use binlog_storage::{ImportedRecords, Scan, Store};
use binlog_types::{CommitTs, Range};
use tempfile::TempDir;

use crate::catalog::Catalog;
use crate::history::SharedArchive;
use crate::index_files::IndexFiles;
use crate::names::{Kind, Name};
use crate::{Error, Snapshot};

/// Reads the records of a range in order. With a selection, it downloads only segments that the
/// index does not exclude.
#[derive(Debug)]
pub struct HistoryScan {
    snapshot: Snapshot,
    /// What is left after the current part.
    remaining: Range,
    selection: Option<Arc<Selection>>,
    deletes_damaged: bool,
    part: Option<Part>,
}

#[derive(Debug)]
enum Part {
    Archived { scan: Box<SelectiveScan<Segments>>, index: Arc<IndexFiles> },
    Stored(Box<SelectiveScan>),
}

impl HistoryScan {
    pub(crate) fn new(
        snapshot: Snapshot,
        range: Range,
        selection: Option<Arc<Selection>>,
        deletes_damaged: bool,
    ) -> Self {
        let through = range.through.min(snapshot.history.store().watermark()).max(range.after);
        HistoryScan {
            snapshot,
            remaining: Range { through, ..range },
            selection,
            deletes_damaged,
            part: None,
        }
    }

    /// Returns the next records: up to about `max_bytes`.
    ///
    /// # Errors
    /// As [`Scan::next_batch`], or when a segment cannot be read.
    pub fn next_batch(&mut self, max_bytes: usize) -> Result<ScanBatch, Error> {
        let mut part = match self.part.take() {
            Some(part) => part,
            None => self.open_part()?,
        };
        let batch = match &mut part {
            Part::Archived { scan, index } => index.check().and_then(|()| {
                scan.next_batch(max_bytes).map_err(|error| scan.source().evict_if_damaged(error))
            }),
            Part::Stored(scan) => scan.next_batch(max_bytes).map_err(Error::from),
        };
        let is_part_finished = batch.as_ref().is_ok_and(|batch| batch.is_last);
        if !is_part_finished {
            self.part = Some(part);
        }
        batch
            .map(|batch| ScanBatch { is_last: batch.is_last && self.remaining.is_empty(), ..batch })
    }

    fn open_part(&mut self) -> Result<Part, Error> {
        let history = &self.snapshot.history;
        let selection = self.selection.clone();
        let mut range = self.remaining;
        let part = if range.after >= self.snapshot.stored_after {
            let scan = SelectiveScan::new(
                history.store(),
                &history.index,
                self.deletes_damaged,
                selection,
                range,
            )?;
            Part::Stored(Box::new(scan))
        } else {
            range.through = range.through.min(self.snapshot.stored_after);
            let segments = Segments::new(&self.snapshot, range)?;
            let index = Arc::new(segments.index());
            let source = Arc::<IndexFiles>::clone(&index);
            let scan =
                SelectiveScan::of_source(segments, history.store(), source, selection, range);
            Part::Archived { scan: Box::new(scan), index }
        };
        self.remaining.after = range.through;
        Ok(part)
    }
}

/// What a scan downloads in the background while it reads a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Prefetch {
    NextSegment,
    Nothing,
}

/// The segments of an archive, for one scan.
#[derive(Debug)]
pub(crate) struct Segments {
    store: Store,
    archive: Arc<SharedArchive>,
    catalog: Arc<Catalog>,
    current: Option<(Name, ImportedRecords)>,
    /// The download of the segment after the current one.
    next: Option<(Name, JoinHandle<Result<TempDir, Error>>)>,
}

impl Segments {
    /// Checks that the archive has the first records of `range`.
    pub(crate) fn new(snapshot: &Snapshot, range: Range) -> Result<Self, Error> {
        let safe_point = snapshot.safe_point();
        if range.after < safe_point {
            return Err(binlog_storage::Error::Purged { safe_point }.into());
        }
        let (archive, mut catalog) = snapshot
            .history
            .archive
            .clone()
            .zip(snapshot.catalog.clone())
            .ok_or(Error::NotConnected)?;
        if range.after < catalog.listed_after {
            catalog = Arc::new(catalog.reaching_back(&archive.cache.bucket, range)?);
        }
        Ok(Segments {
            store: snapshot.history.store().clone(),
            archive,
            catalog,
            current: None,
            next: None,
        })
    }

    fn index(&self) -> IndexFiles {
        IndexFiles::new(self.store.uuid(), Arc::clone(&self.archive), Arc::clone(&self.catalog))
    }

    /// Starts a scan of `range` up to the end of its first segment or gap.
    fn open(&mut self, range: Range, prefetch: Prefetch) -> Result<Scan, Error> {
        let empty_through = |end: CommitTs| {
            self.store.empty_scan(Range { through: end.min(range.through), ..range })
        };
        let segment = match self.catalog.segment_after(range.after) {
            None => return Ok(empty_through(range.through)),
            Some(later) if later.name.range().after > range.after => {
                return Ok(empty_through(later.name.range().after));
            }
            Some(empty) if empty.name.kind == Kind::NoRecords => {
                return Ok(empty_through(empty.name.through));
            }
            Some(segment) => segment,
        };
        let records = match self.current.take().filter(|(name, _)| *name == segment.name) {
            Some((_, records)) => records,
            None => {
                let download = self.next.take().filter(|(name, _)| *name == segment.name);
                let downloaded = download.and_then(|(_, thread)| thread.join().ok()).transpose()?;
                self.archive.cache.open_segment(segment, downloaded)?
            }
        };
        let next = self.catalog.segment_after(segment.name.through).map(|next| next.name);
        let is_needed = |next: &Name| next.kind == Kind::Records && !self.archive.cache.has(*next);
        if prefetch == Prefetch::NextSegment
            && segment.name.through < range.through
            && let Some(next) = next.filter(is_needed)
        {
            let archive = Arc::clone(&self.archive);
            let thread = std::thread::Builder::new().name("download".to_owned());
            self.next = thread
                .spawn(move || archive.cache.download_segment(next))
                .ok()
                .map(|thread| (next, thread));
        }
        let (_, records) = self.current.insert((segment.name, records));
        Ok(records.scan(range)?)
    }

    fn evict_if_damaged(&self, error: Error) -> Error {
        match (error, &self.current) {
            (Error::Store(error), Some((name, _))) => {
                self.archive.cache.evict_if_damaged(*name, error)
            }
            (error, _) => error,
        }
    }
}

impl RecordSource for Segments {
    type Error = Error;

    fn safe_point(&self) -> CommitTs {
        self.catalog.manifest.range.after
    }

    fn scan_first_part(&mut self, range: Range) -> Result<Scan, Error> {
        self.open(range, Prefetch::NextSegment)
    }
}

impl Snapshot {
    /// Reads the records of `range` that `selection` needs, up to the watermark. Without a
    /// selection, reads all records. With `deletes_damaged`, deletes damaged files of the store's
    /// index.
    pub fn scan(
        self,
        range: Range,
        selection: Option<Arc<Selection>>,
        deletes_damaged: bool,
    ) -> HistoryScan {
        HistoryScan::new(self, range, selection, deletes_damaged)
    }

    /// See [`binlog_index::possible_duplicates`]. Parts for which the bucket provides no index are
    /// included in the result.
    pub fn possible_duplicates(&self, range: Range, is_stopped: &dyn Fn() -> bool) -> Vec<Range> {
        let boundary = self.stored_after.max(range.after).min(range.through);
        let stored = Range { after: boundary, ..range };
        let mut found = possible_duplicates(&self.history.index, stored, is_stopped);
        let archived = Range { after: range.after.max(self.safe_point()), through: boundary };
        found.push(Range { through: archived.after, ..range });
        if !archived.is_empty() {
            match Segments::new(self, archived) {
                Ok(segments) => {
                    found.extend(possible_duplicates(&segments.index(), archived, is_stopped))
                }
                // The scan that follows reports the error.
                Err(_) => found.push(archived),
            }
        }
        condensed(found, range)
    }

    /// Reads the first part of `range`: one segment, or all that is in the store. [`Scan::through`]
    /// says where it ends.
    ///
    /// # Errors
    /// When the start of the range is purged, or its segment cannot be read.
    pub fn scan_first_part(&self, range: Range) -> Result<Scan, Error> {
        if range.after >= self.stored_after {
            return Ok(self.history.store().scan(range)?);
        }
        let archived = Range { after: range.after, through: range.through.min(self.stored_after) };
        Segments::new(self, archived)?.open(archived, Prefetch::Nothing)
    }
}
