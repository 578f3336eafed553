//! The settings that every client of Kafka needs.

use binlog_types::TlsConfig;

use crate::Properties;

/// How to reach the brokers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientSettings {
    /// The bootstrap brokers, as `HOST:PORT,…`.
    pub addrs: String,
    /// The client ID that is reported to the brokers.
    pub client_id: String,
    /// TLS is on if this names a CA certificate.
    pub tls: TlsConfig,
    /// All other settings, SASL among them. They override the fields above.
    pub properties: Properties,
}

/// What a [`Producer`](crate::Producer) writes to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducerSettings {
    /// How to reach the brokers.
    pub client: ClientSettings,
    /// The topic's name.
    pub topic: String,
    /// The size of the largest message, before compression.
    pub max_message_bytes: usize,
    /// The maximum number of messages in one request.
    pub batch_messages: usize,
}
