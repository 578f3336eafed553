//! Reads a whole topic.

use std::time::Duration;

use binlog_kafka::rdkafka::consumer::{BaseConsumer, Consumer as _};
use binlog_kafka::rdkafka::{Message as _, Offset, TopicPartitionList};
use binlog_kafka::{ClientSettings, Context};
use binlog_testkit::KafkaBroker;

const LIMIT: Duration = Duration::from_secs(60);

/// Returns the values in partition 0. Checks that no message has a key or a header.
pub(crate) fn read(broker: &KafkaBroker, topic: &str) -> Vec<Vec<u8>> {
    let settings =
        ClientSettings { addrs: broker.address(), client_id: "test".into(), ..Default::default() };
    let properties =
        [("group.id", "test"), ("enable.auto.commit", "false"), ("fetch.wait.max.ms", "10")];
    let consumer: BaseConsumer<_> = settings.create(&properties, &[], Context::default()).unwrap();
    let (_, count) = consumer.fetch_watermarks(topic, 0, LIMIT).unwrap();
    let mut partitions = TopicPartitionList::new();
    partitions.add_partition_offset(topic, 0, Offset::Offset(0)).unwrap();
    consumer.assign(&partitions).unwrap();
    let next = |_| {
        let message = consumer.poll(LIMIT).unwrap().unwrap();
        assert!(message.key().is_none() && message.headers().is_none());
        message.payload().unwrap().to_vec()
    };
    (0..count).map(next).collect()
}
