//! Reads partition 0 of a topic, from any offset.

use std::ops::Range;
use std::time::Duration;

use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::error::KafkaError;
use rdkafka::types::RDKafkaErrorCode as Code;
use rdkafka::{Message as _, Offset, TopicPartitionList};

use crate::{ClientSettings, Context, Error};

const PARTITION: i32 = 0;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

const DEFAULTS: [(&str, &str); 7] = [
    // librdkafka needs a group, although this consumer joins none.
    ("group.id", "tidb-binlog"),
    ("check.crcs", "true"),
    ("fetch.wait.max.ms", "100"),
    ("fetch.queue.backoff.ms", "10"),
    ("queued.max.messages.kbytes", "16384"),
    ("reconnect.backoff.max.ms", "2000"),
    // A transaction is one message, however large it is.
    ("receive.message.max.bytes", "2147483647"),
];

const FIXED: [(&str, &str); 4] = [
    ("auto.offset.reset", "error"),
    ("enable.auto.commit", "false"),
    ("enable.partition.eof", "false"),
    ("allow.auto.create.topics", "false"),
];

/// Why a [`Consumer`] cannot read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// No broker answers. A later attempt may succeed.
    #[error("Kafka does not answer: {0}")]
    Unavailable(String),
    /// The brokers do not have the topic.
    #[error("the topic does not exist; check its name, or start the drainer first")]
    MissingTopic,
    /// The next offset is outside the topic's range.
    #[error("the topic no longer has the next message")]
    OutOfRange,
    /// The brokers refuse the request, or have sent damaged messages.
    #[error("{0}")]
    Failed(String),
}

/// A message of the topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReceivedMessage {
    /// Its offset in the partition.
    pub offset: i64,
    /// Its value.
    pub bytes: Vec<u8>,
}

/// Reads a topic, without committing offsets to Kafka. All methods block.
pub struct Consumer {
    client: BaseConsumer<Context>,
    topic: String,
}

impl Consumer {
    /// Checks the settings, without a connection.
    ///
    /// # Errors
    /// When a setting is invalid.
    pub fn check(settings: &ClientSettings) -> Result<(), Error> {
        settings.check(&FIXED)
    }

    /// Creates a consumer. It reads nothing until [`Self::seek`].
    ///
    /// # Errors
    /// When a setting is invalid.
    pub fn new(settings: &ClientSettings, topic: &str) -> Result<Self, Error> {
        Ok(Consumer {
            client: settings.create(&DEFAULTS, &FIXED, Context::default())?,
            topic: topic.to_owned(),
        })
    }

    /// Returns the offsets that the topic has. Call [`Self::seek`] afterwards.
    ///
    /// # Errors
    /// When the brokers do not answer within some seconds, or do not have the topic.
    pub fn offsets(&self) -> Result<Range<i64>, ReadError> {
        let unavailable = |error: KafkaError| {
            // The client reports why its connections fail only when it is polled.
            while self.client.poll(Duration::from_millis(10)).is_some_and(|event| event.is_err()) {}
            ReadError::Unavailable(
                self.client.context().last_failure().unwrap_or_else(|| error.to_string()),
            )
        };
        let metadata =
            self.client.fetch_metadata(Some(&self.topic), REQUEST_TIMEOUT).map_err(unavailable)?;
        match metadata.topics().first().and_then(|topic| topic.error()).map(Code::from) {
            Some(Code::UnknownTopicOrPartition | Code::UnknownTopic) => {
                return Err(ReadError::MissingTopic);
            }
            Some(code) if !is_temporary(code) => return Err(ReadError::Failed(code.to_string())),
            _ => {}
        }
        let (oldest, end) = self
            .client
            .fetch_watermarks(&self.topic, PARTITION, REQUEST_TIMEOUT)
            .map_err(unavailable)?;
        Ok(oldest..end)
    }

    /// Continues with the message at `offset`.
    ///
    /// # Errors
    /// When the client has failed.
    pub fn seek(&self, offset: i64) -> Result<(), ReadError> {
        let mut partitions = TopicPartitionList::new();
        partitions
            .add_partition_offset(&self.topic, PARTITION, Offset::Offset(offset))
            .and_then(|()| self.client.assign(&partitions))
            .map_err(|error| ReadError::Failed(error.to_string()))
    }

    /// Returns the next message, or `None` if none arrives within `timeout`. Reconnects by itself.
    ///
    /// # Errors
    /// When the next message is deleted or damaged, or the brokers refuse to send it.
    pub fn receive(&self, timeout: Duration) -> Result<Option<ReceivedMessage>, ReadError> {
        let error = match self.client.poll(timeout) {
            None => return Ok(None),
            Some(Ok(message)) => {
                let bytes = message.payload().unwrap_or_default().to_vec();
                return Ok(Some(ReceivedMessage { offset: message.offset(), bytes }));
            }
            Some(Err(error)) => error,
        };
        match error.rdkafka_error_code() {
            // `offsets` tells whether the topic is really gone.
            Some(
                Code::AutoOffsetReset
                | Code::OffsetOutOfRange
                | Code::UnknownPartition
                | Code::UnknownTopic
                | Code::UnknownTopicOrPartition,
            ) => Err(ReadError::OutOfRange),
            Some(code) if is_temporary(code) => Ok(None),
            // librdkafka would continue after a damaged message, so every other error must stop the
            // reader.
            _ => Err(ReadError::Failed(error.to_string())),
        }
    }
}

fn is_temporary(code: Code) -> bool {
    matches!(
        code,
        Code::AllBrokersDown
            | Code::Authentication
            | Code::BrokerNotAvailable
            | Code::BrokerTransportFailure
            | Code::CoordinatorNotAvailable
            | Code::GroupAuthorizationFailed
            | Code::LeaderNotAvailable
            | Code::NetworkException
            | Code::NotCoordinator
            | Code::NotLeaderForPartition
            | Code::OperationTimedOut
            | Code::RequestTimedOut
            | Code::Resolve
            | Code::SSL
    )
}
