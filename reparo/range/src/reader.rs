//! Reads the events of a range, batch by batch.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use binlog_pump_client::{EventBatch, EventStream};
use binlog_types::{CommitTs, Doubt, DoubtCause, Gap, Range, SourceGap};
use tokio::sync::mpsc;

use crate::error::Error;
use crate::renames::Renames;
use crate::scan_totals::{CountedInterval, ReadBytes, ScanTotals};

/// How often to log that the reader is still waiting for binlogs.
const IDLE_LOG_INTERVAL: Duration = Duration::from_secs(10);
/// How long to wait for binlogs before giving up.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

/// A batch from the thread that reads binlog files.
#[derive(Debug, Default)]
pub(crate) struct ReaderMessage {
    pub(crate) batch: EventBatch,
    /// Gaps that were found and accepted.
    pub(crate) gaps: Vec<SourceGap>,
}

/// Sends batches, up to the last one or the first error.
pub(crate) fn send_messages(
    out: &mpsc::Sender<Result<ReaderMessage, Error>>,
    mut next_message: impl FnMut() -> Result<ReaderMessage, Error>,
) {
    loop {
        let message = next_message();
        let is_last = message.as_ref().map_or(true, |message| message.batch.is_last);
        // Sending fails once the reader has been dropped.
        if out.blocking_send(message).is_err() || is_last {
            return;
        }
    }
}

/// Reads the events of a range in order.
#[derive(Debug)]
pub struct RangeReader {
    source: EventSource,
    position: CommitTs,
    gaps: Vec<SourceGap>,
    /// How long the reader has waited since the last batch.
    idle_time: Duration,
    renames: Renames,
    totals: Arc<ScanTotals>,
    /// Suspect-table flags that come from the registry rather than from a record. They are added to
    /// the first batch.
    doubts: Vec<Doubt>,
}

#[derive(Debug)]
enum EventSource {
    Pumps(Box<EventStream>),
    Files(mpsc::Receiver<Result<ReaderMessage, Error>>),
}

impl RangeReader {
    /// Reads from pumps and stores. `totals` observes the stream.
    pub(crate) fn of_pumps(
        stream: EventStream,
        after: CommitTs,
        totals: Arc<ScanTotals>,
        doubts: Vec<Doubt>,
    ) -> Self {
        RangeReader { totals, doubts, ..Self::new(EventSource::Pumps(Box::new(stream)), after) }
    }

    /// Reads from binlog files. Their thread ends when the receiver is dropped.
    pub(crate) fn of_files(
        messages: mpsc::Receiver<Result<ReaderMessage, Error>>,
        after: CommitTs,
    ) -> Self {
        Self::new(EventSource::Files(messages), after)
    }

    fn new(source: EventSource, position: CommitTs) -> Self {
        let renames = Renames::default();
        let totals = Arc::default();
        RangeReader {
            source,
            position,
            gaps: Vec::new(),
            idle_time: Duration::ZERO,
            renames,
            totals,
            doubts: Vec::new(),
        }
    }

    /// Adds gaps that were accepted when the reader was opened.
    pub(crate) fn with_gaps(self, gaps: Vec<SourceGap>) -> Self {
        RangeReader { gaps, ..self }
    }

    /// Sets the databases to rename.
    pub(crate) fn with_renames(self, renames: Renames) -> Self {
        RangeReader { renames, ..self }
    }

    /// Allows the reader to skip transactions whose raw bytes do not satisfy `has_text`. Call this
    /// before the first batch.
    #[doc(hidden)]
    pub fn skip_transactions_without(
        &mut self,
        has_text: impl Fn(&[u8]) -> bool + Send + Sync + 'static,
    ) {
        if let EventSource::Pumps(stream) = &mut self.source {
            stream.skip_transactions_without(has_text);
        }
    }

    /// Everything at or below this commit_ts was returned.
    pub fn position(&self) -> CommitTs {
        self.position
    }

    /// Gaps that were found while reading, and accepted.
    pub fn gaps(&self) -> &[SourceGap] {
        &self.gaps
    }

    /// The bytes that the pumps have read and skipped so far. Both are 0 for binlog files.
    pub fn read_bytes(&self) -> ReadBytes {
        self.totals.bytes()
    }

    /// Returns the change counts accumulated so far, and resets them. The keys are the starts of
    /// the intervals, in milliseconds since 1970.
    pub fn take_counted_intervals(&self) -> BTreeMap<u64, CountedInterval> {
        self.totals.take_intervals()
    }

    /// Returns the next batch. Cancel safe. Do not call this after the last batch.
    ///
    /// # Errors
    /// [`Error::Stalled`] if there are no binlogs for two minutes. The reader has already retried
    /// temporary errors.
    ///
    /// # Examples
    /// ```
    /// # use binlog_range::{Bounds, ClusterAccess, RangeSettings, Source};
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let files = tempfile::tempdir()?;
    /// # binlog_testkit::fixtures::unpack_drainer_files("seed", files.path())?;
    /// # let dir = files.path().to_owned();
    /// # let source = Source::Files { dir, decoding: Default::default() };
    /// # let range = RangeSettings::new(source, ClusterAccess::default(), Bounds::default());
    /// # let range = binlog_range::CheckedRange::open(&range).await?;
    /// let mut reader = range.open_reader().await?;
    /// let mut events = Vec::new();
    /// loop {
    ///     let batch = reader.next().await?;
    ///     events.extend(batch.events);
    ///     if batch.is_last {
    ///         break;
    ///     }
    /// }
    /// assert!(!events.is_empty());
    /// # Ok(())
    /// # }
    /// ```
    pub async fn next(&mut self) -> Result<EventBatch, Error> {
        let position = self.position;
        let mut batch = match &mut self.source {
            EventSource::Files(messages) => match messages.recv().await {
                Some(message) => {
                    let message = message?;
                    self.gaps.extend(message.gaps);
                    message.batch
                }
                None => return Err(Error::ReaderPanicked { position }),
            },
            EventSource::Pumps(stream) => loop {
                tokio::select! {
                    batch = stream.next() => {
                        break batch.map_err(|source| Error::ReadFailed { position, source })?;
                    }
                    () = tokio::time::sleep(IDLE_LOG_INTERVAL) => {
                        self.idle_time += IDLE_LOG_INTERVAL;
                        let seconds = self.idle_time.as_secs();
                        let waits_for = stream.status().waits_for();
                        tracing::warn!(
                            position = position.raw(),
                            idle_seconds = seconds,
                            waits_for,
                            "still waiting for new binlogs"
                        );
                        if self.idle_time >= IDLE_TIMEOUT {
                            return Err(Error::Stalled { position, seconds, waits_for });
                        }
                    }
                }
            },
        };
        self.idle_time = Duration::ZERO;
        for doubt in &batch.remarks.doubts {
            if doubt.cause == DoubtCause::MissingRows {
                self.add_undecodable_rows(doubt);
            }
        }
        batch.remarks.doubts.append(&mut self.doubts);
        if !self.renames.is_empty() {
            let events = std::mem::take(&mut batch.events).into_iter();
            batch.events = events
                .map(|event| self.renames.rename_event(event))
                .collect::<Result<_, Error>>()?;
            self.renames.rename_remarks(&mut batch.remarks);
        }
        self.position = self.position.max(batch.complete_through);
        Ok(batch)
    }

    /// Adds or extends the gap of a table, so that every report mentions the rows that are missing.
    fn add_undecodable_rows(&mut self, doubt: &Doubt) {
        let holder = format!("table {}", doubt.name());
        let range = Range { after: doubt.since.ts().prev().into(), through: doubt.since };
        let gap = Gap::new(range, doubt.reason.clone());
        let is_same =
            |known: &&mut SourceGap| known.holder == holder && known.gap.reason == gap.reason;
        match self.gaps.iter_mut().find(is_same) {
            Some(known) => known.gap.range.through = doubt.since,
            None => self.gaps.push(SourceGap { holder, gap }),
        }
    }
}
