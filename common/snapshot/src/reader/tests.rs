//! Snapshots of real servers, also behind proxies.

use binlog_catalog::Value;
use binlog_testkit::{Balancer, BalancerFault, Mariadb, SqlServer, TidbSnapshots};
use binlog_types::Ts;

use super::*;

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_snapshot_stays_the_same_and_cannot_be_changed() {
    for server in SqlServer::both().unwrap() {
        server
            .sql(
                "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY, f FLOAT, e \
                 ENUM('it''s', 'B'), g INT AS (id + 1), n DECIMAL(9,3), at TIMESTAMP(3) NULL); \
                 INSERT INTO d.t (id, f, e, n, at) VALUES (1, 16777217, 'it''s', 1.5, \
                 '2026-01-02 03:04:05.678'), (2, 0.1, 'b', NULL, NULL)",
            )
            .unwrap();
        // root may do everything.
        let destination = MySqlDestination {
            host: "127.0.0.1".into(),
            port: server.port(),
            user: "root".into(),
            ..MySqlDestination::default()
        };
        let mut reader = SnapshotReader::connect(&destination).await.unwrap();
        assert!(!reader.read_at(CommitTs::new(1)).await.unwrap());
        reader.read_now().await.unwrap();
        server.sql("DELETE FROM d.t WHERE id = 1; UPDATE d.t SET n = 7").unwrap();
        let table = reader.describe("d", "t").await.unwrap().unwrap();
        let mut rows = reader.rows(&table);
        let first = rows.next().await.unwrap().unwrap();
        let second = rows.next().await.unwrap().unwrap();
        assert_eq!(rows.next().await.unwrap(), None);
        drop(rows);
        let texts = |row: &Row| -> Vec<String> {
            let values = row.iter().zip(&table.table.columns);
            let text = |(value, column): (&Option<Value>, _)| match value {
                Some(value) => value.to_text(column).map(|text| String::from_utf8(text).unwrap()),
                None => Some("generated".to_owned()),
            };
            values.map(|value| text(value).unwrap_or("NULL".to_owned())).collect()
        };
        assert_eq!(
            texts(&first),
            ["1", "16777216", "it's", "generated", "1.500", "2026-01-02 03:04:05.678"]
        );
        assert_eq!(texts(&second), ["2", "0.1", "B", "generated", "NULL", "NULL"]);
        assert_eq!(reader.count_equal(&table, &[&first, &second]).await.unwrap(), 2);
        assert_eq!(reader.count_copies(&table, &[&second]).await.unwrap(), [1]);
        // DROP TABLE ends the snapshot, although it is refused.
        for statement in ["DELETE FROM d.t", "DROP TABLE d.t", "INSERT INTO d.t (id) VALUES (3)"] {
            let refused = reader.run(statement).await.unwrap_err().to_string();
            assert!(refused.contains("READ ONLY"), "{refused}");
        }
        reader.close().await;
    }
}

async fn reader_at(port: u16) -> SnapshotReader {
    let server = MySqlDestination {
        host: "127.0.0.1".into(),
        port,
        user: "root".into(),
        read_timeout: Some(std::time::Duration::from_secs(1)),
        ..MySqlDestination::default()
    };
    SnapshotReader::connect(&server).await.unwrap()
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_silent_connection_fails_and_a_long_query_does_not() {
    // The watchdog must get past the second server, which does not know the session.
    let servers = [Mariadb::start().unwrap(), Mariadb::start().unwrap()];
    let balancer = Balancer::before(&[*servers[0], *servers[1]]).unwrap();
    let mut slow = reader_at(balancer.client.port()).await;
    let mut silent = reader_at(balancer.client.port()).await;
    balancer.plan(BalancerFault::Silence, "SELECT 42");
    let (slept, lost) =
        tokio::join!(slow.fetch_number("SELECT SLEEP(8)"), silent.fetch_number("SELECT 42"));
    assert_eq!(slept.unwrap(), 0);
    assert!(lost.unwrap_err().to_string().contains("is silent"));
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn no_row_comes_from_another_session_than_that_of_the_snapshot() {
    let server = Mariadb::start().unwrap();
    let mut reader = reader_at(server.port()).await;
    reader.position = Some(CommitTs::new(1));
    assert_eq!(reader.fetch_number("SELECT 7").await.unwrap(), 7);
    reader.connection = reader_at(server.port()).await.connection;
    let error = reader.stream("SELECT 7".to_owned()).next().await.unwrap_err();
    assert!(error.to_string().contains("snapshot is lost"), "{error}");
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_proxy_with_its_own_session_ids_loses_no_snapshot() {
    let server = Mariadb::start_with(&[TidbSnapshots::VERSION]).unwrap();
    let tidb =
        TidbSnapshots { moments: &[(Ts::MAX, &server)], present: Ts::ZERO, safe_point: Ts::ZERO };
    let port = tidb.serve_with(|_, sql| sql.replace("SELECT CONNECTION_ID()", "SELECT 9999"));
    let mut reader = reader_at(port.unwrap()).await;
    assert!(reader.read_at(CommitTs::new(1)).await.unwrap());
    assert_eq!(reader.fetch_number("SELECT 7").await.unwrap(), 7);
}
