//! What can go wrong with Kafka.

/// An error of the Kafka client. It never contains a password or a key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// librdkafka does not know a property, or cannot use its value.
    #[error("invalid Kafka setting: {0}")]
    Setting(String),
}
