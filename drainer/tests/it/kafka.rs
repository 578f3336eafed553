//! Writes to a real Kafka.

#[path = "../../../common/kafka/tests/it/topic.rs"]
mod topic;

use std::time::Duration;

use binlog_catalog::encode::{Mutation, delete_row, insert_row, prewrite_value};
use binlog_formats::messages::message;
use binlog_proto::binlog::{Binlog, BinlogType};
use binlog_testkit::{Client, KafkaBroker, Launch, Mariadb, Process, schema_of, wait_until};
use binlog_types::{SchemaVersion, TableId};
use prost::Message as _;
use tokio::task::block_in_place;

use crate::large::{row, table};
use crate::site::Site;

const LIMIT: Duration = Duration::from_secs(120);
const ROW_BYTES: usize = 1000;

/// Commits a transaction for each number of rows, all with one commit_ts.
async fn commit(client: &mut Client, transactions: &[i64]) -> u64 {
    let table = table(10, "t", 2, false);
    let insert = |id| insert_row(&table, id + 1, &row(id, &"x".repeat(ROW_BYTES))).unwrap();
    commit_changes(
        client,
        transactions.iter().map(|rows| (0..*rows).map(insert).collect()).collect(),
    )
    .await
}

async fn commit_changes(client: &mut Client, transactions: Vec<Vec<Mutation>>) -> u64 {
    let mut binlogs = Vec::new();
    for changes in transactions {
        let value = prewrite_value(SchemaVersion(2), vec![(TableId(10), changes)]);
        let prewrite = Binlog {
            tp: BinlogType::Prewrite as i32,
            start_ts: client.timestamps(1).await,
            prewrite_key: Some("key".into()),
            prewrite_value: Some(value),
            ..Binlog::default()
        };
        client.send(&prewrite).await.unwrap();
        binlogs.push(Binlog { tp: BinlogType::Commit as i32, prewrite_value: None, ..prewrite });
    }
    let commit_ts = client.timestamps(1).await;
    for binlog in binlogs {
        client.send(&Binlog { commit_ts, ..binlog }).await.unwrap();
    }
    commit_ts as u64
}

/// Starts the program. `to` continues the section `[syncer.to]`.
fn start(site: &Site, broker: &KafkaBroker, to: &str) -> Process {
    let config = site.path("drainer.toml");
    let file = format!(
        "[syncer]\ndb-type = 'kafka'\n[syncer.to]\nkafka-addrs = '{}'\n{to}",
        broker.address()
    );
    std::fs::write(&config, file).unwrap();
    Launch::embedded(env!("CARGO_BIN_EXE_drainer"), &site.path("cluster"), site.path("data"))
        .flags(&["-node-id=drainer-1", "-initial-commit-ts=1", "-memory-budget=1MiB"])
        .path("-config", &config)
        .start(&[])
        .unwrap()
}

/// The commit_ts and the number of rows of each message.
fn messages(broker: &KafkaBroker, topic: &str) -> Vec<(u64, usize)> {
    let summary = |bytes: Vec<u8>| {
        let message = message::Binlog::decode(&bytes[..]).unwrap();
        assert!(!message.has_details());
        let [table] = &message.dml_data.unwrap().tables[..] else { panic!("one table") };
        (message.commit_ts as u64, table.mutations.len())
    };
    topic::read(broker, topic).into_iter().map(summary).collect()
}

fn savepoint(site: &Site) -> u64 {
    let text = std::fs::read_to_string(site.path("data/savepoint")).unwrap_or_default();
    text.lines().find_map(|line| line.strip_prefix("commitTS = ")?.parse().ok()).unwrap_or(0)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn a_transaction_is_one_message_or_stops_the_drainer() {
    let site = Site::new();
    let broker = KafkaBroker::start(&[]).unwrap();
    let pump = site.pump("pump").await;
    let mut client = Client::connect(&pump.addr().to_string()).await;
    client.put_schema(schema_of(&[&table(10, "t", 2, false)]), 2).await;
    let topic = format!("{}_obinlog", client.hello.cluster_id);
    let already_sent = commit(&mut client, &[1]).await;
    let small = commit(&mut client, &[2]).await;
    // Both are larger than the memory budget and than the broker's limit.
    let large = commit(&mut client, &[12_000]).await;
    let shared = commit(&mut client, &[700; 8]).await;
    let last = commit(&mut client, &[3]).await;
    std::fs::create_dir(site.path("data")).unwrap();
    let of_the_original =
        format!("consistent = true\ncommitTS = {already_sent}\nschema-version = 2\n");
    std::fs::write(site.path("data/savepoint"), of_the_original).unwrap();

    block_in_place(|| {
        for (to, setting) in [
            ("", "max.message.bytes of the topic"),
            ("kafka-max-message-size = 9000", "kafka-max-message-size"),
        ] {
            let mut drainer = start(&site, &broker, to);
            let status = drainer.wait(LIMIT).unwrap();
            let log = drainer.output();
            assert_eq!(status.code(), Some(2), "{log}");
            assert_eq!(log.contains("the topic refuses large messages"), to.is_empty(), "{log}");
            let error =
                format!("commit_ts {large} is too large for the topic {topic}: its message has 12");
            assert!(log.contains(&error) && log.contains(&format!("Raise {setting}")), "{log}");
            assert!(savepoint(&site) < large);
        }
        let mut drainer = start(&site, &broker, "[syncer.to.kafka]\ncompression.type = 'lz4'");
        drainer.wait_for(LIMIT, "the checkpoint", |_| savepoint(&site) >= last).unwrap();
        assert!(drainer.stop(LIMIT).unwrap().success());
        let text = std::fs::read_to_string(site.path("data/savepoint")).unwrap();
        let (keys, _checksum) = text.split_once('#').unwrap();
        assert_eq!(
            keys,
            format!("consistent = true\ncommitTS = {}\nschema-version = 2\n", savepoint(&site))
        );
        // After a failure, the drainer may repeat a message.
        let mut found = messages(&broker, &topic);
        found.dedup_by(|a, b| a == b && a.0 == small);
        assert_eq!(found, [(small, 2), (large, 12_000), (shared, 5600), (last, 3)]);
    });
    pump.run_until(async {}).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn the_checkpoint_of_the_original_may_be_in_a_database() {
    let site = Site::new();
    let broker = KafkaBroker::start(&[]).unwrap();
    let server = Mariadb::start().unwrap();
    let pump = site.pump("pump").await;
    let mut client = Client::connect(&pump.addr().to_string()).await;
    client.put_schema(schema_of(&[&table(10, "t", 2, false)]), 2).await;
    let already_sent = commit(&mut client, &[1]).await;
    let new = commit(&mut client, &[2]).await;
    let json = |ts: u64| {
        format!(r#"{{"consistent":true,"commitTS":{ts},"ts-map":{{}},"schema-version":2}}"#)
    };
    block_in_place(|| {
        let of_the_original = format!(
            "create schema tidb_binlog; create table tidb_binlog.checkpoint(clusterID bigint \
             unsigned primary key, checkPoint MEDIUMTEXT); replace into tidb_binlog.checkpoint \
             values({}, '{}')",
            client.hello.cluster_id,
            json(already_sent)
        );
        server.sql(&of_the_original).unwrap();
        let to = format!(
            "topic-name = 'named'\n[syncer.to.checkpoint]\ntype = 'mysql'\nport = {}",
            server.port()
        );
        let mut drainer = start(&site, &broker, &to);
        let select =
            |what: &str| server.sql(&format!("select {what} from tidb_binlog.checkpoint")).unwrap();
        let saved =
            || select("json_value(checkPoint, '$.commitTS')").trim().parse::<u64>().unwrap();
        assert!(wait_until(LIMIT, || saved() >= new));
        assert!(drainer.stop(LIMIT).unwrap().success());
        assert_eq!(select("checkPoint").trim(), json(saved()));
        assert_eq!((messages(&broker, "named"), savepoint(&site)), (vec![(new, 2)], 0));
    });
    pump.run_until(async {}).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn a_deleted_row_has_the_values_of_its_virtual_columns() {
    let site = Site::new();
    let broker = KafkaBroker::start(&[]).unwrap();
    let pump = site.pump("pump").await;
    let mut client = Client::connect(&pump.addr().to_string()).await;
    let mut table = table(10, "t", 2, false);
    table.columns[1].generated_expr = "hex(`id`)".to_owned();
    client.put_schema(schema_of(&[&table]), 2).await;
    let delete = delete_row(&table, 1, &row(10, "A")).unwrap();
    let commit_ts = commit_changes(&mut client, vec![vec![delete]]).await;
    block_in_place(|| {
        let mut drainer = start(&site, &broker, "topic-name = 'virtual'");
        drainer.wait_for(LIMIT, "the checkpoint", |_| savepoint(&site) >= commit_ts).unwrap();
        let message = message::Binlog::decode(&topic::read(&broker, "virtual")[0][..]).unwrap();
        let value = &message.dml_data.unwrap().tables[0].mutations[0].row.columns[1];
        assert_eq!(value.string_value(), b"A");
    });
    pump.run_until(async {}).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn a_topic_that_compresses_with_zstd_gets_a_warning() {
    let site = Site::new();
    let broker = KafkaBroker::start(&[("compression.type", "zstd")]).unwrap();
    block_in_place(|| {
        start(&site, &broker, "").wait_for_output("compresses with zstd", LIMIT).unwrap()
    });
}

#[test]
fn wrong_settings_are_refused_by_name() {
    type Change = fn(&mut binlog_drainer::Destination);
    let changes: [(Change, &str); 3] = [
        (|to| to.zookeeper_addrs = "zk:2181".into(), "name the brokers in kafka-addrs"),
        (|to| to.topic_name = "a b".into(), "invalid topic-name"),
        (|to| to.kafka = [("acks", "1")].into_iter().collect(), "acks is always"),
    ];
    for (change, expected) in changes {
        let mut config = Site::new().config();
        config.syncer.db_type = "kafka".into();
        change(&mut config.syncer.to);
        let error = config.validate().unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}
