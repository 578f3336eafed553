//! The destination comes back without its last commits.

use binlog_e2e::checkpoint;
use binlog_testkit::{Mariadb, SqlServer, wait_until};

use super::setup::{LIMIT, Setup, begin, shell, status, wait_for_lock_wait};
use crate::support::wait_for_checkpoint;

/// Starts a server that syncs each commit. So its settings give no reason to doubt it.
fn start_server() -> SqlServer {
    Mariadb::start_with(&["--innodb-flush-log-at-trx-commit=1"]).unwrap()
}

/// Copies the server's files as they are at one moment. Its connections stay open.
fn take_snapshot(server: &SqlServer) {
    shell(server, "pid=$(cat pid); kill -STOP $pid; cp -a data snapshot; kill -CONT $pid");
}

/// Kills the server, and starts it from the snapshot, with the same name and address.
fn return_to_snapshot(server: &mut SqlServer) {
    // The sink cannot tell two starts apart that are less than three seconds from each other.
    assert!(wait_until(LIMIT, || status(server, "Uptime") > 4));
    server.kill9();
    shell(server, "rm -r data; mv snapshot data");
    server.restart().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_destination_with_an_earlier_checkpoint_gets_the_lost_rows_again() {
    let mut setup = Setup::start().await;
    let mut server = start_server();
    let mut drainer = setup.start_drainer(&server, "", &[]);
    for (first, new_table, is_replica) in [(100, "second", false), (200, "third", true)] {
        setup.put_in_both(first..first + 10, "kept").await;
        setup.assert_replicated(&mut drainer, &server);
        take_snapshot(&server);
        setup.put_in_both(first + 5..first + 20, "lost").await;
        setup.create(new_table).await;
        setup.assert_replicated(&mut drainer, &server);
        if is_replica {
            shell(&server, "echo 'SET GLOBAL server_id = 2;' >> init.sql");
        }
        return_to_snapshot(&mut server);
        setup.put_in_both(first + 15..first + 30, "later").await;
        setup.put(new_table, 1..5, "later").await;
        setup.assert_replicated(&mut drainer, &server);
    }
    let log = drainer.output();
    assert!(log.contains("has restarted") && log.contains("was replaced by"), "{log}");
}

/// The checkpoint in the destination is the last one that the drainer has saved. It shows no loss.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn rows_that_are_lost_between_two_checkpoints_are_written_again() {
    let mut setup = Setup::start().await;
    let mut server = start_server();
    let mut drainer = setup.start_drainer(&server, "", &[]);
    setup.put("keyed", 1..2, "kept").await;
    setup.assert_replicated(&mut drainer, &server);
    // A change that waits for a lock holds the checkpoint back. Later changes of other rows pass
    // it.
    let _lock = begin(&server, "SELECT * FROM db1.keyed WHERE id = 1 FOR UPDATE").await;
    setup.put("keyed", 1..2, "waits").await;
    wait_for_lock_wait(&server);
    let uptime = status(&server, "Uptime");
    assert!(
        wait_until(LIMIT, || status(&server, "Uptime") > uptime + 2),
        "the last checkpoint is saved"
    );
    take_snapshot(&server);
    setup.put("keyed", 2..3, "lost").await;
    assert!(
        wait_until(LIMIT, || server.sql("SELECT COUNT(*) FROM db1.keyed").unwrap().trim() == "2")
    );
    return_to_snapshot(&mut server);
    setup.assert_replicated(&mut drainer, &server);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn with_the_checkpoint_on_another_server_either_may_lose_commits() {
    let mut setup = Setup::start().await;
    let mut servers = [start_server(), start_server()];
    let elsewhere =
        format!("[syncer.to.checkpoint]\ntype = \"mysql\"\nport = {}", servers[1].port());
    let mut drainer = setup.start_drainer(&servers[0], &elsewhere, &[]);
    for (first, loser) in [(100, 0), (200, 1)] {
        setup.put_in_both(first..first + 10, "kept").await;
        wait_for_checkpoint(&mut drainer, setup.source.last_commit(), || checkpoint(&servers[1]));
        take_snapshot(&servers[loser]);
        setup.put_in_both(first + 10..first + 20, "lost").await;
        wait_for_checkpoint(&mut drainer, setup.source.last_commit(), || checkpoint(&servers[1]));
        return_to_snapshot(&mut servers[loser]);
        setup.put_in_both(first + 20..first + 30, "later").await;
        wait_for_checkpoint(&mut drainer, setup.source.last_commit(), || checkpoint(&servers[1]));
        setup.assert_same(&servers[0]);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_known_drainer_starts_anew_if_its_settings_ask_for_it() {
    let mut setup = Setup::start().await;
    let server = start_server();
    let mut drainer = setup.start_drainer(&server, "", &["-initial-commit-ts=0"]);
    setup.create("first").await;
    wait_for_checkpoint(&mut drainer, setup.source.last_commit(), || checkpoint(&server));
    drainer.stop(LIMIT).unwrap();
    server.sql("DROP DATABASE tidb_binlog").unwrap();

    let from_now = ["-initial-commit-ts=-1"];
    drainer = setup.start_drainer(&server, "", &from_now);
    drainer.wait_for_output("starting over, as configured", LIMIT).unwrap();
    wait_for_checkpoint(&mut drainer, setup.source.last_commit(), || checkpoint(&server));
    drainer.stop(LIMIT).unwrap();

    drainer = setup.start_drainer(&server, "[syncer.to.checkpoint]\nschema = 'second'", &from_now);
    drainer.wait_for_output("starting over, as configured", LIMIT).unwrap();
    drainer.wait_for_output("replicating", LIMIT).unwrap();
    drainer.stop(LIMIT).unwrap();

    drainer = setup.start_drainer(&server, "", &from_now);
    drainer.wait_for_output("a newer checkpoint in another place", LIMIT).unwrap();
    drainer.wait_for_output("replicating", LIMIT).unwrap();
    let doubts = server.sql("SELECT doubts FROM tidb_binlog.checkpoint_doubts").unwrap();
    assert!(doubts.contains("the checkpoint second.checkpoint"), "{doubts}");
}

/// Without `-initial-commit-ts`, a drainer that has no checkpoint starts at the present.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_destination_that_lost_its_checkpoint_stops_the_drainer() {
    let mut setup = Setup::start().await;
    let mut server = start_server();
    take_snapshot(&server);
    let from_now = ["-initial-commit-ts=-1"];
    let mut drainer = setup.start_drainer(&server, "", &from_now);
    wait_for_checkpoint(&mut drainer, setup.source.last_commit(), || checkpoint(&server));
    setup.create("lost").await;
    wait_for_checkpoint(&mut drainer, setup.source.last_commit(), || checkpoint(&server));
    return_to_snapshot(&mut server);
    // A service manager starts it again.
    for _ in 0..2 {
        assert_eq!(drainer.wait(LIMIT).unwrap().code(), Some(1));
        assert!(
            drainer
                .output()
                .contains("the downstream has no checkpoint, but this drainer has replicated")
        );
        drainer = setup.start_drainer(&server, "", &from_now);
    }
    drainer.kill9();
    setup.assert_replicated(
        &mut setup.start_drainer(&server, "", &["-initial-commit-ts=0"]),
        &server,
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_signal_stops_a_drainer_that_waits_for_a_read_only_replica() {
    let mut setup = Setup::start().await;
    let mut server = start_server();
    let rights = "SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, ALTER, INDEX";
    server
        .sql(&format!("CREATE USER app@'127.0.0.1'; GRANT {rights} ON *.* TO app@'127.0.0.1'"))
        .unwrap();
    let mut drainer = setup.start_drainer(&server, "user = \"app\"", &[]);
    setup.put_in_both(1..10, "old").await;
    setup.assert_replicated(&mut drainer, &server);
    shell(&server, "echo 'SET GLOBAL server_id = 2, GLOBAL read_only = 1;' >> init.sql");
    server.restart().unwrap();
    setup.put_in_both(5..20, "new").await;
    drainer.wait_for_output("--read-only option", LIMIT).unwrap();
    assert!(drainer.stop(LIMIT).unwrap().success());
}
