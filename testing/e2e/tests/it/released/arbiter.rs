//! The tables of arbiters that were killed in the middle of a topic, in MariaDB and in SQLite.

use binlog_formats::messages::message::Binlog;
use binlog_testkit::{Comparison, KafkaBroker, Mariadb, assert_same, fixtures};
use bytes::Bytes;
use prost::Message as _;

use super::frozen::Folder;
use crate::arbiter::setup::{Destination, Topic};

/// No binlog has the rows that the DDLs at these offsets bring back or move.
const SKIPPED: [usize; 5] = [58, 61, 62, 86, 88];
const KILLED_AT: usize = 100;

fn messages() -> Vec<Bytes> {
    fixtures::kafka_messages("ddl-all/messages").unwrap()
}

/// Lets an arbiter apply the first `count` messages, and kills it.
fn apply(destination: &Destination, topic: &Topic, count: usize) {
    let messages = messages();
    let commit_ts =
        |offset: usize| Binlog::decode(messages[offset].clone()).unwrap().commit_ts as u64;
    let skipped = SKIPPED.map(|offset| commit_ts(offset).to_string()).join(",");
    let mut arbiter = destination.start_arbiter(topic, &["-up.skip-commit-ts", &skipped]);
    destination.wait_for(&mut arbiter, topic, commit_ts(count - 1));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "./dev freeze"]
async fn freeze() {
    let broker = KafkaBroker::start(&[]).unwrap();
    let folder = Folder::new();
    let topic = Topic::new(&broker, "frozen");
    topic.send(&messages()[..KILLED_AT]);
    apply(&Destination::File(folder.root().join("copy.db")), &topic, KILLED_AT);
    let server = Destination::Server(Box::new(Mariadb::start().unwrap()));
    apply(&server, &topic, KILLED_AT);
    let Destination::Server(server) = server else { unreachable!() };
    folder.save_databases("copy.sql", &server);
    folder.freeze("arbiter");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn an_arbiter_continues_at_its_bookmark() {
    let broker = KafkaBroker::start(&[]).unwrap();
    let topic = Topic::new(&broker, "frozen");
    topic.send(&messages());
    // An arbiter that began anew would miss these.
    topic.delete_before(KILLED_AT as i64 - 1).await;
    let complete =
        |all: binlog_testkit::DatabaseContents| all.without("d1", "trunc_old").without("d1", "p");
    let truth = complete(fixtures::contents("kafka/ddl-all", "end").unwrap());
    for folder in Folder::of_all_releases("arbiter") {
        let server = Destination::Server(Box::new(folder.server_with("copy.sql")));
        for destination in [server, Destination::File(folder.root().join("copy.db"))] {
            apply(&destination, &topic, messages().len());
            assert_same(&truth, &complete(destination.contents().await), &Comparison::exact());
        }
    }
}
