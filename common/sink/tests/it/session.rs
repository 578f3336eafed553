//! Session settings, checkpoint tables, loopback marks, and missing columns.

use binlog_catalog::ColumnType;
use binlog_sink::{Checkpoint, Error, LoopbackMarks, Sink, SinkOptions};
use binlog_sql_client::{Destination, MySqlDestination};
use binlog_testkit::{Mariadb, SqlServer};
use binlog_types::{CommitTs, SchemaVersion};

use crate::support::{
    Database, builder, created, destination_of, in_db, insert, int, options, text, txn, update,
};

fn checkpoint(commit_ts: u64) -> Checkpoint {
    Checkpoint {
        commit_ts: CommitTs::new(commit_ts),
        schema_version: SchemaVersion(3),
        consistent: false,
    }
}

fn mysql(server: &SqlServer) -> MySqlDestination {
    let Destination::MySql(destination) = destination_of(server) else { panic!("a server") };
    destination
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_checkpoint_of_another_drainer_is_not_overwritten() {
    for database in Database::servers() {
        let Database::Server(server) = &database else { panic!("a server") };
        server
            .sql(
                "CREATE DATABASE tidb_binlog; CREATE TABLE tidb_binlog.checkpoint(clusterID bigint \
                 unsigned primary key, checkPoint MEDIUMTEXT)",
            )
            .unwrap();
        let row = r#"{"consistent":false,"commitTS":100,"ts-map":{"primary-ts":1,"secondary-ts":2},"schema-version":3}"#;
        let cluster = options().cluster_id;
        server
            .sql(&format!("INSERT INTO tidb_binlog.checkpoint VALUES ({cluster}, '{row}')"))
            .unwrap();
        let mut first = database.open().await;
        assert_eq!(first.checkpoint().await.unwrap(), Some(checkpoint(100)));
        first.save_checkpoint(checkpoint(110)).await.unwrap();
        first.save_checkpoint(checkpoint(110)).await.unwrap();
        let stored = server.sql("SELECT checkPoint FROM tidb_binlog.checkpoint").unwrap();
        assert_eq!(stored.trim(), row.replace("100", "110"));
        first.save_checkpoint(checkpoint(130)).await.unwrap();
        let history = server
            .sql("SELECT COUNT(*) FROM tidb_binlog.checkpoint_history WHERE slot >= 0")
            .unwrap();
        assert_eq!(history.trim(), "1", "one a minute");
        // A drainer of the original does not take over. It just writes.
        server.sql(&format!("UPDATE tidb_binlog.checkpoint SET checkPoint = '{row}'")).unwrap();
        let error = first.save_checkpoint(checkpoint(140)).await.unwrap_err();
        assert!(matches!(error, Error::CheckpointChanged { .. }), "{error}");
    }
}

/// The first drainer was suspended or had no PD, and goes on from its old position.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn an_earlier_sink_writes_nothing_once_a_later_one_has_opened() {
    for database in Database::servers() {
        let table = builder(1, "k").column("id", ColumnType::int()).column("v", ColumnType::int());
        let table = in_db(table.primary_key(&["id"]).build());
        let set = |at, from, to| {
            txn(at, vec![update(&table, vec![int(1), int(from)], vec![int(1), int(to)])])
        };
        let mut first = database.open().await;
        let row = txn(200, vec![insert(&table, vec![int(1), int(1)])]);
        first.apply(vec![created(100, &[&table]), row]).await.unwrap();
        first.save_checkpoint(checkpoint(200)).await.unwrap();
        // Sinks with another checkpoint do not disturb each other.
        let other = SinkOptions { checkpoint_schema: "tidb_binlog_other".to_owned(), ..options() };
        let _other = Sink::open(&database.destination(), other).await.unwrap();
        first.apply(vec![set(205, 1, 1)]).await.unwrap();

        let mut second = database.open().await;
        second.apply(vec![set(210, 1, 2), set(220, 2, 3)]).await.unwrap();
        let error = first.apply(vec![set(210, 1, 2)]).await.unwrap_err().to_string();
        assert!(error.contains("another process has taken over the downstream"), "{error}");
        second.save_checkpoint(checkpoint(220)).await.unwrap();
        let Database::Server(server) = &database else { panic!("a server") };
        assert_eq!(server.sql("SELECT v FROM d.k").unwrap().trim(), "3");
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_checkpoint_may_be_on_another_server() {
    let rows = Mariadb::start().unwrap();
    let elsewhere = Mariadb::start().unwrap();
    let open = || {
        let options = SinkOptions {
            checkpoint_destination: Some(mysql(&elsewhere)),
            checkpoint_schema: "my_binlog".into(),
            checkpoint_table: "cp".into(),
            ..options()
        };
        let destination = destination_of(&rows);
        async move { Sink::open(&destination, options).await }
    };
    let mut sink = open().await.unwrap();
    sink.save_checkpoint(checkpoint(7)).await.unwrap();
    sink.close().await.unwrap();
    assert_eq!(open().await.unwrap().checkpoint().await.unwrap(), Some(checkpoint(7)));
    assert!(
        elsewhere.sql("SELECT checkPoint FROM my_binlog.cp").unwrap().contains("\"commitTS\":7")
    );
    let error = rows.sql("SELECT checkPoint FROM my_binlog.cp").unwrap_err();
    assert!(error.to_string().contains("'my_binlog.cp' doesn't exist"), "{error}");
}

/// The copy in the destination corrects the checkpoint only after lost commits.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn an_operator_may_move_a_checkpoint_on_another_server() {
    let rows = Mariadb::start().unwrap();
    let elsewhere = Mariadb::start().unwrap();
    let options = SinkOptions { checkpoint_destination: Some(mysql(&elsewhere)), ..options() };
    let destination = destination_of(&rows);
    for moved in [500, 900] {
        let mut sink = Sink::open(&destination, options.clone()).await.unwrap();
        sink.save_checkpoint(checkpoint(700)).await.unwrap();
        let change = format!(
            "UPDATE tidb_binlog.checkpoint SET checkPoint = REPLACE(checkPoint, 700, {moved})"
        );
        elsewhere.sql(&change).unwrap();
        let sink = Sink::open(&destination, options.clone()).await.unwrap();
        assert_eq!(sink.checkpoint().await.unwrap(), Some(checkpoint(moved)));
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn session_settings_and_loopback_marks_are_applied() {
    for server in SqlServer::both().unwrap() {
        let destination = MySqlDestination {
            extra_sql_modes: vec!["ANSI_QUOTES".into()],
            session_variables: vec![
                ("lock_wait_timeout".into(), "77".into()),
                ("collation_connection".into(), "utf8mb4_bin".into()),
            ],
            ..mysql(&server)
        };
        let options =
            SinkOptions { loopback_marks: Some(LoopbackMarks { channel: 5 }), ..options() };
        let keyed =
            in_db(builder(1, "k").column("id", ColumnType::int()).primary_key(&["id"]).build());
        let keyless = in_db(builder(2, "n").column("a", ColumnType::varchar(20)).build());
        let mut sink = Sink::open(&Destination::MySql(destination), options.clone()).await.unwrap();
        sink.apply(vec![
            created(100, &[&keyed, &keyless]),
            txn(
                200,
                vec![insert(&keyed, vec![int(1)]), insert(&keyless, vec![text("it's \\ \"x\"")])],
            ),
        ])
        .await
        .unwrap();
        assert_eq!(
            server.sql("SELECT a FROM d.n WHERE a = 'it''s \\\\ \"x\"'").unwrap().lines().count(),
            1
        );
        let marked = server
            .sql("SELECT SUM(val - 1) FROM retl._drainer_repl_mark WHERE channel_id = 5")
            .unwrap();
        assert_eq!(marked.trim(), "2", "one a transaction");
        sink.close().await.unwrap();
        assert_eq!(server.sql("SELECT COUNT(*) FROM retl._drainer_repl_mark").unwrap().trim(), "0");
        let refused = MySqlDestination {
            session_variables: vec![("no_such_variable".into(), "1".into())],
            ..mysql(&server)
        };
        let error = Sink::open(&Destination::MySql(refused), options).await.unwrap_err();
        assert!(error.to_string().contains("no_such_variable"), "{error}");
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn values_of_missing_columns_are_skipped() {
    for server in SqlServer::both().unwrap() {
        server
            .sql(
                "CREATE DATABASE d; CREATE TABLE d.p(id int primary key, a int); CREATE TABLE \
                 d.q(a int)",
            )
            .unwrap();
        let wide = |id, name: &str, keyed: bool| {
            let table =
                builder(id, name).column("id", ColumnType::int()).column("a", ColumnType::int());
            let table = table.column("b", ColumnType::int());
            in_db(if keyed { table.primary_key(&["id"]).build() } else { table.build() })
        };
        let p = wide(1, "p", true);
        let q = wide(2, "q", false);
        let row = |id, a, b| vec![int(id), int(a), int(b)];
        let options = SinkOptions { skip_missing_columns: true, ..options() };
        let mut sink = Sink::open(&destination_of(&server), options).await.unwrap();
        sink.apply(vec![
            txn(200, vec![insert(&p, row(1, 2, 3)), insert(&q, row(1, 2, 3))]),
            txn(
                210,
                vec![
                    update(&p, row(1, 2, 3), row(1, 5, 6)),
                    update(&q, row(1, 2, 3), row(1, 5, 6)),
                ],
            ),
        ])
        .await
        .unwrap();
        assert_eq!(server.sql("SELECT id, a FROM d.p").unwrap().trim(), "1\t5");
        assert_eq!(server.sql("SELECT a FROM d.q").unwrap().trim(), "5");
    }
}

/// Two drainers of one cluster write to one server, each with its own checkpoint. Their row
/// progress is separate.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn each_checkpoint_has_its_own_progress() {
    let server = Mariadb::start().unwrap();
    let elsewhere = Mariadb::start().unwrap();
    let open = |checkpoint_table: &str, far: bool| {
        let options = SinkOptions {
            checkpoint_table: checkpoint_table.into(),
            checkpoint_destination: far.then(|| mysql(&elsewhere)),
            ..options()
        };
        let destination = destination_of(&server);
        async move { Sink::open(&destination, options).await.unwrap() }
    };
    let tables =
        ["a", "b", "c"].map(|name| in_db(builder(1, name).column("a", ColumnType::int()).build()));
    let [a, b, c] = &tables;
    let events = |table| vec![created(100, &[table]), txn(200, vec![insert(table, vec![int(1)])])];
    open("checkpoint", false).await.apply(events(a)).await.unwrap();
    // The first drainer has applied everything up to 200.
    open("other", false).await.apply(events(b)).await.unwrap();
    open("checkpoint", true).await.apply(events(c)).await.unwrap();
    for _ in 0..2 {
        for name in ["a", "b", "c"] {
            let rows = server.sql(&format!("SELECT a FROM d.{name}")).unwrap();
            assert_eq!(rows.trim(), "1", "{name}");
        }
        // Both repeat their events.
        open("checkpoint", false).await.apply(events(a)).await.unwrap();
        open("other", false).await.apply(events(b)).await.unwrap();
        open("checkpoint", true).await.apply(events(c)).await.unwrap();
    }
}

/// As MySQL 5.7 with its own certificates.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_server_with_only_old_ciphers_is_reached_unless_tls_is_demanded() {
    let authority = binlog_testkit::Authority::new("ca").unwrap();
    let files = authority.issue("server", "127.0.0.1").unwrap();
    let cert = format!("--ssl-cert={}", files.cert.display());
    let key = format!("--ssl-key={}", files.key.display());
    let server = Mariadb::start_with(&[
        &cert,
        &key,
        "--tls-version=TLSv1.2",
        "--ssl-cipher=ECDHE-ECDSA-AES256-SHA",
    ])
    .unwrap();
    let mut destination = mysql(&server);
    binlog_sql_client::Session::open(&Destination::MySql(destination.clone()))
        .await
        .unwrap()
        .close()
        .await;
    destination.tls.ssl_ca = authority.ca().display().to_string();
    let error =
        binlog_sql_client::Session::open(&Destination::MySql(destination)).await.unwrap_err();
    // sqlx reports a failed TLS handshake as invalid data.
    let sqlx::Error::Io(cause) = error.cause() else { panic!("{error}") };
    assert_eq!(cause.kind(), std::io::ErrorKind::InvalidData, "{error}");
}
