//! Applies the messages of the Go drainer, and compares the destination with TiDB's tables.

use binlog_formats::messages::message::Binlog;
use binlog_testkit::{Comparison, DatabaseContents, KafkaBroker, Mariadb, assert_same, fixtures};
use bytes::Bytes;
use prost::Message as _;

use super::setup::{Destination, Topic};
use crate::sqlite;

fn commit_ts(message: &Bytes) -> u64 {
    Binlog::decode(message.clone()).unwrap().commit_ts as u64
}

/// Applies a capture to a MariaDB and to a SQLite file, with a restart in the middle. Skips the
/// DDLs at the offsets that `skipped` returns for a file (true) or a server. Returns TiDB's tables,
/// and those of both destinations.
async fn apply(name: &str, skipped: impl Fn(bool) -> Vec<usize>) -> [DatabaseContents; 3] {
    let broker = KafkaBroker::start(&[]).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let topic = Topic::new(&broker, &format!("arbiter-{name}"));
    let messages = fixtures::kafka_messages(&format!("{name}/messages")).unwrap();
    let server = Destination::Server(Box::new(Mariadb::start().unwrap()));
    let file = Destination::File(folder.path().join("copy.db"));
    let (first, second) = messages.split_at(messages.len() / 2);
    for part in [first, second] {
        topic.send(part);
        for (destination, is_file) in [(&server, false), (&file, true)] {
            let skips: Vec<String> =
                skipped(is_file).iter().map(|at| commit_ts(&messages[*at]).to_string()).collect();
            let end = part.iter().map(commit_ts).max().unwrap();
            destination.apply(&topic, end, &[&format!("-up.skip-commit-ts={}", skips.join(","))]);
        }
    }
    [
        fixtures::contents(&format!("kafka/{name}"), "end").unwrap(),
        server.contents().await,
        file.contents().await,
    ]
}

/// With its 16 workers, the Go implementation stops at keys that only a collation or a prefix makes
/// equal.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn every_type() {
    // TiDB's TTL worker deleted a row without a binlog.
    let [truth, server, file] =
        apply("types", |_| Vec::new()).await.map(|all| all.without("types_tidb", "ttlt"));
    // MariaDB writes some doubles without an exponent.
    let comparison = Comparison::with_mariadb()
        .numeric("types", "floats", "d")
        .numeric("types_v1", "floats", "d");
    assert_same(&truth, &server, &comparison);
    assert_same(&truth, &file, &sqlite::comparison());
}

/// The Go implementation stops at the RENAME into another database.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn every_ddl() {
    // No binlog has the rows of a FLASHBACK (58), of a RECOVER after a DROP (61, 62), or of
    // partitions (86, 88).
    let skipped = |is_file| if is_file { vec![58, 61, 62, 86, 88] } else { vec![58, 61, 62] };
    let [truth, server, file] = apply("ddl-all", skipped).await;
    let truth = truth.without("d1", "trunc_old");
    assert_same(&truth, &server, &Comparison::exact());
    assert_same(&truth.without("d1", "p"), &file.without("d1", "p"), &Comparison::exact());
}

/// The drainer was killed twice. The last transaction is decoded in chunks.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn repeated_messages() {
    let [truth, server, file] = apply("restart", |_| Vec::new()).await;
    assert_same(&truth, &server, &Comparison::exact());
    assert_same(&truth, &file, &Comparison::exact());
}
