//! The destination refuses statements for some time.

use binlog_testkit::Mariadb;

use super::setup::{LIMIT, Setup, begin, status, wait_for_lock_wait};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn the_victim_of_a_deadlock_is_applied_once() {
    let mut setup = Setup::start().await;
    let server = Mariadb::start().unwrap();
    let mut drainer = setup.start_drainer(&server, "", &[]);
    setup.put_in_both(1..3, "old").await;
    setup.assert_replicated(&mut drainer, &server);
    server.sql("CREATE TABLE tidb_binlog.ballast(a int)").unwrap();
    // The test takes two locks in the opposite order to the drainer.
    for (deadlocks, table, first, second) in [
        (1, "keyed", "db1.keyed WHERE id = 2", "db1.keyed WHERE id = 1"),
        (2, "keyless", "db1.keyless", "tidb_binlog.progress"),
    ] {
        // The server rolls back the transaction that has written less.
        let ballast = "INSERT INTO tidb_binlog.ballast SELECT seq FROM db1.seq_1_to_1000";
        let mut rival =
            begin(&server, &format!("{ballast}; SELECT * FROM {first} FOR UPDATE")).await;
        setup.put(table, 1..5, "new").await;
        wait_for_lock_wait(&server);
        let close_circle = format!("SELECT * FROM {second} FOR UPDATE; ROLLBACK");
        sqlx::raw_sql(sqlx::AssertSqlSafe(close_circle)).execute(&mut rival).await.unwrap();
        setup.assert_replicated(&mut drainer, &server);
        assert!(status(&server, "Innodb_deadlocks") >= deadlocks, "{table}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn rows_and_ddl_wait_while_the_destination_is_read_only() {
    let mut setup = Setup::start().await;
    let server = Mariadb::start().unwrap();
    let rights = "SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, ALTER, INDEX";
    server
        .sql(&format!("CREATE USER app@'127.0.0.1'; GRANT {rights} ON *.* TO app@'127.0.0.1'"))
        .unwrap();
    let mut drainer = setup.start_drainer(&server, "user = \"app\"", &[]);
    setup.put_in_both(1..10, "old").await;
    setup.assert_replicated(&mut drainer, &server);
    server.sql("SET GLOBAL read_only = 1").unwrap();
    setup.put_in_both(5..20, "new").await;
    setup.create("later").await;
    drainer.wait_for_output("--read-only option", LIMIT).unwrap();
    server.sql("SET GLOBAL read_only = 0").unwrap();
    setup.assert_replicated(&mut drainer, &server);
}
