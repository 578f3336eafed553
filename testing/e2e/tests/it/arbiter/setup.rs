//! A topic, a destination, and the arbiter between them.

use std::path::PathBuf;
use std::time::Duration;

use binlog_e2e::program;
use binlog_kafka::rdkafka::admin::{AdminClient, AdminOptions};
use binlog_kafka::rdkafka::client::DefaultClientContext;
use binlog_kafka::rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use binlog_kafka::rdkafka::{ClientConfig, Offset, TopicPartitionList};
use binlog_testkit::{DatabaseContents, KafkaBroker, Process, SqlServer, wait_until};

use crate::sqlite;
use crate::support::file_checkpoint;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(180);

pub(crate) struct Topic {
    address: String,
    pub(crate) name: String,
}

impl Topic {
    pub(crate) fn new(broker: &KafkaBroker, name: &str) -> Self {
        Topic { address: broker.address(), name: name.to_owned() }
    }

    fn client(&self) -> ClientConfig {
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", &self.address);
        config
    }

    pub(crate) fn send(&self, messages: &[impl AsRef<[u8]>]) {
        let mut config = self.client();
        // The broker limits the compressed size.
        config
            .set("enable.idempotence", "true")
            .set("compression.type", "gzip")
            .set("message.max.bytes", "100000000");
        let producer: BaseProducer = config.create().unwrap();
        for message in messages {
            let record =
                BaseRecord::<(), [u8]>::to(&self.name).partition(0).payload(message.as_ref());
            producer.send(record).map_err(|(error, _)| error).unwrap();
        }
        producer.flush(TIMEOUT).unwrap();
    }

    /// Deletes messages as the retention does.
    pub(crate) async fn delete_before(&self, offset: i64) {
        let admin: AdminClient<DefaultClientContext> = self.client().create().unwrap();
        let mut partitions = TopicPartitionList::new();
        partitions.add_partition_offset(&self.name, 0, Offset::Offset(offset)).unwrap();
        let options =
            AdminOptions::new().request_timeout(Some(TIMEOUT)).operation_timeout(Some(TIMEOUT));
        let deleted = admin.delete_records(&partitions, &options).await.unwrap();
        assert_eq!(deleted.elements()[0].offset(), Offset::Offset(offset));
    }
}

pub(crate) enum Destination {
    Server(Box<SqlServer>),
    File(PathBuf),
}

impl Destination {
    pub(crate) fn start_arbiter(&self, topic: &Topic, flags: &[&str]) -> Process {
        let own = [
            "-addr=127.0.0.1:0".to_owned(),
            format!("-up.kafka-addrs={}", topic.address),
            format!("-up.topic={}", topic.name),
            "-down.host=127.0.0.1".to_owned(),
            match self {
                Destination::Server(server) => format!("-down.port={}", server.port()),
                Destination::File(file) => format!("-down.path={}", file.display()),
            },
        ];
        let args = own.iter().map(String::as_str).chain(flags.iter().copied());
        Process::start_with_env(program("arbiter"), args, &[("TZ", "UTC")]).unwrap()
    }

    fn checkpoint(&self, topic: &Topic) -> Option<u64> {
        let sql = format!(
            "SELECT ts FROM tidb_binlog.arbiter_checkpoint WHERE topic_name = '{}'",
            topic.name
        );
        match self {
            Destination::Server(server) => server.sql(&sql).ok()?.trim().parse().ok(),
            Destination::File(file) => file_checkpoint(file),
        }
    }

    pub(crate) fn wait_for(&self, arbiter: &mut Process, topic: &Topic, commit_ts: u64) {
        let is_there = || self.checkpoint(topic).is_some_and(|reached| reached >= commit_ts);
        wait_until(TIMEOUT, || is_there() || !arbiter.is_running());
        assert!(is_there(), "the arbiter does not get to {commit_ts}:\n{}", arbiter.output());
    }

    /// Runs an arbiter up to `commit_ts`, and stops it. Returns its log.
    pub(crate) fn apply(&self, topic: &Topic, commit_ts: u64, flags: &[&str]) -> String {
        let mut arbiter = self.start_arbiter(topic, flags);
        arbiter.wait_for_output("reading the topic", TIMEOUT).unwrap();
        self.wait_for(&mut arbiter, topic, commit_ts);
        assert!(arbiter.stop(TIMEOUT).unwrap().success(), "{}", arbiter.output());
        arbiter.output()
    }

    /// Runs an arbiter that must end with this exit code and message.
    pub(crate) fn fails(&self, topic: &Topic, flags: &[&str], code: i32, message: &str) {
        let mut arbiter = self.start_arbiter(topic, flags);
        assert_eq!(arbiter.wait(TIMEOUT).unwrap().code(), Some(code), "{}", arbiter.output());
        assert!(arbiter.output().contains(message), "{message}:\n{}", arbiter.output());
    }

    pub(crate) fn sql(&self, statements: &str) -> String {
        let Destination::Server(server) = self else { unreachable!("only servers are asked") };
        server.sql(statements).unwrap().trim().to_owned()
    }

    pub(crate) async fn contents(&self) -> DatabaseContents {
        match self {
            Destination::Server(server) => server.dump_all().unwrap(),
            Destination::File(file) => sqlite::contents(file).await,
        }
    }
}
