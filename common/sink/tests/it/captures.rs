//! Replays captures of a real TiDB, and compares the destination with TiDB's tables.

use binlog_catalog::{Event, SchemaChange};
use binlog_sink::{RecycleBin, Sink, SinkOptions};
use binlog_testkit::{Comparison, DatabaseContents, assert_same, fixtures};

use crate::replay::events;
use crate::sqlite;
use crate::support::{Database, options};

async fn drain(name: &str, database: &Database) {
    let mut sink = database.open().await;
    for chunk in events(name).chunks(397) {
        sink.apply(chunk.to_vec()).await.unwrap();
    }
    sink.close().await.unwrap();
}

fn expected(name: &str) -> DatabaseContents {
    fixtures::contents(name, "end").unwrap()
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn seed_and_txn() {
    for database in Database::all() {
        drain("seed", &database).await;
        assert_same(&expected("seed"), &database.contents().await, &Comparison::exact());
    }
    for database in Database::all() {
        drain("txn", &database).await;
        assert_same(&expected("txn"), &database.contents().await, &Comparison::exact());
    }
}

/// TiDB's TTL worker deleted a row of `types_tidb.ttlt` without a binlog.
fn without_ttl(contents: DatabaseContents) -> DatabaseContents {
    contents.without("types_tidb", "ttlt")
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn every_type_in_a_server() {
    for server in Database::servers() {
        drain("types", &server).await;
        // MariaDB writes some doubles without an exponent.
        let mut comparison = Comparison::with_mariadb()
            .numeric("types", "floats", "d")
            .numeric("types_v1", "floats", "d");
        if server.name() == "MySQL" {
            comparison = comparison.json("types", "jsons", "j").json("types_v1", "jsons", "j");
        }
        assert_same(
            &without_ttl(expected("types")),
            &without_ttl(server.contents().await),
            &comparison,
        );
    }
}

#[tokio::test]
async fn every_type_in_sqlite() {
    let file = Database::file();
    drain("types", &file).await;
    let comparison = sqlite::comparison();
    assert_same(&without_ttl(expected("types")), &without_ttl(file.contents().await), &comparison);
}

/// The recycle bin also restores rows that no binlog has, after RECOVER and FLASHBACK:
/// `d1.trunc_old`, `d1.rec_me` and `fb2.t`. The test opens a new sink after each DDL, because the
/// destination itself lists the kept tables.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn every_ddl() {
    for database in Database::all() {
        let recycle_bin = RecycleBin::For(std::time::Duration::from_secs(86_400));
        let options = SinkOptions { recycle_bin, ..options() };
        let mut sink = Sink::open(&database.destination(), options.clone()).await.unwrap();
        for event in events("ddl") {
            let keeps = matches!(&event, Event::Ddl(ddl) if ddl.changes.iter().any(is_kept));
            sink.apply(vec![event]).await.unwrap();
            if keeps {
                sink.close().await.unwrap();
                sink = Sink::open(&database.destination(), options.clone()).await.unwrap();
            }
        }
        sink.close().await.unwrap();
        let mut actual = database.contents().await;
        actual.tables.retain(|(schema, _), _| !schema.starts_with("tidb_binlog"));
        assert_same(&expected("ddl"), &actual, &Comparison::exact());
    }
}

fn is_kept(change: &SchemaChange) -> bool {
    matches!(
        change,
        SchemaChange::DropDatabase { .. }
            | SchemaChange::DropTable(_)
            | SchemaChange::TruncateTable { .. }
    )
}

/// Without the recycle bin, or if it lacks the table, a recovery is an error.
#[tokio::test]
async fn tables_outside_the_recycle_bin_cannot_be_recovered() {
    let database = Database::file();
    let mut sink = database.open().await;
    let mut failed = None;
    for event in events("ddl") {
        if let Err(error) = sink.apply(vec![event]).await {
            failed = Some(error);
            break;
        }
    }
    let error = failed.expect("the first recovery cannot be done");
    assert!(matches!(error, binlog_sink::Error::Unsupported { .. }), "{error}");
    assert!(error.to_string().contains("recycle-bin"), "{error}");
}
