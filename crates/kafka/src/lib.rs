//! Connects to Kafka through librdkafka.
//!
//! - [`ClientSettings`] say how to reach the brokers: addresses, TLS, and any other property of librdkafka.
//! - `Context` writes librdkafka's log to ours.
//!
//! Without the feature `client`, librdkafka is not built, and only the settings exist.

#[cfg(feature = "client")]
mod client;
mod error;
mod properties;
mod settings;

#[cfg(feature = "client")]
pub use client::Context;
pub use error::Error;
pub use properties::Properties;
#[cfg(feature = "client")]
pub use rdkafka;
pub use settings::ClientSettings;
