//! The settings of `db-type = "kafka"`.

use std::path::Path;

use binlog_cli::{Flag, Group};
use binlog_kafka::{ClientSettings, Producer, ProducerSettings};
use binlog_sink::TopicDestination;
use binlog_types::ClusterId;

use crate::settings::refuse;
use crate::{Destination, Error};

const MAX_TOPIC_CHARS: usize = 249;

pub(crate) const FLAGS: Group = Group::new(
    "Kafka",
    &[
        Flag::in_file(
            "syncer.to.kafka-addrs",
            "HOST:PORT,…",
            "Some of the brokers. Default: $KAFKA_ADDRS, or 127.0.0.1:9092.",
        ),
        Flag::in_file(
            "syncer.to.topic-name",
            "NAME",
            "The topic. Default: the cluster's id, then `_obinlog`.",
        ),
        Flag::in_file("syncer.to.kafka-client-id", "NAME", "The name by which the brokers know the drainer.")
            .default("tidb_binlog"),
        Flag::in_file(
            "syncer.to.kafka-max-message-size",
            "BYTES",
            "A transaction with a larger message stops the drainer. Default and maximum: just under 1 GB.",
        ),
        Flag::in_file("syncer.to.kafka-max-messages", "N", "The most messages in one request.")
            .default("1024"),
        Flag::in_file(
            "syncer.to.kafka.*",
            "VALUE",
            "Properties of librdkafka, such as `compression.type` or `sasl.username`.",
        ),
        Flag::in_file("syncer.to.kafka-version", "VERSION", "Ignored: the drainer asks the brokers."),
        Flag::in_file("syncer.to.zookeeper-addrs", "HOST:PORT,…", "Refused: set `kafka-addrs` instead."),
    ],
);

/// Checks the settings. The topic is empty if it has the default name: see [`of_cluster`].
pub(crate) fn parse(
    to: &Destination,
    data_dir: &Path,
    env: &impl Fn(&str) -> Option<String>,
) -> Result<TopicDestination, Error> {
    // The original then ignores kafka-addrs, so those may name other brokers.
    if !to.zookeeper_addrs.is_empty() {
        return refuse(
            "the drainer does not ask ZooKeeper for the brokers: remove zookeeper-addrs, and name the brokers in kafka-addrs",
        );
    }
    let topic = &to.topic_name;
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    if topic.len() > MAX_TOPIC_CHARS || !topic.chars().all(is_allowed) {
        return refuse(format!(
            "invalid topic-name {topic:?}: use up to {MAX_TOPIC_CHARS} letters, digits, dots, underscores and hyphens"
        ));
    }
    let text = |value: &str| Some(value.to_owned()).filter(|value| !value.is_empty());
    let positive = |value: i64| usize::try_from(value).ok().filter(|value| *value > 0);
    let addrs = text(&to.kafka_addrs).or_else(|| text(&env("KAFKA_ADDRS")?));
    let producer = ProducerSettings {
        client: ClientSettings {
            addrs: addrs.unwrap_or_else(|| "127.0.0.1:9092".to_owned()),
            client_id: text(&to.kafka_client_id).unwrap_or_else(|| "tidb_binlog".to_owned()),
            tls: to.security.clone(),
            properties: to.kafka.clone(),
        },
        topic: topic.clone(),
        max_message_bytes: positive(to.kafka_max_message_size).unwrap_or(1 << 30),
        batch_messages: positive(to.kafka_max_messages).unwrap_or(1024),
    };
    Producer::check(&producer).map_err(|error| Error::Config(error.to_string()))?;
    Ok(TopicDestination { producer, savepoint: data_dir.join("savepoint") })
}

/// Fills in the default name of the topic.
pub(crate) fn of_cluster(mut destination: TopicDestination, cluster: ClusterId) -> TopicDestination {
    if destination.producer.topic.is_empty() {
        destination.producer.topic = format!("{cluster}_obinlog");
    }
    destination
}
