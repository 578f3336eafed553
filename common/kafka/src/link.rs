//! The librdkafka client that backs the producer.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rdkafka::ClientContext;
use rdkafka::admin::{AdminClient, AdminOptions, ResourceSpecifier};
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::error::KafkaError;
use rdkafka::producer::{
    BaseRecord, DeliveryResult, Producer as _, ProducerContext, ThreadedProducer,
};
use rdkafka::types::RDKafkaErrorCode as Code;
use tokio::runtime::Handle;
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::report::{Failure, Report, SizeLimit};
use crate::{Context, Error, ProducerSettings};

const PARTITION: i32 = 0;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The most that librdkafka sends in one request.
const MAX_REQUEST_BYTES: usize = 1_000_000_000;
/// An upper bound on the bytes that a request adds to its message.
const HEADER_BYTES: usize = 1024;
/// librdkafka's default.
const BATCH_BYTES: usize = 1_000_000;

const OWN_LIMIT: &str = "kafka-max-message-size in [syncer.to]";
const TOPIC_LIMIT: &str = "max.message.bytes of the topic";
const REQUEST_LIMIT: &str =
    "socket.request.max.bytes of the brokers and max.message.bytes of the topic";

/// The properties that users cannot override. With other values, librdkafka could drop a message
/// and send the next one, or never report a delivery.
const FIXED: [(&str, &str); 11] = [
    ("enable.idempotence", "true"),
    ("enable.gapless.guarantee", "true"),
    ("acks", "all"),
    ("request.required.acks", "all"),
    ("message.timeout.ms", "0"),
    ("delivery.timeout.ms", "0"),
    ("retries", "2147483647"),
    ("message.send.max.retries", "2147483647"),
    ("delivery.report.only.error", "false"),
    ("queue.buffering.max.messages", "2147483647"),
    ("queue.buffering.max.kbytes", "2147483647"),
];

pub(crate) struct Link(ThreadedProducer<Reporter>);

impl Link {
    pub(crate) fn check(settings: &ProducerSettings) -> Result<(), Error> {
        if settings.client.properties.get("transactional.id").is_some() {
            return Err(Error::Setting(
                "the drainer uses no transactions; remove transactional.id".into(),
            ));
        }
        settings.client.check(&FIXED)
    }

    pub(crate) async fn connect(
        settings: &ProducerSettings,
        reports: UnboundedSender<Report>,
    ) -> Result<(Self, SizeLimit), Error> {
        let owned = settings.clone();
        let connected = spawn_blocking(move || Self::connect_blocking(&owned, reports)).await;
        connected.unwrap_or_else(|error| Err(unreachable_topic(settings, error.to_string())))
    }

    fn connect_blocking(
        settings: &ProducerSettings,
        reports: UnboundedSender<Report>,
    ) -> Result<(Self, SizeLimit), Error> {
        Self::check(settings)?;
        let mut link = Self::new(settings, BATCH_BYTES, reports.clone())?;
        let leader =
            link.find_leader(&settings.topic).map_err(|why| unreachable_topic(settings, why))?;
        let admin = settings.client.create(&[], &[], Context::default())?;
        let topic = settings.topic.as_str();
        let topic_limit = read_size(&admin, ResourceSpecifier::Topic(topic), "max.message.bytes");
        let request_limit =
            read_size(&admin, ResourceSpecifier::Broker(leader), "socket.request.max.bytes");
        if topic_limit.is_some()
            && read_setting(&admin, ResourceSpecifier::Topic(topic), "compression.type").as_deref()
                == Some("zstd")
        {
            tracing::warn!(
                topic,
                "the topic compresses with zstd, which the arbiter cannot read; if you use one, \
                 change compression.type of the topic"
            );
        }

        let bytes = settings.max_message_bytes.min(MAX_REQUEST_BYTES - HEADER_BYTES);
        let mut limit = SizeLimit { bytes, setting: OWN_LIMIT };
        // A broker does not refuse a larger request. It closes the connection, and the client would
        // try again and again.
        if let Some(bytes) = request_limit.map(|bytes| bytes.saturating_sub(HEADER_BYTES))
            && bytes < limit.bytes
            && !compresses(settings)
        {
            limit = SizeLimit { bytes, setting: REQUEST_LIMIT };
        }
        match topic_limit {
            Some(topic_limit) if topic_limit < limit.bytes => tracing::warn!(
                topic,
                topic_limit,
                largest_message = limit.bytes,
                "the topic refuses large messages, and a large transaction would stop the drainer; \
                 raise max.message.bytes of the topic"
            ),
            Some(_) => {}
            None => tracing::warn!(
                topic,
                "cannot read max.message.bytes of the topic; check that the largest transaction \
                 fits, or allow DescribeConfigs"
            ),
        }
        // The topic's limit applies to a whole batch. Keep batches below it, or small messages
        // would fail.
        if let Some(batch_bytes) = topic_limit.filter(|bytes| *bytes < BATCH_BYTES) {
            link = Self::new(settings, batch_bytes.max(1), reports)?;
        }
        Ok((link, limit))
    }

    fn new(
        settings: &ProducerSettings,
        batch_bytes: usize,
        reports: UnboundedSender<Report>,
    ) -> Result<Self, Error> {
        let request_bytes = MAX_REQUEST_BYTES.to_string();
        let batch_bytes = batch_bytes.to_string();
        let batch_messages = settings.batch_messages.clamp(1, 1_000_000).to_string();
        let defaults = [
            ("message.max.bytes", request_bytes.as_str()),
            ("batch.size", batch_bytes.as_str()),
            ("batch.num.messages", batch_messages.as_str()),
            ("reconnect.backoff.max.ms", "2000"),
        ];
        let reporter =
            Reporter { context: Context::default(), reports, is_refused: AtomicBool::new(false) };
        settings.client.create(&defaults, &FIXED, reporter).map(Link)
    }

    /// Waits until the partition has a leader, and returns its id. The request makes the brokers
    /// create the topic.
    fn find_leader(&self, topic: &str) -> Result<i32, String> {
        let deadline = Instant::now() + CONNECT_TIMEOUT;
        loop {
            let problem = match self.0.client().fetch_metadata(Some(topic), REQUEST_TIMEOUT) {
                Ok(metadata) => {
                    let found = metadata.topics().first();
                    let mut partitions = found.into_iter().flat_map(|topic| topic.partitions());
                    if let Some(first) =
                        partitions.find(|it| it.id() == PARTITION && it.leader() >= 0)
                    {
                        return Ok(first.leader());
                    }
                    match found.and_then(|topic| topic.error()).map(Code::from) {
                        Some(Code::UnknownTopicOrPartition) => {
                            "it does not exist; create it".to_owned()
                        }
                        Some(Code::TopicAuthorizationFailed) => {
                            return Err("access is denied".to_owned());
                        }
                        Some(code) => code.to_string(),
                        None => "partition 0 has no leader".to_owned(),
                    }
                }
                Err(error) => {
                    self.0.context().context.last_failure().unwrap_or_else(|| error.to_string())
                }
            };
            if Instant::now() >= deadline || self.0.context().is_refused.load(Ordering::SeqCst) {
                return Err(problem);
            }
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    /// Copies the message into librdkafka's queue. Its delivery report arrives later.
    pub(crate) fn send(&self, topic: &str, number: u64, bytes: &[u8]) -> Result<(), Failure> {
        let record = BaseRecord::<(), _, _>::with_opaque_to(topic, number as usize);
        self.0
            .send(record.partition(PARTITION).payload(bytes))
            .map_err(|(error, _)| failure(&error, "message.max.bytes in [syncer.to.kafka]"))
    }

    /// Adds what the client knows about the cause of a failure.
    pub(crate) fn explain(&self, reason: String) -> String {
        let fatal = self.0.client().fatal_error().map(|(_, text)| text);
        match fatal.or_else(|| self.0.context().context.last_failure()) {
            Some(cause) => format!("{reason} (the client's last error: {cause})"),
            None => reason,
        }
    }
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Link").finish_non_exhaustive()
    }
}

fn unreachable_topic(settings: &ProducerSettings, reason: String) -> Error {
    Error::Unreachable {
        addrs: settings.client.addrs.clone(),
        topic: settings.topic.clone(),
        reason,
    }
}

fn compresses(settings: &ProducerSettings) -> bool {
    let codec = |name: &&str| settings.client.properties.get(name);
    ["compression.type", "compression.codec"].iter().filter_map(codec).any(|codec| codec != "none")
}

/// Reads a size from the settings of a topic or broker. Returns `None` if that fails.
fn read_size(admin: &AdminClient<Context>, of: ResourceSpecifier<'_>, name: &str) -> Option<usize> {
    read_setting(admin, of, name)?.parse().ok()
}

fn read_setting(
    admin: &AdminClient<Context>,
    of: ResourceSpecifier<'_>,
    name: &str,
) -> Option<String> {
    let options = AdminOptions::new().request_timeout(Some(CONNECT_TIMEOUT));
    let answers = Handle::current().block_on(admin.describe_configs([&of], &options)).ok()?;
    answers.first()?.as_ref().ok()?.get(name)?.value.clone()
}

fn failure(error: &KafkaError, size_setting: &'static str) -> Failure {
    match error.rdkafka_error_code() {
        Some(Code::MessageSizeTooLarge) => Failure::TooLarge { setting: size_setting },
        Some(Code::MessageBatchTooLarge) => {
            Failure::TooLarge { setting: "segment.bytes of the topic" }
        }
        Some(code) => Failure::Other(code.to_string()),
        None => Failure::Other(error.to_string()),
    }
}

/// The producer's callbacks. They run on librdkafka's thread.
struct Reporter {
    context: Context,
    reports: UnboundedSender<Report>,
    /// A broker has refused the account. Waiting would not help.
    is_refused: AtomicBool,
}

impl ClientContext for Reporter {
    fn log(&self, level: RDKafkaLogLevel, facility: &str, text: &str) {
        self.context.log(level, facility, text);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        let is_refused = error.rdkafka_error_code() == Some(Code::Authentication);
        self.context.error(error, reason);
        self.is_refused.fetch_or(is_refused, Ordering::SeqCst);
    }
}

impl ProducerContext for Reporter {
    type DeliveryOpaque = usize;

    fn delivery(&self, result: &DeliveryResult<'_>, number: usize) {
        let outcome = result.as_ref().map(drop).map_err(|(error, _)| failure(error, TOPIC_LIMIT));
        // The producer may be gone.
        let _ = self.reports.send(Report { number: number as u64, outcome });
    }
}
