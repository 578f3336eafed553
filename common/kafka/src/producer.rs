//! Writes messages to partition 0 of a topic, in order and without gaps.
//!
//! librdkafka gives each message a sequence number, and the broker rejects a message that does not
//! follow the previous one. However, the broker accepts any sequence number from a producer that it
//! does not know or has forgotten. At startup and after an idle period, the producer therefore
//! sends a single message, and waits for its acknowledgment before it sends more.

use std::collections::VecDeque;
use std::time::Duration;

use binlog_types::CommitTs;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use crate::link::Link;
use crate::report::{Failure, Report, SizeLimit};
use crate::{Error, ProducerSettings};

/// After this time without an acknowledgement, assume that the broker has forgotten the producer.
/// By default, brokers forget a producer after one day.
const MAX_PAUSE: Duration = Duration::from_secs(10);
/// How long librdkafka may retry a message before the producer gives up.
const MAX_WAIT: Duration = Duration::from_secs(300);
/// See [`Producer::has_room`].
const MAX_UNACKNOWLEDGED_BYTES: usize = 32 << 20;

/// Sends messages, and reports how many of them Kafka has acknowledged. After a message fails, it
/// sends no more.
#[derive(Debug)]
pub struct Producer {
    link: Link,
    topic: String,
    limit: SizeLimit,
    reports: mpsc::UnboundedReceiver<Report>,
    /// The unacknowledged messages, oldest first.
    messages: VecDeque<Message>,
    /// How many of `messages` librdkafka has received.
    in_flight: usize,
    bytes: usize,
    acknowledged: u64,
    acknowledged_at: Option<Instant>,
    waiting_since: Instant,
    has_failure: bool,
}

#[derive(Debug)]
struct Message {
    commit_ts: CommitTs,
    size: usize,
    /// Empty once the client has its copy.
    bytes: Vec<u8>,
    outcome: Option<Result<(), Failure>>,
}

impl Producer {
    /// Checks the settings, without a connection.
    ///
    /// # Errors
    /// When a setting is invalid.
    pub fn check(settings: &ProducerSettings) -> Result<(), Error> {
        Link::check(settings)
    }

    /// Connects to the brokers, which create the topic if auto-creation is on. Warns if the topic's
    /// size limit is below the one in the settings.
    ///
    /// # Errors
    /// When a setting is invalid, or the topic cannot be reached for some time.
    pub async fn connect(settings: ProducerSettings) -> Result<Self, Error> {
        let (sender, reports) = mpsc::unbounded_channel();
        let (link, limit) = Link::connect(&settings, sender).await?;
        Ok(Producer {
            link,
            topic: settings.topic,
            limit,
            reports,
            messages: VecDeque::new(),
            in_flight: 0,
            bytes: 0,
            acknowledged: 0,
            acknowledged_at: None,
            waiting_since: Instant::now(),
            has_failure: false,
        })
    }

    /// The size of the largest message that can be sent. The topic may have a lower limit.
    pub fn max_message_bytes(&self) -> usize {
        self.limit.bytes
    }

    /// Queues a message. `commit_ts` identifies it in errors.
    ///
    /// `Err(size)` stands for a message above [`Self::max_message_bytes`]. [`Self::wait_for`]
    /// reports it once all earlier messages are acknowledged.
    pub fn send(&mut self, commit_ts: CommitTs, message: Result<Vec<u8>, usize>) {
        let size = message.as_ref().map_or_else(|size| *size, Vec::len);
        let is_too_large = message.is_err() || size > self.limit.bytes;
        let outcome =
            is_too_large.then_some(Err(Failure::TooLarge { setting: self.limit.setting }));
        self.messages.push_back(Message {
            commit_ts,
            size,
            bytes: message.unwrap_or_default(),
            outcome,
        });
        self.bytes += size;
        self.dispatch();
    }

    /// How many messages [`Self::send`] has received.
    pub fn sent(&self) -> u64 {
        self.acknowledged + self.messages.len() as u64
    }

    /// The length of the contiguous prefix of messages that Kafka has acknowledged.
    pub fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    /// Whether the caller may send more. The queue itself is unbounded, so the caller must use this
    /// for backpressure.
    pub fn has_room(&self) -> bool {
        self.bytes < MAX_UNACKNOWLEDGED_BYTES
    }

    /// Waits until Kafka has acknowledged `count` messages in total, or the queue is empty. Cancel
    /// safe.
    ///
    /// # Errors
    /// When Kafka refuses one of them, or acknowledges none for five minutes.
    pub async fn wait_for(&mut self, count: u64) -> Result<(), Error> {
        loop {
            self.dispatch();
            if self.acknowledged >= count {
                return Ok(());
            }
            let Some(first) = self.messages.front() else { return Ok(()) };
            let failure = match &first.outcome {
                Some(Err(failure)) => failure.clone(),
                _ => match timeout_at(self.waiting_since + MAX_WAIT, self.reports.recv()).await {
                    Ok(Some(report)) => {
                        self.handle_report(report);
                        continue;
                    }
                    _ => Failure::Other(format!(
                        "no acknowledgement within {} s",
                        MAX_WAIT.as_secs()
                    )),
                },
            };
            self.has_failure = true;
            let topic = self.topic.clone();
            let commit_ts = first.commit_ts;
            let bytes = first.size;
            return Err(match failure {
                Failure::TooLarge { setting } => {
                    Error::TooLarge { topic, commit_ts, bytes, setting }
                }
                Failure::Other(reason) => {
                    Error::NotWritten { topic, commit_ts, bytes, reason: self.link.explain(reason) }
                }
            });
        }
    }

    /// Processes the delivery reports, and hands librdkafka the messages that may be sent now.
    fn dispatch(&mut self) {
        while let Ok(report) = self.reports.try_recv() {
            self.handle_report(report);
        }
        let is_known_to_broker = self.acknowledged_at.is_some_and(|at| at.elapsed() < MAX_PAUSE);
        while !self.has_failure
            && (is_known_to_broker || self.in_flight == 0)
            && let Some(message) =
                self.messages.get_mut(self.in_flight).filter(|next| next.outcome.is_none())
        {
            if self.in_flight == 0 {
                self.waiting_since = Instant::now();
            }
            let number = self.acknowledged + self.in_flight as u64;
            match self.link.send(&self.topic, number, &std::mem::take(&mut message.bytes)) {
                Ok(()) => self.in_flight += 1,
                Err(failure) => message.outcome = Some(Err(failure)),
            }
        }
    }

    fn handle_report(&mut self, Report { number, outcome }: Report) {
        self.has_failure |= outcome.is_err();
        let index = number.checked_sub(self.acknowledged);
        if let Some(message) = index.and_then(|index| self.messages.get_mut(index as usize)) {
            message.outcome = Some(outcome);
        }
        while let Some(message) =
            self.messages.pop_front_if(|first| matches!(first.outcome, Some(Ok(()))))
        {
            self.acknowledged += 1;
            self.in_flight -= 1;
            self.bytes -= message.size;
            self.waiting_since = Instant::now();
            self.acknowledged_at = Some(self.waiting_since);
        }
    }
}
