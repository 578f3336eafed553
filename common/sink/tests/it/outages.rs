//! Failures of servers and connections.

use std::time::Duration;

use binlog_catalog::{ColumnType, SchemaChange, TableRef};
use binlog_sink::{Checkpoint, Sink, SinkOptions};
use binlog_sql_client::{Destination, MySqlDestination, Session};
use binlog_testkit::{Mariadb, Mysql, ServerKind, SqlServer};
use binlog_types::{CommitTs, SchemaVersion};

use crate::proxy::Proxy;
use crate::support::{
    builder, created, ddl, delete, destination_of, in_db, insert, int, options, text, txn, update,
};

/// Packets.
const SHORT: &str = "--max-allowed-packet=1M";
const READ_TIMEOUT: Duration = Duration::from_secs(1);

fn keyed() -> TableRef {
    in_db(
        builder(1, "k")
            .column("id", ColumnType::int())
            .column("v", ColumnType::int())
            .primary_key(&["id"])
            .build(),
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn a_silent_connection_is_closed() {
    for server in SqlServer::both().unwrap() {
        let proxy = Proxy::before(&server).await;
        let table = keyed();
        let mut sink = Sink::open(&proxy.destination(READ_TIMEOUT), options()).await.unwrap();
        sink.apply(vec![
            created(100, &[&table]),
            txn(200, vec![insert(&table, vec![int(1), int(1)])]),
        ])
        .await
        .unwrap();
        let checkpoint = Checkpoint {
            commit_ts: CommitTs::new(200),
            schema_version: SchemaVersion(1),
            consistent: false,
        };
        proxy.silence();
        let saved =
            tokio::time::timeout(Duration::from_secs(20), sink.save_checkpoint(checkpoint)).await;
        saved.expect("the bookkeeping waits for a silent connection").unwrap();
        let update = txn(210, vec![update(&table, vec![int(1), int(1)], vec![int(1), int(2)])]);
        tokio::time::timeout(Duration::from_secs(20), sink.apply(vec![update]))
            .await
            .unwrap()
            .unwrap();
        assert_eq!(server.sql("SELECT v FROM d.k").unwrap().trim(), "2");
        assert!(
            server.sql("SELECT checkPoint FROM tidb_binlog.checkpoint").unwrap().contains("200")
        );
    }
}

/// After a restart, a server gives out the same session IDs again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn a_new_connection_does_not_end_the_session_of_another_client() {
    for destination_of in [destination_of, socket_of] {
        check_reused_session_id(destination_of).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn a_new_connection_ends_the_statement_of_the_old_one() {
    let server = Mariadb::start().unwrap();
    let count =
        "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE INFO LIKE 'DO BENCHMARK%'";
    let is_running = || server.sql(count).unwrap().trim() == "1";
    for destination in [destination_of(&server), socket_of(&server)] {
        let mut session = Session::open(&destination).await.unwrap();
        let started = async {
            while !is_running() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::select! {
            // Unlike SLEEP, this does not notice a closed connection.
            result = session.execute("DO BENCHMARK(100000000000, MD5('a'))") => {
                panic!("{result:?}")
            }
            started = tokio::time::timeout(Duration::from_secs(60), started) => started.unwrap(),
        }
        session.abandon_statement();
        session.execute_with_retry("DO 1").await.unwrap();
        assert!(binlog_testkit::wait_until(Duration::from_secs(20), || !is_running()));
    }
}

fn socket_of(server: &SqlServer) -> Destination {
    let socket = Some(server.sql("SELECT @@socket").unwrap().trim().to_owned());
    Destination::MySql(MySqlDestination {
        socket,
        user: "root".into(),
        ..MySqlDestination::default()
    })
}

async fn check_reused_session_id(destination_of: fn(&SqlServer) -> Destination) {
    let mut server = Mariadb::start().unwrap();
    // The ID must be above those that the restart itself takes.
    (0..50).for_each(|_| drop(std::net::TcpStream::connect(("127.0.0.1", server.port()))));
    let destination = destination_of(&server);
    let own_id = "SELECT CAST(CONNECTION_ID() AS CHAR)";
    let mut ours = Session::open(&destination).await.unwrap();
    let id = ours.fetch_number(own_id).await.unwrap();
    server.restart().unwrap();
    let mut other = loop {
        let mut other = Session::open(&destination).await.unwrap();
        match other.fetch_number(own_id).await.unwrap() {
            other_id if other_id < id => other.close().await,
            _ => break other,
        }
    };
    assert_eq!(other.fetch_number(own_id).await.unwrap(), id);
    ours.execute_with_retry("DO 1").await.unwrap();
    assert_eq!(other.fetch_number(own_id).await.unwrap(), id, "the session was ended");
}

/// The new server lacks the last commits of the old one. The sink stops, and a new sink applies
/// them again, once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn a_replica_that_lacks_the_last_commits_is_noticed() {
    let old = Mariadb::start().unwrap();
    let replica = Mariadb::start().unwrap();
    let keyed = keyed();
    let keyless = in_db(builder(2, "n").column("a", ColumnType::int()).build());
    let rows = |at: u64| {
        let id = at as i64;
        txn(at, vec![insert(&keyed, vec![int(id), int(id)]), insert(&keyless, vec![int(id)])])
    };
    let checkpoint = |at| Checkpoint {
        commit_ts: CommitTs::new(at),
        schema_version: SchemaVersion(1),
        consistent: false,
    };
    let proxy = Proxy::before(&old).await;
    let through = proxy.destination(READ_TIMEOUT);
    // Both servers have everything so far.
    for destination in [&destination_of(&replica), &through] {
        let mut sink = Sink::open(destination, options()).await.unwrap();
        sink.apply(vec![created(100, &[&keyed, &keyless]), rows(200)]).await.unwrap();
        sink.save_checkpoint(checkpoint(200)).await.unwrap();
        sink.close().await.unwrap();
    }
    for more in [false, true] {
        proxy.lead_to(&old);
        let mut sink = Sink::open(&through, options()).await.unwrap();
        sink.apply(vec![rows(210)]).await.unwrap();
        proxy.lead_to(&replica);
        let error = if more {
            sink.apply(vec![rows(220)]).await.unwrap_err()
        } else {
            sink.save_checkpoint(checkpoint(210)).await.unwrap_err()
        };
        assert!(error.may_have_lost_rows(), "{error}");
    }
    let mut sink = Sink::open(&through, options()).await.unwrap();
    assert_eq!(sink.checkpoint().await.unwrap(), Some(checkpoint(200)));
    sink.apply(vec![rows(210), rows(220)]).await.unwrap();
    sink.save_checkpoint(checkpoint(220)).await.unwrap();
    for name in ["k", "n"] {
        assert_eq!(
            replica.sql(&format!("SELECT * FROM d.{name} ORDER BY 1")).unwrap().lines().count(),
            3,
            "{name}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn a_ddl_whose_answer_is_lost_is_found_to_be_done() {
    for server in SqlServer::both().unwrap() {
        let proxy = Proxy::before(&server).await;
        let table = keyed();
        let mut sink = Sink::open(&proxy.destination(READ_TIMEOUT), options()).await.unwrap();
        sink.apply(vec![created(100, &[&table])]).await.unwrap();
        let mut wide = (*table.table).clone();
        let mut column = wide.columns[1].clone();
        column.id = 9;
        column.name = "w".into();
        column.offset = 2;
        wide.columns.push(column);
        let change = SchemaChange::AlterTable { before: table.clone(), after: in_db(wide) };
        let mut holder = Session::open(&destination_of(&server)).await.unwrap();
        holder.execute("LOCK TABLES d.k WRITE").await.unwrap();
        let altering = tokio::spawn(async move {
            sink.apply(vec![ddl(200, "alter table k add w int", vec![change])]).await
        });
        // The statement takes longer than the read timeout, but the server still runs it.
        tokio::time::sleep(Duration::from_secs(3)).await;
        assert!(!altering.is_finished());
        proxy.silence();
        holder.execute("UNLOCK TABLES").await.unwrap();
        // The silence may also hit the sink's question whether the statement still runs. That costs
        // 30 s.
        tokio::time::timeout(Duration::from_secs(90), altering)
            .await
            .expect("it waits for ever")
            .unwrap()
            .unwrap();
        let columns = "SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = 'd' \
                       AND table_name = 'k'";
        assert_eq!(server.sql(columns).unwrap().trim(), "3");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn duplicates_that_show_at_the_end_of_a_whole_transaction_are_replaced() {
    let server = Mariadb::start().unwrap();
    let proxy = Proxy::before(&server).await;
    let options = SinkOptions { workers: 1, keep_transactions_whole: true, ..options() };
    let table = keyed();
    let events =
        vec![created(100, &[&table]), txn(200, vec![insert(&table, vec![int(1), int(1)])])];
    let mut sink = Sink::open(&proxy.destination(READ_TIMEOUT), options.clone()).await.unwrap();
    sink.apply(events.clone()).await.unwrap();
    drop(sink);
    let mut sink = Sink::open(&proxy.destination(READ_TIMEOUT), options).await.unwrap();
    // The first attempt is one packet, and the second one has the same statements.
    proxy.find_a_duplicate_at_the_next_commits(2);
    let more = vec![txn(
        210,
        vec![insert(&table, vec![int(2), int(2)]), insert(&table, vec![int(3), int(3)])],
    )];
    sink.apply([events, more].concat()).await.unwrap();
    assert!(proxy.found());
    assert_eq!(server.sql("SELECT id, v FROM d.k ORDER BY 1").unwrap(), "1\t1\n2\t2\n3\t3\n");
}

/// `read_only`, and MySQL's `offline_mode`, which closes connections and refuses new ones.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn writes_are_retried_while_the_server_is_read_only() {
    for server in SqlServer::both().unwrap() {
        let (rights, settings): (_, &[&str]) = match server.kind() {
            ServerKind::Mariadb => ("ALL", &["read_only"]),
            ServerKind::Mysql | ServerKind::Mysql80 => (
                "SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, ALTER, INDEX",
                &["read_only", "offline_mode"],
            ),
        };
        server
            .sql(&format!("CREATE USER app@'127.0.0.1'; GRANT {rights} ON *.* TO app@'127.0.0.1'"))
            .unwrap();
        if server.kind() == ServerKind::Mariadb {
            server.sql("REVOKE SUPER, READ_ONLY ADMIN ON *.* FROM app@'127.0.0.1'").unwrap();
        }
        let table = keyed();
        let Destination::MySql(destination) = destination_of(&server) else { unreachable!() };
        let destination =
            Destination::MySql(MySqlDestination { user: "app".into(), ..destination });
        let mut sink = Sink::open(&destination, options()).await.unwrap();
        sink.apply(vec![created(100, &[&table])]).await.unwrap();
        for (id, setting) in (1..).zip(settings) {
            server.sql(&format!("SET GLOBAL {setting} = 1")).unwrap();
            let row = txn(200 + id as u64, vec![insert(&table, vec![int(id), int(1)])]);
            let applying = tokio::spawn(async move {
                let done = sink.apply(vec![row]).await;
                (sink, done)
            });
            tokio::time::sleep(Duration::from_secs(1)).await;
            assert!(!applying.is_finished(), "{setting} has not held the write back");
            server.sql(&format!("SET GLOBAL {setting} = 0")).unwrap();
            let done =
                tokio::time::timeout(Duration::from_secs(20), applying).await.unwrap().unwrap();
            sink = done.0;
            done.1.unwrap();
            assert_eq!(
                server.sql("SELECT COUNT(*) FROM d.k").unwrap().trim(),
                id.to_string(),
                "{setting}"
            );
        }
    }
}

/// The server would close the connection at each attempt.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_row_that_is_too_long_is_an_error() {
    for server in [Mariadb::start_with(&[SHORT]).unwrap(), Mysql::start_with(&[SHORT]).unwrap()] {
        let long = "x".repeat(1 << 20);
        for (name, key) in [("n", &[][..]), ("k", &["id"][..])] {
            let table = builder(1, name)
                .column("id", ColumnType::int())
                .column("t", ColumnType::varchar(4_000_000));
            let mut table =
                if key.is_empty() { table.build() } else { table.primary_key(key).build() };
            table.columns[1].ty.tp = binlog_catalog::tp::LONG_BLOB;
            let table = in_db(table);
            let mut sink = Sink::open(&destination_of(&server), options()).await.unwrap();
            sink.apply(vec![created(100, &[&table])]).await.unwrap();
            let error = sink
                .apply(vec![txn(200, vec![insert(&table, vec![int(1), text(&long)])])])
                .await
                .unwrap_err();
            assert!(!error.is_retryable());
            let shown = error.to_string();
            assert!(
                shown.contains(&format!("`d`.`{name}`")) && shown.contains("max_allowed_packet"),
                "{shown}"
            );
            server.sql("DROP DATABASE d; DROP DATABASE tidb_binlog").unwrap();
        }
    }
}

/// Each row is short enough, but not all of them in one statement.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn many_long_rows_without_a_key_go_in_several_searches() {
    for server in [Mariadb::start_with(&[SHORT]).unwrap(), Mysql::start_with(&[SHORT]).unwrap()] {
        let mut table = builder(1, "n")
            .column("a", ColumnType::int())
            .column("t", ColumnType::varchar(100_000))
            .build();
        table.columns[1].ty.tp = binlog_catalog::tp::LONG_BLOB;
        let table = in_db(table);
        let row = |a: i64| vec![int(a), text(&"y".repeat(50_000))];
        let mut sink = Sink::open(&destination_of(&server), options()).await.unwrap();
        sink.apply(vec![
            created(100, &[&table]),
            txn(200, (0..40).map(|a| insert(&table, row(a))).collect()),
        ])
        .await
        .unwrap();
        sink.apply(vec![txn(210, (0..39).map(|a| delete(&table, row(a))).collect())])
            .await
            .unwrap();
        assert_eq!(server.sql("SELECT a FROM d.n").unwrap().trim(), "39");
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn ddl_of_missing_objects_is_skipped_if_lenient() {
    for server in SqlServer::both().unwrap() {
        let table = keyed();
        let mut narrow = (*table.table).clone();
        narrow.name = "moved".into();
        let rename = || {
            let change =
                SchemaChange::RenameTable { before: table.clone(), after: in_db(narrow.clone()) };
            vec![ddl(200, "rename table k to moved", vec![change])]
        };
        server.sql("CREATE DATABASE d").unwrap();
        let mut strict = Sink::open(&destination_of(&server), options()).await.unwrap();
        let error = strict.apply(rename()).await.unwrap_err();
        assert!(error.to_string().contains("RENAME TABLE"), "{error}");
        server.sql("DROP DATABASE tidb_binlog").unwrap();
        let options = SinkOptions { skip_ddl_of_missing_objects: true, ..options() };
        let mut lenient = Sink::open(&destination_of(&server), options).await.unwrap();
        lenient.apply(rename()).await.unwrap();
    }
}
