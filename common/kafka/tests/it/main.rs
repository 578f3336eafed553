//! Tests of the producer with a real broker.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod topic;

use std::time::Duration;

use binlog_kafka::{ClientSettings, Error, Producer, ProducerSettings};
use binlog_testkit::{Authority, KafkaBroker};
use binlog_types::{CommitTs, TlsConfig};

const TOPIC_LIMIT: usize = 10_000;
const REQUEST_LIMIT: usize = 200_000;

fn settings(addrs: String, topic: &str, properties: &[(&str, &str)]) -> ProducerSettings {
    let properties = properties.iter().copied().collect();
    let client =
        ClientSettings { addrs, client_id: "test".into(), properties, ..Default::default() };
    ProducerSettings {
        client,
        topic: topic.into(),
        max_message_bytes: 1 << 30,
        batch_messages: 1024,
    }
}

/// Sends messages of these sizes, and returns them. The commit_ts of a message is its number.
fn send(producer: &mut Producer, sizes: &[usize]) -> Vec<Vec<u8>> {
    let send_one = |size: &usize| {
        let mut message = producer.sent().to_le_bytes().to_vec();
        message.resize(*size, 0);
        producer.send(CommitTs::new(producer.sent()), Ok(message.clone()));
        message
    };
    sizes.iter().map(send_one).collect()
}

/// One test for all, because a broker takes seconds to start.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn messages_arrive_once_in_order_and_without_a_hole() {
    let authority = Authority::new("kafka test").unwrap();
    let topic_limit = TOPIC_LIMIT.to_string();
    let request_limit = REQUEST_LIMIT.to_string();
    let limits =
        [("message.max.bytes", &*topic_limit), ("socket.request.max.bytes", &*request_limit)];
    let mut broker = KafkaBroker::start_secure(&authority, &limits).unwrap();
    no_message_follows_a_refused_one(&broker).await;
    the_limit_applies_after_compression(&broker).await;
    tls_and_sasl_work(&broker, &authority).await;
    a_killed_broker_gets_each_message_once(&mut broker).await;
}

async fn no_message_follows_a_refused_one(broker: &KafkaBroker) {
    // With 0 before it, the broker does not know the producer yet. 500 small messages exceed the
    // limit together.
    for (before, size, advice) in [
        (0, 2 * TOPIC_LIMIT, "max.message.bytes"),
        (500, 2 * TOPIC_LIMIT, "max.message.bytes"),
        (3, 2 * REQUEST_LIMIT, "socket.request.max.bytes"),
    ] {
        let topic = format!("refused-{before}");
        let mut producer =
            Producer::connect(settings(broker.address(), &topic, &[])).await.unwrap();
        let sent = send(&mut producer, &[vec![100; before], vec![size], vec![100; 500]].concat());
        let error = producer.wait_for(u64::MAX).await.unwrap_err();
        let Error::TooLarge { commit_ts, bytes, setting, .. } = error else { panic!("{error}") };
        assert_eq!((commit_ts.raw(), bytes), (before as u64, size));
        assert!(setting.starts_with(advice), "{setting}");
        send(&mut producer, &[100]);
        assert_eq!(producer.wait_for(u64::MAX).await.unwrap_err(), error);
        assert_eq!(producer.acknowledged(), before as u64);
        assert!(topic::read(broker, &topic) == sent[..before], "{topic}");
    }
}

async fn the_limit_applies_after_compression(broker: &KafkaBroker) {
    for codec in ["gzip", "lz4"] {
        let settings = settings(broker.address(), codec, &[("compression.type", codec)]);
        let mut producer = Producer::connect(settings).await.unwrap();
        let sent = send(&mut producer, &[2 * REQUEST_LIMIT]);
        producer.wait_for(1).await.unwrap();
        assert!(topic::read(broker, codec) == sent, "{codec}");
    }
}

async fn tls_and_sasl_work(broker: &KafkaBroker, authority: &Authority) {
    let own = authority.issue("client", "client").unwrap();
    let [ssl_ca, ssl_cert, ssl_key] =
        [authority.ca(), own.cert, own.key].map(|it| it.display().to_string());
    let tls = TlsConfig { ssl_ca, ssl_cert, ssl_key, ..TlsConfig::default() };
    let with_password = |password| {
        let account = [
            ("sasl.mechanism", "PLAIN"),
            ("sasl.username", KafkaBroker::USER),
            ("sasl.password", password),
        ];
        let mut settings = settings(broker.secure_address(), "secure", &account);
        settings.client.tls = tls.clone();
        settings
    };
    let mut producer = Producer::connect(with_password(KafkaBroker::PASSWORD)).await.unwrap();
    let sent = send(&mut producer, &[100]);
    producer.wait_for(1).await.unwrap();
    assert_eq!(topic::read(broker, "secure"), sent);
    let error = Producer::connect(with_password("not-this")).await.unwrap_err().to_string();
    assert!(error.contains("Authentication failed") && !error.contains("not-this"), "{error}");
}

async fn a_killed_broker_gets_each_message_once(broker: &mut KafkaBroker) {
    let mut producer = Producer::connect(settings(broker.address(), "killed", &[])).await.unwrap();
    let mut sent = send(&mut producer, &[1000; 2000]);
    producer.wait_for(100).await.unwrap();
    broker.kill9();
    sent.extend(send(&mut producer, &[1000; 100]));
    let patience = Duration::from_millis(300);
    if let Ok(result) = tokio::time::timeout(patience, producer.wait_for(u64::MAX)).await {
        panic!("the producer must wait for the broker, but returned {result:?}");
    }
    assert!(producer.acknowledged() <= 2000);
    broker.restart().unwrap();
    producer.wait_for(u64::MAX).await.unwrap();
    assert!(topic::read(broker, "killed") == sent);
}

#[test]
fn settings_that_could_lose_messages_are_refused() {
    let check =
        |name, value| Producer::check(&settings("localhost:1".into(), "t", &[(name, value)]));
    for (name, value) in [
        ("acks", "1"),
        ("request.required.acks", "0"),
        ("enable.idempotence", "false"),
        ("delivery.timeout.ms", "1000"),
        ("transactional.id", "a"),
        ("sasl.pasword", "secret"),
    ] {
        let error = check(name, value).unwrap_err().to_string();
        assert!(error.contains(name) && !error.contains("secret"), "{error}");
    }
    check("acks", "all").unwrap();
}
