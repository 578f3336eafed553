//! The settings of `db-type = "kafka"`.

use std::path::Path;

use binlog_kafka::{ClientSettings, Producer, ProducerSettings};
use binlog_sink::TopicDestination;
use binlog_types::ClusterId;

use crate::error::refuse;
use crate::{Destination, Error};

const MAX_TOPIC_CHARS: usize = 249;

/// Checks the settings. The topic is empty if it has the default name: see [`with_default_topic`].
pub(crate) fn parse(
    to: &Destination,
    data_dir: &Path,
    env: &impl Fn(&str) -> Option<String>,
) -> Result<TopicDestination, Error> {
    // With zookeeper-addrs, the Go implementation ignores kafka-addrs, so falling back to
    // kafka-addrs could reach the wrong brokers.
    if !to.zookeeper_addrs.is_empty() {
        return refuse(
            "the drainer does not ask ZooKeeper for the brokers: remove zookeeper-addrs, and name \
             the brokers in kafka-addrs",
        );
    }
    let topic = &to.topic_name;
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    if topic.len() > MAX_TOPIC_CHARS || !topic.chars().all(is_allowed) {
        return refuse(format!(
            "invalid topic-name {topic:?}: use up to {MAX_TOPIC_CHARS} letters, digits, dots, \
             underscores and hyphens"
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
pub(crate) fn with_default_topic(
    mut destination: TopicDestination,
    cluster: ClusterId,
) -> TopicDestination {
    if destination.producer.topic.is_empty() {
        destination.producer.topic = format!("{cluster}_obinlog");
    }
    destination
}
