//! The bare producer: sends ready-made messages to Kafka, as fast as the broker acknowledges them.

use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use binlog_formats::messages::message::Binlog;
use binlog_kafka::rdkafka::consumer::{BaseConsumer, Consumer as _};
use binlog_kafka::rdkafka::producer::{
    BaseRecord, DefaultProducerContext, Producer as _, ThreadedProducer,
};
use binlog_kafka::rdkafka::{Message as _, Offset, TopicPartitionList};
use binlog_kafka::{ClientSettings, Context};
use binlog_testkit::KafkaBroker;
use binlog_types::CommitTs;
use prost::Message as _;

/// The topic of the drainer.
pub(super) const TOPIC: &str = "drainer";
const COPY: &str = "bare";
const LIMIT: Duration = Duration::from_secs(300);

/// Sends the drainer's messages after `after` to another topic. Returns how long that took, and
/// their bytes.
pub(super) fn copy(broker: &KafkaBroker, after: CommitTs) -> anyhow::Result<(Duration, u64)> {
    let settings = ClientSettings {
        addrs: broker.address(),
        client_id: COPY.to_owned(),
        ..Default::default()
    };
    let messages = read(&settings, after)?;
    let properties = [
        ("enable.idempotence", "true"),
        ("message.max.bytes", "100000000"),
        ("queue.buffering.max.messages", "2147483647"),
        ("queue.buffering.max.kbytes", "2147483647"),
    ];
    let producer: ThreadedProducer<_> =
        settings.create(&properties, &[], DefaultProducerContext)?;
    let send = |messages: &[Vec<u8>]| {
        for message in messages {
            let record = BaseRecord::<(), _>::to(COPY).partition(0).payload(message);
            producer.send(record).map_err(|(error, _)| error)?;
        }
        // `flush` polls only every 100 ms.
        let begun = Instant::now();
        while producer.in_flight_count() > 0 {
            ensure!(begun.elapsed() < LIMIT, "the broker does not acknowledge the messages");
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    };
    // This creates the topic.
    send(&[Vec::new()])?;
    let begun = Instant::now();
    send(&messages)?;
    let elapsed = begun.elapsed();
    let (_, written) = producer.client().fetch_watermarks(COPY, 0, LIMIT)?;
    ensure!(written as usize == messages.len() + 1, "the broker has refused messages");
    Ok((elapsed, messages.iter().map(|message| message.len() as u64).sum()))
}

fn read(settings: &ClientSettings, after: CommitTs) -> anyhow::Result<Vec<Vec<u8>>> {
    let properties =
        [("group.id", COPY), ("enable.auto.commit", "false"), ("fetch.queue.backoff.ms", "10")];
    let consumer: BaseConsumer<_> = settings.create(&properties, &[], Context::default())?;
    let (_, count) = consumer.fetch_watermarks(TOPIC, 0, LIMIT)?;
    let mut partitions = TopicPartitionList::new();
    partitions.add_partition_offset(TOPIC, 0, Offset::Beginning)?;
    consumer.assign(&partitions)?;
    let mut messages = Vec::new();
    for _ in 0..count {
        let message = consumer.poll(LIMIT).context("the broker sends no message")??;
        let bytes = message.payload().unwrap_or_default();
        if !messages.is_empty() || Binlog::decode(bytes)?.commit_ts > after.as_i64() {
            messages.push(bytes.to_vec());
        }
    }
    Ok(messages)
}
