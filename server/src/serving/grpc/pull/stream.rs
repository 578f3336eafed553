//! Reads the store for one drainer. While no transactions commit, it sends fake binlogs: heartbeats
//! that tell the drainer how far this pump has advanced.

use std::collections::VecDeque;
use std::sync::LazyLock;
use std::time::Duration;

use binlog_archive::Snapshot;
use binlog_storage::Scan;
use binlog_types::{CommitTs, Gap, GapReason, Range};
use bytes::Bytes;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep, sleep_until};
use tonic::Status;

use super::frames::MessageEncoder;
use super::joiner::Joiner;
use crate::context::SharedContext;
use crate::serving::grpc::reader::{self, RangeReader, ReadError};
use crate::serving::grpc::scan_throttle::BatchMeter;
use crate::serving::grpc::status;
use crate::settings::config::PurgedPull;

const MAX_BATCH_BYTES: usize = 1 << 20;

/// Limits concurrent reads to one per core. More would only use more memory and take more CPU from
/// writes.
static READ_TURNS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(std::thread::available_parallelism().map_or(1, usize::from)));

/// The stream of one drainer. It reads the next batch only after the connection has taken the
/// previous one, so at most one batch is in memory, however large a transaction is.
#[derive(Debug)]
pub(super) struct PullStream {
    context: SharedContext,
    watermark: watch::Receiver<CommitTs>,
    /// The stream has read everything at or below this commit_ts.
    read_through: CommitTs,
    /// The last commit_ts that was sent. Fake binlogs must be above it.
    last_sent_ts: CommitTs,
    /// When the last bytes were sent. Initially `None`, so that a fake binlog is due at once: a
    /// drainer emits no records until it knows this pump's position.
    last_sent_at: Option<Duration>,
    reader: Option<RangeReader>,
    /// Encodes the messages. None only while a batch is read, and after a read was canceled.
    encoder: Option<MessageEncoder>,
    ready_chunks: VecDeque<Bytes>,
    /// The error to return after `ready_chunks`.
    pending_error: Option<ReadError>,
    /// The end of the throttling pause that follows `ready_chunks`.
    rests_until: Option<Instant>,
}

impl PullStream {
    /// Sends everything above `after`.
    pub(super) fn new(context: SharedContext, after: CommitTs, gzip: bool) -> Self {
        let watermark = context.watermark.subscribe();
        let is_captured = context.store.captured_after().is_some();
        let joiner = is_captured.then(|| Joiner::new(context.history.safe_point(), after));
        PullStream {
            context,
            watermark,
            read_through: joiner.as_ref().map_or(after, |joiner| joiner.scan_after),
            last_sent_ts: after,
            last_sent_at: None,
            reader: None,
            encoder: Some(MessageEncoder::new(gzip, joiner)),
            ready_chunks: VecDeque::new(),
            pending_error: None,
            rests_until: None,
        }
    }

    /// Whether a message has begun and is not complete.
    pub(super) fn is_unfinished(&self) -> bool {
        self.encoder.as_ref().is_none_or(MessageEncoder::is_unfinished)
    }

    /// Returns the next bytes. None when the pump stops.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        loop {
            if let Some(bytes) = self.ready_chunks.pop_front() {
                self.last_sent_at = Some(self.context.clock.monotonic());
                return Ok(Some(bytes));
            }
            if let Some(end) = self.rests_until.take() {
                self.context.stop.run_until_cancelled(sleep_until(end)).await;
            }
            if self.context.stop.is_cancelled() {
                return Ok(None);
            }
            let result = self.read_batch().await;
            match result.map_err(|error| error.unless_archived(&self.context, self.read_through)) {
                Ok(true) => {}
                Ok(false) => {
                    if !self.wait_for_data().await? {
                        return Ok(None);
                    }
                }
                Err(ReadError::Purged(safe_point)) if !self.is_unfinished() => {
                    self.handle_purged(safe_point)?
                }
                Err(error) => {
                    return Err(reader::count_error(&self.context, error).into_status());
                }
            }
        }
    }

    /// Reads the next batch. Returns `false` if the stream has already reached the watermark.
    async fn read_batch(&mut self) -> Result<bool, ReadError> {
        if let Some(error) = self.pending_error.take() {
            return Err(error);
        }
        if self.reader.is_none() {
            let through = *self.watermark.borrow_and_update();
            if through <= self.read_through {
                return Ok(false);
            }
            let snapshot = self.context.history.snapshot();
            let range = Range {
                after: self.read_through,
                through: self.end_before_gap(&snapshot, through)?,
            };
            self.reader = Some(RangeReader::open(snapshot, range).await?);
        }
        let Some(reader) = &mut self.reader else { return Ok(false) };
        let through = reader.through;
        let Some(mut encoder) = self.encoder.take() else { return Err(status::stopping().into()) };
        let context = self.context.clone();
        let read = move |scan: &mut Scan| {
            // Acquire the permit here rather than in the stream's future, which a stuck client may
            // keep from being polled.
            let _turn = Handle::current().block_on(READ_TURNS.acquire());
            let meter = BatchMeter::start(&context, scan.complete_through());
            let encoded = encoder.read(scan, MAX_BATCH_BYTES);
            let rest = meter.map(|meter| meter.rest(&context, scan.complete_through()));
            (encoder, encoded, scan.complete_through(), rest)
        };
        let (encoder, encoded, complete_through, rest) = reader.run(read).await?;
        self.rests_until = rest.filter(|rest| !rest.is_zero()).map(|rest| Instant::now() + rest);
        self.encoder = Some(encoder);
        self.ready_chunks = encoded.chunks;
        self.last_sent_ts = encoded.last_commit_ts.unwrap_or(self.last_sent_ts);
        self.read_through = self.read_through.max(complete_through);
        if encoded.error.is_some() {
            self.reader = None;
            self.pending_error = encoded.error;
        } else if encoded.is_range_complete {
            self.reader = None;
            self.read_through = through;
        }
        Ok(true)
    }

    /// Returns where the next read ends: at `through`, or before the first gap in the capture or
    /// the archive. Fails once the stream has reached such a gap, because the protocol has no
    /// message for gaps.
    fn end_before_gap(&self, snapshot: &Snapshot, through: CommitTs) -> Result<CommitTs, Status> {
        let store = &self.context.store;
        let after = self.read_through.max(self.last_sent_ts);
        let has_capture_or_archive =
            store.captured_after().is_some() || self.context.settings.archive.is_some();
        if !has_capture_or_archive
            || self.context.settings.purged_pull == PurgedPull::Clamp
            || through <= after
        {
            return Ok(through);
        }
        let is_ignored =
            |gap: &Gap| !matches!(gap.reason, GapReason::NotCaptured | GapReason::Other(_));
        match snapshot.first_gap(Range { after, through }, is_ignored) {
            Some(gap) if gap.range.after <= self.read_through => Err(status::gap(&gap)),
            gap => Ok(gap.map_or(through, |gap| gap.range.after)),
        }
    }

    /// Waits until there is something to read or a fake binlog is due. False when the pump stops.
    async fn wait_for_data(&mut self) -> Result<bool, Status> {
        let watermark = *self.watermark.borrow();
        let interval = self.context.settings.fake_binlog_interval;
        let until_fake = self.last_sent_at.map_or(Duration::ZERO, |sent_at| {
            interval.saturating_sub(self.context.elapsed_since(sent_at))
        });
        if let Some(encoder) = &self.encoder
            && watermark > self.last_sent_ts
            && until_fake.is_zero()
            && watermark <= self.read_through
        {
            self.ready_chunks.push_back(encoder.encode_fake(watermark)?);
            self.last_sent_ts = watermark;
            return Ok(true);
        }
        // If the watermark has not advanced, do not send a fake binlog.
        let until_fake = if watermark > self.last_sent_ts { until_fake } else { interval };
        Ok(tokio::select! {
            () = self.context.stop.cancelled() => false,
            changed = self.watermark.changed() => changed.is_ok(),
            () = sleep(until_fake.max(Duration::from_millis(1))) => true,
        })
    }

    /// Handles binlogs that GC deleted before this stream read them: returns an error, or continues
    /// with the binlogs that are left.
    fn handle_purged(&mut self, safe_point: CommitTs) -> Result<(), Status> {
        match self.context.settings.purged_pull {
            PurgedPull::Error => Err(status::purged(safe_point)),
            PurgedPull::Clamp => {
                tracing::error!(
                    after = %self.read_through, %safe_point,
                    "drainer request a purged binlog TS, some binlog events may be loss"
                );
                self.read_through = self.read_through.max(safe_point);
                self.last_sent_ts = self.last_sent_ts.max(safe_point);
                Ok(())
            }
        }
    }
}
