//! Creates a librdkafka client from the configuration, and forwards its log messages.

use std::time::Duration;

use parking_lot::Mutex;
use rdkafka::config::{FromClientConfigAndContext, RDKafkaLogLevel};
use rdkafka::consumer::ConsumerContext;
use rdkafka::error::KafkaError;
use rdkafka::{ClientConfig, ClientContext};
use tokio::time::Instant;

use crate::{ClientSettings, Error};

/// The minimum time between two warnings. librdkafka reports dozens of failed connections a second.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

impl ClientSettings {
    /// Creates a producer, a consumer or an admin client. It connects later, in the background.
    ///
    /// The user's properties override `defaults`, and must not differ from `fixed`. List every
    /// alias of a fixed property, because librdkafka has two names for some.
    ///
    /// # Errors
    /// When a property is unknown, has an invalid value, or differs from a fixed one.
    pub fn create<C: ClientContext, T: FromClientConfigAndContext<C>>(
        &self,
        defaults: &[(&str, &str)],
        fixed: &[(&str, &str)],
        context: C,
    ) -> Result<T, Error> {
        self.config(defaults, fixed)?.create_with_context(context).map_err(setting_error)
    }

    /// Checks the names and values of the properties as [`Self::create`] does, but creates no
    /// client.
    ///
    /// # Errors
    /// As [`Self::create`].
    pub fn check(&self, fixed: &[(&str, &str)]) -> Result<(), Error> {
        self.config(&[], fixed)?.create_native_config().map(drop).map_err(setting_error)
    }

    fn config(
        &self,
        defaults: &[(&str, &str)],
        fixed: &[(&str, &str)],
    ) -> Result<ClientConfig, Error> {
        let mut config = ClientConfig::new();
        // Only the property `debug` makes librdkafka write at this level.
        config.set_log_level(RDKafkaLogLevel::Debug);
        config.set("bootstrap.servers", &self.addrs).set("client.id", &self.client_id);
        config.set("socket.keepalive.enable", "true");
        // librdkafka ignores SASL credentials unless the protocol names SASL.
        let sasl = self.properties.iter().any(|(name, _)| name.starts_with("sasl."));
        let protocol = match (sasl, self.tls.is_on()) {
            (false, false) => "plaintext",
            (false, true) => "ssl",
            (true, false) => "sasl_plaintext",
            (true, true) => "sasl_ssl",
        };
        config.set("security.protocol", protocol);
        let files = [
            ("ssl.ca.location", self.tls.ssl_ca.as_str()),
            ("ssl.certificate.location", self.tls.ssl_cert.as_str()),
            ("ssl.key.location", self.tls.ssl_key.as_str()),
        ];
        let files = files.into_iter().filter(|(_, path)| self.tls.is_on() && !path.is_empty());
        for (name, value) in files.chain(defaults.iter().copied()).chain(self.properties.iter()) {
            config.set(name, value);
        }
        for (name, value) in fixed {
            if self.properties.get(name).is_some_and(|given| given != *value) {
                return Err(Error::Setting(format!(
                    "{name} is always {value:?}, so that no message is lost; remove it"
                )));
            }
            config.set(*name, *value);
        }
        Ok(config)
    }
}

fn setting_error(error: KafkaError) -> Error {
    Error::Setting(match error {
        // The text of this error contains the value, which may be a password.
        KafkaError::ClientConfig(_, description, _, _) => description,
        KafkaError::ClientCreation(description) => description,
        other => other.to_string(),
    })
}

/// Forwards librdkafka's log messages to our log, and remembers why the last connection failed.
#[derive(Debug, Default)]
pub struct Context {
    last_failure: Mutex<Option<String>>,
    warned_at: Mutex<Option<Instant>>,
}

impl Context {
    /// Why the last connection failed, which the error of a timed-out request does not reveal.
    /// librdkafka reports failures only while its client is polled.
    pub fn last_failure(&self) -> Option<String> {
        self.last_failure.lock().clone()
    }
}

impl ClientContext for Context {
    fn log(&self, level: RDKafkaLogLevel, facility: &str, text: &str) {
        // FAIL repeats what the `error` callback logs. CONFWARN only names properties for another
        // kind of client.
        if matches!(facility, "FAIL" | "CONFWARN") || matches!(level, RDKafkaLogLevel::Debug) {
            tracing::debug!(facility, text, "the Kafka client reports");
        } else if matches!(level, RDKafkaLogLevel::Notice | RDKafkaLogLevel::Info) {
            tracing::info!(facility, text, "the Kafka client reports");
        } else {
            tracing::warn!(facility, text, "the Kafka client reports");
        }
    }

    fn error(&self, error: KafkaError, reason: &str) {
        // AllBrokersDown follows each connection failure, and would hide its cause.
        if error.rdkafka_error_code() != Some(rdkafka::types::RDKafkaErrorCode::AllBrokersDown) {
            *self.last_failure.lock() = Some(reason.to_owned());
            if self.warned_at.lock().is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
                *self.warned_at.lock() = Some(Instant::now());
                tracing::warn!(reason, "a request to Kafka has failed");
            }
        }
    }
}

impl ConsumerContext for Context {}
