//! The topic: finds the offset of a commit_ts, and retries while the brokers are down.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use binlog_formats::messages::Chunks;
use binlog_kafka::{Consumer, ReadError, ReceivedMessage};
use binlog_types::CommitTs;
use tokio_util::sync::CancellationToken;

use crate::error::Error;
use crate::settings::Settings;

/// How long a new arbiter waits for the first answer of a broker. Later, it waits without a limit.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a search waits for one message.
const PROBE_TIMEOUT: Duration = Duration::from_secs(60);
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A consumer of the arbiter's topic. All methods block the thread.
pub(crate) struct Topic {
    settings: Arc<Settings>,
    consumer: Consumer,
    stop: CancellationToken,
    has_answered: bool,
}

impl Topic {
    pub(crate) fn new(settings: Arc<Settings>, stop: CancellationToken) -> Result<Self, Error> {
        let consumer = Consumer::new(&settings.kafka, &settings.topic)?;
        Ok(Topic { settings, consumer, stop, has_answered: false })
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.stop.is_cancelled()
    }

    pub(crate) fn error(&self, source: ReadError) -> Error {
        Error::Topic { topic: self.settings.topic.clone(), source }
    }

    pub(crate) fn receive(&self, timeout: Duration) -> Result<Option<ReceivedMessage>, ReadError> {
        self.consumer.receive(timeout)
    }

    /// Seeks to the latest message below `commit_ts` that the search finds, or else to the oldest
    /// message. Returns the offsets from there to the end of the topic, or `None` if the arbiter is
    /// stopping.
    ///
    /// The topic is not sorted: commit_ts steps back where a drainer has repeated messages. A
    /// binary search still works, because each message is followed by all messages with a higher
    /// commit_ts. The search stays below `known_offset`, so that the reader sees an applied message
    /// before any repeat of it.
    pub(crate) fn seek_before(
        &mut self,
        commit_ts: CommitTs,
        known_offset: Option<i64>,
    ) -> Result<Option<Range<i64>>, Error> {
        // Do not seek in a topic that no broker has confirmed. With `debug`, librdkafka could
        // deadlock when it closes.
        let Some(Range { start: mut low, end }) = self.offsets()? else { return Ok(None) };
        let mut high = if commit_ts == CommitTs::ZERO { low } else { end };
        if let Some(offset) = known_offset
            && offset > 0
        {
            high = high.min(offset);
        }
        while high - low > 1 && !self.is_stopped() {
            let middle = low + (high - low) / 2;
            // If the probe fails, search the lower half: starting too early only costs time.
            match self.commit_ts_at(middle).map_err(|source| self.error(source))? {
                Some(found) if found < commit_ts => low = middle,
                _ => high = middle,
            }
        }
        self.consumer.seek(low).map_err(|source| self.error(source))?;
        Ok(Some(low..end))
    }

    /// Returns the topic's range of offsets, and retries while Kafka does not answer. Returns
    /// `None` if the arbiter is stopping.
    fn offsets(&mut self) -> Result<Option<Range<i64>>, Error> {
        let begun = Instant::now();
        while !self.is_stopped() {
            match self.consumer.offsets() {
                Err(ReadError::Unavailable(why))
                    if self.has_answered || begun.elapsed() < START_TIMEOUT =>
                {
                    tracing::warn!(why, "Kafka does not answer; trying again");
                    std::thread::sleep(5 * POLL_INTERVAL);
                }
                answer => {
                    self.has_answered = true;
                    return answer.map(Some).map_err(|source| self.error(source));
                }
            }
        }
        Ok(None)
    }

    /// Reads the commit_ts of the message at `offset`. Returns `None` if the message does not
    /// arrive in time, or is not a binlog.
    fn commit_ts_at(&self, offset: i64) -> Result<Option<CommitTs>, ReadError> {
        self.consumer.seek(offset)?;
        let begun = Instant::now();
        while !self.is_stopped() && begun.elapsed() < PROBE_TIMEOUT {
            match self.consumer.receive(POLL_INTERVAL) {
                Ok(None) => {}
                Ok(Some(message)) => {
                    return Ok(Chunks::new(message.bytes.into())
                        .ok()
                        .map(|found| found.commit_ts()));
                }
                Err(ReadError::OutOfRange) => break,
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }
}
