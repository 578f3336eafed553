//! Reads the new messages of the topic, and decodes them into batches of events.

use std::mem;
use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::Event;
use binlog_formats::messages::{Chunks, Decoder};
use binlog_kafka::{ReadError, ReceivedMessage};
use binlog_types::{CommitTs, Range};
use bytes::Bytes;
use tokio::sync::mpsc;

use crate::bookmark::Bookmark;
use crate::dedup::Repeats;
use crate::error::Error;
use crate::settings::Settings;
use crate::topic::{POLL_INTERVAL, Topic};

/// A batch has the events of about this many bytes of messages. A larger message is decoded in
/// chunks.
const BATCH_BYTES: usize = 256 << 10;

/// An event, or a chunk of one.
pub(crate) struct Received {
    pub(crate) event: Event,
    pub(crate) offset: i64,
    /// The index of the message among the messages with the same commit_ts.
    pub(crate) number: u64,
    /// The bookmark after the message. `None` if more chunks follow.
    pub(crate) end: Option<Bookmark>,
}

#[derive(Default)]
pub(crate) struct Batch {
    pub(crate) events: Vec<Received>,
    /// The bookmark after the events, and after any dropped messages that follow them.
    pub(crate) end: Option<Bookmark>,
    /// Whether the reader has reached the end offset of its last seek. An earlier run cannot have
    /// applied messages beyond that offset.
    pub(crate) has_caught_up: bool,
    bytes: usize,
}

pub(crate) struct Reader {
    settings: Arc<Settings>,
    topic: Topic,
    repeats: Repeats,
    decoder: Decoder,
    batch: Batch,
    /// All messages before this offset are applied or queued. `None` if no bookmark says which
    /// offset belongs to the checkpoint.
    known_offset: Option<i64>,
    /// The end offset of the topic at the last seek.
    end_offset: i64,
    /// Whether Kafka may have deleted unapplied messages before the next one.
    may_have_gap: bool,
}

impl Reader {
    pub(crate) fn new(
        settings: Arc<Settings>,
        topic: Topic,
        checkpoint: CommitTs,
        bookmark: Option<Bookmark>,
    ) -> Self {
        let known_offset = match bookmark {
            Some(bookmark) if bookmark.commit_ts <= checkpoint => Some(bookmark.offset),
            None if checkpoint == settings.initial_commit_ts => Some(0),
            _ => None,
        };
        Reader {
            decoder: Decoder::new(settings.zone.clone()),
            settings,
            topic,
            repeats: Repeats::new(checkpoint, bookmark),
            batch: Batch::default(),
            known_offset,
            end_offset: 0,
            may_have_gap: false,
        }
    }

    /// Reads until the topic is stopped or the channel is closed. After an error, still sends the
    /// events that were read before it. Blocks the thread.
    pub(crate) fn run(mut self, batches: &mpsc::Sender<Batch>) -> Result<(), Error> {
        let result = self.read(batches);
        self.send(batches);
        result
    }

    fn read(&mut self, batches: &mpsc::Sender<Batch>) -> Result<(), Error> {
        self.seek()?;
        while !self.topic.is_stopped() && !batches.is_closed() {
            let timeout = if self.batch.bytes == 0 { POLL_INTERVAL } else { Duration::ZERO };
            match self.topic.receive(timeout) {
                Ok(Some(message)) => self.add(message, batches)?,
                Ok(None) => self.send(batches),
                Err(ReadError::OutOfRange) => {
                    self.send(batches);
                    self.seek()?;
                }
                Err(source) => return Err(self.topic.error(source)),
            }
        }
        Ok(())
    }

    fn seek(&mut self) -> Result<(), Error> {
        let Some(offsets) = self.topic.seek_before(self.repeats.highest(), self.known_offset)?
        else {
            return Ok(());
        };
        tracing::info!(offset = offsets.start, end = offsets.end, "reading the topic");
        // A start above the known offset means that Kafka has deleted messages. A start below it
        // may mean that the topic was recreated.
        self.may_have_gap = Some(offsets.start) != self.known_offset;
        self.end_offset = offsets.end;
        if self.may_have_gap && offsets.is_empty() {
            tracing::warn!(
                "the topic is empty, and may have lost messages; the next message shows the end of \
                 the gap"
            );
        }
        Ok(())
    }

    fn add(
        &mut self,
        message: ReceivedMessage,
        batches: &mpsc::Sender<Batch>,
    ) -> Result<(), Error> {
        let offset = message.offset;
        let bytes = Bytes::from(message.bytes);
        let undecodable = |why| Error::Undecodable { offset, why };
        // Skip only an undecodable message: if the topic was recreated, the same offset may hold a
        // valid one.
        if self.settings.skipped_offsets.contains(&offset.unsigned_abs())
            && !self.can_decode(bytes.clone())
        {
            tracing::warn!(offset, "skipped as the operator ordered");
            return Ok(());
        }
        let mut chunks = match Chunks::new(bytes.clone()) {
            // An earlier run has passed this offset, so it has skipped the message.
            Err(_) if Some(offset) < self.known_offset => return Ok(()),
            chunks => chunks.map_err(undecodable)?,
        };
        let commit_ts = chunks.commit_ts();
        if mem::take(&mut self.may_have_gap) {
            self.check_gap(Range {
                after: self.repeats.highest(),
                through: commit_ts.ts().prev().into(),
            })?;
        }
        let mut number = self.repeats.admit(offset, commit_ts, chunks.is_ddl(), &bytes);
        if number.is_none() {
            tracing::debug!(offset, %commit_ts, "dropped a message that is applied already");
        } else if self.settings.skipped_commits.contains(&commit_ts.raw()) {
            tracing::warn!(%commit_ts, "skipped as the operator ordered");
            number = None;
        }
        let end = Bookmark { commit_ts: self.repeats.highest(), offset: offset + 1 };
        if let Some(number) = number {
            let max_bytes =
                if self.settings.sink.keep_transactions_whole { usize::MAX } else { BATCH_BYTES };
            loop {
                let event =
                    chunks.decode_next(&mut self.decoder, max_bytes).map_err(undecodable)?;
                let end = (!chunks.has_more()).then_some(end);
                self.batch.events.push(Received { event, offset, number, end });
                if end.is_some() {
                    break;
                }
                self.batch.end = None;
                self.send(batches);
                if batches.is_closed() {
                    return Ok(());
                }
            }
        }
        if self.repeats.has_reached_checkpoint() {
            self.batch.end = Some(end);
            self.known_offset = Some(end.offset);
        }
        self.batch.has_caught_up = end.offset >= self.end_offset;
        self.batch.bytes += bytes.len();
        if self.batch.bytes >= BATCH_BYTES {
            self.send(batches);
        }
        Ok(())
    }

    fn can_decode(&mut self, bytes: Bytes) -> bool {
        let Ok(mut chunks) = Chunks::new(bytes) else { return false };
        while chunks.decode_next(&mut self.decoder, BATCH_BYTES).is_ok() {
            if !chunks.has_more() {
                return true;
            }
        }
        false
    }

    fn check_gap(&self, gap: Range) -> Result<(), Error> {
        if gap.is_empty() {
            return Ok(());
        }
        if !self.settings.accepted_gaps.iter().any(|accepted| accepted.covers(gap)) {
            return Err(Error::Gap(gap));
        }
        tracing::warn!(%gap, "continuing after a gap, as the operator ordered");
        Ok(())
    }

    fn send(&mut self, batches: &mpsc::Sender<Batch>) {
        if self.batch.bytes > 0 || !self.batch.events.is_empty() {
            // This fails if the arbiter is stopping. The caller notices that.
            let _ = batches.blocking_send(mem::take(&mut self.batch));
        }
    }
}
