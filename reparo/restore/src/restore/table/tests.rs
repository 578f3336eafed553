//! The record of restores in real databases.

use binlog_sink::{Sink, SinkOptions};
use binlog_sql_client::MySqlDestination;
use binlog_testkit::SqlServer;
use binlog_types::CommitTs;

use super::*;

fn row(stage: Stage) -> RestoreRow {
    RestoreRow {
        identity: "cluster 7, tables grün.é'\"´漢字".to_owned(),
        stage,
        after: Some(CommitTs::new(5)),
        through: CommitTs::new(9),
        first_event: None,
        gaps: vec!["(1, 2] purged by gc (pump ü)".to_owned(), "(3, 4] it's gone".to_owned()],
    }
}

fn destination(server: &SqlServer) -> Destination {
    Destination::MySql(MySqlDestination {
        host: "127.0.0.1".to_owned(),
        port: server.port(),
        user: "root".to_owned(),
        ..MySqlDestination::default()
    })
}

async fn check_round_trip(destination: &Destination) {
    assert_eq!(RestoreTable::read_unlocked(destination).await.unwrap(), None);
    let mut table = RestoreTable::open(destination).await.unwrap();
    assert_eq!(table.read_row().await.unwrap(), None);
    let mut written = row(Stage::Finished);
    table.save_start(&mut written, SavedDoubts::Delete).await.unwrap();
    assert_eq!(table.read_row().await.unwrap(), Some(row(Stage::Started)));
    written.first_event = Some(CommitTs::new(6));
    table.write_row(&written).await.unwrap();
    assert_eq!(table.read_row().await.unwrap(), Some(written));
    table.finish(&row(Stage::Finished)).await.unwrap();
    assert_eq!(RestoreTable::read_unlocked(destination).await.unwrap(), Some(row(Stage::Finished)));
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_row_is_read_as_it_was_written() {
    let folder = tempfile::tempdir().unwrap();
    let file = Destination::Sqlite(folder.path().join("a.db"));
    check_round_trip(&file).await;
    // Names are kept whatever the server's own character set is.
    for server in SqlServer::both().unwrap() {
        server.sql("SET GLOBAL character_set_server = latin1").unwrap();
        check_round_trip(&destination(&server)).await;
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_table_of_an_earlier_version_is_taken_over() {
    for server in SqlServer::both().unwrap() {
        server
        .sql(&format!(
            "CREATE DATABASE {SCHEMA}; CREATE TABLE {SCHEMA}.restore (id INT PRIMARY KEY, identity \
             TEXT NOT NULL, finished INT NOT NULL, through_ts BIGINT NOT NULL); INSERT INTO \
             {SCHEMA}.restore VALUES (1, 'old', 0, 9)"
        ))
        .unwrap();
        let old = RestoreTable::read_unlocked(&destination(&server)).await.unwrap().unwrap();
        assert_eq!((old.identity.as_str(), old.after), ("old", None));
        let mut table = RestoreTable::open(&destination(&server)).await.unwrap();
        assert_eq!(table.read_row().await.unwrap(), Some(old));
        table.write_row(&row(Stage::Started)).await.unwrap();
        assert_eq!(table.read_row().await.unwrap(), Some(row(Stage::Started)));
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_new_restore_deletes_earlier_progress() {
    for server in SqlServer::both().unwrap() {
        let mut table = RestoreTable::open(&destination(&server)).await.unwrap();
        server.sql(&format!("CREATE TABLE {SCHEMA}.checkpoint (a INT)")).unwrap();
        table.write_row(&row(Stage::Finished)).await.unwrap();
        table.save_start(&mut row(Stage::Finished), SavedDoubts::Delete).await.unwrap();
        let left = server.sql(&format!("SHOW TABLES FROM {SCHEMA}")).unwrap();
        assert_eq!(
            left.trim(),
            RESTORE.name,
            "the progress of the one before is forgotten, the record is not"
        );
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_restore_drops_all_tables_of_its_sink_and_none_of_other_commands() {
    const OTHERS: [&str; 6] = [
        "new_ids_1",
        "of_a_later_version",
        "replaced_5_t",
        "rescue_plans_1",
        "rescue_rows_1",
        "undo_rows_1",
    ];
    let folder = tempfile::tempdir().unwrap();
    let servers = SqlServer::both().unwrap();
    let file = Destination::Sqlite(folder.path().join("a.db"));
    for destination in servers.iter().map(destination).chain([file]) {
        let options = SinkOptions { checkpoint_schema: SCHEMA.to_owned(), ..Default::default() };
        Sink::open(&destination, options).await.unwrap().close().await.unwrap();
        let mut table = RestoreTable::open(&destination).await.unwrap();
        for name in OTHERS {
            let other = OwnTable::new(SCHEMA, name, "id INT PRIMARY KEY");
            other.create(&mut table.session).await.unwrap();
        }
        assert!(table.session.table_names(SCHEMA).await.unwrap().len() > OTHERS.len() + 2);

        table.delete_all().await.unwrap();
        table.save_start(&mut row(Stage::Finished), SavedDoubts::Delete).await.unwrap();
        let mut left = table.session.table_names(SCHEMA).await.unwrap();
        left.retain(|name| name != RESTORE.name);
        left.sort();
        assert_eq!(left, OTHERS);
    }
}

/// Ends all connections of reparo to the server, as a server or a firewall does with silent ones.
fn close_connections(server: &SqlServer) {
    let ids = server
        .sql(
            "SELECT id FROM information_schema.processlist WHERE id <> CONNECTION_ID() AND command \
             = 'Sleep'",
        )
        .unwrap();
    assert!(!ids.trim().is_empty(), "there is no connection to close");
    for id in ids.split_whitespace() {
        server.sql(&format!("KILL {id}")).unwrap();
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_lost_connection_is_reopened() {
    for server in SqlServer::both().unwrap() {
        let mut table = RestoreTable::open(&destination(&server)).await.unwrap();
        close_connections(&server);
        table.write_row(&row(Stage::Started)).await.unwrap();
        close_connections(&server);
        // The lock is taken again.
        table.lock(0).await.unwrap();
        assert!(matches!(
            RestoreTable::open(&destination(&server)).await,
            Err(Error::RestoreInProgress)
        ));
        close_connections(&server);
        table.finish(&row(Stage::Finished)).await.unwrap();
        assert_eq!(
            RestoreTable::read_unlocked(&destination(&server)).await.unwrap(),
            Some(row(Stage::Finished))
        );
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_restore_that_lost_its_lock_stops() {
    for server in SqlServer::both().unwrap() {
        let mut table = RestoreTable::open(&destination(&server)).await.unwrap();
        close_connections(&server);
        let _other = RestoreTable::open(&destination(&server)).await.unwrap();
        assert!(matches!(table.lock(0).await, Err(Error::RestoreInProgress)));
        assert!(matches!(table.finish(&row(Stage::Finished)).await, Err(Error::RestoreInProgress)));
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn idle_connections_stay_open() {
    for server in SqlServer::both().unwrap() {
        server.sql("SET GLOBAL wait_timeout = 1").unwrap();
        let _table = RestoreTable::open(&destination(&server)).await.unwrap();
        sleep(Duration::from_secs(3)).await;
        let holder = server.sql(&format!("SELECT COALESCE(IS_USED_LOCK('{SCHEMA}'), 0)")).unwrap();
        assert_ne!(holder.trim(), "0", "the lock is lost");
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn an_unreadable_checkpoint_and_a_failed_lock_are_errors() {
    let server = binlog_testkit::Mariadb::start().unwrap();
    let destination = destination(&server);
    server.sql(
        "CREATE DATABASE tidb_binlog_reparo; CREATE TABLE tidb_binlog_reparo.checkpoint (clusterID \
         BIGINT, checkPoint TEXT);
         INSERT INTO tidb_binlog_reparo.checkpoint VALUES (7, '{\"commitTS\":')",
    ).unwrap();
    let error = RestoreTable::read_checkpoint(&destination, ClusterId(7)).await.unwrap_err();
    assert!(
        matches!(
            error,
            Error::RestoreTable { source: binlog_sink::Error::InvalidCheckpoint { .. } }
        ),
        "{error}"
    );
    let mut session = Session::open(&destination).await.unwrap();
    // The server answers NULL for this name.
    let error = session.lock("", 0, 60).await.unwrap_err().to_string();
    assert!(error.contains("statement: SELECT GET_LOCK("), "{error}");
}
