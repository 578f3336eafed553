//! The Kafka client, built on librdkafka.
//!
//! This crate is internal: its items may change in any release.
//!
//! - [`ClientSettings`] configure the connection to the brokers: addresses, TLS, and any other
//!   librdkafka property.
//! - [`Producer`] writes messages to partition 0 in order and without gaps, and reports which of
//!   them are acknowledged.
//! - `Consumer` reads a topic.
//! - `Context` forwards librdkafka's log messages to our log.
//!
//! Without the feature `client`, librdkafka is not built, and a producer refuses to connect.

#[cfg(feature = "client")]
mod client;
#[cfg(feature = "client")]
mod consumer;
mod error;
#[cfg_attr(not(feature = "client"), path = "no_link.rs")]
mod link;
mod producer;
mod properties;
mod report;
mod settings;

#[cfg(feature = "client")]
pub use client::Context;
#[cfg(feature = "client")]
pub use consumer::{Consumer, ReadError, ReceivedMessage};
pub use error::Error;
pub use producer::Producer;
pub use properties::Properties;
#[cfg(feature = "client")]
pub use rdkafka;
pub use settings::{ClientSettings, ProducerSettings};
