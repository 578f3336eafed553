//! Serves `Store/Scan`: streams the fragments of a range. An open-ended scan keeps sending new
//! fragments as they arrive.

use std::sync::Arc;
use std::time::Duration;

use binlog_archive::{Error, HistoryScan, Snapshot};
use binlog_index::{ScanBatch, Selection};
use binlog_proto::store as wire;
use binlog_types::{CommitTs, Gap, Range};
use futures::stream::{Stream, try_unfold};
use tokio::sync::mpsc::{self, OwnedPermit};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;

use super::reader::{self, ReadError, run_blocking};
use super::scan_throttle::BatchMeter;
use super::status;
use super::tables::TableMatcher;
use crate::context::{CountedPuller, SharedContext};

/// The largest batch. Writes on the same service thread wait while it is encoded.
const MAX_BATCH_BYTES: usize = 1 << 20;
/// The number of batches that may be queued for the connection or being read. With only one, the
/// reading thread would sleep after each batch.
const QUEUED_BATCHES: usize = 2;

/// The stream of one client.
#[derive(Debug)]
pub(super) struct ScanStream {
    context: SharedContext,
    watermark: watch::Receiver<CommitTs>,
    /// The stream has sent all fragments up to here.
    complete_through: CommitTs,
    /// The end of the range. None: the scan is open-ended and follows the watermark.
    through: Option<CommitTs>,
    /// How much longer the stream may wait until the watermark reaches `through`.
    remaining_wait: Duration,
    batch_bytes: usize,
    table_filter: Option<TableMatcher>,
    /// The tables and rows that the client wants. The index uses this to skip parts of the log.
    selection: Option<Arc<Selection>>,
    /// The ranges in which the client accepts missing binlogs (gaps). Sorted, with adjacent ranges
    /// merged.
    accepted_gaps: Vec<Range>,
    /// Whether the stream skips the current transaction, because the client does not want its
    /// tables.
    skips_transaction: bool,
    /// The open scan, and the end of its range.
    scan: Option<(HistoryScan, CommitTs)>,
    has_ended: bool,
    _counted: CountedPuller,
}

impl ScanStream {
    /// Checks the request. Reads no fragments yet.
    pub(super) fn new(context: SharedContext, request: &wire::ScanRequest) -> Result<Self, Status> {
        let after = CommitTs::new(request.after);
        let through = (!request.follow).then(|| CommitTs::new(request.through));
        let watermark = context.watermark.subscribe();
        let current_watermark = *watermark.borrow();
        let remaining_wait = Duration::from_millis(request.wait_millis);
        if let Some(through) = through {
            if through > CommitTs::MAX {
                return Err(Status::invalid_argument(format!(
                    "invalid range: its end {through} is not a timestamp"
                )));
            }
            if through > current_watermark {
                if remaining_wait.is_zero() {
                    return Err(status::not_yet(through, current_watermark));
                }
                context.timestamp_request.add(through);
            }
        }
        if after < context.history.safe_point() {
            return Err(status::purged(context.history.safe_point()));
        }
        let selection = request.selection.as_ref().map(Selection::from_wire).transpose();
        let selection = selection.map_err(Status::invalid_argument)?;
        let table_filter =
            selection.as_ref().map(|selection| TableMatcher::new(selection.tables.clone()));
        let batch_bytes = match usize::try_from(request.max_batch_bytes) {
            Ok(0) | Err(_) => MAX_BATCH_BYTES,
            Ok(bytes) => bytes.min(MAX_BATCH_BYTES),
        };
        let mut accepted_gaps =
            request.accepted_gaps.iter().map(|gap| Gap::from(gap).range).collect();
        Range::join(&mut accepted_gaps);
        Ok(ScanStream {
            _counted: context.counts.count_puller(),
            accepted_gaps,
            context,
            watermark,
            complete_through: after,
            through,
            remaining_wait,
            batch_bytes,
            table_filter,
            selection: selection.map(Arc::new),
            skips_transaction: false,
            scan: None,
            has_ended: false,
        })
    }

    /// Prefetches the next batches while the connection sends the previous one.
    pub(super) fn into_responses(self) -> impl Stream<Item = Result<wire::ScanResponse, Status>> {
        let (queue, queued) = mpsc::channel(QUEUED_BATCHES);
        let reading = AbortOnDropHandle::new(tokio::spawn(self.read_all(queue)));
        try_unfold((queued, reading), |(mut queued, reading)| async move {
            match queued.recv().await {
                Some(response) => Ok(Some((response, (queued, reading)))),
                None => reading.await.map_err(|_| status::stopping())?.map(|()| None),
            }
        })
    }

    /// Keeps `queue` full until the range ends or the client disconnects.
    async fn read_all(mut self, queue: mpsc::Sender<wire::ScanResponse>) -> Result<(), Status> {
        while !self.has_ended
            && let Ok(place) = queue.clone().reserve_owned().await
        {
            if self.context.stop.is_cancelled() {
                return Err(status::stopping());
            }
            if self.scan.is_some() || self.open_scan()? {
                let read = move || self.read_while_there_is_room(place).map(|rest| (self, rest));
                let rest;
                (self, rest) = run_blocking(read).await.map_err(ReadError::into_status)??;
                if !rest.is_zero() && !self.has_ended {
                    self.context.stop.run_until_cancelled(tokio::time::sleep(rest)).await;
                }
            } else if self.through.is_some_and(|through| self.complete_through >= through) {
                self.has_ended = true;
                place.send(self.empty_response());
            } else {
                self.wait_for_watermark().await?;
            }
        }
        Ok(())
    }

    /// Reads batches until the queue is full. Never blocks on the client, so a stalled client does
    /// not occupy a thread. Returns early if the scan is throttled, with the length of the pause.
    fn read_while_there_is_room(
        &mut self,
        mut place: OwnedPermit<wire::ScanResponse>,
    ) -> Result<Duration, Status> {
        let context = self.context.clone();
        loop {
            let meter = BatchMeter::start(&context, self.complete_through);
            let Some(response) = self.read_batch()? else { return Ok(Duration::ZERO) };
            let rest = meter.map_or(Duration::ZERO, |it| it.rest(&context, self.complete_through));
            match place.send(response).try_reserve_owned() {
                Ok(next) if rest.is_zero() && !context.stop.is_cancelled() => place = next,
                _ => return Ok(rest),
            }
        }
    }

    /// Opens a scan. It ends at `through`, at the watermark or at the first gap that the client
    /// has not accepted, whichever comes first. False if there is nothing to read.
    fn open_scan(&mut self) -> Result<bool, Status> {
        let watermark = *self.watermark.borrow_and_update();
        let through = self.through.map_or(watermark, |through| through.min(watermark));
        if through <= self.complete_through {
            return Ok(false);
        }
        let snapshot = self.context.history.snapshot();
        let through = match self.first_unaccepted_gap(&snapshot, through) {
            Some(gap) if gap.range.after <= self.complete_through => return Err(status::gap(&gap)),
            Some(gap) => gap.range.after,
            None => through,
        };
        let range = Range { after: self.complete_through, through };
        self.scan = Some((snapshot.scan(range, self.selection.clone(), true), through));
        Ok(true)
    }

    /// Finds the first gap up to `through` that the client has not accepted.
    fn first_unaccepted_gap(&self, snapshot: &Snapshot, through: CommitTs) -> Option<Gap> {
        let is_accepted = |gap: &Gap| {
            let count = self.accepted_gaps.partition_point(|known| known.after <= gap.range.after);
            self.accepted_gaps[..count]
                .last()
                .is_some_and(|known| known.through >= gap.range.through)
        };
        snapshot.first_gap(Range { after: self.complete_through, through }, is_accepted)
    }

    /// Reads one batch. None if no scan is open.
    fn read_batch(&mut self) -> Result<Option<wire::ScanResponse>, Status> {
        let Some((ref mut scan, through)) = self.scan else { return Ok(None) };
        let read = scan
            .next_batch(self.batch_bytes)
            .and_then(|mut batch| Ok((self.take_wanted_fragments(&mut batch)?, batch)));
        let (fragments, batch) = read.map_err(|error| {
            let error =
                ReadError::from(error).unless_archived(&self.context, self.complete_through);
            reader::count_error(&self.context, error).into_status()
        })?;
        if batch.is_last {
            self.scan = None;
            self.complete_through = through;
            self.has_ended = self.through.is_some_and(|end| through >= end);
        } else {
            self.complete_through = self.complete_through.max(batch.complete_through);
        }
        let (read_bytes, skipped_bytes) = match self.selection {
            Some(_) => (batch.read_bytes, batch.skipped_bytes),
            None => (0, 0),
        };
        let response = self.empty_response();
        Ok(Some(wire::ScanResponse {
            fragments,
            read_bytes,
            skipped_bytes,
            counts: batch.counts,
            ..response
        }))
    }

    fn take_wanted_fragments(
        &mut self,
        batch: &mut ScanBatch,
    ) -> Result<Vec<wire::Fragment>, Error> {
        let mut wanted = Vec::with_capacity(batch.fragments.len());
        for fragment in batch.fragments.drain(..) {
            if let Some(filter) = &self.table_filter
                && fragment.sequence == 0
            {
                self.skips_transaction = !filter.wants(&self.context.store, &fragment)?;
            }
            if !self.skips_transaction {
                wanted.push(fragment.into());
            }
        }
        Ok(wanted)
    }

    /// A response with the stream's position, and without fragments.
    fn empty_response(&self) -> wire::ScanResponse {
        wire::ScanResponse {
            complete_through: self.complete_through.raw(),
            end: self.has_ended,
            ..Default::default()
        }
    }

    /// Waits until the watermark advances. Fails if `remaining_wait` ends before the watermark has
    /// reached `through`.
    async fn wait_for_watermark(&mut self) -> Result<(), Status> {
        let start = self.context.clock.monotonic();
        let follows = self.through.is_none();
        let remaining_wait = self.remaining_wait;
        tokio::select! {
            () = self.context.stop.cancelled() => return Err(status::stopping()),
            changed = self.watermark.changed() => changed.map_err(|_| status::stopping())?,
            () = tokio::time::sleep(remaining_wait), if !follows => {}
        }
        if let Some(through) = self.through {
            self.remaining_wait = remaining_wait.saturating_sub(self.context.elapsed_since(start));
            let watermark = *self.watermark.borrow();
            if self.remaining_wait.is_zero() && watermark < through {
                return Err(status::not_yet(through, watermark));
            }
        }
        Ok(())
    }
}
