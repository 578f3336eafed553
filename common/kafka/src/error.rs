//! The errors of the Kafka client.

use binlog_types::CommitTs;

/// An error of the Kafka client. It never contains a password or a key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// librdkafka does not know a property, or cannot use its value.
    #[error("invalid Kafka setting: {0}")]
    Setting(String),
    /// The program was built without librdkafka.
    #[error("this program was built without Kafka; build it with `./dev build`")]
    NotBuilt,
    /// At startup, the brokers are unreachable, reject the client, or do not have the topic.
    #[error("cannot reach the topic {topic} at {addrs}: {reason}")]
    Unreachable {
        /// The configured broker addresses.
        addrs: String,
        /// The topic's name.
        topic: String,
        /// The last failure.
        reason: String,
    },
    /// A message is too large. No later message was written.
    #[error(
        "the transaction at commit_ts {commit_ts} is too large for the topic {topic}: its message \
         has {bytes} bytes. Raise {setting}, then start again"
    )]
    TooLarge {
        /// The topic's name.
        topic: String,
        /// The transaction.
        commit_ts: CommitTs,
        /// The size before compression.
        bytes: usize,
        /// The limit that it exceeds.
        setting: &'static str,
    },
    /// Kafka has refused a message for another reason, or does not answer.
    #[error(
        "cannot write the message at commit_ts {commit_ts} ({bytes} bytes) to the topic {topic}: \
         {reason}"
    )]
    NotWritten {
        /// The topic's name.
        topic: String,
        /// The transaction or DDL.
        commit_ts: CommitTs,
        /// The size before compression.
        bytes: usize,
        /// What the client reports.
        reason: String,
    },
}
