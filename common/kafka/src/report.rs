//! The reports that the librdkafka client sends to the producer.

/// What became of a message.
#[derive(Debug)]
pub(crate) struct Report {
    /// The first message has the number 0.
    pub(crate) number: u64,
    pub(crate) outcome: Result<(), Failure>,
}

#[derive(Clone, Debug)]
pub(crate) enum Failure {
    TooLarge { setting: &'static str },
    Other(String),
}

/// The size of the largest message, and the setting that limits it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SizeLimit {
    pub(crate) bytes: usize,
    pub(crate) setting: &'static str,
}
